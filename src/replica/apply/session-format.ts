// Encodes and decodes the session table, which stores the replies of writes that may be retried,
// for snapshots and slot migrations. See docs/internals/snapshot-format.md.
import { ByteReader } from "../../base/byte-cursor.ts";
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { NO_SLOT } from "../../base/slot.ts";
import type { EndedRange } from "./ended-sessions.ts";

/**
 * The table header has the time at which idle sessions were last expired, the number of sessions,
 * and a `Trailer` value.
 */
const HEAD_BYTES = 16;
const TRAILER_AT = 12;
/** The size of a session's header, which precedes its replies. */
export const SESSION_BYTES = 28;
/** The size of a reply's header: its sequence number and length. */
const REPLY_HEAD_BYTES = 12;
const SLOT_BYTES = 2;
/** What follows the sessions. */
export const Trailer = { nothing: 0, slots: 1, slotsAndRanges: 2 } as const;
/** The size of the count that precedes the ranges of ended sessions. */
const RANGES_HEAD_BYTES = 4;
/** The size of a range: the first ID, the last ID, and the time at which it was last reported. */
export const ENDED_RANGE_BYTES = 24;
/** The encoding overhead of each reply. */
export const REPLY_EXTRA_BYTES: number = REPLY_HEAD_BYTES + SLOT_BYTES;

/** The stored reply of a write that may be retried. */
export interface StoredReply {
  readonly bytes: Uint8Array;
  /** The hash slot with which the reply migrates to another shard, or `NO_SLOT`. */
  slot: number;
}

/** The state of one session in the table. */
export interface SessionRecord {
  /** The client has received every reply below this sequence number. */
  acknowledged: number;
  lastUseMs: number;
  /** An upper bound for the sequence numbers in `replies`. It is not encoded. */
  sequenceMax: number;
  readonly replies: Map<number, StoredReply>;
}

/** A session with some of its replies. */
export interface SessionPart {
  readonly session: number;
  readonly record: SessionRecord;
  readonly replies: (readonly [sequence: number, reply: StoredReply])[];
}

/**
 * Splits sessions into tables of at most `bytesMax`, unless a single reply is larger. A session
 * that does not fit continues in the next table.
 */
export function* splitSessions(
  sessions: Iterable<SessionPart>,
  bytesMax: number,
): Generator<SessionPart[]> {
  let [parts, bytes]: [SessionPart[], number] = [[], HEAD_BYTES];
  for (const { session, record, replies } of sessions) {
    let part: SessionPart = { session, record, replies: [] };
    if (bytes + SESSION_BYTES > bytesMax && parts.length > 0) {
      yield parts;
      [parts, bytes] = [[], HEAD_BYTES];
    }
    parts.push(part);
    bytes += SESSION_BYTES;
    for (const reply of replies) {
      const replyBytes = REPLY_EXTRA_BYTES + reply[1].bytes.length;
      if (bytes + replyBytes > bytesMax && bytes > HEAD_BYTES + SESSION_BYTES) {
        yield parts;
        part = { session, record, replies: [] };
        [parts, bytes] = [[part], HEAD_BYTES + SESSION_BYTES];
      }
      part.replies.push(reply);
      bytes += replyBytes;
    }
  }
  yield parts;
}

/** Encodes one table. Releases without slot migration ignore the trailer. */
export function encodeSessions(
  sweptAtMs: number,
  parts: readonly SessionPart[],
  ended: readonly EndedRange[] = [],
): Uint8Array {
  let [size, replies] = [HEAD_BYTES, 0];
  for (const part of parts) {
    size += SESSION_BYTES + part.replies.length * REPLY_HEAD_BYTES;
    for (const [, { bytes }] of part.replies) size += bytes.length;
    replies += part.replies.length;
  }
  const rangesAt = size + replies * SLOT_BYTES;
  const rangeBytes = ended.length === 0 ? 0 : RANGES_HEAD_BYTES + ended.length * ENDED_RANGE_BYTES;
  const bytes = new Uint8Array(rangesAt + rangeBytes);
  const view = viewOf(bytes);
  view.setFloat64(0, sweptAtMs, true);
  view.setUint32(8, parts.length, true);
  view.setUint32(TRAILER_AT, ended.length === 0 ? Trailer.slots : Trailer.slotsAndRanges, true);
  let [at, slotAt] = [HEAD_BYTES, size];
  for (const { session, record, replies: kept } of parts) {
    view.setFloat64(at, session, true);
    view.setFloat64(at + 8, record.acknowledged, true);
    view.setFloat64(at + 16, record.lastUseMs, true);
    view.setUint32(at + 24, kept.length, true);
    at += SESSION_BYTES;
    for (const [sequence, reply] of kept) {
      view.setFloat64(at, sequence, true);
      view.setUint32(at + 8, reply.bytes.length, true);
      bytes.set(reply.bytes, at + REPLY_HEAD_BYTES);
      at += REPLY_HEAD_BYTES + reply.bytes.length;
      view.setUint16(slotAt, reply.slot, true);
      slotAt += SLOT_BYTES;
    }
  }
  if (ended.length > 0) view.setUint32(rangesAt, ended.length, true);
  for (const [place, { first, last, nowMs }] of ended.entries()) {
    const rangeAt = rangesAt + RANGES_HEAD_BYTES + place * ENDED_RANGE_BYTES;
    view.setFloat64(rangeAt, first, true);
    view.setFloat64(rangeAt + 8, last, true);
    view.setFloat64(rangeAt + 16, nowMs, true);
  }
  return bytes;
}

