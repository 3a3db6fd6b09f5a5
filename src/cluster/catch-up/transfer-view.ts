// The status of a snapshot transfer as it is reported to operators: its phase, size and speed.

/** The minimum observation time before a speed is reported. */
const OBSERVED_MS_MIN = 1_000;
/** The length of the window over which the speed is measured. */
export const SPEED_WINDOW_MS = 10_000;

/**
 * The phase of a transfer: it is queued, its bytes are being sent, the receiver is loading it, or
 * another node is sending the snapshot. `INFO` shows these names, so they are fixed.
 */
export type TransferPhase = "waits" | "sends" | "loads" | "elsewhere";

/** The status of one snapshot transfer. */
export interface TransferView {
  readonly shard: number;
  readonly from: number;
  readonly to: number;
  readonly phase: TransferPhase;
  /** The bytes that the receiver has written or, in the phase "loads", has loaded. */
  readonly bytes: number;
  /** The estimated size, or 0 if it is unknown. */
  readonly totalBytes: number;
  /** -1 if the speed is not known yet. */
  readonly bytesPerSecond: number;
  /**
   * The number of transfers to the receiver that were started since it was last caught up. It is
   * always 0 on the receiver.
   */
  readonly attempt: number;
}

/** Estimates the remaining time of a transfer at its current speed. Returns -1 if it is unknown. */
export function leftMs({ bytes, totalBytes, bytesPerSecond }: TransferView): number {
  if (bytesPerSecond <= 0 || totalBytes === 0) return -1;
  return Math.round((Math.max(0, totalBytes - bytes) * 1000) / bytesPerSecond);
}

/** Measures the speed of a transfer over a sliding window. */
export class TransferSpeed {
  /** Oldest first. */
  readonly #samples: { readonly atMs: number; readonly bytes: number }[] = [];

  /** Records the total number of bytes that had been transferred at `atMs`. */
  record(atMs: number, bytes: number): void {
    const last = this.#samples.at(-1);
    if (last !== undefined && atMs - last.atMs < OBSERVED_MS_MIN / 2) return;
    this.#samples.push({ atMs, bytes });
    while (this.#samples.length > 2 && atMs - this.#samples[1]!.atMs >= SPEED_WINDOW_MS)
      this.#samples.shift();
  }

  /** Returns the speed in bytes per second, or -1 if it is not known yet. */
  at(nowMs: number, bytes: number): number {
    const first = this.#samples[0];
    if (first === undefined || nowMs - first.atMs < OBSERVED_MS_MIN) return -1;
    return Math.round(((bytes - first.bytes) * 1000) / (nowMs - first.atMs));
  }

  /** Discards the samples when the transfer enters another phase. */
  reset(): void {
    this.#samples.length = 0;
  }
}
