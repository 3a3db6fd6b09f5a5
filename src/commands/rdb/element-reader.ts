// Reads the elements of a string, list, set, sorted set or hash from a DUMP payload, in any RDB
// encoding.
import { NO_EXPIRY, RecordType } from "../../storage/keyspace.ts";
import { parseRoundedInteger } from "../integers.ts";
import { entrySupports, LATEST_SEMANTICS } from "../../base/features.ts";
import { parseDouble } from "../sorting/parse-double.ts";
import { ByteRange } from "./byte-range.ts";
import { ListpackReader } from "./listpack-reader.ts";
import { IntsetReader, type PackedStringReader } from "./packed-reader.ts";
import { COUNT_MAX, NODE_PACKED, NODE_PLAIN, rdbEncoding, type RdbEncoding } from "./rdb-format.ts";
import { RdbReader } from "./rdb-reader.ts";
import { TemplateNames } from "./template-names.ts";
import { ZiplistReader } from "./ziplist-reader.ts";
import { ZipmapReader } from "./zipmap-reader.ts";

/** Special length bytes of a score in text form. No digits follow them. */
const TEXT_INFINITE_NEGATIVE = 255;
const TEXT_INFINITE = 254;
const TEXT_NOT_A_NUMBER = 253;

/** The latest field expiration time that Redis accepts in a payload. */
const EXPIRY_MAX: number = 2 ** 48 - 1;

const UNKNOWN: RdbEncoding = { record: RecordType.none, packing: null };
const READERS = {
  listpack: ListpackReader,
  ziplist: ZiplistReader,
  intset: IntsetReader,
  zipmap: ZipmapReader,
};

/**
 * Iterates over the elements of a value. Reading never throws, and keeps only the decompressed
 * strings that are currently in use. Check `isCorrupt` at the end to find out whether the payload
 * was valid.
 *
 * @example
 * const reader = new ElementReader();
 * reader.open(bytes, view, from, end, version);
 * while (reader.next()) use(reader.name);
 * if (reader.isCorrupt) reject();
 */
export class ElementReader {
  /** The current string value, list element, member or hash field. */
  readonly name: ByteRange = new ByteRange();
  /** The value of the current hash field. */
  readonly value: ByteRange = new ByteRange();
  score = 0;
  /** The number of elements read so far. */
  count = 0;
  /** The expiration time of the current field or member in Unix ms, or `NO_EXPIRY`. */
  expireAt: number = NO_EXPIRY;
  /** The earliest expiration time of all fields, in encodings with relative times. */
  #firstExpiry = 0;
  readonly #time = new ByteRange();
  #form: RdbEncoding = UNKNOWN;
  readonly #rdb = new RdbReader();
  readonly #semantics: number;
  /**
   * The field names of a template hash (Redis 8.10), which precede all its values. Otherwise null.
   */
  #names: TemplateNames | null = null;
  #packed: PackedStringReader | null = null;
  /** True while reading from inside a packed string, such as a listpack. */
  #isInPackedString = false;
  readonly #node = new ByteRange();
  /** The number of strings or packed strings that remain to be read. */
  #stringsLeft = 0;
  #isCorrupt = false;

  constructor(semantics: number = LATEST_SEMANTICS) {
    this.#semantics = semantics;
  }

