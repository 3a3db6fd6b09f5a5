// How fast something moves: bytes a second, of the last seconds.

/** A speed is told when so much time is known. */
const KNOWN_MS = 1_000;
/** Older marks than this do not count. */
const LAST_MS = 10_000;

export class TransferSpeed {
  /** The oldest first. */
  readonly #marks: { readonly atMs: number; readonly bytes: number }[] = [];

  /** So many bytes had moved at that time. */
  note(atMs: number, bytes: number): void {
    const last = this.#marks.at(-1);
    if (last !== undefined && atMs - last.atMs < KNOWN_MS / 2) return;
    this.#marks.push({ atMs, bytes });
    while (this.#marks.length > 2 && atMs - this.#marks[1]!.atMs >= LAST_MS) this.#marks.shift();
  }

  /** Bytes a second up to now; -1: not known yet. */
  at(nowMs: number, bytes: number): number {
    const first = this.#marks[0];
    if (first === undefined || nowMs - first.atMs < KNOWN_MS) return -1;
    return Math.round(((bytes - first.bytes) * 1000) / (nowMs - first.atMs));
  }

  /** It goes on with something else. */
  reset(): void {
    this.#marks.length = 0;
  }
}
