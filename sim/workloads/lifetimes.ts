// Sets a key with a TTL and then only reads it, so that a blocked log does not stop the client.
// Every read is compared with true time.
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { EXPIRY_ERROR_MS } from "../invariants/true-time.ts";
import { outcomeOf, type WorkloadClient } from "./client.ts";
import type { Workload } from "./workload.ts";

const TTLS_MS = [100, 500, 3_600_000];
const POLLS = 12;
const POLL_PAUSE_MS_MAX = 500;

/** The range of true times in which a key is due. */
interface Lifetime {
  readonly key: string;
  readonly fromMs: number;
  readonly toMs: number;
}

export class LifetimeWorkload implements Workload {
  readonly name = "lifetime";
  readonly rule: InvariantName = "expiration follows true time";
  readonly #errorMs: number;
  readonly #lifetimes: Lifetime[] = [];
  readonly #findings: Finding[] = [];
  #keys = 0;
  #reads = 0;

  /** @param skewMs The maximum clock skew of any node. */
  constructor(skewMs: number) {
    this.#errorMs = EXPIRY_ERROR_MS + skewMs;
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const [key, ttlMs] = [`lifetime:${this.#keys++}`, TTLS_MS[random.between(0, 2)]!];
    const { replies, invokedAt, returnedAt } = await client.send([
      "SET",
      key,
      "1",
      "PX",
      `${ttlMs}`,
    ]);
    if (outcomeOf(replies?.[0]) !== "ok") return 1;
    const lifetime = { key, fromMs: invokedAt + ttlMs, toMs: returnedAt + ttlMs };
    this.#lifetimes.push(lifetime);
    for (let poll = 0; poll < POLLS; poll++) {
      await client.sleep(random.fraction() * POLL_PAUSE_MS_MAX);
      if (!(await client.ensureConnected())) continue;
      const result = await client.send(["GET", key]);
      const kind = result.replies?.[0]?.kind;
      if (kind === "nil" || kind === "bulk") this.#check(lifetime, kind === "bulk", result);
      if (kind === "nil" || ttlMs > POLLS * POLL_PAUSE_MS_MAX) break;
    }
    return 2;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (const lifetime of this.#lifetimes) {
      const result = await client.sendUntilOk(["GET", lifetime.key]);
      this.#check(lifetime, result.replies![0]!.kind === "bulk", result);
    }
  }

  #check(
    { key, fromMs, toMs }: Lifetime,
    exists: boolean,
    { invokedAt, returnedAt }: { readonly invokedAt: number; readonly returnedAt: number },
  ): void {
    this.#reads++;
    const offMs = Math.round(exists ? invokedAt - toMs : fromMs - returnedAt);
    if (offMs <= this.#errorMs) return;
    const rule = exists ? "expires late" : "expires early";
    this.#findings.push({ rule, text: `${key} ${rule}, by at least ${offMs} ms` });
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#reads, findings: this.#findings, undecided: [] }];
  }
}
