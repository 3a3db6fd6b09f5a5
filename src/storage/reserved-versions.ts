// A cross-shard transaction can reserve the version of its writes before they are applied. A record
// keeps the index of its write, and its position encodes the distance back to the reserved index.
// See docs/internals/cross-shard-transactions.md.
import { POSITION_MAX } from "./records/record.ts";
import type { KeyspaceStore } from "./store.ts";

/** A distance is a floating-point number with this many steps for each power of two. */
const STEPS = 128;
/** No entry has this many operations, so the positions from here on are free for distances. */
const FIRST_DISTANCE: number = POSITION_MAX - 40 * STEPS;

/** Returns a stored version as clients see it. */
export function versionText(index: number, position: number): string {
  const code = position - FIRST_DISTANCE;
  if (code < 0 || position === POSITION_MAX) return `${index}.${position}`;
  const exponent = Math.max(0, Math.floor(code / STEPS) - 1);
  return reservedVersionText(index - (code - exponent * STEPS) * 2 ** exponent);
}

/** Returns the version that is reserved by a lock step with this version index. */
export function reservedVersionText(index: number): string {
  return `${index}.${POSITION_MAX}`;
}

/** Calls `run`, whose writes get a reserved version. It skips versions to round the distance up. */
export function withReservedVersion<Result>(
  store: KeyspaceStore,
  index: number,
  run: () => Result,
): Result {
  const { writePosition } = store;
  // A salvaged shard may have lost the lock step.
  const distance = Math.max(0, store.writeIndex - index);
  let exponent = 0;
  while (distance > 2 * STEPS * 2 ** exponent) exponent++;
  const steps = Math.ceil(distance / 2 ** exponent);
  const skipped = steps * 2 ** exponent - distance;
  store.ownership.versionBase += skipped;
  store.writeIndex += skipped;
  store.writePosition = Math.min(POSITION_MAX, FIRST_DISTANCE + exponent * STEPS + steps);
  store.hasReservedWrites = true;
  try {
    return run();
  } finally {
    store.writePosition = writePosition;
  }
}

/** Ends an entry, so that no record's version is later than that of the store. */
export function endReservedWrites(store: KeyspaceStore): void {
  store.writePosition = POSITION_MAX;
  store.hasReservedWrites = false;
}
