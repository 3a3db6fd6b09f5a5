// Obtains the keyspace's memory from the operating system in segments, and maps references to
// bytes. A segment consists of numbered stripes of 1 MiB, and "number" in this file means a stripe
// number.
import { Wakeup, Wakeups } from "../../base/wakeups.ts";
import { limits } from "../../base/limits/limits.ts";
import { Buffer } from "node:buffer";
import { DbError } from "../../base/errors.ts";
import { noteDropped } from "../../base/dropped-memory.ts";

/** The allocation unit. Records and pages are multiples of it, and references count in it. */
export const UNIT_BYTES = 16;
/** The units that one stripe number addresses. A reference is `number << 16 | unit`. */
export const STRIPE_UNITS = 65536;
const STRIPE_BYTES = STRIPE_UNITS * UNIT_BYTES;

/**
 * The sizes of shared segments in stripes, each with the reserved size from which it is used, so
 * that small keyspaces get small segments. glibc maps allocations of 32 MiB or more separately, and
 * returns them to the system when they are freed. Smaller ones may stay in the process's heap.
 */
const SEGMENT_SIZES = [
  { stripes: 1, fromBytes: 0 },
  { stripes: 4, fromBytes: 48 << 20 },
  { stripes: 32, fromBytes: 256 << 20 },
] as const;

/** The sizes of dedicated buffers are multiples of this. */
const LARGE_STEP_BYTES = 65536;
/**
 * Spare memory beyond both this fraction of all memory and this minimum is returned to the system.
 */
const SPARE_FRACTION_MAX = 0.08;
const SPARE_BYTES_MIN = 2 << 20;
/** The spare memory that an idle node keeps. */
const IDLE_SPARE_BYTES = 1 << 20;

/** A short command can store any amount of data, so growth by this much counts as long work. */
const ANNOUNCED_BYTES = 16 << 20;

/** Memory counts as full at this fraction of all numbers. The rest is for writes in flight. */
const FULL_FRACTION = 0.9;
/**
 * The fewest numbers that remain for them under a low limit. A follower can be fuller than its
 * leader, which learns that only from the next heartbeat.
 */
const HEADROOM_MIN = 6;
/**
 * The error for running out of numbers. A restart does not help, because the write that failed is
 * in the Raft log and would fail again.
 */
const ADDRESS_LIMIT_MESSAGE =
  "a shard has more data than it can address in memory. No data is lost. To offload values to " +
  "disk, run `kvorum convert DIRECTORY --engine disk` on each node that exits with this " +
  "error, and start the node with a `maxmemory` of at most 16gb. Then delete keys, or reshard " +
  "the cluster";

/**
 * The contents of a segment. `none` is a number without memory, `large` is a buffer for one record,
 * and `ownPage` is a buffer for one large page.
 */
export const SegmentKind = {
  none: 0,
  records: 1,
  pages: 2,
  large: 3,
  spare: 4,
  ownPage: 5,
} as const;

const NO_BYTES = Buffer.allocUnsafeSlow(0);
const NO_VIEW = new DataView(NO_BYTES.buffer);
const NO_WORDS = new Int32Array(0);

/**
 * The segments, by stripe number. A segment has consecutive numbers, one per stripe, so its
 * references are contiguous. Each number has its own views, which start at its stripe and extend to
 * the end of the segment. One shift and one mask therefore resolve a reference. A segment is
 * identified by its first number.
 */
export class Segments {
  /** For each number, the same memory as bytes, as a `DataView` and as 32-bit words. */
  readonly bytes: Buffer[] = [];
  readonly views: DataView[] = [];
  readonly words: Int32Array[] = [];
  /** For each number, the first number of its segment. */
  readonly firsts: number[] = [];
  /**
   * For each segment, its {@link SegmentKind}, its size in units, and its high-water mark in units.
   */
  readonly kinds: number[] = [];
  readonly units: number[] = [];
  readonly touchedUnits: number[] = [];
  /** The sum of the high-water marks, which is the memory that the system had to provide. */
  #touchedUnits = 0;
  /** The number of times that a shared segment has been allocated. */
  allocationCount = 0;
  /**
   * For each segment, the value of `allocationCount` at its last allocation. Earlier contents are
   * invalid.
   */
  readonly allocatedAt: number[] = [];
  /** The bytes allocated from the system, whether or not they are in use. */
  reservedBytes = 0;
  /** The size of the segments and buffers that are kept for reuse. */
  spareBytes = 0;
  /** The count of numbers whose memory is in use. */
  usedStripes = 0;
  /** Growth is announced here, because addressable memory can run out, and so is freed memory. */
  readonly wakeups: Wakeups = new Wakeups();
  /** Whether the node is idle, and so needs little spare memory. */
  isIdle = false;
  /** Called whenever {@link unannouncedBytes} has become large. */
  onLongWork: (() => void) | null = null;
  /** The bytes allocated from the system since the last notice. Each log entry resets it. */
  unannouncedBytes = 0;

