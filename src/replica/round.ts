// The round: what a node does for its replicas in one event loop iteration. The active replicas
// append to one frame of the write-ahead log (WAL), and then send messages and apply entries.
import { truncate } from "../base/arrays.ts";
import { failpoints } from "../base/failpoints.ts";
import { invariant } from "../base/invariant.ts";
import type { Clock, Scheduler, Timer } from "../platform/clock.ts";
import { DiskPace } from "../platform/disk-pace.ts";
import type { WalListener } from "../wal/wal-types.ts";
import type { Wal } from "../wal/wal.ts";
import type { HybridClock } from "./hybrid-clock.ts";
import { WalLatency } from "./log/wal-latency.ts";
import type { Replica } from "./replica.ts";
import { Ticker, type TickerDeps } from "./ticker.ts";

/**
 * The minimum timer delay. A rounding remainder could be too small to advance the clock, and the
 * wait would then never end.
 */
const WAIT_MS_MIN = 0.001;

/**
 * If no caller is waiting for the WAL, as with `--fsync no`, a frame is written when it reaches
 * this size or age.
 */
const LAZY_FRAME_BYTES = 256 * 1024;
const LAZY_FLUSH_MS = 5;
/** The largest frame that the event loop writes synchronously. Larger ones take too long. */
const BLOCKING_WRITE_BYTES_MAX = 256 * 1024;
/** The limits on the further passes of an iteration, during which no socket is read. */
const PIPELINES_MS_MAX = 4;
const PIPELINE_PASSES_MAX = 64;

/** What a {@link Round} needs from its construction on. */
export interface RoundDeps extends TickerDeps {
  readonly hlc: HybridClock;
  readonly wal: Wal;
}

/** The other components of the node that take part in each round. */
export interface RoundParticipants extends Omit<WalListener, "onDurable"> {
  readonly router: {
    /**
     * Returns true if all replicas must apply all their committed entries in this iteration, so
     * that the entries take effect together.
     *
     * @param isClosing Whether this iteration appends the replicas' open batches to the WAL.
     */
    beforeIteration(isClosing: boolean): boolean;
  };
  /** While large files are being written, even a small WAL write can be slow. */
  readonly shards: { readonly isSavingSnapshot: boolean };
  /** The senders of messages to peers, in the order in which they are flushed. */
  readonly senders: readonly { flush(): void }[];
  /** Lets clients that are waiting for an entry to be applied try again. */
  wakeClients(): void;
  /** Sends the written replies. Returns true if it has kept some, as in `ReplyBatcher.flush`. */
  flushReplies(mayKeep: boolean): boolean;
}

/** Schedules and runs the iterations of all replicas of a node. */
export class Round {
  readonly ticker: Ticker;
  readonly logTimes: WalLatency = new WalLatency();
  /** True while an iteration runs. Its messages are flushed when it ends. */
  inIteration = false;
  /** The number of ticks during which the current WAL write has been in progress. */
  writingTicks = 0;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #hlc: HybridClock;
  readonly #wal: Wal;
  readonly #replicas: ReadonlyMap<number, Replica>;
  /** Null until the node starts. */
  #node: RoundParticipants | null = null;
  /** The replicas with work in progress. An iteration visits only these. */
  #active: Replica[] = [];
  /** The callers of `syncLog` that are waiting for a frame to be durable. There are only a few. */
  readonly #syncs: { readonly frame: number; readonly resolve: (isDone: boolean) => void }[] = [];
  #isScheduled = false;
  #hasReplies = false;
  #lazyFlush: Timer | null = null;
  #iterationTimer: Timer | null = null;
  #isClosed = false;
  readonly #pace = new DiskPace();

  constructor(deps: RoundDeps, replicas: ReadonlyMap<number, Replica>) {
    this.#clock = deps.clock;
    this.#scheduler = deps.scheduler;
    this.#hlc = deps.hlc;
    this.#wal = deps.wal;
    this.#replicas = replicas;
    this.ticker = new Ticker(deps, this, replicas);
  }

