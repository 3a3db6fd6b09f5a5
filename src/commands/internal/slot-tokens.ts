// Makes idempotency tokens migrate with the slot of their write's first key. A token is stored
// under its name alone, so a second, empty key in that slot (the pointer) lets a migration find it.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import { viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { SLOT_COUNT, slotOf } from "../../base/slot.ts";
import { type Ref, SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";

const LEFT_BRACE = 0x7b;
const RIGHT_BRACE = 0x7d;
/**
 * A pointer's key is `{`, two bytes that hash to the slot, and `}`, followed by the token's name.
 */
export const TAG_BYTES = 4;
/**
 * The header of each migrating token: the lengths of its pointer and value, and its expiration
 * time.
 */
const HEADER_BYTES = 16;
const CURSOR_BYTES = 4;
/**
 * The slot of a token that a status query has used up. The write that it must prevent can have any
 * key, so all shards with slots need it. Its tag is two zero bytes, which hash to slot 0.
 */
export const EVERY_SLOT: number = SLOT_COUNT;
const NOTHING = new Uint8Array(0);
const NO_VIEW = viewOf(NOTHING);

/** For each slot, two bytes that hash to it. The table is built on first use. */
let tags: Uint16Array | null = null;

function makeTags(): Uint16Array {
  const made = new Uint16Array(SLOT_COUNT);
  const tag = new DataView(new ArrayBuffer(2));
  for (let value = 0xffff; value > 0; value--) {
    tag.setUint16(0, value);
    if (value >>> 8 === RIGHT_BRACE || (value & 0xff) === RIGHT_BRACE) continue;
    made[slotOf(tag, 0, 2)] = value;
  }
  invariant(!made.includes(0), "every slot has a two-byte hash tag");
  return made;
}

/** Returns the key of a token's pointer in a slot. */
export function pointerOf(slot: number, name: Uint8Array): Uint8Array {
  tags ??= makeTags();
  // A view of a small typed array outside the pool would move it off the heap, which is slow.
  const pointer = Buffer.allocUnsafe(TAG_BYTES + name.length);
  const tag = slot === EVERY_SLOT ? 0 : tags[slot]!;
  pointer.writeInt32BE((LEFT_BRACE << 24) | (tag << 8) | RIGHT_BRACE);
  pointer.set(name, TAG_BYTES);
  return pointer;
}

function isForEverySlot(pointer: Uint8Array): boolean {
  return pointer[1] === 0 && pointer[2] === 0;
}

/** Stores a pointer, which records that a token belongs to a slot. */
export function putPointer(keyspace: Keyspace, pointer: Uint8Array, expireAtMs: number): void {
  put(keyspace, pointer, NOTHING, NO_VIEW, 0, 0, expireAtMs);
}

/** Visits the tokens of a slot by the hashes of their pointers, until the visitor returns false. */
function eachToken(
  keyspace: Keyspace,
  slot: number,
  visit: (token: Ref, pointer: Uint8Array, hash: number) => boolean,
  fromHash = 0,
): void {
  const visitPointer = (ref: Ref, hash: number): boolean => {
    const pointer = keyspace.keyOf(ref);
    if (isForEverySlot(pointer) !== (slot === EVERY_SLOT)) return true;
    const isPointer = pointer[0] === LEFT_BRACE && pointer[TAG_BYTES - 1] === RIGHT_BRACE;
    const nameLength = pointer.length - TAG_BYTES;
    const token = isPointer
      ? keyspace.peek(SYSTEM_DATABASE, viewOf(pointer), TAG_BYTES, nameLength)
      : 0;
    return token === 0 || visit(token, pointer, hash);
  };
  const pointerSlot = slot === EVERY_SLOT ? 0 : slot;
  keyspace.slotMigrator.visit(SYSTEM_DATABASE, pointerSlot, visitPointer, fromHash);
}

function encodedBytesOf(keyspace: Keyspace, token: Ref, pointer: Uint8Array): number {
  return HEADER_BYTES + pointer.length + keyspace.valueLengthOf(token);
}

function encodeToken(keyspace: Keyspace, token: Ref, pointer: Uint8Array): Uint8Array[] {
  const value = keyspace.valueBytesOf(token);
  const expireAtMs = keyspace.expireAtOf(token);
  const header = pack((out) => out.u32(pointer.length).u32(value.length).f64(expireAtMs));
  return [header, pointer, value];
}

/**
 * Returns the number of bytes that {@link exportTokens} produces for a slot, in O(tokens in the
 * slot) time.
 */
export function tokenBytesOf(keyspace: Keyspace, slot: number): number {
  let bytes = 0;
  eachToken(keyspace, slot, (token, pointer) => {
    bytes += encodedBytesOf(keyspace, token, pointer);
    return true;
  });
  return bytes;
}

/** Encodes all tokens of some slots for {@link importTokens}, in O(tokens in them) time. */
export function exportTokens(keyspace: Keyspace, slots: readonly number[]): Uint8Array {
  const parts: Uint8Array[] = [];
  const add = (token: Ref, pointer: Uint8Array): boolean => {
    parts.push(...encodeToken(keyspace, token, pointer));
    return true;
  };
  for (const slot of slots) eachToken(keyspace, slot, add);
  return Buffer.concat(parts);
}

/** Whether a shard has tokens of {@link EVERY_SLOT}. */
export function hasQueryTokens(keyspace: Keyspace): boolean {
  let isFound = false;
  eachToken(keyspace, EVERY_SLOT, () => {
    isFound = true;
    return false;
  });
  return isFound;
}

/** Encodes the next tokens of {@link EVERY_SLOT}. The first cursor is 0. */
export function queryTokenPageOf(keyspace: Keyspace, cursor: number): Uint8Array {
  const nextCursor = Buffer.alloc(CURSOR_BYTES);
  const parts: Uint8Array[] = [nextCursor];
  let [bytes, lastHash] = [0, cursor];
  const add = (token: Ref, pointer: Uint8Array, hash: number): boolean => {
    // A cursor is a hash, so a page cannot end between tokens with the same hash.
    if (bytes >= limits.queryTokenPageBytes && hash !== lastHash) {
      nextCursor.writeUInt32LE(hash);
      return false;
    }
    parts.push(...encodeToken(keyspace, token, pointer));
    bytes += encodedBytesOf(keyspace, token, pointer);
    lastHash = hash;
    return true;
  };
  eachToken(keyspace, EVERY_SLOT, add, cursor);
  return Buffer.concat(parts);
}

/** Decodes what {@link queryTokenPageOf} wrote. After the last page, the next cursor is 0. */
export function readTokenPage(page: Uint8Array): { tokens: Uint8Array; nextCursor: number } {
  return { tokens: page.subarray(CURSOR_BYTES), nextCursor: viewOf(page).getUint32(0, true) };
}

/** Stores the tokens that arrived with migrated slots. */
export function importTokens(keyspace: Keyspace, bytes: Uint8Array): void {
  const view = viewOf(bytes);
  for (const input = new ByteReader(bytes); input.left > 0;) {
    const [pointerLength, valueLength, expireAtMs] = [input.u32(), input.u32(), input.f64()];
    const [pointer, valueAt] = [input.bytes(pointerLength), input.at];
    input.at += valueLength;
    const name = pointer.subarray(TAG_BYTES);
    // The target may have seen the same query, and a later write may have reused its token.
    const known = isForEverySlot(pointer)
      ? keyspace.peek(SYSTEM_DATABASE, viewOf(name), 0, name.length)
      : 0;
    if (known !== 0 && keyspace.expireAtOf(known) >= expireAtMs) continue;
    put(keyspace, name, bytes, view, valueAt, valueLength, expireAtMs);
    putPointer(keyspace, pointer, expireAtMs);
  }
}

function put(
  keyspace: Keyspace,
  key: Uint8Array,
  bytes: Uint8Array,
  view: DataView,
  offset: number,
  length: number,
  expireAtMs: number,
): void {
  const keyView = viewOf(key);
  const [database, keyAt] = [SYSTEM_DATABASE, 0];
  keyspace.putString(
    database,
    key,
    keyView,
    keyAt,
    key.length,
    bytes,
    view,
    offset,
    length,
    expireAtMs,
  );
}
