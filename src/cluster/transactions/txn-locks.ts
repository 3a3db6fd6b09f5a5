// The locks of one attempt of a cross-shard transaction.
import { invariant } from "../../base/invariant.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import {
  NO_FLAGS,
  type TxnFlags,
  type TxnId,
  TxnStatus,
} from "../../commands/internal/txn-format.ts";
import {
  type HeldLock,
  lockArguments,
  lockTxnCommand,
  readLockReply,
} from "../../commands/internal/txn-lock.ts";
import { yieldToLoop } from "../../platform/clock.ts";
import type { LockedSlots } from "../../replica/cross-shard/txn-run.ts";
import { type Failure, type Outcome, waitFailure } from "../../replica/outcome.ts";
import type { SlotOwners } from "./cross-shard-operation.ts";
import { bytesOf, SHARD_REMOVED } from "./log-port.ts";
import type { TxnHost } from "./txn-host.ts";

/** A shard has not completed a step, so the operations that need it fail without having run. */
export interface ShardFailure {
  readonly shard: number;
  readonly failure: Failure;
}

/** Why an attempt has ended: a `TxnStatus` after which another can start, or a failure. */
export type Obstacle = number | ShardFailure;

/** Returns the obstacle for a step before the commit that has no usable reply. */
export function obstacleOf(shard: number, outcome: Outcome): Obstacle {
  if (outcome === SHARD_REMOVED) return TxnStatus.wrongShard;
  if (outcome.outcome === "done") return TxnStatus.finished;
  return { shard, failure: outcome.outcome === "notDone" ? outcome : waitFailure("shard", false) };
}

export class TxnLocks implements LockedSlots {
  readonly txn: TxnId;
  readonly byShard: Map<number, HeldLock> = new Map();
  /** The shards that may hold a lock, and must be finalized. */
  readonly participants: Set<number> = new Set();
  /** Whether a step that waits gives up at a long lock, because its gateway has another way. */
  avoidsLongLocks = false;
  hasMetLongLock = false;
  readonly #host: TxnHost;
  readonly #map: SlotOwners;
  /** The owners of the locked slots. */
  readonly #owners = new Map<number, number>();

  constructor(txn: TxnId, host: TxnHost) {
    this.txn = txn;
    this.#host = host;
    this.#map = host.slotOwners();
  }

  get hasAll(): boolean {
    return this.#owners.size === SLOT_COUNT;
  }

  has(slot: number): boolean {
    return this.#owners.has(slot);
  }

  shardOf(slot: number): number {
    return this.#owners.get(slot) ?? this.#map.shardOf(slot);
  }

  /**
   * Locks further slots. To prevent deadlocks, only the first call may wait, and it then locks the
   * shards in ascending order. Returns null on success.
   */
  async acquire(slots: ReadonlySet<number>, waits: boolean): Promise<Obstacle | null> {
    invariant(!waits || this.participants.size === 0, "an extension never waits");
    const byShard = Map.groupBy(slots, (slot) => this.#map.shardOf(slot));
    if (waits || injectedBugs.extensionWaits) return this.#lockInOrder([...byShard], false);
    const flags = { ...NO_FLAGS, noWait: true };
    const ends = await Promise.all(
      [...byShard].map(([shard, own]) => this.#lock(shard, own, flags)),
    );
    const obstacles = ends.filter((end) => end !== null);
    return obstacles.find((end) => typeof end !== "number") ?? obstacles[0] ?? null;
  }

  /** Locks all slots of all shards, instead of {@link acquire}. */
  async acquireAll(): Promise<Obstacle | null> {
    invariant(this.participants.size === 0, "a transaction waits for all slots without locks");
    const shards = this.#map.shards.map((shard): [number, number[]] => [shard, []]);
    const obstacle = await this.#lockInOrder(shards, true);
    return obstacle ?? (this.hasAll ? null : TxnStatus.wrongShard);
  }

  async #lockInOrder(shards: [number, number[]][], allSlots: boolean): Promise<Obstacle | null> {
    const flags = { ...NO_FLAGS, allSlots, hasAllKeys: this.avoidsLongLocks };
    for (const [shard, slots] of shards.sort(([left], [right]) => left - right)) {
      const obstacle = await this.#lock(shard, slots, flags);
      this.hasMetLongLock = obstacle === TxnStatus.locked;
      if (obstacle !== null) return obstacle;
    }
    return null;
  }

  async #lock(shard: number, slots: readonly number[], flags: TxnFlags): Promise<Obstacle | null> {
    const outcome = await this.#host.port.run(
      shard,
      lockTxnCommand,
      lockArguments(this.txn, slots, flags),
    );
    const reply = bytesOf(outcome);
    const lock = reply === null ? null : readLockReply(reply);
    if (typeof lock === "number") return lock;
    this.participants.add(shard);
    if (lock === null) return obstacleOf(shard, outcome);
    // A later leader of the coordinator shard has aborted the transaction in between.
    if ((this.byShard.get(shard) ?? lock).lockNumber !== lock.lockNumber) return TxnStatus.finished;
    this.byShard.set(shard, lock);
    for (const slot of flags.allSlots ? lock.owned : slots) this.#owners.set(slot, shard);
    // A local follower usually receives the commit index together with this reply, and applies the
    // lock in its next iteration. The run then needs neither guesses nor requests to the leader.
    const appliedIndex = this.#host.localReplica(shard)?.state.appliedIndex ?? Infinity;
    if (appliedIndex < lock.index) await yieldToLoop(this.#host.scheduler);
    return null;
  }
}
