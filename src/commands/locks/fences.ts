// Stores the last fencing token that each hash slot has issued to a lock. It is in the system
// database, which is never flushed or evicted, and it migrates with its slot. Fencing tokens
// therefore increase regardless of clocks.
import { equalBytes, viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { slotOfKey } from "../../base/slot.ts";
import { NO_EXPIRY, SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";
import type { CommandContext } from "../command.ts";
import { pointerOf, putPointer, TAG_BYTES } from "../internal/slot-tokens.ts";
import { commandSupports, entrySupports } from "../../base/features.ts";

const PREFIX = Buffer.from("fence:");
const FENCE_BYTES = 8;
/** The size of the fencing token and the key length of a lock that is ahead of its slot. */
const HEAD_BYTES = FENCE_BYTES + 2;
/**
 * Tokens are normally the Unix time in ms. One that is further ahead of the shard clock than this
 * was not derived from the time.
 */
const FENCE_AHEAD_MS = 1_000;
/** No slot issues this many fencing tokens per millisecond. */
const FENCES_PER_MS = 1_000;

/** A lock whose `COUNTER` key has raised its token far above the slot's shared `last` token. */
interface LockAhead {
  readonly key: Uint8Array;
  readonly fence: number;
}

/**
 * Stored as `last` (f64), then the token (f64), key length (u16) and key of each lock ahead. If
 * there are `marks`, the token 0 and these bytes follow.
 */
export interface SlotFences {
  /**
   * The last token that the slot's locks share, except those in `ahead`. 0 before the first lock.
   */
  readonly last: number;
  readonly ahead: readonly LockAhead[];
  /** See `lock-marks.ts`. Absent until the slot's first lock at feature level 16. */
  readonly marks?: Uint8Array;
}

interface Name {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

/** A slot's record of issued tokens, or of the highest ones that a recovery has revoked. */
type RecordKind = "fence" | "revoked";

interface SlotNames extends Readonly<Record<RecordKind | "pointer", Name>> {
  readonly slot: number;
}

/** A lock command uses the names of its slot many times, so the latest ones are kept. */
let latest: SlotNames | null = null;

function namesOf(slot: number): SlotNames {
  if (latest?.slot === slot) return latest;
  const [fence, revoked] = [Buffer.from(`fence:${slot}`), Buffer.from(`revoked:${slot}`)];
  const pointer = nameOf(pointerOf(slot, fence));
  return (latest = { slot, fence: nameOf(fence), revoked: nameOf(revoked), pointer });
}

function nameOf(bytes: Uint8Array): Name {
  return { bytes, view: viewOf(bytes) };
}

/**
 * Returns a placeholder key in the slot that stands for its last fencing token. A cross-shard
 * transaction that names this key receives the token with it. Clients never write the key.
 */
export function fenceKeyOf(slot: number): Uint8Array {
  return namesOf(slot).pointer.bytes;
}

/**
 * Returns the keys of the system database that a shard must send with `key` in a cross-shard
 * transaction. The result is empty unless `key` comes from {@link fenceKeyOf}.
 */
export function systemNamesFor(key: Uint8Array): Uint8Array[] {
  if (key.length <= TAG_BYTES + PREFIX.length) return [];
  if (!equalBytes(key, TAG_BYTES, PREFIX, 0, PREFIX.length)) return [];
  const { fence, revoked, pointer } = namesOf(slotOfKey(key));
  return Buffer.compare(key, pointer.bytes) === 0 ? [fence.bytes, key, revoked.bytes] : [];
}

/** Reads the tokens of a slot. The result is valid until the keyspace changes. */
export function readFences(context: CommandContext, slot: number): SlotFences {
  requireFetched(context, slot);
  return issuedFences(context.keyspace, slot);
}

/** Like {@link readFences}, outside of a command. */
export function issuedFences(keyspace: Keyspace, slot: number): SlotFences {
  if (injectedBugs.fencingTokenFromClockOnly) return { last: 0, ahead: [] };
  return readRecord(keyspace, namesOf(slot).fence);
}

/** Returns the token up to which a recovery has revoked those of the lock `key`, or 0. */
export function revokedFenceOf(context: CommandContext, key: Uint8Array): number {
  if (!commandSupports(context, "revokedLocks")) return 0;
  const slot = slotOfKey(key);
  requireFetched(context, slot);
  return lastFenceOf(readRecord(context.keyspace, namesOf(slot).revoked), key);
}

/**
 * Revokes a token of the lock `key`, and all lower ones. New tokens must exceed it, so one that is
 * ahead of its slot and of the clock is recorded for this lock only.
 */
export function revokeFence(
  keyspace: Keyspace,
  key: Uint8Array,
  fence: number,
  nowMs: number,
): void {
  const slot = slotOfKey(key);
  const isShared = fence <= Math.max(nowMs, issuedFences(keyspace, slot).last);
  const before = readRecord(keyspace, namesOf(slot).revoked);
  if (fence <= lastFenceOf(before, key)) return;
  const last = isShared ? fence : before.last;
  const others = before.ahead.filter((lock) => Buffer.compare(lock.key, key) !== 0);
  const ahead = [...others, { key, fence }].filter((lock) => lock.fence > last);
  writeFences({ keyspace }, slot, { last, ahead }, "revoked");
}

/**
 * A cross-shard script runs on a scratch keyspace that has only the keys that were fetched. If the
 * slot's placeholder is not among them, this lookup makes the script start over with it.
 */
function requireFetched({ keyspace, database }: CommandContext, slot: number): void {
  const { bytes, view } = namesOf(slot).pointer;
  keyspace.peek(database, view, 0, bytes.length);
}

function readRecord(keyspace: Keyspace, name: Name): SlotFences {
  const ref = keyspace.peek(SYSTEM_DATABASE, name.view, 0, name.bytes.length);
  const ahead: LockAhead[] = [];
  if (ref === 0) return { last: 0, ahead };
  const [bytes, view] = [keyspace.bytesOf(ref), keyspace.viewOf(ref)];
  const start = keyspace.valueOffsetOf(ref);
  const end = start + keyspace.valueLengthOf(ref);
  const last = view.getFloat64(start, true);
  for (let at = start + FENCE_BYTES; at < end;) {
    const fence = view.getFloat64(at, true);
    if (fence === 0) return { last, ahead, marks: bytes.subarray(at + FENCE_BYTES, end) };
    const next = at + HEAD_BYTES + view.getUint16(at + FENCE_BYTES, true);
    ahead.push({ fence, key: bytes.subarray(at + HEAD_BYTES, next) });
    at = next;
  }
  return { last, ahead };
}

/** Returns the last token that applies to the lock `key`. Its next token must be greater. */
export function lastFenceOf({ last, ahead }: SlotFences, key: Uint8Array): number {
  return ahead.find((lock) => Buffer.compare(lock.key, key) === 0)?.fence ?? last;
}

/** Raises a slot's shared `last` token to at least `fence`. */
export function raiseFences(context: CommandContext, slot: number, fence: number): void {
  const before = readFences(context, slot);
  if (fence > before.last) writeFences(context, slot, withLast(before, fence));
}

function withLast(fences: SlotFences, last: number): SlotFences {
  return { ...fences, last, ahead: fences.ahead.filter(({ fence }) => fence > last) };
}

/**
 * Returns the highest token that counts as derived from the clock, in data that was recovered from
 * the time `stateMs`. New tokens exceed such a token without any adjustment.
 */
export function fenceOfClock(stateMs: number, nowMs: number): number {
  return Math.min(stateMs + FENCE_AHEAD_MS, nowMs);
}

/**
 * After a recovery, raises a slot's tokens that are ahead of the clock, so that they exceed any
 * that were issued in the lost writes.
 *
 * @param stateMs The time of the recovered state, in Unix ms.
 */
export function skipLostFences(
  context: CommandContext,
  slot: number,
  stateMs: number,
  nowMs: number,
): void {
  const clock = fenceOfClock(stateMs, nowMs);
  const gap = Math.max(Math.ceil(nowMs - stateMs), FENCE_AHEAD_MS) * FENCES_PER_MS;
  const skipped = (fence: number): number => (fence > clock ? fence + gap : fence);
  const before = issuedFences(context.keyspace, slot);
  if (before.last <= clock && before.ahead.every(({ fence }) => fence <= clock)) return;
  const ahead = before.ahead.map(({ key, fence }) => ({ key, fence: skipped(fence) }));
  writeFences(context, slot, withLast({ ...before, ahead }, skipped(before.last)));
}

/**
 * Records the new token of a lock. From `redis8` on, a token that a counter has put far
 * ahead is recorded for its lock only, because other users' locks share the slot. If that list is
 * full (`fencesAheadBytesMax`), the token is not recorded and survives only in the counter key.
 */
export function recordFence(context: CommandContext, key: Uint8Array, fence: number): void {
  const slot = slotOfKey(key);
  const before = readFences(context, slot);
  const { last, ahead } = before;
  const sharedMax = Math.max(last + 1, context.nowMs + limits.fenceLeadMsMax);
  if (fence <= sharedMax || !entrySupports(context.semantics, "redis8")) {
    writeFences(context, slot, withLast(before, fence));
    return;
  }
  const locks = [...ahead.filter((lock) => Buffer.compare(lock.key, key) !== 0), { key, fence }];
  if (bytesOf(locks) > limits.fencesAheadBytesMax) return;
  writeFences(context, slot, { ...before, ahead: locks });
}

function bytesOf(locks: readonly LockAhead[]): number {
  return locks.reduce((sum, { key }) => sum + HEAD_BYTES + key.length, 0);
}

/** Replaces the record of a slot. */
export function writeFences(
  { keyspace }: Pick<CommandContext, "keyspace">,
  slot: number,
  fences: SlotFences,
  kind: RecordKind = "fence",
): void {
  const { marks } = fences;
  const marksBytes = marks === undefined ? 0 : FENCE_BYTES + marks.length;
  const value = Buffer.allocUnsafe(FENCE_BYTES + bytesOf(fences.ahead) + marksBytes);
  let end = value.writeDoubleLE(fences.last);
  for (const { key, fence } of fences.ahead) {
    end = value.writeUInt16LE(key.length, value.writeDoubleLE(fence, end));
    value.set(key, end);
    end += key.length;
  }
  if (marks !== undefined) value.set(marks, value.writeDoubleLE(0, end));
  end += marksBytes;
  const { bytes: name, view } = namesOf(slot)[kind];
  const [valueView, { length }] = [viewOf(value), name];
  keyspace.putString(SYSTEM_DATABASE, name, view, 0, length, value, valueView, 0, end, NO_EXPIRY);
  putPointer(keyspace, pointerOf(slot, name), NO_EXPIRY);
}
