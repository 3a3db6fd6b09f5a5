// The changes of one shard on one node. It records them while the local replica applies entries,
// and reads them from memory or from files, which outlive the replica. A stretch is a sequence of
// changes without a gap. See docs/internals/change-feed.md.
import { codeOf } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { hasEnded } from "../../commands/internal/txn-records.ts";
import type { ShardState, ChangeSink } from "../../replica/apply/applier.ts";
import { ChangeWriter } from "../../replica/changefeed/change-format.ts";
import { ChangeRecorder } from "../../replica/changefeed/change-recorder.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import { BLOCK_HEADER_BYTES, BlockFlag } from "./change-file.ts";
import { ChangeFiles, type Stretch, type UnwrittenBytes } from "./change-files.ts";
import {
  BLOCK_ENTRY_HEADER_BYTES,
  selectChanges,
  type SelectedChanges,
  type ChangeSelection,
  writeBlockEntryHeader,
} from "./selected-changes.ts";
import { compareInShard, later, type ShardPosition } from "./position.ts";
import { ChangeWaiters } from "./change-waiters.ts";

/** The read errors that a retry would not fix. */
const PERMANENT_ERRORS: ReadonlySet<unknown> = new Set(["KEPT_CORRUPT", "ENOENT", "EIO"]);
const NOTHING = new Uint8Array(0);

/** The block in memory to which the local replica is adding changes. */
interface OpenBlock {
  readonly after: ShardPosition;
  until: ShardPosition;
  /** Whether it is the first block of its stretch. */
  readonly begins: boolean;
}

export class ShardHistory implements ChangeSink {
  readonly files: ChangeFiles;
  readonly waiters: ChangeWaiters = new ChangeWaiters();
  /** The size at which a file is closed. */
  fileBytes: number = limits.feedFileBytesMax;
  /** Called when a file has been closed, so that old files can be deleted. */
  onFileEnded: () => void = () => {};
  /** Recording does not restart before this time on the monotonic clock. */
  pausedUntilMs: number = -Infinity;
  readonly #shard: number;
  readonly #environment: NodeEnvironment;
  readonly #out = new ChangeWriter();
  readonly #recorder = new ChangeRecorder(this.#out);
  /** The state machine whose changes are recorded, or null if recording is off. */
  #state: ShardState | null = null;
  /** Null if recording is off, or if the stretch starts with the next entry. */
  #open: OpenBlock | null = null;
  /** The hybrid logical timestamp of the last entry that was passed to `beginEntry`. */
  #hlcMs = 0;
  /**
   * The offset in the open block of the entry that is being applied, or 0 if it is not recorded.
   */
  #entryAt = 0;
  /**
   * The last entry with changes in the open block. Readers that have all earlier ones start there.
   */
  #newest: { readonly at: number; readonly after: ShardPosition } | null = null;

  constructor(
    shard: number,
    directory: string,
    environment: NodeEnvironment,
    unwritten: UnwrittenBytes,
  ) {
    this.#shard = shard;
    this.#environment = environment;
    this.files = new ChangeFiles(environment.disk, directory, unwritten, (error) =>
      this.#onDiskFailed(error),
    );
    this.files.onBufferFree = (bytes) => this.#out.buffer.reclaim(bytes);
  }

  get isRecording(): boolean {
    return this.#state !== null;
  }

  /** The position up to which the local replica has recorded, or null if no stretch is open. */
  get reached(): ShardPosition | null {
    return this.#open?.until ?? null;
  }

  /** Like `reached`, but null unless the replica's data corresponds exactly to that position. */
  get currentPosition(): ShardPosition | null {
    const { reached } = this;
    return reached?.timeMs === this.#state?.hlcMs ? reached : null;
  }

  /**
   * The timestamp before the oldest change that is not in a closed file, or Infinity if there is
   * none.
   */
  get unfinishedSinceMs(): number {
    const open = this.#out.buffer.length > BLOCK_HEADER_BYTES ? this.#open : null;
    return (this.files.last ?? open)?.after.timeMs ?? Infinity;
  }

  // ---- Recording