  /**
   * Starts reading the value in `bytes[from, end)`, which begins with its type byte.
   *
   * @param version The RDB version. Redis and Valkey use some type numbers differently.
   */
  open(bytes: Uint8Array, view: DataView, from: number, end: number, version: number): void {
    const rdb = this.#rdb;
    rdb.open(bytes, view, from, end);
    const form = rdbEncoding(rdb.byte(), version);
    this.#form = form ?? UNKNOWN;
    const isTemplate = form?.isTemplate === true;
    this.#isCorrupt =
      form === undefined || (isTemplate && !entrySupports(this.#semantics, "redis8"));
    this.#isInPackedString = false;
    this.count = 0;
    this.expireAt = NO_EXPIRY;
    const { expiry, packing, nodes, record } = this.#form;
    this.#firstExpiry = expiry === "relative" ? rdb.milliseconds() : 0;
    this.#packed = packing === null ? null : new READERS[packing](this.#semantics);
    this.#names = isTemplate ? new TemplateNames(rdb, new ByteRange()) : null;
    if (isTemplate) {
      // The names determine the number of values. A listpack starts with an ID that is unused here.
      this.#stringsLeft = packing === null ? Infinity : 1;
      if (packing !== null && !this.#nextString(this.value)) this.#isCorrupt = true;
      return;
    }
    const isSingle = record === RecordType.string || (packing !== null && nodes === undefined);
    // In an unpacked hash, each field and each value is a separate string.
    const stringsEach = packing === null && record === RecordType.hash ? 2 : 1;
    this.#stringsLeft = isSingle ? 1 : rdb.count() * stringsEach;
  }

  /** The `RecordType` of the value. */
  get record(): number {
    return this.#form.record;
  }

  /** Whether the encoding guarantees that no name occurs twice. */
  get isDistinct(): boolean {
    return this.#form.packing === "intset";
  }

  get isCorrupt(): boolean {
    return this.#isCorrupt || this.#rdb.isCorrupt || this.#names?.isCorrupt === true;
  }

  /** Reads the next element. Returns false after the last one, or if the payload is corrupt. */
  next(): boolean {
    const { expiry, packing } = this.#form;
    const isExpiryFirst = packing === null && (expiry === "absolute" || expiry === "relative");
    if (isExpiryFirst && this.#stringsLeft > 0) this.#readExpiry(expiry);
    if (!this.#nextName()) {
      // A value must have at least one element, and no bytes may follow it.
      if (this.count === 0 || this.#rdb.remaining > 0) this.#isCorrupt = true;
      return false;
    }
    this.count++;
    if (this.count > COUNT_MAX) this.#isCorrupt = true;
    const { record } = this.#form;
    if (record === RecordType.hash && !this.#nextString(this.value)) this.#isCorrupt = true;
    if (expiry === "behind") {
      const time = this.#rdb.milliseconds();
      this.#setExpiry(time === -1 ? NO_EXPIRY : time);
    } else if (expiry !== undefined && packing !== null) {
      const isPresent = this.#nextString(this.#time);
      const { bytes, length, offset } = this.#time;
      this.#setExpiry(isPresent ? parseRoundedInteger(bytes, offset, length) : NaN);
    }
    if (record === RecordType.zset) {
      this.score = this.#readScore();
      if (Number.isNaN(this.score)) this.#isCorrupt = true;
    }
    return !this.isCorrupt;
  }

  #nextName(): boolean {
    if (this.#names === null) return this.#nextString(this.name);
    if (this.#names.next(this.name)) return true;
    // A listpack must not have more values than there are names.
    if (this.#packed !== null && this.#nextString(this.value)) this.#isCorrupt = true;
    return false;
  }

  #readExpiry(kind: "absolute" | "relative"): void {
    const value = this.#rdb.number();
    const isRelative = kind === "relative" && value > 0;
    this.#setExpiry(isRelative ? value - 1 + this.#firstExpiry : value);
  }

  #setExpiry(value: number): void {
    if (!(value >= 0 && value <= EXPIRY_MAX)) this.#isCorrupt = true;
    this.expireAt = value;
  }

  #readScore(): number {
    const { value } = this;
    const { score } = this.#form;
    if (score === "binary") return this.#rdb.double();
    if (score === "text") {
      const length = this.#rdb.byte();
      if (length === TEXT_INFINITE) return Infinity;
      if (length === TEXT_INFINITE_NEGATIVE) return -Infinity;
      if (length === TEXT_NOT_A_NUMBER || !this.#rdb.raw(length, value)) return NaN;
    } else if (!this.#nextString(value)) return NaN;
    return parseDouble(value.bytes, value.offset, value.length, false);
  }

  #nextString(target: ByteRange): boolean {
    return (this.#isInPackedString && this.#packed!.next(target)) || this.#nextRdbString(target);
  }

  #nextRdbString(target: ByteRange): boolean {
    const packed = this.#packed;
    while (!this.isCorrupt) {
      if (this.#isInPackedString && packed!.next(target)) return true;
      if (this.#isInPackedString && packed!.isCorrupt) this.#isCorrupt = true;
      if (this.isCorrupt || this.#stringsLeft === 0) return false;
      this.#isInPackedString = false;
      this.#stringsLeft--;
      const container = this.#form.nodes === "any" ? this.#rdb.byte() : NODE_PACKED;
      if (packed === null || container === NODE_PLAIN) return this.#rdb.string(target);
      if (container !== NODE_PACKED) this.#isCorrupt = true;
      if (!this.#rdb.string(this.#node)) return false;
      packed.open(this.#node.bytes, this.#node.view, this.#node.offset, this.#node.length);
      this.#isInPackedString = true;
    }
    return false;
  }
}
