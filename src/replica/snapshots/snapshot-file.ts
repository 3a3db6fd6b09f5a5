// Encodes and parses the snapshot format: a sequence of checksummed sections, which is the same on
// disk and on the network. See docs/internals/snapshot-format.md.
import { limits } from "../../base/limits/limits.ts";
import { viewOf } from "../../base/bytes.ts";
import { crc32 } from "../../base/checksum.ts";
import { DbError } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";
import type { ConfState } from "../../raft/types.ts";

/** The kinds of sections. `leaves` occurs only in transfers, and the last two only in deltas. */
export const Section = {
  meta: 1,
  sessions: 2,
  keyspace: 3,
  end: 4,
  leaves: 5,
  base: 6,
  edits: 7,
} as const;

const FORMAT_VERSION = 2;
/**
 * Like version 2, but with several sessions sections. It is used only if there are several, because
 * releases that read only version 2 would keep just the last one. It is 4 rather than 3, so that a
 * single flipped bit cannot turn one version into the other.
 */
const MULTI_SESSIONS_VERSION = 4;
const NAME: Uint8Array = Uint8Array.from(Buffer.from("KVSNAP\x00", "latin1"));
/** The signature of a delta. Its version also differs from the others in more than one bit. */
export const DELTA_MAGIC: Uint8Array = Uint8Array.from([...NAME, 7]);
/** The size of a section's header: kind, length and checksum. */
export const SECTION_HEADER_BYTES = 12;

/**
 * The metadata of a snapshot. It is stored as JSON, so the field names are fixed. `timeMs` is the
 * time of the last entry, and `ceilingMs` is its upper bound for reads (see `ShardClock`).
 */
export interface SnapshotMeta {
  readonly shard: number;
  readonly index: number;
  readonly term: number;
  readonly timeMs: number;
  readonly ceilingMs: number;
  /** The latest hybrid logical timestamp. It is absent if no entry has had one. */
  readonly orderMs?: number;
  readonly conf: ConfState;
  /** The member list, in the cluster layer's encoding. */
  readonly members: string;
}

/** The offset of the first section. */
export const MAGIC_BYTES: number = NAME.length + 1;

/**
 * Returns the file signature and the format version, which depends on the number of sessions
 * sections.
 */
export function magicOf(sessionSections: number): Uint8Array {
  return Uint8Array.from([...NAME, sessionSections > 1 ? MULTI_SESSIONS_VERSION : FORMAT_VERSION]);
}

/** Returns whether these first bytes of a file are those of a delta. */
export function isDelta(bytes: Uint8Array): boolean {
  return DELTA_MAGIC.every((byte, at) => bytes[at] === byte);
}

/** Writes the header of a section whose payload follows at `at + SECTION_HEADER_BYTES`. */
export function sealSection(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  kind: number,
  length: number,
): void {
  invariant(
    length <= limits.snapshotSectionBytesMax,
    "a section does not exceed the size that readers accept",
  );
  view.setUint32(at, kind, true);
  view.setUint32(at + 4, length, true);
  const payload = crc32(bytes, at + SECTION_HEADER_BYTES, length);
  view.setUint32(at + 8, crc32(bytes, at, 8, payload), true);
}

/** Returns a complete section in a new buffer. It is meant for small payloads. */
export function makeSection(kind: number, payload: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(SECTION_HEADER_BYTES + payload.length);
  bytes.set(payload, SECTION_HEADER_BYTES);
  sealSection(bytes, viewOf(bytes), 0, kind, payload.length);
  return bytes;
}

/** Encodes the metadata section. */
export function encodeMeta(meta: SnapshotMeta): Uint8Array {
  return makeSection(Section.meta, Buffer.from(JSON.stringify(meta)));
}

/**
 * Decodes the payload of the metadata section.
 *
 * @throws DbError `SNAPSHOT_CORRUPT` if it is not valid metadata.
 */
export function decodeMeta(payload: Uint8Array): SnapshotMeta {
  const meta = parseJson(payload);
  if (!isMeta(meta)) throw corrupt("invalid metadata section", 0);
  return meta;
}

/** Parses a payload as JSON. Returns null if it is invalid. */
function parseJson(payload: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(payload).toString());
  } catch {
    return null;
  }
}

