// Tells a hung disk from a thread pool that the application keeps busy. In both cases, an
// asynchronous disk call does not return. See docs/internals/sick-nodes.md.
import { randomFill } from "node:crypto";
import { performance } from "node:perf_hooks";
import { Worker } from "node:worker_threads";
import type { Timer } from "../clock.ts";
import type { ThreadPool } from "../disk.ts";
import { nodeScheduler } from "./node-scheduler.ts";

/** The pool is busy if an empty task waits for this long. */
const BUSY_MS = 100;
const PROBE_PAUSE_MS = 250;
/** A probe that has returned vouches for the disk for this long. */
const PROBE_VALID_MS = 1_000;
const THREAD_IDLE_MS = 5_000;
/**
 * The thread's code is a string, because the pool would have to load a module. An error, such as
 * that of a full disk, is a response too, and the node's own calls will report it.
 */
const PROBE_SOURCE = `
const fs = require("node:fs");
const { parentPort } = require("node:worker_threads");
parentPort.on("message", (path) => {
  try {
    const fd = fs.openSync(path, "w", 0o600);
    try {
      fs.unlinkSync(path);
      fs.writeSync(fd, "probe");
      fs.fdatasyncSync(fd);
    } finally {
      fs.closeSync(fd);
    }
    parentPort.postMessage(null);
  } catch (error) {
    parentPort.postMessage(error.code);
  }
});`;

/** libuv's thread pool. While it is busy, a separate thread checks that the disk responds. */
export class SharedPool implements ThreadPool {
  readonly #onFailed: (error: unknown) => void;
  #isLate = false;
  #respondedMs = -Infinity;
  /** Undefined while no thread runs, and null after one has failed. */
  #thread: Worker | null | undefined;
  #isProbing = false;
  #idleTimer: Timer | null = null;

  /** @param onFailed Called if the thread fails. A busy pool then counts as a stalled disk. */
  constructor(onFailed: (error: unknown) => void) {
    this.#onFailed = onFailed;
  }

  get isBusy(): boolean {
    return this.#isLate && performance.now() - this.#respondedMs < PROBE_VALID_MS;
  }

  whenStarted(directory: string, done: () => void): void {
    let isWaiting = true;
    let isLate = false;
    const check = (): void => {
      if (!isWaiting) return;
      this.#isLate = isLate = true;
      this.#probe(`${directory}/kvorum-probe.tmp`);
      nodeScheduler.after(PROBE_PAUSE_MS, check);
    };
    // After the event loop was blocked, timers run before the results of the pool are delivered.
    nodeScheduler.after(BUSY_MS, () => nodeScheduler.soon(check));
    // The pool starts its tasks in order, and this one needs no disk.
    randomFill(new Uint8Array(1), () => {
      isWaiting = false;
      this.#isLate = isLate;
      done();
    });
  }

  #probe(path: string): void {
    if (this.#thread === undefined) this.#thread = this.#startThread();
    if (this.#thread === null || this.#isProbing) return;
    this.#isProbing = true;
    this.#idleTimer?.cancel();
    this.#thread.postMessage(path, []);
  }

  #startThread(): Worker | null {
    const fail = (error: unknown): null => {
      this.#onFailed(error);
      return (this.#thread = null);
    };
    try {
      // The application's options could preload modules.
      const thread = new Worker(PROBE_SOURCE, { eval: true, execArgv: [], env: {} });
      thread.on("error", fail).on("message", () => {
        this.#isProbing = false;
        this.#respondedMs = performance.now();
        this.#idleTimer = nodeScheduler.after(THREAD_IDLE_MS, () => {
          this.#thread = undefined;
          void thread.terminate();
        });
      });
      thread.unref();
      return thread;
    } catch (error) {
      return fail(error);
    }
  }
}