  /**
   * Starts recording the changes that a replica applies.
   *
   * @param reached The position at which the files end, if they reach the replica's state.
   *   Otherwise null, and a new stretch starts.
   * @param isLoaded Whether the state comes from a snapshot. The system shard's stretch then starts
   *   only with the next entry: the snapshot may be a restored backup that has rolled back later
   *   changes, so the time since it must not appear as a period without changes.
   */
  record(state: ShardState, reached: ShardPosition | null, isLoaded: boolean): void {
    invariant(this.#state === null, "a node records at most one replica of a shard");
    this.#state = state;
    this.#hlcMs = state.hlcMs;
    state.changes = this;
    this.files.makeDirectory();
    if (reached !== null) this.#beginBlock(reached, false);
    else if (this.#shard !== SYSTEM_SHARD || (!isLoaded && state.hlcMs > 0)) {
      // Start at the next millisecond, because the number of changes in the current one is unknown.
      this.#beginBlock({ timeMs: state.hlcMs + 1, count: 0 }, true);
    }
  }

  /**
   * Closes the stretch, because the replica is being removed or is installing a snapshot. Resolves
   * when the changes are durable.
   */
  closeStretch(): Promise<void> {
    const state = this.#state;
    if (state !== null && this.#open !== null) {
      const ends = hasEnded(state.keyspace) ? BlockFlag.ends : 0;
      this.#endBlock(state.appliedIndex, BlockFlag.closes | ends);
    }
    return this.stop();
  }

