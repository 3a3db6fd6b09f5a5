// All clients increment a few shared counters. Each increment must be applied exactly once,
// whichever node forwarded it.
import type { InvariantName } from "../invariants/names.ts";
import { type CounterAction, type CounterOperation, checkCounters } from "../checkers/counters.ts";
import type { CheckResult } from "../checkers/history.ts";
import { type SendResult, type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const PIPELINE_MAX = 5;
const INCREMENT: CounterAction = { kind: "increment" };
const READ: CounterAction = { kind: "read" };

export class CounterWorkload implements Workload {
  readonly name = "counter";
  readonly rule: InvariantName = "increments are applied exactly once";
  readonly #counters: readonly string[];
  readonly #history: CounterOperation[] = [];
  readonly #finals = new Map<string, number>();

  constructor(counters: number) {
    this.#counters = Array.from({ length: counters }, (_, at) => `counter:${at}`);
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const count = random.chance(0.3) ? random.between(2, PIPELINE_MAX) : 1;
    const requests = Array.from({ length: count }, () => ({
      key: this.#counters[random.between(0, this.#counters.length - 1)]!,
      action: random.chance(0.8) ? INCREMENT : READ,
    }));
    const result = await client.send(...requests.map(({ key, action }) => commandOf(key, action)));
    for (const [at, { key, action }] of requests.entries()) this.#record(result, at, key, action);
    return count;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const result = await client.sendUntilOk(...this.#counters.map((key) => commandOf(key, READ)));
    for (const [at, key] of this.#counters.entries()) {
      this.#record(result, at, key, READ);
      const reply = result.replies?.[at];
      if (outcomeOf(reply) === "ok") this.#finals.set(key, Number(plainReply(reply!)));
    }
  }

  check(): CheckResult[] {
    return [checkCounters(this.#history, this.#finals)];
  }

  #record(result: SendResult, at: number, key: string, action: CounterAction): void {
    const { client, invokedAt } = result;
    const reply = result.replies?.[at];
    const outcome = outcomeOf(reply);
    this.#history.push({
      client,
      invokedAt,
      returnedAt: outcome === "unknown" ? Infinity : result.returnedAt,
      keys: [key],
      action,
      outcome,
      reply: outcome === "ok" ? Number(plainReply(reply!)) : null,
    });
  }
}

function commandOf(key: string, action: CounterAction): string[] {
  return [action.kind === "increment" ? "INCR" : "GET", key];
}
