// Numbers a node's transaction requests, and tracks which of them are still open.
import { invariant } from "../../base/invariant.ts";
import type { TxnHeader } from "../../commands/internal/txn-format.ts";

export class TxnIds {
  readonly #identity: number;
  #lastNumber = 0;
  /** The total size of the replies to all closed requests. */
  #replyBytes = 0;
  /**
   * The numbers of the requests that a shard may still receive, in ascending order, each with the
   * value of `#replyBytes` when it was opened.
   */
  readonly #open = new Map<number, number>();

  constructor(identity: number) {
    this.#identity = identity;
  }

  open(): TxnHeader {
    const number = ++this.#lastNumber;
    const [below = number] = this.#open.keys();
    invariant(below <= number, "an open request is never reported as finished");
    this.#open.set(number, this.#replyBytes);
    return { owner: this.#identity, number, below };
  }

  /** The size of the replies since the oldest open request, which cannot be acknowledged yet. */
  get retainedBytes(): number {
    const [before = this.#replyBytes] = this.#open.values();
    return this.#replyBytes - before;
  }

  close({ number }: TxnHeader, replyBytes = 0): void {
    this.#replyBytes += replyBytes;
    invariant(this.#open.delete(number), "a request is closed only once");
  }
}
