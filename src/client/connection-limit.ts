// Limits how many calls of one kind use a dedicated connection at the same time, because an
// application may start thousands at once.
import { Fifo } from "../base/fifo.ts";
import { limits } from "../base/limits/limits.ts";

export class ConnectionLimit {
  readonly #waiting = new Fifo<() => void>();
  #running = 0;

  /** Runs `work` when a connection is available, in FIFO order. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#running < limits.dedicatedConnectionsMax) this.#running++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      // The next waiting call takes over this call's share of the limit.
      const next = this.#waiting.shift();
      if (next === undefined) this.#running--;
      else next();
    }
  }
}