  /** Starts WAL callbacks, iterations and ticks. Call it after the initial replicas are added. */
  start(node: RoundParticipants): void {
    this.#node = node;
    const { onFull, onFailed, onSnapshotWanted } = node;
    this.#wal.start({ onDurable: this.onDurable, onFull, onFailed, onSnapshotWanted });
    this.ticker.start();
  }

  /** Stops ticks and iterations. Writes in flight are left to the WAL. */
  stop(): void {
    this.#isClosed = true;
    this.ticker.stop();
    this.#lazyFlush?.cancel();
    this.#iterationTimer?.cancel();
    for (const { resolve } of this.#syncs.splice(0)) resolve(false);
  }

  // ---- scheduling

  /**
   * Schedules an iteration after the pending input has been processed.
   *
   * @param replica The replica that has work to do. If omitted, all replicas are visited.
   */
  schedule(replica?: Replica): void {
    if (replica === undefined) for (const each of this.#replicas.values()) this.activate(each);
    else if (!replica.isActive) this.activate(replica);
    if (!this.#isScheduled) this.scheduleActive();
  }

  /** Schedules an iteration after a delay. Does nothing if such a timer is already set. */
  scheduleIn(ms: number): void {
    this.#iterationTimer ??= this.#scheduler.after(Math.max(ms, WAIT_MS_MIN), () => {
      this.#iterationTimer = null;
      this.scheduleActive();
    });
  }

  /** Includes a replica in the iterations until it has settled, unless it has been removed. */
  activate(replica: Replica): void {
    if (replica.isActive || this.#replicas.get(replica.options.shard) !== replica) return;
    replica.isActive = true;
    this.#active.push(replica);
    this.ticker.onActive(replica);
  }

  /** Schedules an iteration for the replicas that are active. */
  scheduleActive(): void {
    if (this.#isScheduled || this.inIteration) return;
    this.#isScheduled = true;
    this.#scheduler.soon(this.#onScheduled);
  }

  remove(replica: Replica): void {
    replica.isActive = false;
    // Replace the array, because a running iteration would skip a replica if it changed in place.
    this.#active = this.#active.filter((each) => each !== replica);
    this.ticker.remove(replica);
  }

  /** Reports that a replica has written replies, which this or the next iteration sends. */
  onReplies(replica: Replica): void {
    this.#hasReplies = true;
    if (!this.inIteration) this.schedule(replica);
  }

  /**
   * Writes the appended records to the WAL, and resolves when they are synced, in every sync mode.
   *
   * @returns False if the node stops first. The records may or may not survive the restart.
   */
  syncLog(): Promise<boolean> {
    if (this.#isClosed) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#syncs.push({ frame: this.#wal.nextSequence, resolve });
      this.#wal.requireSync();
      this.#wal.isAwaited = true;
      this.scheduleActive();
    });
  }

  readonly #onScheduled = (): void => {
    this.#isScheduled = false;
    if (!this.#isClosed) this.#run();
  };

  /**
   * Called when the WAL is durable up to `frame`, or only written with relaxed sync. The iteration
   * that follows issues the next write before it applies entries.
   */
  readonly onDurable = (frame: number): void => {
    if (this.#isClosed) return;
    const nowMs = this.#clock.monotonicMs();
    this.logTimes.ended(nowMs);
    this.writingTicks = 0;
    for (const replica of this.#active) replica.onDurable(frame, nowMs, this.#active.length > 1);
    // During an iteration, the write was synchronous, and that iteration continues with the result.
    if (!this.inIteration) this.#run();
    while (this.#syncs.length > 0 && this.#syncs[0]!.frame <= frame)
      this.#syncs.shift()!.resolve(true);
  };

  // ---- one iteration

  #run(): void {
    const node = this.#node;
    if (node === null) return;
    invariant(!this.inIteration, "iterations do not nest");
    this.#pass(node);
    if (this.#hasReplies) {
      failpoints.reached?.("iteration.repliesReady");
      this.#hasReplies = false;
      node.wakeClients();
      // With relaxed sync, writes that the woken clients have just submitted can complete
      // immediately.
      const isRelaxed = this.#wal.options.sync !== "always";
      if (this.#isScheduled && isRelaxed) this.#pass(node);
      if (node.flushReplies(isRelaxed)) this.#continuePipelines(node);
    }
    this.#deactivateSettled();
  }

  /** Serves pipelines of commands such as `BLPOP`, without a socket write for each reply. */
  #continuePipelines(node: RoundParticipants): void {
    const endMs = this.#clock.monotonicMs() + PIPELINES_MS_MAX;
    let left = PIPELINE_PASSES_MAX;
    do {
      this.#pass(node);
      node.wakeClients();
    } while (node.flushReplies(--left > 0 && this.#clock.monotonicMs() < endMs));
  }

  /** Collects the records of all active replicas, writes them to the WAL, and applies entries. */
  #pass(node: RoundParticipants): void {
    const wal = this.#wal;
    this.inIteration = true;
    const isClosing = !wal.writing || wal.options.sync === "no";
    const isHeld = this.#hlc.gate?.beforeIteration() === false;
    const appliesAll = node.router.beforeIteration(isClosing && !isHeld);
    const active = this.#active;
    for (let i = 0; i < active.length; i++) if (active[i]!.isActive) active[i]!.collect();
    failpoints.reached?.("iteration.collected");
    if (wal.isAwaited && this.#shouldWriteNow(node)) {
      // Send first, so that peers work during the blocking write. The entries that the write makes
      // durable are applied in this same iteration.
      this.#finish(appliesAll);
      for (const sender of node.senders) sender.flush();
      failpoints.reached?.("iteration.sentBeforeWrite");
      this.#writeNow();
    } else {
      this.#flushLog();
    }
    this.#finish(appliesAll);
    this.#flushLog();
    this.inIteration = false;
    failpoints.reached?.("iteration.finished");
    for (const sender of node.senders) sender.flush();
  }

  #finish(appliesAll: boolean): void {
    const active = this.#active;
    for (let i = 0; i < active.length; i++) if (active[i]!.isActive) active[i]!.finish(appliesAll);
  }

  /** Schedules another iteration if a replica has work, and deactivates the settled replicas. */
  #deactivateSettled(): void {
    const active = this.#active;
    let kept = 0;
    for (let i = 0; i < active.length; i++) {
      const replica = active[i]!;
      const { hasWork } = replica;
      if (hasWork) this.scheduleActive();
      if (hasWork || !replica.isSettled) active[kept++] = replica;
      else replica.isActive = false;
    }
    truncate(active, kept);
  }

  /** Whether this iteration writes the awaited frame synchronously, on the event loop. */
  #shouldWriteNow({ shards }: RoundParticipants): boolean {
    const wal = this.#wal;
    const bytes = wal.pendingBytes;
    if (bytes === 0 || bytes > BLOCKING_WRITE_BYTES_MAX || wal.writing) return false;
    return wal.options.sync !== "no" && !shards.isSavingSnapshot && this.#pace.shouldBlock();
  }

  #writeNow(): void {
    this.#wal.isAwaited = false;
    const startedMs = this.#clock.monotonicMs();
    this.#wal.flush(true);
    const tookMs = this.#clock.monotonicMs() - startedMs;
    this.#pace.record(tookMs);
    this.logTimes.record(tookMs);
  }

  #flushLog(): void {
    const wal = this.#wal;
    const { pendingBytes } = wal;
    if (!wal.isAwaited && pendingBytes < LAZY_FRAME_BYTES) {
      if (pendingBytes === 0 || this.#lazyFlush !== null) return;
      this.#lazyFlush = this.#scheduler.after(LAZY_FLUSH_MS, () => {
        this.#lazyFlush = null;
        wal.flush();
      });
      return;
    }
    wal.isAwaited = false;
    wal.flush();
    if (wal.writing) this.logTimes.issued(this.#clock.monotonicMs());
  }
}
