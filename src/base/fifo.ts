// First in, first out, of any length: `Array.shift` moves all others once there are many.

/** Places that have been left before the others move up. */
const LEFT_MIN = 1024;

export class Fifo<T> {
  #items: (T | undefined)[] = [];
  /** Place of the oldest. */
  #first = 0;

  get length(): number {
    return this.#items.length - this.#first;
  }

  /** The oldest; undefined when it is empty. */
  get first(): T | undefined {
    return this.#items[this.#first];
  }

  push(item: T): void {
    this.#items.push(item);
  }

  /** Takes the oldest; undefined when it is empty. */
  shift(): T | undefined {
    const item = this.#items[this.#first];
    if (this.length === 0) return item;
    this.#items[this.#first++] = undefined;
    if (this.#first === this.#items.length) this.#items.length = this.#first = 0;
    else if (this.#first >= LEFT_MIN && this.#first >= this.#items.length / 2) {
      this.#items = this.#items.slice(this.#first);
      this.#first = 0;
    }
    return item;
  }

  /** Takes all, the oldest first. */
  takeAll(): T[] {
    const items = this.#items.slice(this.#first) as T[];
    this.#items = [];
    this.#first = 0;
    return items;
  }
}
