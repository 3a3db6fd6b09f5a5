// Keeps the replicas of a shard equal after one of them has skipped writes as the only replica.
// Another replica that applies the same Raft log entries does not skip them. See
// docs/internals/corruption.md.
import { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Clock } from "../../platform/clock.ts";
import { EntryType } from "../../raft/types.ts";
import type { EntryRepair, EntryRepairShard } from "./entry-repair.ts";
import type { ResyncRepair } from "./resync-repair.ts";

export class SkippedEntries {
  readonly #clock: Clock;
  readonly #shard: EntryRepairShard;
  readonly #entries: EntryRepair;
  readonly #resync: ResyncRepair;
  /** The last entry with skipped writes, and the last one that a replay would apply differently. */
  #lastIndex = 0;
  #lastNewIndex = 0;
  #waitEndMs = 0;
  /** Why this replica needs the state of another voter, or null if it does not. */
  #divergence: DbError | null = null;

  constructor(clock: Clock, shard: EntryRepairShard, entries: EntryRepair, resync: ResyncRepair) {
    this.#clock = clock;
    this.#shard = shard;
    this.#entries = entries;
    this.#resync = resync;
  }

  /** Whether a restart could apply skipped writes, so that no other replica may get this state. */
  get isUnsaved(): boolean {
    return this.#lastNewIndex > (this.#shard.snapshots.newest?.index ?? 0);
  }

  /**
   * Whether later entries must wait for a snapshot, because a replay could change their results.
   * The wait is limited, because a full disk may need deletions before a snapshot fits.
   */
  get blocksApplying(): boolean {
    return this.isUnsaved && this.#clock.monotonicMs() < this.#waitEndMs;
  }

  get isIdle(): boolean {
    return !this.isUnsaved && this.#divergence === null;
  }

  /** Called before a new entry is applied without some of its writes. */
  onSkipped(index: number): void {
    if (!this.isUnsaved) this.#waitEndMs = this.#clock.monotonicMs() + limits.skipSaveWaitMsMax;
    this.#lastIndex = this.#lastNewIndex = index;
  }

  /** Called before a replay skips writes. Members that were added later may have applied them. */
  onSkippedInReplay(index: number): void {
    const { raft } = this.#shard.replica;
    const isFirst = this.#lastIndex === 0;
    this.#lastIndex = index;
    if (!isFirst) return;
    for (let later = index + 1; later <= raft.lastIndex; later++) {
      if (raft.entryAt(later)!.type !== EntryType.config) continue;
      const text = "a replay skipped writes that other replicas may have applied";
      this.#divergence ??= new DbError("VALUE_CORRUPT", text, { index });
    }
  }

  /** Called when a snapshot has replaced the state. */
  reset(): void {
    this.#lastIndex = this.#lastNewIndex = 0;
    this.#divergence = null;
  }

  /** Removes the skipped entries from the log, so that a new replica gets a snapshot instead. */
  afterApply(): void {
    const { raft } = this.#shard.replica;
    const index = this.#lastIndex;
    if (index >= raft.firstIndex && index <= raft.appliedIndex) raft.compact(index);
  }

  tick(): void {
    if (this.blocksApplying) this.#shard.maintenance.saveInBackground(true);
    else if (this.isUnsaved && !this.#shard.snapshots.saving) this.#entries.saveSoon();
    if (this.#divergence !== null) this.#resync.tryResync(this.#divergence, () => true);
  }
}
