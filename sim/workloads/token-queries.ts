// Sends transactions and status queries with the same idempotency tokens, in any order. Whichever
// comes first decides whether the transaction runs, and all replies must report that decision.
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { allSucceeded, plainReply, type WorkloadClient } from "./client.ts";
import type { Workload } from "./workload.ts";

/** The tokens that are used up before the faults start, so that every migration has some. */
const INITIAL_TOKENS = 6;

export class TokenQueryWorkload implements Workload {
  readonly name = "token queries";
  readonly rule: InvariantName = "increments are applied exactly once";
  /** For each token with a reply, how often its increment has run. */
  readonly #counts = new Map<number, number>();
  readonly #findings: Finding[] = [];
  #tokens = 0;
  #checkedCount = 0;

  async prepare(client: WorkloadClient): Promise<void> {
    while (this.#tokens < INITIAL_TOKENS) await this.#send(client, ++this.#tokens, true);
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    if (random.chance(0.4)) this.#tokens++;
    // Another client may be using the newest token right now.
    const token = random.chance(0.6) ? this.#tokens : random.between(1, this.#tokens);
    await this.#send(client, token, random.chance(0.4));
    return 3;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (const token of this.#counts.keys()) {
      await this.#send(client, token, false);
      const { replies } = await client.sendUntilOk(["GET", nameOf(token)]);
      this.#record(token, Number(plainReply(replies![0]!)));
    }
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#checkedCount, findings: this.#findings, undecided: [] }];
  }

  async #send(client: WorkloadClient, token: number, isQuery: boolean): Promise<void> {
    if (!(await client.ensureConnected())) return;
    const writes = isQuery ? [] : [["INCR", nameOf(token)]];
    const result = await client.send(["MULTI"], ...writes, ["KV.ONCE", nameOf(token), "EXEC"]);
    const reply = result.replies?.at(-1);
    if (!allSucceeded(result) || reply?.kind !== "array") client.disconnect();
    else this.#record(token, reply.items.length === 0 ? 0 : Number(plainReply(reply.items[0]!)));
  }

  #record(token: number, count: number): void {
    const first = this.#counts.get(token) ?? count;
    this.#counts.set(token, first);
    this.#checkedCount++;
    if (count === first && count <= 1) return;
    const text = `${nameOf(token)}: ${first} increments, then ${count}`;
    this.#findings.push({ rule: "one token had two replies", text });
  }
}

/** Returns both the token and the key that its transaction increments. */
function nameOf(token: number): string {
  return `queried token ${token}`;
}
