// Positions in the total order of the change feed, and their encoding as the IDs that readers see.
// See docs/internals/change-feed.md.
import { crc32OfText } from "../../base/checksum.ts";
import { DbError } from "../../base/errors.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";

/**
 * A position in one shard: after all changes with a hybrid logical timestamp before `timeMs`, and
 * after the first `count` changes with that timestamp.
 */
export interface ShardPosition {
  readonly timeMs: number;
  readonly count: number;
}

/** A position among all shards. Within one millisecond, changes are ordered by shard ID. */
export interface FeedPosition extends ShardPosition {
  readonly shard: number;
}

/** The contents of a change ID. */
export interface ChangeId {
  readonly position: FeedPosition;
  /**
   * The initial snapshot has delivered the keys below this cursor (see {@link keyCursor}). Null if
   * no initial snapshot is in progress.
   */
  readonly cursor: number | null;
  /** The cluster's tag (see {@link tagOf}), or null if the ID has none. */
  readonly tag: string | null;
}

const COUNT_BITS = 48n;
/** The shard of the positions at the end of a millisecond, to which late parts are moved. */
export const AFTER_SHARDS: number = 2 ** 30;
/** Its number in an ID, which is the highest that clients can parse as a signed 64-bit integer. */
const AFTER_SHARDS_NUMBER = 2 ** 15 - 1;
const HASHES = 2 ** 32;
/** A cursor that is after all keys. */
export const CURSOR_END: number = SLOT_COUNT * HASHES;
/** A position after all changes that a shard will ever have. */
export const END_POSITION: ShardPosition = { timeMs: 2 ** 49, count: 0 };
const ID = /^(\d{1,15})(?:-(\d{1,20}))?(?:@([\da-f]{1,8}))?(?:\/([\da-f]{1,12}))?$/;

/** Compares two positions in one shard. The result is negative if `left` is earlier. */
export function compareInShard(left: ShardPosition, right: ShardPosition): number {
  return left.timeMs - right.timeMs || left.count - right.count;
}

/** Compares two positions among all shards. The result is negative if `left` is earlier. */
export function comparePositions(left: FeedPosition, right: FeedPosition): number {
  return left.timeMs - right.timeMs || left.shard - right.shard || left.count - right.count;
}

/** Returns the later of two positions. */
export function later<T extends ShardPosition>(
  left: T,
  right: T,
  by: (left: T, right: T) => number = compareInShard,
): T {
  return by(left, right) < 0 ? right : left;
}

/** Returns the position before all changes of a millisecond. */
export function startOf(timeMs: number): FeedPosition {
  return { timeMs, shard: SYSTEM_SHARD, count: 0 };
}

/** Converts a position among all shards to the equivalent position in the shard `id`. */
export function inShard({ timeMs, shard, count }: FeedPosition, id: number): ShardPosition {
  if (id === shard) return { timeMs, count };
  return { timeMs: id < shard ? timeMs + 1 : timeMs, count: 0 };
}

/**
 * Converts a position in a shard to the latest position among all shards that includes no further
 * changes of that shard.
 */
export function amongShards({ timeMs, count }: ShardPosition, shard: number): FeedPosition {
  return { timeMs, shard, count };
}

/** Returns the cursor of a key. An initial snapshot delivers keys in the order of slot and hash. */
export function keyCursor(slot: number, hash: number): number {
  return slot * HASHES + (hash >>> 0);
}

/** Splits a cursor into its slot and hash. */
export function slotAndHash(cursor: number): { slot: number; hash: number } {
  return { slot: Math.floor(cursor / HASHES), hash: cursor % HASHES };
}

/** Returns the short checksum of a cluster ID that identifies the cluster in change IDs. */
export function tagOf(clusterId: string): string {
  return crc32OfText(clusterId).toString(16).padStart(8, "0").slice(0, 6);
}

/**
 * Encodes a change ID: a stream entry ID, followed by the cluster's tag and the snapshot cursor.
 */
export function formatChangeId({ position, cursor, tag }: ChangeId): string {
  const { timeMs, shard, count } = position;
  const own = shard - SYSTEM_SHARD;
  const number =
    shard === AFTER_SHARDS ? AFTER_SHARDS_NUMBER : own + Number(own >= AFTER_SHARDS_NUMBER);
  const sequence = number === 0 ? count : (BigInt(number) << COUNT_BITS) | BigInt(count);
  const id = `${timeMs}-${sequence}${tag === null ? "" : `@${tag}`}`;
  return cursor === null ? id : `${id}/${cursor.toString(16)}`;
}

/**
 * Parses a change ID.
 *
 * @throws DbError `REFUSED` with the text of an error reply if the ID is invalid.
 */
export function parseChangeId(id: string): ChangeId {
  const [, time, sequenceText = "0", tag = null, cursorText] = ID.exec(id) ?? [];
  const cursor = cursorText === undefined ? null : Number.parseInt(cursorText, 16);
  if (!(Number(time) < 2 ** 48) || (cursor ?? 0) > CURSOR_END) {
    throw new DbError("REFUSED", "ERR invalid change ID: use an ID returned by the change feed");
  }
  const sequence = BigInt(sequenceText);
  const number = Number(sequence >> COUNT_BITS);
  const own = number - Number(number > AFTER_SHARDS_NUMBER);
  const shard = number === AFTER_SHARDS_NUMBER ? AFTER_SHARDS : own + SYSTEM_SHARD;
  const count = Number(BigInt.asUintN(Number(COUNT_BITS), sequence));
  return { position: { timeMs: Number(time), shard, count }, cursor, tag };
}