  /** The first numbers of spare segments, and of ranges without memory, by their stripe count. */
  readonly #spareSegments = new Map<number, number[]>();
  readonly #unusedRanges = new Map<number, number[]>();
  /** The numbers of spare dedicated buffers, by size in multiples of `LARGE_STEP_BYTES`. */
  readonly #spareLarge = new Map<number, number[]>();

  /** Allocates an uninitialized shared segment, and returns its first number. */
  allocateSegment(kind: number): number {
    this.wakeups.raise(Wakeup.memory);
    this.allocationCount++;
    const stripes = this.#stripesNow();
    const spare = listOf(this.#spareSegments, stripes).pop() ?? this.#anySpare();
    if (spare !== undefined) {
      this.allocatedAt[spare] = this.allocationCount;
      this.spareBytes -= this.units[spare]! * UNIT_BYTES;
      this.kinds[spare] = kind;
      this.usedStripes += this.units[spare]! / STRIPE_UNITS;
      return spare;
    }
    const { first, count } = this.#allocateStripes(stripes);
    this.#attach(first, count, count * STRIPE_BYTES, kind);
    this.allocatedAt[first] = this.allocationCount;
    return first;
  }

  /**
   * The numbers in use as a fraction of the allowed count. Above 1, no more data should be added.
   */
  get filledFraction(): number {
    const most = limits.memoryBlocksMax;
    const full = Math.min(most * FULL_FRACTION, Math.max(most - HEADROOM_MIN, most / 2));
    return this.usedStripes / full;
  }

  /** Frees a shared segment, which is later reused or returned to the system. */
  freeSegment(first: number): void {
    this.wakeups.raise(Wakeup.garbage);
    this.usedStripes -= this.units[first]! / STRIPE_UNITS;
    this.kinds[first] = SegmentKind.spare;
    this.spareBytes += this.units[first]! * UNIT_BYTES;
    listOf(this.#spareSegments, this.units[first]! / STRIPE_UNITS).push(first);
  }

  /** Allocates a dedicated buffer of at least `byteCount` bytes, and returns its number. */
  allocateLarge(byteCount: number, kind: number): number {
    this.wakeups.raise(Wakeup.memory);
    const steps = largeSteps(byteCount);
    const spare = this.#spareLarge.get(steps)?.pop();
    if (spare !== undefined) {
      this.spareBytes -= steps * LARGE_STEP_BYTES;
      this.kinds[spare] = kind;
      this.usedStripes++;
      return spare;
    }
    let number = this.#allocateStripes(1).first;
    if (number === 0) {
      // Reference 0 means "none", so number 0 is reserved for a shared segment, which leaves its
      // first units unused.
      number = this.#allocateStripes(1).first;
      listOf(this.#unusedRanges, 1).push(0);
    }
    this.#attach(number, 1, steps * LARGE_STEP_BYTES, kind);
    this.#setTouched(number, this.units[number]!);
    return number;
  }

  freeLarge(number: number): void {
    this.wakeups.raise(Wakeup.garbage);
    const size = this.largeBytes(number);
    this.usedStripes--;
    this.kinds[number] = SegmentKind.spare;
    this.spareBytes += size;
    listOf(this.#spareLarge, size / LARGE_STEP_BYTES).push(number);
  }

  /** Returns the size of a dedicated buffer. */
  largeBytes(number: number): number {
    return this.bytes[number]!.length;
  }

  /** Raises the high-water mark of a segment, for `touchedBytes`. */
  touch(first: number, units: number): void {
    if (units > this.touchedUnits[first]!) this.#setTouched(first, units);
  }

  #setTouched(first: number, units: number): void {
    this.#touchedUnits += units - this.touchedUnits[first]!;
    this.touchedUnits[first] = units;
  }

  /** The bytes that the system had to provide, which excludes the unwritten ends of segments. */
  get touchedBytes(): number {
    return this.#touchedUnits * UNIT_BYTES;
  }

  /** Whether there is enough spare memory for `trim` to release some. */
  get hasExcess(): boolean {
    return this.spareBytes > this.#keptBytesMax;
  }

  get #keptBytesMax(): number {
    if (this.isIdle) return IDLE_SPARE_BYTES;
    return Math.max(SPARE_BYTES_MIN, this.reservedBytes * SPARE_FRACTION_MAX);
  }

  /**
   * Returns excess spare memory to the system. Call it again while `hasExcess` is true, because the
   * allowance shrinks with the total.
   */
  trim(): void {
    if (!this.hasExcess) return;
    // Go down to half of the allowance, so that a segment is not repeatedly freed and allocated.
    this.#dropSpares(this.#keptBytesMax / 2);
  }

  #dropSpares(keptBytes: number): void {
    const bytesBefore = this.spareBytes;
    for (const lists of [this.#spareLarge, this.#spareSegments]) {
      for (const list of lists.values()) {
        while (list.length > 0 && this.spareBytes > keptBytes) this.#drop(list.pop()!);
      }
    }
    noteDropped(bytesBefore - this.spareBytes);
  }

  #stripesNow(): number {
    let stripes = 1;
    for (const size of SEGMENT_SIZES) {
      if (this.reservedBytes >= size.fromBytes) stripes = size.stripes;
    }
    return stripes;
  }

  /** Removes and returns a spare segment of any size. */
  #anySpare(): number | undefined {
    for (const list of this.#spareSegments.values()) {
      if (list.length > 0) return list.pop();
    }
    return undefined;
  }

