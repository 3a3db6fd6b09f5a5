// Implements `Threads` with Node's worker threads.
import { Worker } from "node:worker_threads";
import type { Thread, ThreadListener, Threads } from "../threads.ts";

/**
 * Runs the same module in each thread. The module receives the shared memory as its `workerData`.
 */
export class NodeThreads implements Threads {
  readonly #module: URL;

  /**
   * @param compiled The URL of the compiled module. When running from source, the corresponding
   *   `.ts` file is used.
   */
  constructor(compiled: URL) {
    const isSource = import.meta.url.endsWith(".ts");
    this.#module = isSource ? new URL(compiled.href.replace(/js$/, "ts")) : compiled;
  }

  start(memory: SharedArrayBuffer, { onKnock, onFailed }: ThreadListener): Thread {
    // Threads must not inherit the Node options of this process.
    const worker = new Worker(this.#module, { workerData: memory, execArgv: [] });
    let hasEnded = false;
    const fail = (error: Error): void => {
      if (!hasEnded) onFailed(error);
      hasEnded = true;
    };
    worker.on("message", () => {
      if (!hasEnded) onKnock();
    });
    worker.on("error", fail);
    worker.on("exit", (code) => fail(new Error(`the thread exited with code ${code}`)));
    // The thread does not keep the process alive.
    worker.unref();
    return {
      end: () => {
        hasEnded = true;
        void worker.terminate();
      },
    };
  }
}
