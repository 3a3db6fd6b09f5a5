// Delays the bytes of one direction of a proxied connection while keeping their order.

/** A chunk waits for its own delay and for the earlier chunks, and no longer. */
export class DelayQueue {
  readonly #chunks: { isDue: boolean; readonly write: () => void }[] = [];

  hold(ms: number, write: () => void): void {
    const chunk = { isDue: false, write };
    this.#chunks.push(chunk);
    const release = (): void => {
      chunk.isDue = true;
      while (this.#chunks[0]?.isDue === true) this.#chunks.shift()!.write();
    };
    if (ms === 0) release();
    else setTimeout(release, ms);
  }
}
