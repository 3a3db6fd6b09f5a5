// Selects the changes that match a reader's filter from a block, and encodes them for the reader.
// The encoding is the same within a node and between nodes.
import { equalBytes, viewOf } from "../../base/bytes.ts";
import { OperationBuffer } from "../../commands/internal/operation.ts";
import {
  nextChangeAt,
  changeDatabase,
  changeKeyAt,
  isMarker,
  isOfSameOperation,
} from "../../replica/changefeed/change-format.ts";
import type { ChangeFilter } from "./feed-types.ts";
import { BLOCK_HEADER_BYTES } from "./change-file.ts";
import { compareInShard, type FeedPosition, type ShardPosition } from "./position.ts";

/**
 * The header before an entry's changes in a block: length, number of changes, timestamp, and the
 * number of earlier changes with that timestamp.
 */
export const BLOCK_ENTRY_HEADER_BYTES = 24;
/**
 * The header before a selected change: timestamp, count, and whether more changes of its operation
 * follow.
 */
const SELECTED_HEADER_BYTES = 17;
const MORE_AT = 16;

/** A filter and a size limit. The first change is selected even if it exceeds the limit. */
export interface ChangeSelection {
  readonly filter: ChangeFilter;
  readonly bytesMax: number;
}

/** The encoded changes of one shard that were selected for one reader. */
export interface SelectedChanges {
  readonly data: Uint8Array;
  /** The shard has no other matching changes up to this position. */
  readonly until: ShardPosition;
}

/** One selected change, which is still encoded, at offset `at` in `bytes`. */
export interface SelectedChange extends FeedPosition {
  readonly more: boolean;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly at: number;
}

const scratch = new OperationBuffer();

/** Writes the header of the entry at offset `at`, whose changes extend to the end of the buffer. */
export function writeBlockEntryHeader(
  { view, length }: OperationBuffer,
  at: number,
  changes: number,
  { timeMs, count }: ShardPosition,
): void {
  view.setUint32(at, length - at, true);
  view.setUint32(at + 4, changes, true);
  view.setFloat64(at + 8, timeMs, true);
  view.setFloat64(at + 16, count, true);
}

/**
 * Selects the matching changes after the position `after` from a block.
 *
 * @param end The position at which the block ends.
 * @param from The offset of the first entry to consider.
 */
export function selectChanges(
  block: Uint8Array,
  after: ShardPosition,
  end: ShardPosition,
  { filter, bytesMax }: ChangeSelection,
  from: number = BLOCK_HEADER_BYTES,
): SelectedChanges {
  const view = viewOf(block);
  const matches = matcherOf(filter, block, view);
  scratch.recycle();
  const done = (until: ShardPosition): SelectedChanges => {
    return { data: Buffer.from(scratch.bytes.subarray(0, scratch.length)), until };
  };
  for (let entry = from, next = 0; entry < block.length; entry = next) {
    next = entry + view.getUint32(entry, true);
    const timeMs = view.getFloat64(entry + 8, true);
    let count = view.getFloat64(entry + 16, true);
    const last = { timeMs, count: count + view.getUint32(entry + 4, true) };
    if (compareInShard(last, after) <= 0) continue;
    const known = timeMs === after.timeMs ? after.count : 0;
    let [before, beforeTo] = [-1, 0];
    for (let at = entry + BLOCK_ENTRY_HEADER_BYTES; at < next; at = nextChangeAt(view, at)) {
      if (++count <= known || !matches(at)) continue;
      // Parts with reserved versions can have the same position.
      const continues = before >= 0 && isOfSameOperation(view, before, at) && !isMarker(view, at);
      if (continues) scratch.bytes[beforeTo + MORE_AT] = 1;
      const length = nextChangeAt(view, at) - at;
      if (scratch.length > 0 && scratch.length + length > bytesMax) {
        return done({ timeMs, count: count - 1 });
      }
      [before, beforeTo] = [at, scratch.reserve(SELECTED_HEADER_BYTES + length)];
      scratch.view.setFloat64(beforeTo, timeMs, true);
      scratch.view.setFloat64(beforeTo + 8, count, true);
      scratch.bytes[beforeTo + MORE_AT] = 0;
      scratch.bytes.set(block.subarray(at, at + length), beforeTo + SELECTED_HEADER_BYTES);
      scratch.length = beforeTo + SELECTED_HEADER_BYTES + length;
    }
  }
  return done(end);
}

function matcherOf(
  filter: ChangeFilter,
  bytes: Uint8Array,
  view: DataView,
): (at: number) => boolean {
  const { database, prefix } = filter;
  return (at) => {
    const keyAt = changeKeyAt(view, at);
    if (keyAt === 0) return true;
    if (database !== null && changeDatabase(view, at) !== database) return false;
    if (view.getUint32(keyAt - 4, true) < prefix.length) return false;
    return equalBytes(bytes, keyAt, prefix, 0, prefix.length);
  };
}

/** Splits the result of {@link selectChanges} into its changes. */
export function readSelectedChanges(bytes: Uint8Array, shard: number): SelectedChange[] {
  const view = viewOf(bytes);
  const changes: SelectedChange[] = [];
  for (let head = 0; head < bytes.length; head = nextChangeAt(view, head + SELECTED_HEADER_BYTES)) {
    const [timeMs, count] = [view.getFloat64(head, true), view.getFloat64(head + 8, true)];
    const more = bytes[head + MORE_AT] === 1;
    changes.push({ timeMs, shard, count, more, bytes, view, at: head + SELECTED_HEADER_BYTES });
  }
  return changes;
}
