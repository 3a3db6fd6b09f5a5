// A binary heap, with which a long sort can pause after each item.

export class Heap<Item> {
  readonly #items: Item[] = [];
  readonly #isAbove: (a: Item, b: Item) => boolean;

  constructor(isAbove: (a: Item, b: Item) => boolean) {
    this.#isAbove = isAbove;
  }

  get size(): number {
    return this.#items.length;
  }

  get top(): Item | undefined {
    return this.#items[0];
  }

  push(item: Item): void {
    const items = this.#items;
    let at = items.length;
    for (; at > 0 && this.#isAbove(item, items[(at - 1) >> 1]!); at = (at - 1) >> 1) {
      items[at] = items[(at - 1) >> 1]!;
    }
    items[at] = item;
  }

  /** Removes the top item. The heap must not be empty. */
  pop(): Item {
    const items = this.#items;
    const top = items[0]!;
    const last = items.pop()!;
    if (items.length === 0) return top;
    let at = 0;
    for (let child = 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && this.#isAbove(items[child + 1]!, items[child]!)) child++;
      if (!this.#isAbove(items[child]!, last)) break;
      items[at] = items[child]!;
      at = child;
    }
    items[at] = last;
    return top;
  }
}
