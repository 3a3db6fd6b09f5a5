// Syncs the segment files of the write-ahead log in the relaxed sync modes (`everysec` and `no`):
// on demand, and once a second with `everysec`. A failed sync is never retried.
import { failpoints } from "../base/failpoints.ts";
import type { Scheduler, Timer } from "../platform/clock.ts";
import type { DiskFile } from "../platform/disk.ts";
import type { Segment } from "./segments.ts";
import type { WalSync } from "./wal-types.ts";

const SYNC_INTERVAL_MS = 1_000;

/** Returns the syncer for a sync mode, or null for `always`, in which each write syncs itself. */
export function syncerFor(
  sync: WalSync,
  scheduler: Scheduler,
  lastSequence: number,
  onFailed: (path: string, error: Error) => void,
): FileSyncer | null {
  if (sync === "always") return null;
  return new FileSyncer(scheduler, sync === "everysec", lastSequence, onFailed);
}

/** Tracks the files that have unsynced writes, and syncs them in rounds. */
export class FileSyncer {
  /** The sequence number up to which all frames are durable. */
  syncedSequence: number;
  readonly #scheduler: Scheduler;
  readonly #everySecond: boolean;
  readonly #onFailed: (path: string, error: Error) => void;
  #writtenSequence: number;
  #dirty: { segment: Segment; file: DiskFile }[] = [];
  #syncing = false;
  #waiting: (() => void)[] = [];
  #timer: Timer | null = null;
  #stopped = false;

  constructor(
    scheduler: Scheduler,
    everySecond: boolean,
    lastSequence: number,
    onFailed: (path: string, error: Error) => void,
  ) {
    this.syncedSequence = lastSequence;
    this.#writtenSequence = lastSequence;
    this.#scheduler = scheduler;
    this.#everySecond = everySecond;
    this.#onFailed = onFailed;
  }

  get syncing(): boolean {
    return this.#syncing;
  }

  /** Records that a frame was written without a sync. */
  recordWrite(segment: Segment, file: DiskFile, sequence: number): void {
    this.#writtenSequence = sequence;
    if (!segment.unsynced) {
      segment.unsynced = true;
      this.#dirty.push({ segment, file });
    }
    if (!this.#everySecond || this.#timer !== null) return;
    this.#timer = this.#scheduler.after(SYNC_INTERVAL_MS, () => {
      this.#timer = null;
      if (this.#dirty.length > 0) this.sync(() => {});
    });
  }

  /** Calls `done` when everything written before this call is durable, or never if a sync fails. */
  sync(done: () => void): void {
    this.#waiting.push(done);
    if (!this.#syncing) this.#beginRound();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #beginRound(): void {
    failpoints.reached?.("wal.sync.started");
    this.#syncing = true;
    const callers = this.#waiting;
    const files = this.#dirty;
    const upTo = this.#writtenSequence;
    this.#waiting = [];
    this.#dirty = [];
    for (const { segment } of files) segment.unsynced = false;
    const next = (at: number): void => {
      const each = files[at];
      if (each !== undefined) {
        each.file.sync((error) => {
          if (error === null) next(at + 1);
          else if (!this.#stopped) this.#onFailed(each.segment.path, error);
        });
        return;
      }
      failpoints.reached?.("wal.sync.done");
      this.syncedSequence = upTo;
      this.#syncing = false;
      for (const done of callers) done();
      if (this.#waiting.length > 0 && !this.#syncing) this.#beginRound();
    };
    next(0);
  }
}
