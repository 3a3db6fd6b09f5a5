// The allocator for records, with accessors for their headers. A record comes from a free list for
// its exact size, or from the end of the current segment. Sizes are in units of 16 bytes.
import type { Buffer } from "node:buffer";
import { Wakeup } from "../../base/wakeups.ts";
import {
  CROWDED_UNITS_MAX,
  DATABASE_MASK,
  DATABASE_SHIFT,
  DELAYED_STREAM_KIND,
  FIELD_BYTES,
  FLAG_DELAYED,
  FLAG_BEFORE_IMAGE,
  FLAG_KEY_AREA,
  FLAG_LISTED,
  FLAG_LOCATION,
  FLAG_LONG_KEY,
  FLAG_TIME,
  FLAG_EXPIRING_ELEMENTS,
  FLAG_TREE,
  HEADER_BYTES,
  KEY_AREA_BYTES,
  KEY_AREA_VALUE_MIN,
  KEY_LENGTH_SHIFT,
  isColdRecord,
  KIND_MASK,
  LONG_KEY_ESCAPE,
  RESERVED_UNITS,
  SHARED_UNITS_MAX,
  TIMED_UNITS_MIN,
  TWO_32,
  TYPE_COLD,
  TYPE_MASK,
  WORD_DEAD_UNITS,
  WORD_EXPIRY_HIGH,
  WORD_EXPIRY_LOW,
  WORD_FREE_NEXT,
  WORD_FREE_PREVIOUS,
  WORD_NEXT,
  WORD_PREVIOUS,
  WORD_VALUE_LENGTH,
  WORD_VERSION_HIGH,
  WORD_VERSION_LOW,
} from "./record.ts";
import { invariant, strict } from "../../base/invariant.ts";
import { SegmentKind, Segments, STRIPE_UNITS, UNIT_BYTES } from "./segments.ts";
import { ValueLogUsage, typeInLog } from "../disk/value-log-usage.ts";
import { copyBytes, LOOP_BYTES_MAX } from "../../base/bytes.ts";
import { NO_EXPIRY, RecordType, type Ref } from "../keyspace.ts";

/** Records of up to this many units are not rounded up. */
const EXACT_UNITS_MAX = 1024;
/**
 * Larger records are rounded up to this many sizes per doubling, so dead ones are reused sooner.
 */
const SIZES_PER_DOUBLING = 32;

/** Returns the number of units of a record with these lengths. */
export function recordUnits(timed: boolean, keyLength: number, valueLength: number): number {
  const fields = (timed ? FIELD_BYTES : 0) + (keyLength >= LONG_KEY_ESCAPE ? FIELD_BYTES : 0);
  return unitsFor(HEADER_BYTES + fields + keyLength + valueLength);
}

function hasKeyArea(head: number): boolean {
  return (head & FLAG_KEY_AREA) !== 0 && head >>> KEY_LENGTH_SHIFT !== LONG_KEY_ESCAPE;
}

/** Returns the number of units to allocate for a record of `byteCount` bytes. */
export function unitsFor(byteCount: number): number {
  const units = (byteCount + UNIT_BYTES - 1) >>> 4;
  if (units <= EXACT_UNITS_MAX || units > SHARED_UNITS_MAX) return units;
  const grain = 2 ** (31 - Math.clz32(units)) / SIZES_PER_DOUBLING;
  return Math.ceil(units / grain) * grain;
}

/**
 * Allocates records and accesses them by reference. It is independent of the tables that index
 * them. A segment is a block of memory made of numbered 1 MiB stripes (see segments.ts), and is
 * identified by its first stripe number, called `first`.
 */
export class Arena {
  readonly segments: Segments = new Segments();
  /** The views of `segments`, duplicated here for speed. They are indexed by `ref >>> 16`. */
  readonly bytes: Buffer[] = this.segments.bytes;
  readonly views: DataView[] = this.segments.views;
  readonly words: Int32Array[] = this.segments.words;

  /** The units in dead records, by segment. */
  readonly deadUnitsOf: number[] = [];
  /**
   * 1 for each segment that is being evacuated, else 0. The dead records of such a segment are not
   * reused, and it is released when it has no other records.
   */
  readonly drains: number[] = [];
  /**
   * The units in live and in dead records, and the bytes in the dedicated buffers of large records.
   */
  liveUnits = 0;
  deadUnits = 0;
  largeBytes = 0;
  /**
   * The units in before-images, which are replaced or removed records that a pin (a snapshot or a
   * long read) still needs. They also count as live.
   */
  beforeImageUnits = 0;

