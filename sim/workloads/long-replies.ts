// Sends reads to any node whose replies may exceed the maximum size of a message between nodes.
import { limits } from "../../src/base/limits/limits.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { Finding, CheckResult } from "../checkers/history.ts";
import { allSucceeded, type WorkloadClient, outcomeOf } from "./client.ts";
import { sizeAboveLimit } from "./size-above-limit.ts";
import { SIZE_LIMIT_ERRORS } from "./error-replies.ts";
import type { Workload } from "./workload.ts";

const VALUE = "long reply:value";
const LIST = "long reply:list";
const HASH = "long reply:hash";
/** The size of the reply to one read. A long read repeats it several times. */
const PART_BYTES = 50_000;
const ELEMENTS = 50;
const ELEMENT = "e".repeat(PART_BYTES / ELEMENTS);
/**
 * The number of final reads, each on a random node. Most of them must not get a transient error.
 * Some may, because nodes still restart and leaders still move right after the faults end.
 */
const TRIES = 6;

const READS: readonly (readonly string[])[] = [
  ["GET", VALUE],
  ["LRANGE", LIST, "0", "-1"],
  ["HVALS", HASH],
];

/** A command or transaction that repeats the same read, so that its reply has `parts` parts. */
interface LongRead {
  readonly commands: readonly (readonly string[])[];
  readonly parts: number;
}

/** Checks that each reply is either complete or an error. */
export class LongReplyWorkload implements Workload {
  readonly name = "long reply";
  readonly rule: InvariantName = "oversized data is complete or rejected";
  readonly expectedErrors: readonly RegExp[] = SIZE_LIMIT_ERRORS;
  readonly #findings: Finding[] = [];
  #checked = 0;
  #prepared = false;

  async prepare(client: WorkloadClient): Promise<void> {
    const elements = Array.from({ length: ELEMENTS }, () => ELEMENT);
    const fields = elements.flatMap((element, at) => [`${at}`, element]);
    const result = await client.send(
      ["SET", VALUE, "v".repeat(PART_BYTES)],
      ["RPUSH", LIST, ...elements],
      ["HSET", HASH, ...fields],
    );
    // A run with little memory or disk space may reject the data, which leaves nothing to check.
    this.#prepared = allSucceeded(result);
  }

  async step(client: WorkloadClient): Promise<number> {
    const bytes = client.random.between(PART_BYTES, longBytes());
    const read = longRead(client, bytes);
    const { replies } = await client.send(...read.commands);
    this.#checkReply(read, replies?.at(-1));
    if (replies === null) client.disconnect();
    return read.commands.length;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const read = longRead(client, longBytes());
    const failed: string[] = [];
    for (let at = 0; at < TRIES; at++) {
      // A node that has just joined serves no read, however short, until it has its initial state.
      await client.sendUntilOk(["EXISTS", VALUE]);
      const { replies } = await client.send(...read.commands);
      const reply = replies?.at(-1);
      this.#checkReply(read, reply);
      // An explicit rejection is a valid reply. A missing reply only means that the client timed
      // out.
      if (reply?.kind === "error" && !isRejection(reply.text)) failed.push(reply.text);
      client.disconnect();
    }
    if (failed.length * 2 < TRIES) return;
    const text = `${failed.length} of ${TRIES} times: ${failed.at(-1)}`;
    this.#findings.push({ rule: "a long read is not answered", text });
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  #checkReply({ parts }: LongRead, reply: ReplyValue | undefined): void {
    if (!this.#prepared || reply === undefined || outcomeOf(reply) !== "ok") return;
    this.#checked++;
    const found = reply.kind === "array" ? reply.items.filter(isComplete).length : 0;
    if (found === parts) return;
    this.#findings.push({ rule: "incomplete reply", text: `${found} of ${parts} parts` });
  }
}

function longBytes(): number {
  return sizeAboveLimit(limits.messageBytesMax);
}

function longRead({ random }: WorkloadClient, bytes: number): LongRead {
  const parts = Math.ceil(bytes / PART_BYTES);
  if (random.chance(0.3)) {
    return { commands: [["MGET", ...Array.from({ length: parts }, () => VALUE)]], parts };
  }
  const read = READS[random.between(0, READS.length - 1)]!;
  return { commands: [["MULTI"], ...Array.from({ length: parts }, () => read), ["EXEC"]], parts };
}

function isComplete(part: ReplyValue): boolean {
  if (part.kind === "bulk") return part.bytes.length === PART_BYTES;
  return part.kind === "array" && part.items.length === ELEMENTS;
}

/** Whether the error is a permanent rejection, as opposed to one that asks for a retry. */
function isRejection(text: string): boolean {
  return text.startsWith("ERR ");
}
