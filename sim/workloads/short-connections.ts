// Clients connect, send a long pipeline of writes, and disconnect. The session state that nodes
// keep for them must stay bounded.
import type { InvariantName } from "../invariants/names.ts";
import { type Finding, type CheckResult, tookEffect } from "../checkers/history.ts";
import { type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const KEYS = 3;
const WRITES_MAX = 200;
/** This many pipelined writes take as long as a single command, so they count as one. */
const WRITES_PER_COMMAND = 20;
/** Just below the size up to which a reply is stored even if the session table is full. */
const VALUE_BYTES = 230;

/** The bounds on the value of a counter. */
interface CounterBounds {
  readonly key: string;
  /** The increments that may have taken effect. `done` counts those that were acknowledged. */
  sent: number;
  done: number;
}

/**
 * Half of the connections increment counters. The others swap in unique values with GETSET, and
 * each value may be returned only once.
 */
export class ShortConnectionWorkload implements Workload {
  readonly name = "short connection";
  readonly rule: InvariantName = "increments are applied exactly once";
  readonly #counters: readonly CounterBounds[] = Array.from({ length: KEYS }, (_, at) => ({
    key: `short connection:${at}`,
    sent: 0,
    done: 0,
  }));
  readonly #returned = new Set<string>();
  readonly #findings: Finding[] = [];
  #values = 0;
  #checked = 0;

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    client.disconnect();
    if (!(await client.ensureConnected())) return 0;
    const count = random.between(1, WRITES_MAX);
    if (random.chance(0.5)) await this.#increment(client, count);
    else await this.#exchange(client, count);
    client.disconnect();
    return Math.ceil(count / WRITES_PER_COMMAND);
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const gets = this.#counters.map(({ key }) => ["GET", key]);
    const { replies } = await client.sendUntilOk(...gets);
    for (const [at, { key, sent, done }] of this.#counters.entries()) {
      const value = Number(plainReply(replies![at]!));
      this.#checked++;
      if (value >= done && value <= sent) continue;
      const text = `${key} is ${value}, raised ${done} to ${sent} times`;
      this.#findings.push({ rule: "a write of a pipeline counts once", text });
    }
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  async #increment(client: WorkloadClient, count: number): Promise<void> {
    const last = this.#counters.length - 1;
    const incremented = Array.from(
      { length: count },
      () => this.#counters[client.random.between(0, last)]!,
    );
    for (const counter of incremented) counter.sent++;
    const { replies } = await client.send(...incremented.map(({ key }) => ["INCR", key]));
    for (const [at, reply] of replies?.entries() ?? []) {
      const outcome = outcomeOf(reply);
      if (tookEffect(outcome)) incremented[at]!.done++;
      if (outcome === "failed") incremented[at]!.sent--;
    }
  }

  async #exchange(client: WorkloadClient, count: number): Promise<void> {
    const writes = Array.from({ length: count }, () => {
      const key = `exchange:${client.random.between(1, KEYS)}`;
      return ["GETSET", key, `${++this.#values}`.padEnd(VALUE_BYTES)];
    });
    const { replies } = await client.send(...writes);
    for (const reply of replies ?? []) {
      const value = outcomeOf(reply) === "ok" ? plainReply(reply) : null;
      if (value === null) continue;
      const name = String(value).trimEnd();
      if (this.#returned.has(name)) {
        this.#findings.push({ rule: "a value was popped twice", text: name });
      }
      this.#returned.add(name);
    }
  }
}
