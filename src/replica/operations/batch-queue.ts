// Proposed batches in log order, from the oldest not yet applied to the newest.
import { invariant } from "../../base/invariant.ts";
import type { Batch } from "./batch.ts";

const COMPACT_AT = 1024;

/** A queue with a moving head; nothing is shifted per batch. */
export class BatchQueue {
  readonly #batches: Batch[] = [];
  #head = 0;
  #bytes = 0;
  #operations = 0;

  /** Bytes of all operations in the queue. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Operations in it. */
  get operations(): number {
    return this.#operations;
  }

  get first(): Batch | null {
    return this.#batches[this.#head] ?? null;
  }

  get last(): Batch | null {
    return this.#head < this.#batches.length ? this.#batches[this.#batches.length - 1]! : null;
  }

  /** Reads stand behind any of the batches. */
  get hasReads(): boolean {
    for (let place = this.#head; place < this.#batches.length; place++) {
      if (this.#batches[place]!.behind !== null) return true;
    }
    return false;
  }

  /** From the oldest to the newest. */
  [Symbol.iterator](): Iterator<Batch> {
    return this.#batches.slice(this.#head).values();
  }

  push(batch: Batch): void {
    const last = this.last;
    invariant(last === null || last.index < batch.index, "proposals have rising indexes");
    this.#batches.push(batch);
    this.#bytes += batch.bytes;
    this.#operations += batch.count;
  }

  /** The log is durable here up to an index, since just now. */
  noteDurable(index: number, nowMs: number): void {
    for (let place = this.#head; place < this.#batches.length; place++) {
      const batch = this.#batches[place]!;
      if (batch.index > index) return;
      if (batch.durableMs === 0) batch.durableMs = nowMs;
    }
  }

  /** Takes the oldest batch. */
  shift(): Batch {
    const batch = this.#batches[this.#head]!;
    this.#head++;
    this.#bytes -= batch.bytes;
    this.#operations -= batch.count;
    if (this.#head === this.#batches.length) {
      this.#batches.length = 0;
      this.#head = 0;
    } else if (this.#head >= COMPACT_AT) {
      this.#batches.splice(0, this.#head);
      this.#head = 0;
    }
    return batch;
  }

  /** Takes the oldest batches, as long as `isTaken` says so. */
  dropWhile(isTaken: (batch: Batch) => boolean, take: (batch: Batch) => void): void {
    for (let first = this.first; first !== null && isTaken(first); first = this.first) {
      take(this.shift());
    }
  }

  /** Takes all batches. */
  drain(take: (batch: Batch) => void): void {
    while (this.first !== null) take(this.shift());
  }
}
