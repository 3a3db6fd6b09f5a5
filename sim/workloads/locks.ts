// Clients acquire, wait for, renew, release or abandon a few locks. They also share one rate limit.
import { type ReplyValue, itemsOf } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { CheckResult } from "../checkers/history.ts";
import {
  checkRateLimit,
  checkLocks,
  type AllowedRequest,
  type LockAcquisition,
} from "../checkers/locks.ts";
import { allSucceeded, type SendResult, type WorkloadClient, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const LOCKS = ["lock:a", "lock:b", "lock:c"];
const LIMIT = "limit:all";
const BURST = 4;
const INTERVAL_MS = 200;

export class LockWorkload implements Workload {
  readonly name = "lock";
  readonly rule: InvariantName = "locks and rate limits hold";
  readonly #evicts: boolean;
  readonly #acquisitions: LockAcquisition[] = [];
  readonly #allowedRequests: AllowedRequest[] = [];
  #owners = 0;

  /**
   * @param evicts Whether keys with a TTL may be evicted. Leases and rate limits can then disappear
   *   at any time, so only fencing tokens are checked.
   */
  constructor(evicts: boolean) {
    this.#evicts = evicts;
  }

  step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    if (random.chance(0.3)) return this.#throttle(client);
    const key = LOCKS[random.between(0, LOCKS.length - 1)]!;
    return random.chance(0.3) ? this.#lockTwice(client, key) : this.#hold(client, key);
  }

  /** Checks that each lock can be acquired again, with a fencing token above all earlier ones. */
  async readAll(client: WorkloadClient): Promise<void> {
    for (const key of LOCKS) {
      const owner = this.#newOwner();
      for (;;) {
        if (!(await client.ensureConnected())) continue;
        const result = await client.send(["KV.LOCK", key, owner, "10", "WAIT", "200"]);
        const reply = result.replies?.[0];
        // Acquiring a lock is a write, which a cluster that is still out of memory correctly
        // rejects.
        if (reply?.kind === "error" && reply.text.startsWith("OOM ")) return;
        if (this.#recordAcquisition(result, reply, key, owner) !== null) break;
        if (reply !== undefined && reply.kind !== "error") continue;
        client.disconnect();
        await client.sleep(20);
      }
    }
  }

  check(): CheckResult[] {
    const results = [checkLocks(this.#acquisitions)];
    if (this.#allowedRequests.length > 0)
      results.push(checkRateLimit(this.#allowedRequests, BURST, INTERVAL_MS));
    return results;
  }

  async #hold(client: WorkloadClient, key: string): Promise<number> {
    const { random } = client;
    const [owner, lease] = [this.#newOwner(), `${random.between(20, 400)}`];
    const wait = random.chance(0.5) ? ["WAIT", `${random.between(1, 150)}`] : [];
    const result = await client.send(["KV.LOCK", key, owner, lease, ...wait]);
    const acquisition = this.#recordAcquisition(result, result.replies?.[0], key, owner);
    if (acquisition === null) return 1;
    const [renewed, end] = await runTransaction(
      client,
      ["KV.RENEW", key, owner, lease],
      ["PEXPIRETIME", key],
    );
    if (renewed !== undefined && plainReply(renewed) === 1 && !this.#evicts) {
      acquisition.leasedUntil = Number(plainReply(end!));
    }
    await client.sleep(random.between(0, 20));
    // Some holders crash without releasing the lock.
    if (random.chance(0.2)) return 5;
    acquisition.releasedAt = client.nowMs();
    await client.send(["KV.UNLOCK", key, owner]);
    return 6;
  }

  /**
   * Locks and unlocks for two owners in one pipeline, and thus in the same millisecond. Half of the
   * time, it uses a transaction that also reads keys that may be in other shards.
   */
  async #lockTwice(client: WorkloadClient, key: string): Promise<number> {
    const owners = [this.#newOwner(), this.#newOwner()];
    const commands = owners.flatMap((owner) => [
      ["KV.LOCK", key, owner, "100"],
      ["KV.UNLOCK", key, owner],
    ]);
    const isTransaction = client.random.chance(0.5);
    const result = await (isTransaction
      ? client.send(["MULTI"], ...commands, ["EXISTS", ...LOCKS], ["EXEC"])
      : client.send(...commands));
    const replies = isTransaction ? itemsOf(result.replies?.at(-1)) : result.replies;
    for (const [at, owner] of owners.entries())
      this.#recordAcquisition(result, replies?.[2 * at], key, owner);
    return commands.length;
  }

  async #throttle(client: WorkloadClient): Promise<number> {
    const cost = client.random.between(1, 2);
    const [verdict, end] = await runTransaction(
      client,
      ["CL.THROTTLE", LIMIT, `${BURST - 1}`, "1", `${INTERVAL_MS}`, `${cost}`, "MS"],
      ["PEXPIRETIME", LIMIT],
    );
    const [isLimited, , , , resetMs] = itemsOf(verdict).map(plainReply);
    if (isLimited === 0 && !this.#evicts) {
      this.#allowedRequests.push({ atMs: Number(plainReply(end!)) - Number(resetMs), cost });
    }
    return 4;
  }

  #newOwner(): string {
    return `owner-${++this.#owners}`;
  }

  #recordAcquisition(
    result: SendResult,
    reply: ReplyValue | undefined,
    key: string,
    owner: string,
  ): LockAcquisition | null {
    if (reply?.kind !== "integer") return null;
    const { invokedAt, returnedAt } = result;
    const times = { invokedAt, returnedAt, leasedUntil: 0, releasedAt: Infinity };
    const acquisition = { key, owner, fence: Number(reply.text), ...times };
    this.#acquisitions.push(acquisition);
    return acquisition;
  }
}

/** Runs the commands in a transaction. Returns their replies, or none if it did not succeed. */
async function runTransaction(
  client: WorkloadClient,
  ...commands: readonly (readonly string[])[]
): Promise<readonly ReplyValue[]> {
  const result = await client.send(["MULTI"], ...commands, ["EXEC"]);
  return allSucceeded(result) ? itemsOf(result.replies?.at(-1)) : [];
}
