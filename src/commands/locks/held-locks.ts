// Finds the locks that were held in recovered data, so that their fencing tokens do not become
// valid again. A lock has no type of its own, so it is recognized by the rule in
// docs/internals/restore-from-data-directories.md.
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { slotOf, slotOfKey } from "../../base/slot.ts";
import { type Keyspace, NO_EXPIRY, RecordType, type Ref } from "../../storage/keyspace.ts";
import type { CommandContext } from "../command.ts";
import { parseSafeInteger } from "../integers.ts";
import { lastFenceOf, readFences } from "./fences.ts";

/** A token is at least the Unix time in milliseconds, and less than 2^53. */
const TOKEN = /^[1-9]\d{12,15} /;
/** The longest fencing token, with the space after it. */
export const TOKEN_BYTES_MAX = 17;
/** A longer text, or one with a double quote, is more likely a document than an owner. */
const OWNER_BYTES_MAX = 128;
const [SPACE, QUOTE] = [0x20, 0x22];
const COUNTER_SUFFIX = Buffer.from(":fence");
const RIGHT_BRACE = 0x7d;
/** The number of keys that are scanned between yields. All their values may be read into memory. */
const STEP_KEYS = 256;

/** A key that was removed because it was a held lock. */
export interface DroppedLock {
  readonly database: number;
  readonly key: Buffer;
}

/** The fencing token at the start of a string, or 0 if it does not have the form of a lock. */
export function tokenOf(value: Uint8Array): number {
  const start = String.fromCharCode(...value.subarray(0, TOKEN_BYTES_MAX));
  return Number(TOKEN.exec(start)?.[0] ?? 0);
}

/**
 * Whether a key is a held lock. The form alone is not enough, because an ordinary string may start
 * with a timestamp: the slot or the counter key must show that the token was issued.
 */
export function isHeldLock(context: CommandContext, database: number, key: Buffer): boolean {
  const { keyspace } = context;
  const last = lastFenceOf(readFences(context, slotOfKey(key)), key);
  // Only the Node.js library's keys, `lock:{name}`, can be locked without a token in the slot.
  if (last === 0 && key.at(-1) !== RIGHT_BRACE) return false;
  const lock = stringAt(keyspace, database, key);
  const token = lock?.expires === true ? tokenOf(lock.value) : 0;
  if (token === 0) return false;
  const owner = lock!.value.subarray(lock!.value.indexOf(SPACE) + 1);
  if (token <= last && owner.length <= OWNER_BYTES_MAX && !owner.includes(QUOTE)) {
    // Any past timestamp is also below the last token. If the rest has spaces, it may be ordinary
    // text, so the token must match exactly.
    if (token === last || !owner.includes(SPACE)) return true;
  }
  const counter = stringAt(keyspace, database, Buffer.concat([key, COUNTER_SUFFIX]))?.value;
  return counter !== undefined && parseSafeInteger(counter, 0, counter.length) >= token;
}

/**
 * Removes the held locks of a range of slots, which must be writable. It yields after each step, so
 * that the caller can free memory.
 */
export function* dropHeldLocks(
  context: CommandContext,
  database: number,
  [firstSlot, lastSlot]: readonly [number, number],
): Generator<DroppedLock[]> {
  const { keyspace } = context;
  if (keyspace.sizeWithExpiry(database) === 0) return;
  for (const from = { slot: firstSlot, hash: 0 }; from.slot <= lastSlot;) {
    const candidates: Buffer[] = [];
    let seen = 0;
    const visit = (ref: Ref): boolean => {
      const [at, length] = [keyspace.keyOffsetOf(ref), keyspace.keyLengthOf(ref)];
      if (slotOf(keyspace.viewOf(ref), at, length) > lastSlot) return false;
      if (keyspace.typeOf(ref) === RecordType.string && keyspace.expireAtOf(ref) !== NO_EXPIRY) {
        candidates.push(Buffer.from(keyspace.bytesOf(ref).subarray(at, at + length)));
      }
      return ++seen < STEP_KEYS;
    };
    keyspace.walk(database, from, visit, true);
    const locks = candidates.filter((key) => isReadableLock(context, database, key));
    for (const key of locks) keyspace.remove(database, key, viewOf(key), 0, key.length);
    yield locks.map((key) => ({ database, key }));
  }
}

/**
 * Like `isHeldLock`, but false for a corrupt value. Such a value cannot pass `KV.FENCE`, so it is
 * kept and reported with the other corrupt values.
 */
function isReadableLock(context: CommandContext, database: number, key: Buffer): boolean {
  try {
    return isHeldLock(context, database, key);
  } catch (error) {
    if (error instanceof DbError && error.code === "VALUE_CORRUPT") return false;
    throw error;
  }
}

/** Null if the key is not a string. The value is valid until the next lookup. */
function stringAt(
  keyspace: Keyspace,
  database: number,
  key: Buffer,
): { readonly value: Uint8Array; readonly expires: boolean } | null {
  const ref = keyspace.peek(database, viewOf(key), 0, key.length);
  if (ref === 0 || keyspace.typeOf(ref) !== RecordType.string) return null;
  const at = keyspace.valueOffsetOf(ref);
  const value = keyspace.bytesOf(ref).subarray(at, at + keyspace.valueLengthOf(ref));
  return { value, expires: keyspace.expireAtOf(ref) !== NO_EXPIRY };
}
