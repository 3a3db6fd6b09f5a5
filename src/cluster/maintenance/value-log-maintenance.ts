// Coordinates the value log maintenance of one replica with the disk engine: prefetching for new
// entries, garbage collection, and the repair of corruption. See docs/internals/value-log.md.
import { DbError } from "../../base/errors.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import { fetchAhead } from "../../replica/apply/look-ahead.ts";
import { type EntryRepair, formatKeys } from "./entry-repair.ts";
import type { ResyncRepair } from "./resync-repair.ts";
import type { ValueLogGc } from "./value-log-gc.ts";
import { flushPages } from "./flush-pages.ts";
import { NeededPages } from "./needed-pages.ts";
import type { Replica } from "../../replica/replica.ts";
import { type Entry, EntryType } from "../../raft/types.ts";
import { viewOf } from "../../base/bytes.ts";
import { CommandId } from "../../commands/ids.ts";
import { operationCommandId } from "../../commands/internal/operation.ts";
import { isChecksumMismatch } from "../../storage/disk/value-log.ts";
import { changesSlots, isFinalizeStep } from "../../commands/internal/proposal-checks.ts";
import { SpeculativeState } from "../../replica/scripts/speculative-state.ts";
import { CorruptSteps, type LostSlot } from "./corrupt-steps.ts";
import { loadEntryKeys, mayDropPinnedCorruption, watchesSlot } from "./needed-keys.ts";
import type { SkippedEntries } from "./skipped-entries.ts";
import type { ValueCache } from "./value-cache.ts";
import type { NodeEnvironment } from "../node-environment.ts";

interface ValueLogMaintenanceDeps {
  readonly environment: NodeEnvironment;
  readonly cache: ValueCache | null;
  readonly replica: Replica;
  readonly skipped: SkippedEntries;
  readonly gc: ValueLogGc;
  readonly resync: ResyncRepair;
  readonly entries: EntryRepair;
}

export class ValueLogMaintenance {
  readonly gc: ValueLogGc;
  readonly resync: ResyncRepair;
  readonly entries: EntryRepair;
  readonly #deps: ValueLogMaintenanceDeps;
  /** The last index of the Raft log at startup. Entries up to it are being replayed. */
  readonly #startupIndex: number;
  readonly #files: ValueFiles;
  readonly #replica: Replica;
  #cacheCheckedIndex = 0;
  #isWaitingForPins = false;
  #hasSkippedSteps = false;
  readonly #lostSlots = new Map<number, LostSlot>();
  #neededPages: NeededPages | null = null;

  constructor(deps: ValueLogMaintenanceDeps, files: ValueFiles) {
    this.#deps = deps;
    this.gc = deps.gc;
    this.resync = deps.resync;
    this.entries = deps.entries;
    const { replica } = deps;
    this.#startupIndex = replica.lastIndex;
    this.#files = files;
    this.#replica = replica;
    this.attach(replica.keyspace);
  }

  beforeAppend(entries: readonly Entry[]): void {
    const { context, keyspace } = this.#replica.state;
    if (keyspace.hasColdValues) fetchAhead(keyspace, context, entries);
  }

  /** Switches to the replica's current keyspace, at startup or after a snapshot was installed. */
  attach(keyspace: ShardKeyspace): void {
    this.resync.isTorn = false;
    this.#neededPages = null;
    this.#lostSlots.clear();
    this.resync.divergence = null;
    this.entries.attach(keyspace);
  }

  /** The number of value log entries that are known to be corrupt and have not been repaired. */
  get corruptEntries(): number {
    return this.entries.count;
  }

  /** Whether skipped writes may have removed keys, on which later entries can depend. */
  get hasLostSlots(): boolean {
    return this.#lostSlots.size > 0;
  }

  /** Handles corrupt data that the next entry needs. Returns false if it waits for a repair. */
  onCorruption(entry: Entry, error: DbError): boolean {
    return !this.#waitsForRepair(error) && this.loadOrSkip(entry);
  }