function isMeta(given: unknown): given is SnapshotMeta {
  const meta = given as Partial<SnapshotMeta> | null;
  const conf = meta?.conf as Partial<ConfState> | null | undefined;
  const numbers = [meta?.shard, meta?.index, meta?.term, meta?.timeMs, meta?.ceilingMs];
  const lists = [conf?.voters, conf?.votersOutgoing, conf?.learners, conf?.learnersNext];
  return (
    numbers.every((each) => Number.isFinite(each)) &&
    Number.isSafeInteger(meta?.index) &&
    Number.isSafeInteger(meta?.orderMs ?? 0) &&
    lists.every((ids) => Array.isArray(ids) && ids.every((id) => Number.isSafeInteger(id))) &&
    typeof conf?.autoLeave === "boolean" &&
    typeof meta?.members === "string"
  );
}

/** Encodes the end section, which has the number of preceding sections. */
export function encodeEnd(sections: number): Uint8Array {
  const payload = new Uint8Array(8);
  viewOf(payload).setFloat64(0, sections, true);
  return makeSection(Section.end, payload);
}

/** Receives the sections of a snapshot. */
export interface SectionSink {
  /** The payload is valid only during the call. */
  onSection(kind: number, payload: Uint8Array): void;
  /**
   * Receives, in chunks, an oversized sessions section that an earlier release wrote. Each chunk is
   * valid only during the call. The checksum is verified only at the end, so the sink may have
   * consumed corrupt data by the time the parser throws. COMPAT(data 0.2.0)
   */
  onChunk?(chunk: Uint8Array, isLast: boolean): void;
}

/** The state of an oversized section that is being delivered in chunks. */
interface LongSection {
  readonly header: Uint8Array;
  leftBytes: number;
  /** The checksum of the chunks so far. */
  checksum: number;
}

/** Splits a byte stream into sections, and verifies their checksums. */
export class SectionParser {
  readonly #sink: SectionSink;
  readonly #isMagicChecked: boolean;
  /** The buffered start of an incomplete section. */
  #buffered: Uint8Array = new Uint8Array(0);
  #bufferedBytes = 0;
  /** The stream offset of the next section. */
  #consumed = 0;
  #sections = 0;
  #started = false;
  #long: LongSection | null = null;
  /** The end section has been read, and its section count was correct. */
  complete = false;

  /** @param isMagicChecked Whether the caller has identified the file by its signature. */
  constructor(sink: SectionSink, isMagicChecked = false) {
    this.#isMagicChecked = isMagicChecked;
    this.#sink = sink;
  }

  /**
   * Parses the next bytes of the stream.
   *
   * @throws DbError `SNAPSHOT_CORRUPT` with the offset of the corruption.
   */
  add(chunk: Uint8Array): void {
    const view = viewOf(chunk);
    let at = 0;
    while (at < chunk.length) {
      if (this.#long !== null) {
        at += this.#processChunk(this.#long, chunk, at);
        continue;
      }
      const available = chunk.length - at;
      const length = this.#bufferedBytes === 0 ? this.#lengthAt(view, at, available) : 0;
      if (length === 0 || length > available) {
        at += this.#buffer(chunk, at);
      } else {
        this.#process(chunk, view, at, length);
        at += length;
      }
    }
  }

