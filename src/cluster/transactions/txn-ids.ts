// Numbers a node's transaction requests, and tracks which of them are still open.
import { invariant } from "../../base/invariant.ts";
import type { TxnHeader } from "../../commands/internal/txn-format.ts";

export class TxnIds {
  readonly #identity: number;
  #lastNumber = 0;
  /** The numbers of the requests that a shard may still receive, in ascending order. */
  readonly #open = new Set<number>();

  constructor(identity: number) {
    this.#identity = identity;
  }

  open(): TxnHeader {
    const number = ++this.#lastNumber;
    const [below = number] = this.#open;
    invariant(below <= number, "an open request is never reported as finished");
    this.#open.add(number);
    return { owner: this.#identity, number, below };
  }

  close({ number }: TxnHeader): void {
    invariant(this.#open.delete(number), "a request is closed only once");
  }
}
