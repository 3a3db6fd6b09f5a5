// Sends requests for versioned data, and records and checks their history.
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import { checkVersions, type VersionOperation } from "../checkers/versions.ts";
import { outcomeOf, type WorkloadClient } from "./client.ts";
import type { VersionedData, VersionRequest } from "./versioned-data.ts";

/** A read mode, and the commands that select it. */
export interface ReadMode {
  readonly commands: readonly (readonly string[])[];
  /** How old a read may be, including the error of the clocks. */
  readonly ageMsMax: number;
}

export const DEFAULT_MODE: ReadMode = { commands: [["READWRITE"]], ageMsMax: 0 };

export interface DataRequest {
  readonly data: VersionedData;
  readonly isWrite: boolean;
  readonly request: VersionRequest;
}

/** A request with the replies that have arrived, and the mode in which it ran. */
export interface AnsweredRequest extends DataRequest {
  readonly mode: ReadMode;
  readonly replies: readonly ReplyValue[];
}

export class VersionHistory {
  readonly #operations = new Map<VersionedData, VersionOperation[]>();
  readonly #latest = new Map<VersionedData, number>();
  readonly #findings: Finding[] = [];

  /** Creates the data, and records the time from which version 0 is known to exist. */
  async setUp(client: WorkloadClient, all: readonly VersionedData[]): Promise<void> {
    await client.sendUntilOk(...all.flatMap(({ setup }) => setup));
    const when = { client: -1, invokedAt: client.nowMs(), returnedAt: client.nowMs() };
    const action = { isWrite: false, ageMsMax: 0, text: "setup" };
    for (const data of all)
      this.#operations.set(data, [
        { ...when, keys: [data.name], action, outcome: "ok", reply: [0, 0] },
      ]);
  }

  /** Generates a read or a write. */
  generate({ random }: WorkloadClient, data: VersionedData, isWrite: boolean): DataRequest {
    const request = isWrite ? data.write(random) : data.read(random, this.#latest.get(data) ?? 0);
    return { data, isWrite, request };
  }

  /** Sends requests and changes of the mode as one pipeline, starting in the default mode. */
  async send(
    client: WorkloadClient,
    pipeline: readonly (DataRequest | ReadMode)[],
  ): Promise<AnsweredRequest[]> {
    const commandsOf = (each: DataRequest | ReadMode): ReadMode["commands"] =>
      "request" in each ? each.request.commands : each.commands;
    const arrived: { reply: ReplyValue; atMs: number }[] = [];
    const { client: connection, invokedAt } = await client.sendWithCallback(
      (reply) => arrived.push({ reply, atMs: client.nowMs() }),
      ...pipeline.flatMap(commandsOf),
    );
    const answered: AnsweredRequest[] = [];
    let mode = DEFAULT_MODE;
    for (const each of pipeline) {
      const own = arrived.splice(0, commandsOf(each).length);
      const replies = own.map(({ reply }) => reply);
      if ("request" in each) {
        const returnedAt = own[each.request.commands.length - 1]?.atMs ?? Infinity;
        answered.push({ ...each, mode, replies });
        this.#record(answered.at(-1)!, { client: connection, invokedAt, returnedAt });
      } else if (replies.every((reply) => outcomeOf(reply) === "ok")) mode = each;
    }
    return answered;
  }

  /** Reads all data until every read has succeeded. */
  async readAll(client: WorkloadClient, all: readonly VersionedData[]): Promise<void> {
    for (;;) {
      if (!(await client.ensureConnected())) continue;
      const reads = all.map((data) => this.generate(client, data, false));
      if ((await this.send(client, reads)).every(hasSucceeded)) return;
      client.disconnect();
      await client.sleep(50);
    }
  }

  report(rule: string, text: string): void {
    this.#findings.push({ rule, text });
  }

  check(): CheckResult[] {
    const results = [...this.#operations.values()].map(checkVersions);
    return [{ checkedCount: results.length, findings: this.#findings, undecided: [] }, ...results];
  }

  #record(
    answered: AnsweredRequest,
    when: Pick<VersionOperation, "client" | "invokedAt" | "returnedAt">,
  ): void {
    const { data, isWrite, request, mode, replies } = answered;
    const names = request.commands.slice(0, 2).map(([name]) => name);
    const text = `${mode.commands.flat().join(" ")}: ${names.join(" ")} ${data.name}`;
    const outcome = outcomeOf(replies[request.commands.length - 1]);
    const reply = hasSucceeded(answered) ? request.versionOf(replies) : null;
    if (reply !== null) this.#latest.set(data, Math.max(this.#latest.get(data) ?? 0, reply[0]));
    else if (hasSucceeded(answered))
      this.report("a state that never existed", `${text} -> ${printReply(replies.at(-1))}`);
    const ageMsMax = isWrite || request.needsLeader ? 0 : mode.ageMsMax;
    const action = { isWrite, ageMsMax, text };
    if (!this.#operations.has(data)) this.#operations.set(data, []);
    this.#operations.get(data)!.push({ ...when, keys: [data.name], action, outcome, reply });
  }
}

function hasSucceeded({ request, replies }: AnsweredRequest): boolean {
  return request.commands.every((_, at) => outcomeOf(replies[at]) === "ok");
}

/** Formats a reply for a finding. */
export function printReply(reply: ReplyValue | undefined): string {
  if (reply === undefined) return "no reply";
  if (reply.kind === "nil") return "nil";
  return "items" in reply ? `[${itemsOf(reply).map(printReply).join(" ")}]` : textOf(reply);
}
