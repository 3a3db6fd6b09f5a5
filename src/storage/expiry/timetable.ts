// Schedules when the streams of one database must be checked for delayed entries that are due to
// become visible. The schedule is derived from the data and is not replicated. Only a leader fills
// in the times.

/** The time of a stream that has been added or changed, and has not been checked since. */
const IMMEDIATELY = 0;

/** A stream with delayed entries, and the time at which it must be checked. */
export interface ScheduledStream {
  /** The stream's key as a Latin-1 string. */
  readonly key: string;
  /** The time in Unix ms. */
  readonly atMs: number;
}

interface TimetableItem {
  readonly key: string;
  atMs: number;
  /** The index in the heap. */
  index: number;
}

/** A binary min-heap by time, with an index by key. */
export class Timetable {
  readonly #byKey = new Map<string, TimetableItem>();
  readonly #heap: TimetableItem[] = [];
  size = 0;

  /** The stream with the earliest time. */
  get first(): ScheduledStream | undefined {
    return this.#heap[0];
  }

  keys(): string[] {
    return [...this.#byKey.keys()];
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  /** Adds a stream, or replaces its time. */
  set(key: string, atMs: number = IMMEDIATELY): void {
    let item = this.#byKey.get(key);
    if (item === undefined) {
      item = { key, atMs, index: this.#heap.length };
      this.#byKey.set(key, item);
      this.size = this.#heap.push(item);
    }
    item.atMs = atMs;
    this.#sift(item, item.index);
  }

  delete(key: string): void {
    const item = this.#byKey.get(key);
    if (item === undefined) return;
    this.#byKey.delete(key);
    const last = this.#heap.pop()!;
    this.size--;
    if (last !== item) this.#sift(last, item.index);
  }

  /** Sifts an item up or down to its correct position, starting from the vacant index `from`. */
  #sift(item: TimetableItem, from: number): void {
    const heap = this.#heap;
    let index = from;
    while (index > 0 && heap[(index - 1) >>> 1]!.atMs > item.atMs) {
      index = this.#move((index - 1) >>> 1, index);
    }
    for (let child = 2 * index + 1; child < heap.length; child = 2 * index + 1) {
      if (child + 1 < heap.length && heap[child + 1]!.atMs < heap[child]!.atMs) child++;
      if (heap[child]!.atMs >= item.atMs) break;
      index = this.#move(child, index);
    }
    heap[index] = item;
    item.index = index;
  }

  /** Moves an item, and returns the index that it has vacated. */
  #move(from: number, to: number): number {
    const moved = this.#heap[from]!;
    this.#heap[to] = moved;
    moved.index = to;
    return from;
  }
}
