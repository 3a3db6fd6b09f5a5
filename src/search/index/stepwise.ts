// Counts work to decide when a computation pauses, and copies and sorts large arrays in steps.
import type { Steps } from "../documents.ts";

const UNITS_PER_STEP = 40_000;
const COPIED_PER_STEP = 128 * 1024;
/** The length of the runs that are sorted without a pause. */
const RUN_LENGTH = 512;

/** Counts work in units of roughly 10 ns. */
export class Meter {
  #spent = 0;

  /** Returns true if the caller should yield. */
  spend(units: number): boolean {
    this.#spent += units;
    if (this.#spent < UNITS_PER_STEP) return false;
    this.#spent = 0;
    return true;
  }
}

/** Runs recursive steps from a loop, because a thousand nested generators overflow the stack. */
export class CallStack {
  readonly #calls: Steps<unknown>[] = [];
  #result: unknown;

  *call<Result>(steps: Steps<Result>): Steps<Result> {
    const calls = this.#calls;
    // An inner call pauses its caller, and leaves the steps to the outermost one.
    if (calls.push(steps) > 1) yield;
    else {
      for (let depth = 1; depth > 0; depth = calls.length) {
        const step = calls[depth - 1]!.next();
        if (step.done === true) {
          calls.pop();
          this.#result = step.value;
        } else if (calls.length === depth) yield step.value;
      }
    }
    return this.#result as Result;
  }
}

/** Copies the first `length` items. The source must not change meanwhile. */
export function* copyInto<Items extends Uint8Array | Int32Array | Float64Array>(
  target: Items,
  source: Items,
  length: number,
): Steps<Items> {
  for (let at = 0; at < length; at += COPIED_PER_STEP) {
    if (at > 0) yield;
    target.set(source.subarray(at, Math.min(length, at + COPIED_PER_STEP)), at);
  }
  return target;
}

export type Compare<Item> = (left: Item, right: Item) => number;

/** Orders strings by their bytes, and numbers by their values. */
export function ascending<Value extends string | number>(left: Value, right: Value): number {
  return left < right ? -1 : left > right ? 1 : 0;
}

/** Merges sorted lists, and returns the first `count` items. */
export function* merged<Item>(
  lists: readonly (readonly Item[])[],
  compare: Compare<Item>,
  count: number,
  meter: Meter,
): Steps<readonly Item[]> {
  if (lists.length === 0) return [];
  if (lists.length === 1) return lists[0]!.length > count ? lists[0]!.slice(0, count) : lists[0]!;
  const half = lists.length >> 1;
  const left = yield* merged(lists.slice(0, half), compare, count, meter);
  const right = yield* merged(lists.slice(half), compare, count, meter);
  const items: Item[] = [];
  const length = Math.min(count, left.length + right.length);
  for (let l = 0, r = 0; l + r < length;) {
    const isLeft = r === right.length || (l < left.length && compare(left[l]!, right[r]!) <= 0);
    items.push(isLeft ? left[l++]! : right[r++]!);
    if (meter.spend(8)) yield;
  }
  return items;
}

/** Returns the first `count` items in sorted order. */
export function* sorted<Item>(
  items: readonly Item[],
  compare: Compare<Item>,
  count: number,
  meter: Meter,
): Steps<readonly Item[]> {
  const runs: Item[][] = [];
  for (let at = 0; at < items.length; at += RUN_LENGTH) {
    const run = items.slice(at, at + RUN_LENGTH).sort(compare);
    runs.push(run);
    if (meter.spend(60 * run.length)) yield;
  }
  return yield* merged(runs, compare, count, meter);
}
