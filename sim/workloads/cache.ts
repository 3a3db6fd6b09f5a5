// A cache workload that exceeds the memory limit. Its keys have a TTL, so the cluster may evict
// them.
import type { InvariantName } from "../invariants/names.ts";
import { type CacheAction, type CacheOperation, checkCache } from "../checkers/cache.ts";
import type { CheckResult } from "../checkers/history.ts";
import { type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const KEYS = 400;
/** The maximum number of commands in one pipeline. */
const COMMANDS_MAX = 10;
/**
 * The maximum size of this workload's values. The eviction check takes it as the most that evicting
 * one key can free.
 */
export const CACHE_VALUE_BYTES_MAX = 8_000;
/** Longer than any run, so a key that disappears must have been evicted. */
const EXPIRE_SECONDS = "100000";
/** The length of the unique prefix of a value. The rest is padding. */
const PREFIX_BYTES = 12;

export class CacheWorkload implements Workload {
  readonly name = "cache";
  readonly rule: InvariantName = "evicted values never reappear";
  readonly #history: CacheOperation[] = [];
  #values = 0;

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const actions = Array.from({ length: random.between(1, COMMANDS_MAX) }, () => {
      const key = `cache:${random.between(1, KEYS)}`;
      const action: CacheAction = random.chance(0.7)
        ? { kind: "write", value: `${this.#values++}`.padEnd(PREFIX_BYTES) }
        : { kind: "read" };
      return { key, action };
    });
    const commands = actions.map(({ key, action }) => {
      if (action.kind === "read") return ["GETRANGE", key, "0", `${PREFIX_BYTES - 1}`];
      const value = action.value.padEnd(random.between(PREFIX_BYTES, CACHE_VALUE_BYTES_MAX), "x");
      return ["SET", key, value, "EX", EXPIRE_SECONDS];
    });
    const { client: number, invokedAt, returnedAt, replies } = await client.send(...commands);
    for (const [at, { key, action }] of actions.entries()) {
      const reply = replies?.[at];
      const outcome = outcomeOf(reply);
      const isRead = outcome === "ok" && action.kind === "read";
      this.#history.push({
        client: number,
        invokedAt,
        returnedAt: outcome === "unknown" ? Infinity : returnedAt,
        keys: [key],
        action,
        outcome,
        // GETRANGE returns an empty string for a missing key.
        reply: isRead ? String(plainReply(reply!)) || null : null,
      });
    }
    if (replies === null) client.disconnect();
    return commands.length;
  }

  /** Does nothing, because any key may have been evicted. */
  async readAll(_client: WorkloadClient): Promise<void> {}

  check(): CheckResult[] {
    return [checkCache(this.#history)];
  }
}