  /** Stops recording and discards the open block, which a replay of the Raft log records again. */
  stop(): Promise<void> {
    if (this.#state !== null) this.#state.changes = this.#state.context.recorder = null;
    if (this.#open !== null) this.waiters.wakeAll(this.#open.until);
    this.#state = this.#open = null;
    return this.files.suspend();
  }

  /** Deletes all changes of the shard, and pauses recording for `feedRetentionPauseMs`. */
  discardAll(why: string): void {
    const { clock, report } = this.#environment;
    const wasPaused = clock.monotonicMs() < this.pausedUntilMs;
    this.pausedUntilMs = clock.monotonicMs() + limits.feedRetentionPauseMs;
    if (wasPaused && !this.isRecording && this.files.files.length === 0) return;
    report("warn", "retained changes dropped", { shard: this.#shard, why });
    this.files.drop(this.files.files.length);
    void this.stop();
  }

  #onDiskFailed(error: unknown): void {
    if (codeOf(error) === null) this.#environment.onFatal(error as Error);
    else this.discardAll((error as Error).message);
  }

  beginEntry(hlcMs: number): ChangeRecorder | null {
    this.#entryAt = 0;
    if (hlcMs === 0) return null;
    const timeMs = Math.max(hlcMs, this.#hlcMs + 1);
    const open = this.#open ?? this.#beginBlock({ timeMs, count: 0 }, true);
    this.#hlcMs = hlcMs;
    if (hlcMs < open.until.timeMs) return null;
    const out = this.#out;
    out.count = 0;
    out.bytesMax = limits.feedUnwrittenBytesMax - this.files.unwritten.bytes;
    this.#entryAt = out.buffer.length;
    out.buffer.skip(BLOCK_ENTRY_HEADER_BYTES);
    return this.#recorder;
  }

  endEntry(index: number, isWhole: boolean): void {
    const [at, open, out] = [this.#entryAt, this.#open!, this.#out];
    if (at === 0) return;
    const { buffer, count } = out;
    if (out.overflowed)
      return this.discardAll("the changes waiting to be written to disk exceed their memory limit");
    if (count === 0 || !isWhole) buffer.length = at;
    if (!isWhole) return;
    const timeMs = this.#hlcMs;
    const before = { timeMs, count: timeMs === open.until.timeMs ? open.until.count : 0 };
    if (count > 0) {
      writeBlockEntryHeader(buffer, at, count, before);
      this.#newest = { at, after: open.until };
    }
    open.until = { timeMs, count: before.count + count };
    if (!this.waiters.isEmpty) {
      this.waiters.onChanges(buffer.view, at + BLOCK_ENTRY_HEADER_BYTES, buffer.length, before);
      this.waiters.onReached(open.until);
    }
    if (buffer.length < Math.min(limits.feedBlockBytes, this.fileBytes)) return;
    this.#flushBlock(index);
  }

  makeDurable(): Promise<void> {
    if (this.#open !== null) this.#flushBlock(this.#state!.appliedIndex);
    return this.files.sync();
  }

  #flushBlock(index: number): void {
    // A shard that was just split off has a timestamp but no entry yet. Its block must end at that
    // timestamp, because it would otherwise be deleted for its age.
    const open = this.#open!;
    open.until = later(open.until, { timeMs: this.#state!.hlcMs, count: 0 });
    this.#endBlock(index, 0);
    if (this.files.last!.length >= this.fileBytes) this.endFile();
  }

  /**
   * Closes the current file, so that it can be deleted separately. Call it only between entries.
   */
  endFile(): void {
    const hasChanges = this.#open !== null && this.#out.buffer.length > BLOCK_HEADER_BYTES;
    if (hasChanges) this.#endBlock(this.#state!.appliedIndex, 0);
    this.files.endFile();
    this.onFileEnded();
  }

  #beginBlock(after: ShardPosition, begins: boolean): OpenBlock {
    const out = this.#out;
    out.overflowed = false;
    out.buffer.recycle();
    out.buffer.skip(BLOCK_HEADER_BYTES);
    this.#newest = null;
    return (this.#open = { after, until: after, begins });
  }

  #endBlock(index: number, flags: number): void {
    const { after, until, begins } = this.#open!;
    const metadata = { after, until, index, flags: flags | (begins ? BlockFlag.begins : 0) };
    this.files.append(this.#out.buffer.share(), metadata);
    this.#beginBlock(until, false);
  }

  // ---- Reading

  /** Returns the stretches on this node, oldest first. The last one may still be growing. */
  stretches(): Stretch[] {
    const all = this.files.stretches();
    const open = this.#open;
    if (open === null) return all;
    const { after } = (open.begins ? undefined : all.pop()) ?? open;
    return [...all, { after, until: open.until }];
  }

  #isOpenAt(after: ShardPosition): boolean {
    return this.#open !== null && compareInShard(this.#open.after, after) <= 0;
  }

  /**
   * Returns the next matching changes after a position, or null if this node does not have them.
   */
  async read(after: ShardPosition, wanted: ChangeSelection): Promise<SelectedChanges | null> {
    const isNew = this.#isOpenAt(after) && compareInShard(after, this.#open!.until) < 0;
    // Prefer the open block only if it has later changes, because a replica that was added again
    // may lag behind the files of its predecessor.
    const file = isNew ? undefined : this.files.fileAfter(after);
    if (file === undefined) return this.#isOpenAt(after) ? this.#readOpen(after, wanted) : null;
    try {
      return await this.files.visit(file, after, (bytes, end) =>
        selectChanges(bytes, after, end, wanted),
      );
    } catch (error) {
      if (codeOf(error) === null) throw error;
      const fileIndex = this.files.files.indexOf(file);
      // If the file is not in the list, it was deleted during the read.
      if (fileIndex >= 0 && PERMANENT_ERRORS.has(codeOf(error)))
        this.#dropUnreadable(fileIndex, error as Error);
      return null;
    }
  }

  #readOpen(after: ShardPosition, wanted: ChangeSelection): SelectedChanges {
    const { until } = this.#open!;
    if (compareInShard(until, after) <= 0) return { data: NOTHING, until: later(until, after) };
    const { bytes, length } = this.#out.buffer;
    const newest = this.#newest;
    const from =
      newest !== null && compareInShard(newest.after, after) <= 0 ? newest.at : undefined;
    return selectChanges(bytes.subarray(0, length), after, until, wanted, from);
  }

  #dropUnreadable(fileIndex: number, { message }: Error): void {
    if (fileIndex === this.files.files.length - 1) return this.discardAll(message);
    const fields = { shard: this.#shard, why: message };
    this.#environment.report("warn", "retained changes dropped", fields);
    this.files.drop(fileIndex + 1);
  }
}
