// Tells which members come no closer to what is written, although they are up: nothing else does,
// before the disks of the others are full of log that is kept for them.
import { lacksTooMuch, type MemberLag } from "./member-lags.ts";

/** Who lacks no less after so long is told of, again and again. */
const PATIENCE_MS = 5 * 60_000;

export class LagWatch {
  /** By node: the least that it lacked, and when that was. */
  readonly #least = new Map<number, { readonly bytes: number; readonly atMs: number }>();

  /** To be asked now and then, with what members lack that are up; returns whom to tell of. */
  late(nowMs: number, lags: readonly MemberLag[]): readonly MemberLag[] {
    const behind = lags.filter(lacksTooMuch);
    for (const node of this.#least.keys()) {
      if (!behind.some(({ nodeId }) => nodeId === node)) this.#least.delete(node);
    }
    return behind.filter(({ nodeId, bytes }) => {
      const least = this.#least.get(nodeId);
      const isLate = least !== undefined && nowMs - least.atMs >= PATIENCE_MS;
      if (least === undefined || isLate || bytes < least.bytes) {
        this.#least.set(nodeId, { bytes, atMs: nowMs });
      }
      return isLate;
    });
  }
}
