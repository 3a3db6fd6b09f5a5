// Writes a large value to the value log in pieces, while other commands run and may change its
// record.
import { Buffer } from "node:buffer";
import { invariant } from "../../base/invariant.ts";
import type { Ref } from "../keyspace.ts";
import type { StoredPage } from "../collections/page-handles.ts";
import { PlainReader } from "../collections/plain-reader.ts";
import { locationFlagsOf } from "../collections/tree-roots.ts";
import type { Pin } from "../snapshots/pins.ts";
import { FLAG_USED } from "../records/record.ts";
import type { KeyspaceStore } from "../store.ts";
import { setLocation } from "./value-log-usage.ts";
import { ENTRY_HEAD_BYTES, EntryHeaderBuilder, type ValueLocation } from "./value-log.ts";

/** One piece takes about half a millisecond. */
const PIECE_BYTES = 512 * 1024;

/**
 * Writes the value of the record in `Pin.partial`, which the pin keeps readable during the write.
 * Resolves to null if the pin was released during the write. Rejects with the disk's error.
 */
export async function writeLongEntry(
  store: KeyspaceStore,
  pin: Pin,
): Promise<ValueLocation | null> {
  const reader = new PlainReader(store);
  reader.open(pin.partial);
  const length = ENTRY_HEAD_BYTES + reader.rest;
  const stored = await writeInPieces(store, length, store.arena.keyLength(pin.partial), (piece) => {
    if (pin.isReleased) return false;
    reader.moved(pin.partial);
    reader.read(piece, 0, piece.length);
    return true;
  });
  if (stored === null || pin.isReleased) return null;
  return { file: stored.file, offset: stored.offset, length, plainLength: length };
}

/**
 * Writes an uncompressed entry in pieces. Rejects with the disk's error.
 *
 * @param fill Fills in the next piece after the header, or returns false to cancel the write.
 */
export async function writeInPieces(
  { arena, residency }: KeyspaceStore,
  length: number,
  keyLength: number,
  fill: (piece: Buffer) => boolean,
): Promise<StoredPage | null> {
  const { log } = residency!.reader;
  const header = new EntryHeaderBuilder(length, keyLength);
  const location = log.reserve(length);
  // Count the bytes so that the file is not deleted, although no record refers to them yet.
  arena.logUsage.change(location.file, length);
  let at = ENTRY_HEAD_BYTES;
  let isComplete = false;
  try {
    const buffer = Buffer.allocUnsafeSlow(Math.min(PIECE_BYTES, length));
    while (at < length) {
      const piece = buffer.subarray(0, Math.min(buffer.length, length - at));
      if (!fill(piece)) return null;
      header.add(piece);
      await log.write(piece, { ...location, offset: location.offset + at, length: piece.length });
      at += piece.length;
    }
    await log.write(header.head, { ...location, length: ENTRY_HEAD_BYTES });
    isComplete = true;
  } finally {
    if (!isComplete) {
      log.cancelReservation({ ...location, offset: location.offset + at, length: length - at });
      log.cancelReservation({ ...location, length: ENTRY_HEAD_BYTES });
    }
    arena.logUsage.change(location.file, -length);
  }
  return { ...location, checksum: header.head.readUInt32LE(0) };
}

/** Writes a large value, and drops it from memory unless it was used during the write. */
export async function offloadLongValue(store: KeyspaceStore, ref: Ref): Promise<void> {
  const { arena, byId, pins, residency } = store;
  invariant(!store.isTentative, "no value is offloaded during tentative writes");
  const db = byId[arena.databaseOf(ref)]!;
  const pin = pins.add(store.writeIndex, [], []);
  pin.partial = ref;
  // Keep the database from being freed if it is flushed during the write.
  db.holders++;
  try {
    const location = await writeLongEntry(store, pin);
    store.freePending();
    const { partial, isPartialBeforeImage } = pin;
    if (location === null || isPartialBeforeImage || db.dropped) return;
    pin.partial = 0;
    const base = (partial & 0xffff) << 2;
    const isUsed = (arena.words[partial >>> 16]![base]! & FLAG_USED) !== 0;
    if (isUsed || pins.isBeingWritten(partial)) attachLocation(store, partial, location);
    else residency!.offload(db, partial, location);
  } finally {
    db.holders--;
    pins.remove(pin);
  }
}

/** Records the value log location of a value that stays in memory. */
export function attachLocation({ arena }: KeyspaceStore, ref: Ref, location: ValueLocation): void {
  setLocation(arena, ref, location, locationFlagsOf(arena, ref));
  arena.logUsage.add(arena, ref);
}