  /** The bytes in the value log that records refer to. */
  readonly logUsage: ValueLogUsage = new ValueLogUsage();

  /** The segment that the `Cleaner` is evacuating, or -1. It is not released during that time. */
  victim = -1;

  readonly #firsts: number[] = this.segments.firsts;
  /** The heads of the free lists, by size in units. */
  readonly #free = new Uint32Array(CROWDED_UNITS_MAX + 1);
  #current = -1;
  /** The next free unit and the end of the current segment, as references. */
  #at = 0;
  #end = 0;

  /** Allocates uninitialized memory for a record. */
  allocate(units: number): number {
    if (units <= SHARED_UNITS_MAX || this.#mustShare(units)) {
      const listed = this.#free[units]!;
      if (listed !== 0) {
        this.unlist(listed, units);
        this.deadUnitsOf[this.#firsts[listed >>> 16]!]! -= units;
        this.deadUnits -= units;
        this.liveUnits += units;
        return listed;
      }
    } else {
      return this.#allocateLarge(units);
    }
    if (this.#at + units > this.#end) this.#nextSegment();
    const ref = this.#at;
    this.#at = ref + units;
    this.liveUnits += units;
    return ref;
  }

  /** Frees a record. Nothing may refer to it anymore. */
  retire(ref: number): void {
    const units = this.unitsOf(ref);
    const head = this.words[ref >>> 16]![(ref & 0xffff) << 2]!;
    strict.invariant?.((head & TYPE_MASK) !== 0, "a record is freed only once");
    if ((head & FLAG_BEFORE_IMAGE) !== 0) this.beforeImageUnits -= units;
    if ((head & FLAG_LOCATION) !== 0) this.logUsage.drop(this, ref);
    if (this.isLarge(ref, units)) {
      const number = ref >>> 16;
      this.largeBytes -= this.segments.largeBytes(number);
      this.segments.freeLarge(number);
      return;
    }
    this.liveUnits -= units;
    this.#markDead(ref, units);
  }

  /** Returns whether a record of this size has a dedicated buffer. */
  isLarge(ref: number, units: number): boolean {
    return units > SHARED_UNITS_MAX && this.segments.kinds[ref >>> 16] === SegmentKind.large;
  }

  /** Returns whether a record has a dedicated buffer in which it can grow to this value length. */
  canGrowInBuffer(ref: number, valueLength: number): boolean {
    const units = this.#unitsWith(ref, valueLength);
    const oldUnits = this.unitsOf(ref);
    if (units < oldUnits || !this.isLarge(ref, oldUnits)) return false;
    return units * UNIT_BYTES <= this.segments.largeBytes(ref >>> 16);
  }

  #mustShare(units: number): boolean {
    return units <= CROWDED_UNITS_MAX && this.segments.filledFraction > 1;
  }

  #markDead(ref: number, units: number): void {
    const segment = this.#firsts[ref >>> 16]!;
    this.deadUnitsOf[segment]! += units;
    this.deadUnits += units;
    this.segments.wakeups.raise(Wakeup.garbage);
    const words = this.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    words[base + WORD_DEAD_UNITS] = units;
    words[base] = 0;
    if (this.drains[segment] === 1) {
      this.maybeRelease(segment);
      return;
    }
    // The unused end of a segment can be too large for any free list.
    if (units > CROWDED_UNITS_MAX) return;
    const next = this.#free[units]!;
    words[base] = FLAG_LISTED;
    words[base + WORD_FREE_NEXT] = next;
    words[base + WORD_FREE_PREVIOUS] = 0;
    if (next !== 0) this.words[next >>> 16]![((next & 0xffff) << 2) + WORD_FREE_PREVIOUS] = ref;
    this.#free[units] = ref;
  }

  /** Returns whether a record has a time field. */
  hasTimeField(ref: number): boolean {
    return (this.words[ref >>> 16]![(ref & 0xffff) << 2]! & FLAG_TIME) !== 0;
  }

  /** Returns whether a record's value is the root of a tree. */
  isTree(ref: number): boolean {
    return (this.words[ref >>> 16]![(ref & 0xffff) << 2]! & FLAG_TREE) !== 0;
  }

  /** Returns whether a record has neither a tree nor expiring or delayed elements. */
  isPlain(ref: number): boolean {
    const head = this.words[ref >>> 16]![(ref & 0xffff) << 2]!;
    return (head & (FLAG_TREE | FLAG_EXPIRING_ELEMENTS)) === 0;
  }

