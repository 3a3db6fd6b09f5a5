// The workload that is specific to the rolling upgrade simulation.
import type { InvariantName } from "../invariants/names.ts";
import { type CounterOperation, checkCounters } from "../checkers/counters.ts";
import type { Finding, CheckResult } from "../checkers/history.ts";
import {
  type SendResult,
  type WorkloadClient,
  outcomeOf,
  plainReply,
} from "../workloads/client.ts";
import type { Workload } from "../workloads/workload.ts";

const KEYS = ["a", "b", "c", "d"].map((name) => `joint:${name}`);
const ATTEMPTS_MAX = 20;
const RETRY_MS = 200;

/**
 * Increments counters in several shards in one transaction, half of the time with an idempotency
 * token.
 */
export class CrossShardCounterWorkload implements Workload {
  readonly name = "joint counter";
  readonly rule: InvariantName = "increments are applied exactly once";
  readonly #history: CounterOperation[] = [];
  readonly #finals = new Map<string, number>();
  readonly #findings: Finding[] = [];
  #tokens = 0;

  async step(client: WorkloadClient): Promise<number> {
    const hasToken = client.random.chance(0.5);
    const exec = hasToken ? ["KV.ONCE", `joint ${++this.#tokens}`, "EXEC"] : ["EXEC"];
    const commands = [["MULTI"], ...KEYS.map((key) => ["INCR", key]), exec];
    const first = await client.send(...commands);
    let last = first;
    for (let tries = 1; tries < ATTEMPTS_MAX; tries++) {
      if (!hasToken || outcomeOf(last.replies?.at(-1)) === "ok") break;
      client.disconnect();
      await client.sleep(RETRY_MS);
      if (await client.ensureConnected()) last = await client.send(...commands);
    }
    const reported = outcomeOf(last.replies?.at(-1));
    const outcome = reported === "failed" && last !== first ? "unknown" : reported;
    if (outcome !== "ok") client.disconnect();
    this.#history.push({
      client: first.client,
      invokedAt: first.invokedAt,
      returnedAt: outcome === "unknown" ? Infinity : last.returnedAt,
      keys: [this.name],
      action: { kind: "increment" },
      outcome,
      reply: outcome === "ok" ? this.#countOf(last) : null,
    });
    return commands.length;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    this.#finals.set(this.name, this.#countOf(await client.sendUntilOk(["MGET", ...KEYS])));
  }

  check(): CheckResult[] {
    const result = checkCounters(this.#history, this.#finals);
    return [{ ...result, findings: [...result.findings, ...this.#findings] }];
  }

  /** Returns the common value of the counters, and records a finding if they differ. */
  #countOf({ replies }: SendResult): number {
    const reply = replies!.at(-1)!;
    const counts = reply.kind === "array" ? reply.items.map((n) => Number(plainReply(n))) : [];
    if (new Set(counts).size !== 1) {
      this.#findings.push({ rule: "a transaction is torn", text: counts.join(" ") });
    }
    return counts[0] ?? 0;
  }
}
