// Keeps the value log of a shard from growing with what is of no use: files that are mostly waste
// are emptied, and a snapshot then lets them go.
import type { MemoryKeyspace } from "../../keyspace/memory/memory-keyspace.ts";
import { Rewriter } from "../../keyspace/memory/value-log/rewriter.ts";
import type { ValueFiles } from "../../keyspace/memory/value-log/value-files.ts";
import { type Clock, nextTurn, type Scheduler } from "../../platform/clock.ts";

/**
 * A file of which less is of use is written anew, and empty files are worth a snapshot when they
 * are this part of all.
 */
const BUSY = { usedPartMin: 1 / 2, unusedPartMax: 1 / 4 };
/** The same for a shard that has nothing else to do. */
const QUIET = { usedPartMin: 4 / 5, unusedPartMax: 1 / 10 };
/** After a failure: the disk may be full for a while. */
const REST_MS = 10_000;

/** What it stands in. */
export interface ValueRewritingHost {
  readonly values: ValueFiles;
  readonly keyspace: () => MemoryKeyspace;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** A snapshot that does not refer to them makes the empty files go. */
  readonly saveSnapshot: () => void;
  readonly onFailed: (error: unknown) => void;
}

export class ValueRewriting {
  readonly #host: ValueRewritingHost;
  #isRunning = false;
  #isClosed = false;
  #restsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(host: ValueRewritingHost) {
    this.#host = host;
  }

  get isIdle(): boolean {
    return !this.#isRunning && this.#host.values.wasteful(QUIET.usedPartMin).size === 0;
  }

  /** There may be something to do. */
  look(): void {
    const { clock, keyspace, onFailed, saveSnapshot, values } = this.#host;
    if (this.#isRunning || this.#isClosed || clock.monotonicMs() < this.#restsUntilMs) return;
    const { isQuiet } = keyspace().store.arena.segments;
    const { usedPartMin, unusedPartMax } = isQuiet ? QUIET : BUSY;
    const { diskBytes, unusedBytes } = values;
    if (unusedBytes > diskBytes * unusedPartMax) {
      saveSnapshot();
      return;
    }
    const files = values.wasteful(usedPartMin);
    if (files.size === 0) return;
    this.#isRunning = true;
    const end = (): void => {
      this.#isRunning = false;
    };
    const fail = (error: unknown): void => {
      this.#restsUntilMs = clock.monotonicMs() + REST_MS;
      if (!this.#isClosed) onFailed(error);
    };
    void this.#run(files).catch(fail).then(end);
  }

  close(): void {
    this.#isClosed = true;
  }

  async #run(files: ReadonlySet<number>): Promise<void> {
    const { clock, keyspace, scheduler } = this.#host;
    const { store } = keyspace();
    const rewriter = new Rewriter(store);
    let damaged = 0;
    while (rewriter.turns === 0 && !this.#isClosed && keyspace().store === store) {
      await nextTurn(scheduler);
      damaged += await rewriter.step(files);
    }
    // They keep their files: looking again at once would be in vain.
    if (damaged > 0) this.#restsUntilMs = clock.monotonicMs() + REST_MS;
  }
}