  setTree(ref: number, isTree: boolean): void {
    const words = this.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    words[base] = isTree ? words[base]! | FLAG_TREE : words[base]! & ~FLAG_TREE;
  }

  /** Removes a dead record from its free list. */
  unlist(ref: number, units: number): void {
    const words = this.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const next = words[base + WORD_FREE_NEXT]! >>> 0;
    const previous = words[base + WORD_FREE_PREVIOUS]! >>> 0;
    words[base] = 0;
    if (next !== 0) {
      this.words[next >>> 16]![((next & 0xffff) << 2) + WORD_FREE_PREVIOUS] = previous;
    }
    if (previous === 0) this.#free[units] = next;
    else this.words[previous >>> 16]![((previous & 0xffff) << 2) + WORD_FREE_NEXT] = next;
  }

  /** Returns the size of a live or dead record in units. */
  unitsOf(ref: number): number {
    const words = this.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const head = words[base]!;
    if ((head & TYPE_MASK) === 0) return words[base + WORD_DEAD_UNITS]!;
    return this.#unitsWith(ref, words[base + WORD_VALUE_LENGTH]!);
  }

  /** Returns the units that a record would need with a different value length. */
  #unitsWith(ref: number, valueLength: number): number {
    const keyAt = this.keyOffset(ref) - ((ref & 0xffff) << 4);
    return unitsFor(keyAt + this.keyLength(ref) + valueLength);
  }

  /** Returns whether a live record would have the same size with this value length. */
  keepsUnits(ref: number, valueLength: number): boolean {
    const oldLength = this.words[ref >>> 16]![((ref & 0xffff) << 2) + WORD_VALUE_LENGTH]!;
    if (valueLength === oldLength) return true;
    const valueAt = this.valueOffset(ref) - ((ref & 0xffff) << 4);
    return unitsFor(valueAt + valueLength) === unitsFor(valueAt + oldLength);
  }

  typeOf(ref: number): number {
    const type = this.words[ref >>> 16]![(ref & 0xffff) << 2]! & TYPE_MASK;
    return type === TYPE_COLD && this.isCold(ref) ? typeInLog(this, ref) : type;
  }

  /** Returns the kind of a record, which is its type together with `FLAG_EXPIRING_ELEMENTS`. */
  kindOf(ref: number): number {
    const kind = this.words[ref >>> 16]![(ref & 0xffff) << 2]! & KIND_MASK;
    return kind === TYPE_COLD && this.isCold(ref) ? typeInLog(this, ref) : kind;
  }

  /** Returns whether a record is a hash, set or sorted set that has or had expiring elements. */
  hasExpiringElements(ref: number): boolean {
    const kind = this.words[ref >>> 16]![(ref & 0xffff) << 2]! & KIND_MASK;
    return (kind & FLAG_EXPIRING_ELEMENTS) !== 0 && kind !== DELAYED_STREAM_KIND;
  }

  /** Returns whether a record is a stream with delayed entries. */
  hasDelayed(ref: number): boolean {
    return (this.words[ref >>> 16]![(ref & 0xffff) << 2]! & KIND_MASK) === DELAYED_STREAM_KIND;
  }

  setDelayed(ref: number, hasDelayed: boolean): void {
    const words = this.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    words[base] = hasDelayed ? words[base]! | FLAG_DELAYED : words[base]! & ~FLAG_DELAYED;
  }

  /** Returns whether a record has a field for its location in the value log. */
  hasLocationField(ref: number): boolean {
    return (this.words[ref >>> 16]![(ref & 0xffff) << 2]! & FLAG_LOCATION) !== 0;
  }

  /** Returns whether a record's value is only in the value log. */
  isCold(ref: number): boolean {
    const words = this.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    return isColdRecord(words[base]!, words[base + WORD_VALUE_LENGTH]!);
  }

  databaseOf(ref: number): number {
    return (this.words[ref >>> 16]![(ref & 0xffff) << 2]! >>> DATABASE_SHIFT) & DATABASE_MASK;
  }

  keyOffset(ref: number): number {
    const unit = ref & 0xffff;
    const head = this.words[ref >>> 16]![unit << 2]!;
    const at = (unit << 4) + HEADER_BYTES + (head & FLAG_TIME);
    if ((head & (FLAG_LONG_KEY | FLAG_LOCATION)) === 0) return at;
    if (hasKeyArea(head)) return at + KEY_AREA_BYTES - (head >>> KEY_LENGTH_SHIFT);
    return at + ((head & FLAG_LONG_KEY) >>> 1) + ((head & FLAG_LOCATION) === 0 ? 0 : FIELD_BYTES);
  }

  /** Returns whether a record can get a key of this length without moving its value. */
  fitsKey(ref: number, length: number): boolean {
    return length <= KEY_AREA_BYTES && hasKeyArea(this.words[ref >>> 16]![(ref & 0xffff) << 2]!);
  }

  /** Gives a record in no table the key and the database of another. See `fitsKey`. */
  copyKey(from: number, to: number): void {
    const head = this.words[from >>> 16]![(from & 0xffff) << 2]!;
    const [words, base] = [this.words[to >>> 16]!, (to & 0xffff) << 2];
    words[base] = (head & ~0xff) | (words[base]! & 0xff);
    this.copyPart(from, this.keyOffset(from), to, this.keyOffset(to), this.keyLength(from));
  }

  keyLength(ref: number): number {
    const words = this.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const head = words[base]!;
    const length = head >>> KEY_LENGTH_SHIFT;
    if (length !== LONG_KEY_ESCAPE) return length;
    return words[base + ((HEADER_BYTES + (head & FLAG_TIME)) >>> 2)]!;
  }

  valueLength(ref: number): number {
    return this.words[ref >>> 16]![((ref & 0xffff) << 2) + WORD_VALUE_LENGTH]!;
  }

  valueOffset(ref: number): number {
    return this.keyOffset(ref) + this.keyLength(ref);
  }

  /** Returns the expiration time in Unix ms, or 0 if there is none. */
  expireAt(ref: number): number {
    const words = this.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    if ((words[base]! & FLAG_TIME) === 0) return 0;
    return words[base + WORD_EXPIRY_HIGH]! * TWO_32 + (words[base + WORD_EXPIRY_LOW]! >>> 0);
  }

  versionIndex(ref: number): number {
    const words = this.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const high = words[base + WORD_VERSION_HIGH]! & 0xffff;
    return high * TWO_32 + (words[base + WORD_VERSION_LOW]! >>> 0);
  }

  versionPosition(ref: number): number {
    return this.words[ref >>> 16]![((ref & 0xffff) << 2) + WORD_VERSION_HIGH]! >>> 16;
  }

  /** Marks a record that has left its table as a before-image for a pin. It is then never moved. */
  markBeforeImage(ref: number): void {
    this.words[ref >>> 16]![(ref & 0xffff) << 2]! |= FLAG_BEFORE_IMAGE;
    this.beforeImageUnits += this.unitsOf(ref);
  }

  /** Returns a copy of a record, marked as a before-image and not in the expiration index. */
  copy(ref: number): number {
    const units = this.unitsOf(ref);
    const made = this.allocate(units);
    this.copyPart(ref, (ref & 0xffff) << 4, made, (made & 0xffff) << 4, units * UNIT_BYTES);
    const words = this.words[made >>> 16]!;
    const base = (made & 0xffff) << 2;
    if ((words[base]! & FLAG_TIME) !== 0) {
      words[base + WORD_NEXT] = 0;
      words[base + WORD_PREVIOUS] = 0;
    }
    this.markBeforeImage(made);
    if ((words[base]! & FLAG_LOCATION) !== 0) this.logUsage.add(this, made);
    return made;
  }

  /** Copies bytes between two records. The offsets have the same origin as `keyOffset`. */
  copyPart(from: number, fromAt: number, to: number, toAt: number, length: number): void {
    const { bytes, views } = this;
    const [source, target] = [bytes[from >>> 16]!, bytes[to >>> 16]!];
    // Unlike `copyBytes`, this creates no view for a long range.
    if (length > LOOP_BYTES_MAX) source.copy(target, toAt, fromAt, fromAt + length);
    else copyBytes(source, views[from >>> 16]!, fromAt, target, views[to >>> 16]!, toAt, length);
  }

  /** Copies the value of a record to another record with the same value length. */
  copyValue(from: number, to: number): void {
    this.copyPart(from, this.valueOffset(from), to, this.valueOffset(to), this.valueLength(from));
  }

  /** Returns whether new records are allocated from this segment. */
  isCurrent(first: number): boolean {
    return first === this.#current;
  }

  /** Returns the first unit of a segment that can contain a record, relative to its start. */
  startOf(first: number): number {
    // The first units of memory stay unused, so that small references can have other meanings.
    return first === 0 ? RESERVED_UNITS : 0;
  }

  /** Returns the number of units in a segment up to the end of its last record. */
  endOf(first: number): number {
    return first === this.#current ? this.#at - first * STRIPE_UNITS : this.segments.units[first]!;
  }

  /** Reports how much of the current segment has been used, for `Segments.touchedBytes`. */
  touch(): void {
    if (this.#current !== -1) this.segments.touch(this.#current, this.endOf(this.#current));
  }

  /** The dead fraction of the used part of the current segment, from 0 to 1. */
  get currentDeadFraction(): number {
    const first = this.#current;
    return first === -1 ? 0 : this.deadUnitsOf[first]! / (this.#at - first * STRIPE_UNITS);
  }

  /** Stops allocating from the current segment so that it can be evacuated. Returns it, or -1. */
  closeCurrent(): number {
    const first = this.#current;
    if (first === -1) return -1;
    this.segments.touch(first, this.segments.units[first]!);
    this.#current = -1;
    const rest = this.#end - this.#at;
    if (rest > 0) this.#markDead(this.#at, rest);
    this.#at = 0;
    this.#end = 0;
    return first;
  }

  /** Marks a segment as being evacuated. The caller must unlist its dead records. */
  drain(first: number): void {
    invariant(first !== this.#current, "no record is allocated in a segment that is evacuated");
    this.drains[first] = 1;
  }

  /** Releases a segment that is being evacuated, if all its records are dead. */
  maybeRelease(first: number): void {
    const capacity = this.segments.units[first]! - this.startOf(first);
    if (this.deadUnitsOf[first] !== capacity || this.victim === first) return;
    this.deadUnits -= capacity;
    this.deadUnitsOf[first] = 0;
    this.drains[first] = 0;
    this.segments.freeSegment(first);
  }

  #allocateLarge(units: number): number {
    const number = this.segments.allocateLarge(units * UNIT_BYTES, SegmentKind.large);
    this.largeBytes += this.segments.largeBytes(number);
    return number * STRIPE_UNITS;
  }

  #nextSegment(): void {
    this.closeCurrent();
    const first = this.segments.allocateSegment(SegmentKind.records);
    this.#current = first;
    this.#at = first * STRIPE_UNITS + this.startOf(first);
    this.#end = first * STRIPE_UNITS + this.segments.units[first]!;
    while (this.deadUnitsOf.length <= first) {
      this.deadUnitsOf.push(0);
      this.drains.push(0);
    }
  }
}

