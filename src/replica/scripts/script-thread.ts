// The thread for long-running scripts. It is kept for reuse, because starting a thread takes longer
// than most scripts do.
import type { Thread, ThreadListener, Threads } from "../../platform/threads.ts";
import { EXCHANGE_BYTES, LoopSide } from "../../lua/thread/exchange.ts";

/** How long an idle thread is kept for another script. */
const IDLE_MS_MAX = 10_000;

/** A thread that runs one script at a time. */
export class ScriptThread {
  readonly exchange: LoopSide;
  /** The thread has requested its next script, and is waiting for it. */
  isIdle = false;
  /** Its scripts have used much memory, which it cannot return. */
  isLarge = false;
  /** Receives the thread's notifications and errors. */
  listener: ThreadListener | null = null;
  readonly #thread: Thread;

  constructor(threads: Threads) {
    const memory = new SharedArrayBuffer(EXCHANGE_BYTES);
    this.exchange = new LoopSide(memory);
    this.#thread = threads.start(memory, {
      onKnock: () => this.listener?.onKnock(),
      onFailed: (error) => {
        this.isIdle = false;
        this.listener?.onFailed(error);
      },
    });
  }

  end(): void {
    this.isIdle = false;
    this.#thread.end();
  }
}

/** A pool of at most one idle thread. */
export class SpareThread {
  #thread: ScriptThread | null = null;
  #sinceMs = 0;

  get isEmpty(): boolean {
    return this.#thread === null;
  }

  /** Returns the idle thread, or starts a new one. The caller has exclusive use of it. */
  acquire(threads: Threads): ScriptThread {
    const thread = this.#thread;
    this.#thread = null;
    return thread?.isIdle === true ? thread : new ScriptThread(threads);
  }

  /** Keeps a thread if it is ready for another script, and otherwise stops it. */
  release(thread: ScriptThread, nowMs: number): void {
    thread.listener = null;
    if (!thread.isIdle || thread.isLarge) {
      thread.end();
      return;
    }
    this.#thread?.end();
    this.#thread = thread;
    this.#sinceMs = nowMs;
  }

  /** Stops the thread if it has been idle for too long. Pass `Infinity` to stop it now. */
  stopIfIdle(nowMs: number): void {
    if (this.#thread === null || nowMs - this.#sinceMs < IDLE_MS_MAX) return;
    this.#thread.end();
    this.#thread = null;
  }
}