  #waitsForRepair(error: DbError): boolean {
    if (this.entries.isBeyondRepair(error)) return false;
    this.entries.blockApplyOn(error);
    return true;
  }

  /** Returns whether the next Raft log entry must wait until the cache has offloaded data. */
  waitsForCache(index: number): boolean {
    const { serving } = this.#replica;
    // A leader with followers must not wait, but its write budget covers all its unapplied entries.
    if (index === this.#cacheCheckedIndex || (serving && !this.#replica.isAlone)) return false;
    this.#cacheCheckedIndex = index;
    const space = this.#deps.cache?.waitIfOverfull() ?? null;
    void space?.then(() => this.#resumeApplying());
    return space !== null;
  }

  /**
   * Returns whether the next Raft log entry must wait until a snapshot or a long read has ended. A
   * repair may never come, because the other replicas drop the corrupt leaf's slot too.
   */
  waitsForPins({ data }: Entry): boolean {
    this.#isWaitingForPins = mayDropPinnedCorruption(this.#replica.keyspace, data);
    return this.#isWaitingForPins;
  }

  /** Loads the pages that the next Raft log entry needs. Returns false if the entry must wait. */
  loadPages(entry: Entry): boolean {
    if (watchesSlot(entry.data, this.#lostSlots) && this.#replica.isSoleVoter)
      return this.loadOrSkip(entry);
    if (!this.#replica.keyspace.hasColdValues) return true;
    // A leader does not wait for the disk. A follower could apply the entry first, and tell a
    // client of a change that the leader's reads do not see yet.
    const result = this.#needed.load(entry, !this.#replica.isLeader);
    if (result === null) return true;
    if ("error" in result) return this.onCorruption(entry, result.error);
    void result.then(() => this.#resumeApplying());
    return false;
  }

  /** Like `loadPages` on the only voter, which skips the operations that no repair can help. */
  loadOrSkip(entry: Entry): boolean {
    const failed = this.#deps.skipped.failedOperationsOf(entry);
    const skipped = new Set(failed);
    if (!this.#findCorruptKeys(entry, skipped)) return false;
    let result = this.#needed.load(entry, !this.#hasLearners, skipped);
    while (result !== null && "at" in result) {
      if (this.#hasLearners && this.#waitsForRepair(result.error)) return false;
      // A missing file or a failed read may be temporary, and must not cost an acknowledged write.
      if (entry.index <= this.#startupIndex && !isChecksumMismatch(result.error))
        throw result.error;
      result = this.#needed.load(entry, false, skipped.add(result.at));
    }
    if (result !== null) {
      void result.then(() => this.#resumeApplying());
      return false;
    }
    const hasNewFailures = skipped.size > failed.size;
    const mayBeApplied = entry.index <= this.#startupIndex || this.#hasLearners;
    if (mayBeApplied && (hasNewFailures || watchesSlot(entry.data, this.#lostSlots)))
      this.#skipSteps(entry, failed);
    else if (hasNewFailures) this.#failOperations(entry, skipped, failed);
    else if (failed.size > 0) this.entries.saveSoon();
    return !this.#deps.skipped.blocksApplying;
  }

  /**
   * Fails the operations of a new entry that need corrupt data. A part cannot fail, because it has
   * committed. Its writes are skipped as in a replay, once the other failures are durable.
   */
  #failOperations(entry: Entry, corrupt: ReadonlySet<number>, failed: ReadonlySet<number>): void {
    const view = viewOf(entry.data);
    const failing = [...corrupt].filter((at) => operationCommandId(view, at) !== CommandId.runPart);
    if (failing.length > failed.size) this.#deps.skipped.record(entry, new Set(failing));
    else this.#skipSteps(entry, failed);
  }

  get #hasLearners(): boolean {
    return this.#replica.conf.learners.length > 0;
  }

  /** Prepares an entry whose writes may have been acknowledged, or applied by a learner. */
  #skipSteps(entry: Entry, failed: ReadonlySet<number>): void {
    const { environment, skipped, resync } = this.#deps;
    const { state, options } = this.#replica;
    const { index } = entry;
    const steps = new CorruptSteps(state, {
      failed,
      isReplay: index <= this.#startupIndex,
      lostSlots: this.#lostSlots,
    });
    steps.findIn(entry, SpeculativeState.forDryRuns(state, environment.clock, environment.random));
    state.context.stepFilter = steps;
    const { count, lostKeys } = steps;
    if (count === 0) return;
    if (this.#hasLearners || (!this.#hasSkippedSteps && this.#changesMembersAfter(index))) {
      const text = "writes were skipped that other replicas may have applied";
      resync.divergence ??= new DbError("VALUE_CORRUPT", text, { index });
    }
    this.#hasSkippedSteps = true;
    skipped.onSkipped(index);
    const keys = [...new Set(lostKeys.map((key) => formatKeys([key])))].join(" ");
    const fields = { shard: options.shard, index, count, keys };
    environment.report("error", "corrupt data: logged writes skipped", fields);
  }

  #changesMembersAfter(index: number): boolean {
    const replica = this.#replica;
    for (let later = index + 1; later <= replica.lastIndex; later++)
      if (replica.log.entryAt(later)!.type === EntryType.config) return true;
    return false;
  }

  /** Adds the operations with corrupt keys to `skipped`. Returns false if the entry must wait. */
  #findCorruptKeys({ data, index }: Entry, skipped: Set<number>): boolean {
    const { state } = this.#replica;
    const view = viewOf(data);
    const checksAll = index <= this.#startupIndex || this.corruptEntries > 0;
    let from = 0;
    // The only key of a `SET` has been prefetched, which would have found its corruption.
    const isChecked = (at: number): boolean =>
      at >= from &&
      (skipped.size === 0 || !skipped.has(at)) &&
      (checksAll || operationCommandId(view, at) !== CommandId.set);
    for (;;) {
      const corrupt = loadEntryKeys(state, data, null, isChecked);
      if (corrupt === null) return true;
      const { error, at } = corrupt;
      const id = operationCommandId(view, at);
      if (this.#hasLearners && this.#waitsForRepair(error)) return false;
      // If the keys of a corrupt leaf were salvaged just before a crash, no snapshot has them.
      const mayBeAcknowledged = index <= this.#startupIndex || isFinalizeStep(id);
      const isSalvaged = mayBeAcknowledged && this.entries.salvageFor(error);
      from = isSalvaged ? at : at + 1;
      // Slots must still be locked and unlocked, because the transaction may have committed.
      if (isSalvaged || (changesSlots(id) && id !== CommandId.runPart)) continue;
      // A missing file or a failed read may be temporary, and must not cost an acknowledged write.
      if (isChecksumMismatch(error)) skipped.add(at);
    }
  }

  get #needed(): NeededPages {
    return (this.#neededPages ??= new NeededPages(this.#replica.state, this.#deps.environment));
  }

  /** See {@link flushPages}. */
  flushPages(): Promise<void> | null {
    return flushPages(this.#deps.environment.scheduler, this.#replica, this.#files);
  }

  #resumeApplying(): void {
    if (this.#files.isClosed) return;
    this.#replica.resumeApplying();
  }

  /** Whether the handling of corrupt data waits for a moment without pinned states. */
  get awaitsPins(): boolean {
    const { entries } = this.#deps;
    return this.#isWaitingForPins || (entries.awaitsPins && !entries.isIdle);
  }

  get isIdle(): boolean {
    if (this.#isWaitingForPins) return false;
    return this.gc.isIdle && this.resync.isIdle && this.entries.isIdle;
  }

  /** Called on every tick of the shard. */
  tick(): void {
    this.gc.tick();
    this.resync.tick();
    this.entries.tick();
    if (this.#isWaitingForPins) this.#resumeApplying();
  }

  /** Stops all maintenance and closes the value log. */
  async close(): Promise<void> {
    this.gc.close();
    this.entries.close();
    await this.#files.close();
  }

  /** Like `close`, but also deletes the value log files. */
  async clear(): Promise<void> {
    this.gc.close();
    this.entries.close();
    await this.#files.clear();
  }
}
