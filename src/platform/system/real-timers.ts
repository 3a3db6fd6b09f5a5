// Timer functions that a test runner's fake timers do not reach. Runners replace the exports of
// `node:timers` as well as the globals, and may do so before this module is loaded.
import { Socket } from "node:net";
import timers from "node:timers";
import timerPromises from "node:timers/promises";
import { MessageChannel } from "node:worker_threads";

/** The part of Node's `Timeout` that Kvorum uses. */
export interface Timeout {
  ref(): void;
  unref(): void;
}

/** The part of `node:timers` that Kvorum uses. */
interface Timers {
  readonly setTimeout: (run: () => void, delayMs: number) => Timeout;
  readonly setInterval: (run: () => void, delayMs: number) => Timeout;
  clearTimeout(this: void, timeout: Timeout): void;
  readonly setImmediate: <Args extends unknown[]>(
    run: (...args: Args) => void,
    ...args: Args
  ) => void;
}

/** A timer made of the idle timeout of an unconnected socket, which uses Node's internal timers. */
class SocketTimeout implements Timeout {
  readonly #socket = new Socket();
  #isReferenced = true;
  /** That timeout never keeps the process alive, so a message port does. */
  #hold: MessageChannel | null = null;

  constructor(run: () => void, delayMs: number, repeats: boolean) {
    const start = (): void => void this.#socket.setTimeout(Math.max(1, delayMs));
    this.#socket.on("timeout", () => {
      if (repeats) start();
      else this.unref();
      run();
    });
    start();
    // Most timers are unreferenced at once, and need no port.
    void Promise.resolve().then(() => this.#isReferenced && this.ref());
  }

  ref(): void {
    this.#isReferenced = true;
    this.#hold ??= new MessageChannel();
    this.#hold.port1.ref();
  }

  unref(): void {
    this.#isReferenced = false;
    this.#hold?.port1.close();
    this.#hold = null;
  }

  cancel(): void {
    this.#socket.removeAllListeners("timeout").setTimeout(0);
    this.unref();
  }
}

const substitutes: Timers = {
  setTimeout: (run, delayMs) => new SocketTimeout(run, delayMs, false),
  setInterval: (run, delayMs) => new SocketTimeout(run, delayMs, true),
  clearTimeout: (timeout) => (timeout as SocketTimeout).cancel(),
  setImmediate: (run, ...args) => void timerPromises.scheduler.yield().then(() => run(...args)),
};

/** The fakes of `node:test` are bound functions, and those of Sinon and Vitest have a clock. */
function isFake(timer: { readonly name: string }): boolean {
  return timer.name.startsWith("bound ") || "clock" in timer;
}

const isReplaced = [timers.setTimeout, timers.setInterval, timers.setImmediate].some(isFake);
const real: Timers = isReplaced ? substitutes : (timers as Timers);

export const setTimeout: Timers["setTimeout"] = real.setTimeout;
export const setInterval: Timers["setInterval"] = real.setInterval;
export const clearTimeout: Timers["clearTimeout"] = real.clearTimeout;
export const setImmediate: Timers["setImmediate"] = real.setImmediate;