/**
 * Allocates a record and fills in its header, except for the version. It is not in a table yet.
 *
 * @param database The internal ID of the database.
 * @param hasLocationField Whether to add a location field, which the caller must fill in
 * immediately.
 */
export function allocateRecord(
  arena: Arena,
  database: number,
  kind: number,
  keyLength: number,
  valueLength: number,
  expireAtMs: number,
  hasLocationField = false,
): Ref {
  const bodyBytes = valueLength + (hasLocationField ? FIELD_BYTES : 0);
  const plainUnits = recordUnits(false, keyLength, bodyBytes);
  const hasTimeField =
    expireAtMs !== NO_EXPIRY ||
    plainUnits >= TIMED_UNITS_MIN ||
    (kind & FLAG_EXPIRING_ELEMENTS) !== 0;
  const isLong = valueLength >= KEY_AREA_VALUE_MIN && kind === RecordType.string;
  const hasArea = isLong && keyLength <= KEY_AREA_BYTES && !hasLocationField;
  const keyBytes = hasArea ? KEY_AREA_BYTES : keyLength;
  const units =
    hasTimeField || hasArea ? recordUnits(hasTimeField, keyBytes, bodyBytes) : plainUnits;
  const ref = arena.allocate(units);
  const words = arena.words[ref >>> 16]!;
  const base = (ref & 0xffff) << 2;
  let head = kind | (database << DATABASE_SHIFT) | (keyLength << KEY_LENGTH_SHIFT);
  if (hasArea) head |= FLAG_KEY_AREA;
  let fieldAt = base + HEADER_BYTES / 4;
  words[base + WORD_VALUE_LENGTH] = valueLength;
  if (hasTimeField) {
    head |= FLAG_TIME;
    words[base + WORD_EXPIRY_LOW] = expireAtMs;
    words[base + WORD_EXPIRY_HIGH] = Math.floor(expireAtMs / TWO_32);
    words[base + WORD_NEXT] = 0;
    words[base + WORD_PREVIOUS] = 0;
    fieldAt += FIELD_BYTES / 4;
  }
  if (keyLength >= LONG_KEY_ESCAPE) {
    head |= FLAG_LONG_KEY | (LONG_KEY_ESCAPE << KEY_LENGTH_SHIFT);
    words[fieldAt] = keyLength;
  }
  words[base] = hasLocationField ? head | FLAG_LOCATION : head;
  return ref;
}
