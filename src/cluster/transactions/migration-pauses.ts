// Pauses slot migration for commands on all keys and for pipelines. These restart when slots leave
// a shard, and groups of slots migrate back to back, so they could starve. Pauses affect only
// timing, not correctness.
import { limits } from "../../base/limits/limits.ts";
import {
  exportArguments,
  exportSlotsCommand,
  type SlotRequest,
} from "../../commands/internal/leader-requests.ts";
import { coordinatorTxnId } from "../../commands/internal/txn-format.ts";
import type { Clock } from "../../platform/clock.ts";
import type { SlotOwners } from "./cross-shard-operation.ts";
import type { LogPort } from "./log-port.ts";

/**
 * A request for no slots is a request for a pause, with its length in milliseconds in `version`. A
 * leader that does not support pauses replies that no slots can migrate.
 */
const NO_SLOTS: SlotRequest = { txn: coordinatorTxnId(0, 1, 0), version: 0, slots: [] };
/**
 * After a pause, slots may migrate for twice its length before the next pause starts, but for at
 * most this multiple of `migrationPauseMs`.
 */
const MIGRATING_FACTOR_MAX = 5;
/**
 * The longest pause, as a multiple of `migrationPauseMs`. On a busy host, a short pause would
 * expire before it is renewed.
 */
const PAUSE_FACTOR_MAX = 15;

/**
 * Requests pauses for this node's operations, and grants them for the shards that this node leads.
 */
export class MigrationPauses {
  readonly #port: LogPort;
  readonly #clock: Pick<Clock, "monotonicMs">;
  /**
   * For each operation, the time of its first attempt and the version of the slot map at that time.
   */
  readonly #firstAttempts = new WeakMap<
    object,
    { readonly atMs: number; readonly version: number }
  >();
  readonly #running = new Map<object, SlotOwners>();
  /** The shards for which a request is in flight. */
  readonly #requested = new Set<number>();
  /** The latest pause, which applies to all shards that this node leads. */
  #pause = { sinceMs: 0, untilMs: Number.NEGATIVE_INFINITY };

  constructor(port: LogPort, clock: Pick<Clock, "monotonicMs">) {
    this.#port = port;
    this.#clock = clock;
  }

  /** Records an attempt of an operation, and returns whether there was an earlier one. */
  isRetry(operation: object, map: SlotOwners): boolean {
    if (this.#firstAttempts.has(operation)) return true;
    this.#firstAttempts.set(operation, { atMs: this.#clock.monotonicMs(), version: map.version });
    return false;
  }

  /**
   * Tracks one attempt of an operation, so that a pause is requested if slots migrate.
   *
   * @param operation Identifies the operation. It must be the same object in all attempts.
   */
  async during<T>(operation: object, map: SlotOwners, attempt: Promise<T>): Promise<T> {
    this.isRetry(operation, map);
    this.#running.set(operation, map);
    try {
      return await attempt;
    } finally {
      this.#running.delete(operation);
    }
  }

  /**
   * Requests a pause from all shards while a migration has disturbed a running operation. Called on
   * every node tick.
   */
  tick(): void {
    for (const [operation, map] of this.#running) {
      const { atMs, version } = this.#firstAttempts.get(operation)!;
      if (map.version === version) continue;
      const wantedMs = Math.floor((this.#clock.monotonicMs() - atMs) / 2);
      for (const shard of map.shards) this.#requestPause(shard, wantedMs);
    }
  }

  #requestPause(shard: number, wantedMs: number): void {
    if (this.#requested.has(shard)) return;
    this.#requested.add(shard);
    // The reply does not matter, because each tick repeats the request while the operation waits.
    const args = exportArguments({ ...NO_SLOTS, version: wantedMs });
    const outcome = this.#port.run(shard, exportSlotsCommand, args);
    void outcome.then(() => this.#requested.delete(shard));
  }

  /**
   * Filters a request for slots on the source's leader. During a pause, the result has no slots. A
   * request without slots starts or extends a pause.
   */
  filterRequest(wanted: SlotRequest): SlotRequest {
    const nowMs = this.#clock.monotonicMs();
    if (wanted.slots.length === 0) this.#grant(nowMs, wanted.version);
    return nowMs < this.#pause.untilMs ? { ...wanted, slots: [] } : wanted;
  }

  /**
   * Extends a running pause, so that it lasts until the other leaders pause too. A new pause starts
   * only after migration has had its share of time.
   */
  #grant(nowMs: number, wantedMs: number): void {
    const { sinceMs, untilMs } = this.#pause;
    const { migrationPauseMs } = limits;
    const migratingMs = Math.min(2 * (untilMs - sinceMs), MIGRATING_FACTOR_MAX * migrationPauseMs);
    const endMs =
      nowMs + Math.max(migrationPauseMs, Math.min(wantedMs, PAUSE_FACTOR_MAX * migrationPauseMs));
    if (nowMs < untilMs) this.#pause.untilMs = Math.max(untilMs, endMs);
    else if (nowMs >= untilMs + migratingMs) this.#pause = { sinceMs: nowMs, untilMs: endMs };
  }
}
