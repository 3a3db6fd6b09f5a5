// Sends increments with an idempotency token, and retries each until it succeeds or `TRIES_MAX` is
// reached. No increment may be applied twice, however often it is sent.
import type { InvariantName } from "../invariants/names.ts";
import { type CounterOperation, checkCounters } from "../checkers/counters.ts";
import type { Finding, CheckResult } from "../checkers/history.ts";
import { type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const KEY = "counted once";
const TRIES_MAX = 40;
const PAUSE_MS_MAX = 300;

/** Writes with KV.ONCE, so that a client can resolve an indeterminate write by retrying it. */
export class TokenWorkload implements Workload {
  readonly name = "token";
  readonly rule: InvariantName = "increments are applied exactly once";
  readonly #history: CounterOperation[] = [];
  readonly #finals = new Map<string, number>();
  readonly #findings: Finding[] = [];
  #tokens = 0;

  async step(client: WorkloadClient): Promise<number> {
    const token = `token ${++this.#tokens}`;
    const isTransaction = client.random.chance(0.3);
    const pipeline = isTransaction
      ? [["MULTI"], ["INCR", KEY], ["KV.ONCE", token, "EXEC"]]
      : [["KV.ONCE", token, "INCR", KEY]];
    const invokedAt = client.nowMs();
    const index = this.#history.length;
    const invocation = {
      client: client.number,
      invokedAt,
      keys: [KEY],
      action: INCREMENT,
    } as const;
    this.#history.push({ ...invocation, returnedAt: Infinity, outcome: "unknown", reply: null });
    let sent = 0;
    // Sometimes resend after a success, as a client would if it had missed the reply.
    let wanted = client.random.chance(0.2) ? 2 : 1;
    while (wanted > 0 && sent < TRIES_MAX) {
      if (!(await client.ensureConnected())) continue;
      sent++;
      const { replies, returnedAt } = await client.send(...pipeline);
      const last = replies?.at(-1);
      const reply = last?.kind === "array" ? last.items[0] : last;
      if (outcomeOf(reply) === "applied" && this.#history[index]!.outcome === "unknown") {
        this.#history[index] = { ...invocation, returnedAt, outcome: "applied", reply: null };
      }
      if (outcomeOf(reply) === "ok") {
        wanted--;
        const value = Number(plainReply(reply!));
        const before = this.#history[index]!;
        if (before.outcome === "ok" && before.reply !== value) {
          const text = `${token}: ${before.reply}, then ${value}`;
          this.#findings.push({ rule: "one token had two replies", text });
        }
        if (before.outcome !== "ok") {
          this.#history[index] = { ...invocation, returnedAt, outcome: "ok", reply: value };
        }
      }
      client.disconnect();
      await client.sleep(client.random.between(1, PAUSE_MS_MAX));
    }
    return sent;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const { replies } = await client.sendUntilOk(["GET", KEY]);
    this.#finals.set(KEY, Number(plainReply(replies![0]!)));
  }

  check(): CheckResult[] {
    const result = checkCounters(this.#history, this.#finals);
    return [{ ...result, findings: [...result.findings, ...this.#findings] }];
  }
}

const INCREMENT = { kind: "increment" } as const;
