// Stores a function or a script through one node, and calls it on every node as soon as the change
// is acknowledged.
import { type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { allSucceeded, outcomeOf, type WorkloadClient } from "./client.ts";
import type { Workload } from "./workload.ts";

const NOT_FOUND = "ERR Function not found";
const DELETE_CHANCE = 0.15;

/** A function library that one client uses at a time, so that its state is known. */
interface Library {
  readonly name: string;
  /** The reply of a call. */
  expected: string;
}

export class StoredScriptWorkload implements Workload {
  readonly name = "stored scripts";
  readonly rule: InvariantName = "acknowledged users and scripts hold on every node";
  readonly expectedErrors: readonly RegExp[] = [/^ERR (Function|Library) not found/, /^NOSCRIPT /];
  /** The libraries that no client is using. One whose change is indeterminate never returns. */
  readonly #free: Library[] = [];
  readonly #findings: Finding[] = [];
  #checked = 0;
  #changes = 0;

  prepare(client: WorkloadClient): Promise<void> {
    return client.awaitAllServers();
  }

  async step(client: WorkloadClient): Promise<number> {
    // Connect first, so that the calls follow the acknowledgment closely.
    const callers = await client.connectToAll();
    if (client.random.chance(0.7)) await this.#changeFunction(client, callers);
    else await this.#loadScript(client, callers);
    for (const caller of callers) caller.disconnect();
    return 4 + 2 * callers.length;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const callers = await client.connectToAll();
    for (const library of this.#free) await this.#callFunction(callers, library);
    for (const caller of callers) caller.disconnect();
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  async #changeFunction(client: WorkloadClient, callers: readonly WorkloadClient[]): Promise<void> {
    const value = `${++this.#changes}`;
    const library = this.#free.pop() ?? { name: `stored${value}`, expected: NOT_FOUND };
    const { name } = library;
    const deletes = library.expected !== NOT_FOUND && client.random.chance(DELETE_CHANCE);
    const code = `redis.register_function('${name}', function() return '${value}' end)`;
    const change = deletes ? ["DELETE", name] : ["LOAD", "REPLACE", `#!lua name=${name}\n${code}`];
    const outcome = outcomeOf((await client.send(["FUNCTION", ...change])).replies?.[0]);
    if (outcome === "unknown") return;
    if (outcome === "ok") library.expected = deletes ? NOT_FOUND : value;
    await this.#callFunction(callers, library);
    this.#free.push(library);
  }

  async #callFunction(callers: readonly WorkloadClient[], library: Library): Promise<void> {
    const calls = callers.map(async (caller, at) => {
      const call = ["FCALL", library.name, "1", `stored:${at}`];
      const reply = (await caller.send(call)).replies?.[0];
      if (outcomeOf(reply) === "ok" || textOf(reply) === NOT_FOUND)
        this.#expect(caller, call, reply, library.expected);
    });
    await Promise.all(calls);
  }

  async #loadScript(client: WorkloadClient, callers: readonly WorkloadClient[]): Promise<void> {
    const value = `${++this.#changes}`;
    const startMs = client.nowMs();
    const loaded = await client.send(["SCRIPT", "LOAD", `return '${value}'`]);
    if (!allSucceeded(loaded)) return;
    const call = ["EVALSHA", textOf(loaded.replies![0]), "0"];
    // `SCRIPT LOAD` succeeds even if it cannot reach the other nodes.
    const isEverywhere = !client.hadFaultWithin(client.nowMs() - startMs);
    const calls = callers.map(async (caller) => {
      const reply = (await caller.send(call)).replies?.[0];
      if (outcomeOf(reply) === "ok" || (isEverywhere && textOf(reply).startsWith("NOSCRIPT")))
        this.#expect(caller, call, reply, value);
    });
    await Promise.all(calls);
  }

  #expect(
    { server }: WorkloadClient,
    call: readonly string[],
    reply: ReplyValue | undefined,
    expected: string,
  ): void {
    this.#checked++;
    if (textOf(reply) === expected) return;
    const text = `${call.join(" ")} on ${server?.host}: ${textOf(reply)}, not ${expected}`;
    this.#findings.push({ rule: "not the acknowledged code", text });
  }
}