  /**
   * Checks that the stream has ended exactly after the end section.
   *
   * @throws DbError `SNAPSHOT_CORRUPT` if data is missing or left over.
   */
  finish(): void {
    if (!this.complete)
      throw corrupt("unexpected end of file", this.#consumed + this.#bufferedBytes);
    if (this.#bufferedBytes > 0)
      throw corrupt("unexpected data after the end marker", this.#consumed);
  }

  /**
   * Returns the size of the section or signature at `at`. Returns only the size of the header if
   * that is incomplete, or if the section is delivered in chunks.
   */
  #lengthAt(view: DataView, at: number, available: number): number {
    if (!this.#started) return MAGIC_BYTES;
    if (available < SECTION_HEADER_BYTES) return SECTION_HEADER_BYTES;
    const length = view.getUint32(at + 4, true);
    if (length <= limits.snapshotSectionBytesMax) return SECTION_HEADER_BYTES + length;
    if (view.getUint32(at, true) === Section.sessions) return SECTION_HEADER_BYTES;
    throw corrupt("section too long", this.#consumed);
  }

  /**
   * Buffers bytes of a section, and processes it once it is complete. Returns the bytes consumed.
   */
  #buffer(chunk: Uint8Array, at: number): number {
    const buffered = this.#bufferedBytes;
    const wanted = this.#lengthAt(viewOf(this.#buffered), 0, buffered);
    const length = Math.min(wanted - buffered, chunk.length - at);
    this.#reserve(buffered + length);
    this.#buffered.set(chunk.subarray(at, at + length), buffered);
    this.#bufferedBytes += length;
    const view = viewOf(this.#buffered);
    if (this.#lengthAt(view, 0, this.#bufferedBytes) === this.#bufferedBytes) {
      this.#process(this.#buffered, view, 0, this.#bufferedBytes);
      this.#bufferedBytes = 0;
    }
    return length;
  }

  /** Grows the buffer with the received data, and not to the unverified length in a header. */
  #reserve(bytes: number): void {
    if (bytes <= this.#buffered.length) return;
    const grown = new Uint8Array(Math.max(bytes, this.#buffered.length * 2));
    grown.set(this.#buffered.subarray(0, this.#bufferedBytes));
    this.#buffered = grown;
  }

  /** Processes a complete section, the header of an oversized one, or the signature. */
  #process(bytes: Uint8Array, view: DataView, at: number, length: number): void {
    if (!this.#started) {
      if (!this.#isMagicChecked) checkMagic(bytes, at);
    } else if (view.getUint32(at + 4, true) === length - SECTION_HEADER_BYTES) {
      this.#processSection(bytes, view, at, length - SECTION_HEADER_BYTES);
    } else {
      const header = Uint8Array.from(bytes.subarray(at, at + SECTION_HEADER_BYTES));
      this.#long = { header, leftBytes: view.getUint32(at + 4, true), checksum: 0 };
    }
    this.#started = true;
    this.#consumed += length;
  }

  /** Passes the available bytes of an oversized section to the sink. Returns the bytes consumed. */
  #processChunk(long: LongSection, chunk: Uint8Array, at: number): number {
    const offset = this.#consumed;
    if (this.complete) throw corrupt("unexpected data after the end marker", offset);
    const length = Math.min(long.leftBytes, chunk.length - at);
    long.checksum = crc32(chunk, at, length, long.checksum);
    long.leftBytes -= length;
    this.#consumed += length;
    const isLast = long.leftBytes === 0;
    if (isLast) {
      const { header, checksum } = long;
      if (crc32(header, 0, 8, checksum) !== viewOf(header).getUint32(8, true)) {
        throw corrupt("checksum mismatch", offset);
      }
      this.#long = null;
      this.#sections++;
    }
    this.#sink.onChunk?.(chunk.subarray(at, at + length), isLast);
    return length;
  }

  #processSection(bytes: Uint8Array, view: DataView, at: number, length: number): void {
    const offset = this.#consumed;
    if (this.complete) throw corrupt("unexpected data after the end marker", offset);
    const from = at + SECTION_HEADER_BYTES;
    if (crc32(bytes, at, 8, crc32(bytes, from, length)) !== view.getUint32(at + 8, true)) {
      throw corrupt("checksum mismatch", offset);
    }
    const kind = view.getUint32(at, true);
    if (kind === Section.end) {
      if (length !== 8 || view.getFloat64(from, true) !== this.#sections) {
        throw corrupt("sections are missing", offset);
      }
      this.complete = true;
      return;
    }
    this.#sections++;
    this.#sink.onSection(kind, bytes.subarray(from, from + length));
  }
}

function checkMagic(bytes: Uint8Array, at: number): void {
  for (const [place, byte] of NAME.entries()) {
    if (bytes[at + place] !== byte) throw corrupt("not a snapshot file", place);
  }
  const version = bytes[at + NAME.length];
  if (version === FORMAT_VERSION || version === MULTI_SESSIONS_VERSION) return;
  const known = `${FORMAT_VERSION} and ${MULTI_SESSIONS_VERSION}`;
  const what = `unsupported format ${version} (this release reads ${known})`;
  throw corrupt(what, NAME.length);
}

function corrupt(what: string, offset: number): DbError {
  return new DbError("SNAPSHOT_CORRUPT", `snapshot is corrupt: ${what} at offset ${offset}`, {
    offset,
  });
}
