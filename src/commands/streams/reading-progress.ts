// Computes a consumer group's `entries-read` and `lag` by the rules of Redis. Either can be unknown
// after entries have been deleted.
import { entrySupports } from "../../base/features.ts";
import type { ConsumerGroup } from "./consumer-group.ts";
import { Int64 } from "./int64.ts";
import { StreamId } from "./stream-id.ts";
import type { StreamCursor } from "./stream-cursor.ts";

/** The ID of the stream's first entry, valid only within one command. */
const firstId = new StreamId();

/** Must be called before {@link recordRead}. Moves the stream's cursor. */
export function beginReading(stream: StreamCursor): void {
  stream.readFirstId(firstId);
}

/** Records that the group has read the entry `id`, which is greater than its last ID. */
export function recordRead(group: ConsumerGroup, id: StreamId, semantics: number): void {
  const { entriesRead, lastId, stream } = group;
  // Commands logged before feature level 10 (`queuesAndLocks`) use the rule of Redis 7.0, which
  // ignores stream entries that were removed before the group read them.
  const hasMissed = entrySupports(semantics, "queuesAndLocks")
    ? lastId.compare(firstId) < 0 || hasGapFrom(stream, lastId)
    : hasGapFrom(stream, id);
  if (!entriesRead.isMinusOne && !hasMissed) entriesRead.add(1);
  else if (!stream.entriesAdded.isZero) countUpTo(stream, id, entriesRead);
  lastId.copy(id);
}

/** Estimates the group's `entriesRead` from its last ID. Moves the stream's cursor. */
export function estimateRead(group: ConsumerGroup): void {
  beginReading(group.stream);
  countUpTo(group.stream, group.lastId, group.entriesRead);
}

/**
 * Sets `lag` to the number of entries that the group has not read. Returns false if that is
 * unknown. Moves the stream's cursor.
 *
 * @param isExact False in log entries of release 0.1.0, which also counts the entries that were
 *   trimmed unread. COMPAT(data 0.1.0)
 */
export function findLag(group: ConsumerGroup, lag: Int64, isExact: boolean): boolean {
  const { entriesRead, lastId, stream } = group;
  if (isExact && stream.length === 0) {
    lag.setNumber(0);
    return true;
  }
  stream.readFirstId(firstId);
  const isContiguous = isExact && !hasGap(stream);
  if (isContiguous && lastId.compare(firstId) < 0) {
    lag.setNumber(stream.length);
    return true;
  }
  lag.copy(entriesRead);
  if (stream.entriesAdded.isZero || lag.isMinusOne || hasGapFrom(stream, lastId)) {
    countUpTo(stream, lastId, lag);
  }
  if (lag.isMinusOne) return false;
  lag.subtractFrom(stream.entriesAdded);
  // Earlier releases did not add entries that were trimmed unread to `entriesRead`, which inflates
  // the lag. Cap it at the number of entries that remain. COMPAT(data 0.3.0)
  if (isContiguous && stream.entriesAdded.signed > stream.length) {
    const left = stream.value.count - stream.rankAfter(lastId);
    if (lag.signed > left) lag.setNumber(left);
  }
  return true;
}

/** Whether an entry was deleted by ID at or after `id`, and not before the first entry. */
function hasGapFrom(stream: StreamCursor, id: StreamId): boolean {
  return stream.length > 0 && hasGap(stream) && id.compare(stream.maxDeletedId) <= 0;
}

/** Whether entries may be missing between the first and the last entry. */
function hasGap({ maxDeletedId }: StreamCursor): boolean {
  return !maxDeletedId.isZero && maxDeletedId.compare(firstId) >= 0;
}

/** Sets `count` to the number of entries ever added up to `id`, or to -1 if that is unknown. */
function countUpTo(stream: StreamCursor, id: StreamId, count: Int64): void {
  const { entriesAdded, lastId, length } = stream;
  const toLast = id.compare(lastId);
  count.copy(entriesAdded);
  if (entriesAdded.isZero || toLast === 0 || (length === 0 && toLast < 0)) return;
  const toFirst = id.compare(firstId);
  if (toLast > 0 || toFirst > 0 || hasGap(stream)) count.setNumber(-1);
  else count.add(toFirst === 0 ? 1 - length : -length);
}
