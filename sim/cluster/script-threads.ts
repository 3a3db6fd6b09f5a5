// Deterministic stand-ins for the threads that run long scripts. A simulated thread cannot block in
// the middle of a script. It therefore aborts the script at each new request, and when the response
// has arrived, runs it again from the start with the recorded responses.
import { scriptEngine } from "../../src/lua/loaded-engine.ts";
import { ScriptAbort } from "../../src/lua/script-budget.ts";
import { MessageBytes, ThreadSide } from "../../src/lua/thread/exchange.ts";
import { ThreadRequest, writeArgs } from "../../src/lua/thread/messages.ts";
import { JobRunner, type Requester } from "../../src/lua/thread/script-thread.ts";
import type { SimProcess } from "../../src/platform/simulated/sim-process.ts";
import type { Thread, ThreadListener, Threads } from "../../src/platform/threads.ts";
import { argsOf } from "../../src/resp/args-builder.ts";

/** The interval at which a thread checks for a response doubles between these two values. */
const POLL_MS_MIN = 0.5;
const POLL_MS_MAX = 64;

/** Returns the script threads of a process. The script engine must be loaded before one starts. */
export function simulatedScriptThreads(process: SimProcess): Threads {
  return { start: (memory, listener) => new SimScriptThread(process, memory, listener) };
}

class SimScriptThread implements Thread, Requester {
  readonly received = new MessageBytes();
  readonly #process: SimProcess;
  readonly #side: ThreadSide;
  readonly #jobs: JobRunner;
  /** The current job, followed by the responses to its requests. Empty between jobs. */
  #responses: Buffer[] = [];
  #replayed = 0;
  /** The request at which the last attempt was aborted, or null if it has finished the job. */
  #unanswered: MessageBytes | null = null;
  #isEnded = false;

  constructor(process: SimProcess, memory: SharedArrayBuffer, listener: ThreadListener) {
    this.#process = process;
    this.#side = new ThreadSide(memory, () => this.#after(0, listener.onKnock));
    // The clock is frozen, so that all attempts at a script take the same path.
    this.#jobs = new JobRunner(scriptEngine()!, this, { monotonicMs: () => 0, wallMs: () => 0 });
    this.#after(POLL_MS_MIN, () => this.#finishJob(Buffer.alloc(0)));
  }

  end(): void {
    this.#isEnded = true;
  }

  request(message: MessageBytes): void {
    if (this.#replayed < this.#responses.length) return this.#replayResponse();
    this.#unanswered = message;
    throw new ScriptAbort("the response has not arrived yet");
  }

  #replayResponse(): void {
    const response = this.#responses[this.#replayed++]!;
    this.received.clear();
    this.received.add(response.length);
    this.received.bytes.set(response);
  }

  #attemptJob(): void {
    this.#replayed = 0;
    this.#unanswered = null;
    this.#replayResponse();
    const result = this.#jobs.run();
    if (this.#unanswered === null) this.#finishJob(result);
    else this.#send(this.#unanswered);
  }

  #finishJob(result: Uint8Array): void {
    const message = new MessageBytes();
    writeArgs(message, ThreadRequest.next, 2, argsOf([result]));
    this.#responses = [];
    this.#send(message);
  }

  #send(message: MessageBytes): void {
    this.#side.send(message);
    this.#pollAfter(POLL_MS_MIN);
  }

  #pollAfter(delayMs: number): void {
    this.#after(delayMs, () => {
      if (!this.#side.poll()) return this.#pollAfter(Math.min(2 * delayMs, POLL_MS_MAX));
      const { bytes, length } = this.#side.received;
      this.#responses.push(Buffer.from(bytes.subarray(0, length)));
      this.#attemptJob();
    });
  }

  #after(delayMs: number, run: () => void): void {
    this.#process.schedule(delayMs, () => {
      if (!this.#isEnded) run();
    });
  }
}
