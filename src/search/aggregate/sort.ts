// A stable merge sort that can pause.
import type { Steps } from "../documents.ts";
import type { Budget } from "./budget.ts";

/** Returns the items in order, and may overwrite `items`. `compare` must count its own work. */
export function* sorted<Item>(
  items: Item[],
  budget: Budget,
  compare: (left: Item, right: Item) => number,
): Steps<Item[]> {
  let [from, to] = [items, items.slice()];
  for (let width = 1; width < items.length; width *= 2) {
    for (let start = 0; start < items.length; start += 2 * width) {
      const middle = Math.min(start + width, items.length);
      const end = Math.min(middle + width, items.length);
      for (let at = start, left = start, right = middle; at < end; at++) {
        const takesRight =
          left === middle || (right < end && compare(from[left]!, from[right]!) > 0);
        to[at] = from[takesRight ? right++ : left++]!;
        if (budget.endsStep()) yield;
      }
    }
    [from, to] = [to, from];
  }
  return from;
}