  #drop(first: number): void {
    const bytes = this.units[first]! * UNIT_BYTES;
    this.reservedBytes -= bytes;
    this.spareBytes -= bytes;
    let count = 0;
    for (let number = first; this.firsts[number] === first; number++) {
      this.bytes[number] = NO_BYTES;
      this.views[number] = NO_VIEW;
      this.words[number] = NO_WORDS;
      count++;
    }
    this.kinds[first] = SegmentKind.none;
    this.units[first] = 0;
    this.#setTouched(first, 0);
    listOf(this.#unusedRanges, count).push(first);
  }

  #attach(first: number, stripes: number, size: number, kind: number): void {
    if ((this.unannouncedBytes += size) >= ANNOUNCED_BYTES) {
      this.unannouncedBytes = 0;
      this.onLongWork?.();
    }
    const memory = Buffer.allocUnsafeSlow(size).buffer;
    for (let stripe = 0; stripe < stripes; stripe++) {
      const from = stripe * STRIPE_BYTES;
      this.bytes[first + stripe] = Buffer.from(memory, from, size - from);
      this.views[first + stripe] = new DataView(memory, from, size - from);
      this.words[first + stripe] = new Int32Array(memory, from, (size - from) >>> 2);
    }
    this.kinds[first] = kind;
    this.units[first] = size / UNIT_BYTES;
    this.#setTouched(first, 0);
    this.reservedBytes += size;
    this.usedStripes += stripes;
  }

  /** Allocates up to `most` consecutive unused numbers, or fewer if no such range exists. */
  #allocateStripes(most: number): { readonly first: number; readonly count: number } {
    for (const isLastTry of [false, true]) {
      for (let count = most; count >= 1; count = Math.floor(count / 2)) {
        const first = this.#findStripes(count);
        if (first !== null) return { first, count };
      }
      // Releasing spare memory frees its numbers too.
      if (!isLastTry) this.#dropSpares(0);
    }
    throw new DbError("MEMORY_ADDRESS_LIMIT", ADDRESS_LIMIT_MESSAGE, {
      reservedBytes: this.reservedBytes,
    });
  }

  #findStripes(count: number): number | null {
    const empty = this.#unusedRanges.get(count)?.pop();
    if (empty !== undefined) return empty;
    const first = this.bytes.length;
    if (first + count > limits.memoryBlocksMax) return this.#splitRange(count);
    for (let stripe = 0; stripe < count; stripe++) {
      this.bytes.push(NO_BYTES);
      this.views.push(NO_VIEW);
      this.words.push(NO_WORDS);
      this.firsts.push(first);
      this.kinds.push(SegmentKind.none);
      this.units.push(0);
      this.touchedUnits.push(0);
    }
    return first;
  }

  /** Splits `count` numbers off the front of a longer unused range. */
  #splitRange(count: number): number | null {
    for (const [length, ranges] of this.#unusedRanges) {
      const first = length > count ? ranges.pop() : undefined;
      if (first === undefined) continue;
      const rest = first + count;
      this.firsts.fill(rest, rest, first + length);
      listOf(this.#unusedRanges, length - count).push(rest);
      return first;
    }
    return null;
  }
}

function listOf(lists: Map<number, number[]>, size: number): number[] {
  let list = lists.get(size);
  if (list === undefined) {
    list = [];
    lists.set(size, list);
  }
  return list;
}

/** Returns the size of the dedicated buffer that a request of `byteCount` bytes gets. */
export function bufferBytes(byteCount: number): number {
  return largeSteps(byteCount) * LARGE_STEP_BYTES;
}

/** Rounds a size up to its size class, in steps. This adds at most one eighth. */
function largeSteps(byteCount: number): number {
  const steps = Math.ceil(byteCount / LARGE_STEP_BYTES);
  let grain = 1;
  while (steps > grain * 16) grain *= 2;
  return Math.ceil(steps / grain) * grain;
}
