// A lower bound for the expiration times in cold leaves, which the expiration index does not cover.
// A new cold leaf lowers it immediately, and only a complete scan raises it.

export class ColdDue {
  earliestMs: number = Infinity;
  /** The bound for the leaves that were scanned or created since the current scan began. */
  #scannedMs = Infinity;

  /** Includes a leaf's earliest expiration time, in Unix seconds. 0 means that it has none. */
  include(dueSeconds: number): void {
    if (dueSeconds === 0) return;
    this.#scannedMs = Math.min(this.#scannedMs, dueSeconds * 1000);
    this.earliestMs = Math.min(this.earliestMs, this.#scannedMs);
  }

  /** Keeps the current scan from raising the bound, because it may miss leaves. */
  invalidateScan(): void {
    this.#scannedMs = this.earliestMs;
  }

  endScan(): void {
    this.earliestMs = this.#scannedMs;
    this.#scannedMs = Infinity;
  }
}
