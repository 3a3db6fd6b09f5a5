// Finds a hash tag for each hash slot, for temporary keys that must be in a given slot.
import { viewOf } from "./bytes.ts";
import { SLOT_COUNT, slotOf } from "./slot.ts";

let tags: Int32Array | null = null;

/** Returns a hash tag, including its braces, that maps a key to `slot`. */
export function tagOf(slot: number): string {
  tags ??= findTags();
  return `{${tags[slot]}}`;
}

/** Finds the smallest number that hashes to each slot. */
function findTags(): Int32Array {
  const found = new Int32Array(SLOT_COUNT).fill(-1);
  const digits = Buffer.alloc(16);
  const view = viewOf(digits);
  for (let tag = 0, left = SLOT_COUNT; left > 0; tag++) {
    const slot = slotOf(view, 0, digits.write(String(tag), "latin1"));
    if (found[slot] !== -1) continue;
    found[slot] = tag;
    left--;
  }
  return found;
}