/**
 * Decodes one table from chunks of any size, and buffers at most one reply. The input may be
 * corrupt, because its checksum may not have been verified yet.
 */
export class SessionReader {
  sweptAtMs = 0;
  readonly sessions: Map<number, SessionRecord> = new Map();
  readonly ended: EndedRange[] = [];
  /** All replies in the order of the input, which is also the order of their slots. */
  readonly #replies: StoredReply[] = [];
  #sessionsLeft = 0;
  #repliesLeft = 0;
  #slotsLeft = 0;
  #rangesLeft = 0;
  #trailer: number = Trailer.nothing;
  #record: SessionRecord | null = null;
  #isBegun = false;
  /** The buffered start of an incomplete item, and the size that the item needs. */
  #buffered: Uint8Array[] = [];
  #bufferedBytes = 0;
  #wantedBytes = HEAD_BYTES;

  /** Decodes the next bytes, which need to be valid only during the call. */
  add(bytes: Uint8Array): void {
    if (this.#bufferedBytes + bytes.length < this.#wantedBytes) {
      this.#buffer(bytes);
      return;
    }
    const all = this.#buffered.length === 0 ? bytes : Buffer.concat([...this.#buffered, bytes]);
    const [input, view] = [new ByteReader(all), viewOf(all)];
    this.#buffered = [];
    this.#bufferedBytes = 0;
    for (;;) {
      this.#wantedBytes = this.#lengthAt(view, input.at);
      if (this.#wantedBytes > input.left) break;
      this.#read(input, this.#wantedBytes);
    }
    if (input.left > 0) this.#buffer(input.rest());
  }

  /**
   * Checks that the input has ended exactly at the end of the table.
   *
   * @throws DbError `SNAPSHOT_CORRUPT` if it has not.
   */
  finish(): void {
    const isWhole = this.#wantedBytes === Infinity && this.#bufferedBytes === 0;
    if (isWhole) return;
    throw new DbError(
      "SNAPSHOT_CORRUPT",
      "snapshot is corrupt: its stored write replies are invalid",
    );
  }

  #buffer(bytes: Uint8Array): void {
    this.#bufferedBytes += bytes.length;
    // `slice` would not copy a Buffer. Bytes after the end of the table only need to be counted.
    if (this.#wantedBytes !== Infinity) this.#buffered.push(Uint8Array.from(bytes));
  }

  /**
   * Returns the size of the item at `at`, or of its header if that is incomplete. Returns Infinity
   * after the last item.
   */
  #lengthAt(view: DataView, at: number): number {
    if (!this.#isBegun) return HEAD_BYTES;
    if (this.#repliesLeft > 0) {
      const hasHeader = view.byteLength - at >= REPLY_HEAD_BYTES;
      return REPLY_HEAD_BYTES + (hasHeader ? view.getUint32(at + 8, true) : 0);
    }
    if (this.#sessionsLeft > 0) return SESSION_BYTES;
    if (this.#trailer !== Trailer.nothing && this.#slotsLeft > 0) return SLOT_BYTES;
    if (this.#trailer === Trailer.slotsAndRanges) return RANGES_HEAD_BYTES;
    return this.#rangesLeft > 0 ? ENDED_RANGE_BYTES : Infinity;
  }

  #read(input: ByteReader, length: number): void {
    if (!this.#isBegun) {
      this.#isBegun = true;
      this.sweptAtMs = input.f64();
      this.#sessionsLeft = input.u32();
      this.#trailer = input.u32();
    } else if (this.#repliesLeft > 0) {
      const sequence = input.f64();
      // Copy the reply, because the input buffer is reused.
      const reply = { bytes: Uint8Array.from(input.sized()), slot: NO_SLOT };
      this.#record!.replies.set(sequence, reply);
      this.#replies.push(reply);
      this.#slotsLeft++;
      this.#repliesLeft--;
    } else if (this.#sessionsLeft > 0) {
      const [session, acknowledged, lastUseMs] = [input.f64(), input.f64(), input.f64()];
      this.#record = { acknowledged, lastUseMs, sequenceMax: -1, replies: new Map() };
      this.sessions.set(session, this.#record);
      this.#repliesLeft = input.u32();
      this.#sessionsLeft--;
    } else if (length === SLOT_BYTES) {
      this.#replies[this.#replies.length - this.#slotsLeft--]!.slot = input.u16();
    } else if (length === RANGES_HEAD_BYTES) {
      this.#rangesLeft = input.u32();
      this.#trailer = Trailer.slots;
    } else {
      this.ended.push({ first: input.f64(), last: input.f64(), nowMs: input.f64() });
      this.#rangesLeft--;
    }
  }
}

/** Decodes a complete table. */
export function readSessions(bytes: Uint8Array): SessionReader {
  const reader = new SessionReader();
  reader.add(bytes);
  reader.finish();
  return reader;
}
