// Drives a long-running script from its start until its effects are an entry. Lua runs in a thread,
// and the event loop serves its calls in time slices. No other write is proposed in the meantime.
import { invariant } from "../../base/invariant.ts";
import type { Random } from "../../platform/random.ts";
import type { Applier } from "../apply/applier.ts";
import type { Batch } from "../operations/batch.ts";
import type { EntryHeader } from "../apply/entry-header.ts";
import type { ScriptRunner, SealedEntry } from "./script-runner.ts";
import type { ScriptThread } from "./script-thread.ts";
import { SliceEnded, ThreadEngine } from "./thread-engine.ts";

const KILLED = "ERR Script killed by user with";
const BUSY = "BUSY Redis is busy running a script. You can only call";
/**
 * Slices grow with the script's writes. After a slice this long, `onLongWork` is called before the
 * next one, to announce that the event loop will be blocked.
 */
export const LONG_SLICE_MS = 50;

/** Returns the error of a script or function that a user has killed. */
export function killedError(isFunction: boolean): string {
  return `${KILLED} ${killCommandOf(isFunction)}.`;
}

/** Returns the error for operations that wait for a long script or function. */
export function busyError(isFunction: boolean): string {
  return `${BUSY} ${killCommandOf(isFunction)} or SHUTDOWN NOSAVE.`;
}

function killCommandOf(isFunction: boolean): string {
  return isFunction ? "FUNCTION KILL" : "SCRIPT KILL";
}

/**
 * Returns the same random numbers in every slice, so that replayed writes have the same results.
 */
class ReplayableRandom {
  readonly #random: Random;
  readonly #numbers: number[] = [];
  #place = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  begin(): void {
    this.#place = 0;
  }

  uint32(): number {
    return (this.#numbers[this.#place++] ??= this.#random.uint32());
  }
}

export class LongScript {
  /** The batch, which has only this script's operation. */
  readonly batch: Batch;
  /** The index of the entry with the script's result, or 0 until that entry is proposed. */
  entryIndex = 0;
  readonly #runner: ScriptRunner;
  readonly #header: EntryHeader;
  readonly #random: ReplayableRandom;
  readonly #thread: ScriptThread;
  readonly #engine: ThreadEngine;
  readonly #startMs: number;
  readonly #scheduleIteration: () => void;
  #killed: string | null = null;
  #isFirst = true;
  #lastSliceMs = 0;
  #sealed: SealedEntry | null = null;

  /**
   * @param header The header of the future entry, with the time at which the script runs.
   * @param scheduleIteration Schedules a call to `run`.
   */
  constructor(
    runner: ScriptRunner,
    batch: Batch,
    header: EntryHeader,
    scheduleIteration: () => void,
  ) {
    const { clock, random, threads } = runner;
    invariant(threads !== null, "threads are available for long scripts");
    this.#runner = runner;
    this.batch = batch;
    this.#header = header;
    this.#scheduleIteration = scheduleIteration;
    this.#random = new ReplayableRandom(random);
    this.#startMs = clock.monotonicMs();
    this.#thread = runner.spare.acquire(threads);
    this.#thread.listener = {
      onKnock: scheduleIteration,
      onFailed: (error) => {
        this.#killed ??= `ERR the script was aborted and had no effect: ${error.message}`;
        scheduleIteration();
      },
    };
    this.#engine = new ThreadEngine(this.#thread, clock);
  }

  get tookMs(): number {
    return this.#runner.clock.monotonicMs() - this.#startMs;
  }

  /** Whether `run` has work to do now. If not, an iteration is requested as soon as it has. */
  get hasWork(): boolean {
    return this.#sealed === null && (this.#killed !== null || this.#engine.hasWork);
  }

  /** Whether the script has run to its end, so that it is too late to kill it. */
  get hasFinished(): boolean {
    return this.#sealed !== null && this.#killed === null;
  }

  get isFunction(): boolean {
    return this.#engine.isFunction;
  }

  /** The `BUSY` error for operations that are waiting for the script. */
  get busyError(): string {
    return busyError(this.isFunction);
  }

  /**
   * Runs one time slice. Returns the entry if the script has ended, and otherwise null.
   *
   * @param replayMsMax The time limit for replaying the script's earlier writes.
   */
  run(applier: Applier, index: number, replayMsMax: number): SealedEntry | null {
    if (this.#sealed !== null) return this.#sealed;
    if (!this.#isFirst && !this.hasWork) return null;
    if (this.#killed === null && !this.#engine.passChunks()) return null;
    this.#isFirst = false;
    if (this.#lastSliceMs >= LONG_SLICE_MS) applier.context.onLongWork?.();
    const { clock } = this.#runner;
    const fromMs = clock.monotonicMs();
    this.#random.begin();
    this.#engine.begin(replayMsMax);
    const [engine, random, killed] = [this.#engine, this.#random, this.#killed];
    const settings = {
      engine,
      random,
      killed,
      limitMs: Infinity,
      callsMsMax: 0,
      startMs: this.#startMs,
    };
    try {
      const sealed = this.#runner.seal(this.batch, this.#header, applier, [], index, settings);
      invariant(
        sealed !== null && "data" in sealed,
        "a long script yields an entry unless its slice ends",
      );
      this.#sealed = sealed;
      this.#engine.dropProgress();
      this.#runner.effects.dropWrites();
    } catch (error) {
      if (!(error instanceof SliceEnded)) throw error;
    }
    this.#lastSliceMs = clock.monotonicMs() - fromMs;
    return this.#sealed;
  }

  /**
   * Aborts the script without any effect, and with an error for its client. Returns null, or an
   * error if the wrong command was used: as in Redis, scripts and functions each have their own.
   */
  kill(isFunction: boolean): string | null {
    if (isFunction !== this.isFunction) return this.busyError;
    this.#killed ??= killedError(isFunction);
    this.#engine.end();
    this.#scheduleIteration();
    return null;
  }

  /** Releases the thread for another script, after this one has ended or been aborted. */
  end(): void {
    this.#runner.spare.release(this.#thread, this.#runner.clock.monotonicMs());
  }
}
