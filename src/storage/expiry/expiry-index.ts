// The expiration index, which finds expired records without scanning the others. It is a
// hierarchical timing wheel whose lists are linked through the records.
import { strict } from "../../base/invariant.ts";
import type { Arena } from "../records/arena.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { WORD_NEXT, WORD_PREVIOUS } from "../records/record.ts";

const TICK_MS = 64;
const TWO_24 = 0x100_0000;
const WHEELS = 6;
const DIGIT_VALUES = 256;
/**
 * Lists are numbered from 1, so that 0 can mean "in no list". All list numbers are less than
 * `RESERVED_UNITS`, so they cannot be mistaken for references.
 */
const FIRST_LIST = 1;
const LISTS = WHEELS * DIGIT_VALUES;
/** Expired records that cannot be removed yet. They return to the due list after `DEFER_MS`. */
const DEFERRED_LIST = FIRST_LIST + LISTS;
const DEFER_MS = 5_000;
const DUE_LIST = DEFERRED_LIST + 1;
/** The number of records that one call may examine in addition to those requested. */
const STEPS_MIN = 4096;
/** If the base is further ahead of the clock than this, about 4 s, the clock was set back. */
const LEAD_TICKS_MAX = 64;
/** The most records that `pick` skips at the head of a list. It is a power of two minus one. */
const SKIPPED_MAX = 63;

/** Called with a record and the database that contains it. */
export type ExpiredVisitor = (database: StoredDatabase, ref: number) => void;

/**
 * A hierarchical timing wheel. Time is counted in ticks of 64 ms, and a tick has six digits of 8
 * bits. A record is in the list (wheel, digit) for the highest digit in which its tick differs from
 * the base tick. When the base reaches a list, its records move to lower wheels, and finally to the
 * due list once they have expired.
 *
 * If an expiration time is extended, the record stays in its earlier list until the base reaches
 * that list. The index needs two words per record and no other memory.
 */
export class ExpiryIndex {
  /** The number of records in the index. */
  count = 0;
  readonly #arena: Arena;
  readonly #databases: readonly (StoredDatabase | undefined)[];
  readonly #dueAt: (ref: number) => number;
  readonly #heads = new Uint32Array(DUE_LIST + 1);
  /** One bit per list, which is set if the list is not empty. */
  readonly #filled = new Int32Array((WHEELS * DIGIT_VALUES) / 32);
  #baseHigh = 0;
  #baseLow = 0;
  /** The number of expired records that the current call still has to find. */
  #wanted = 0;
  #deferredUntilMs = 0;

  /**
   * @param databases The databases by internal ID.
   * @param dueAt Returns the earliest expiration time of a record's key or elements.
   */
  constructor(
    arena: Arena,
    databases: readonly (StoredDatabase | undefined)[],
    dueAt: (ref: number) => number,
  ) {
    this.#arena = arena;
    this.#databases = databases;
    this.#dueAt = dueAt;
  }

  /** Adds a record, which must have a time field. */
  link(ref: number, expireAtMs: number, nowMs: number): void {
    strict.invariant?.(this.#arena.hasTimeField(ref), "an expiring record has a time field");
    if (this.count === 0) this.#setBase(Math.floor(nowMs / TICK_MS));
    this.count++;
    this.#push(ref, this.#listFor(expireAtMs));
  }

  /** Removes a record, if it is in the index. */
  unlink(ref: number): void {
    const words = this.#arena.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const previous = words[base + WORD_PREVIOUS]! >>> 0;
    if (previous === 0) return;
    this.#detach(words[base + WORD_NEXT]! >>> 0, previous);
    words[base + WORD_PREVIOUS] = 0;
    words[base + WORD_NEXT] = 0;
    this.count--;
  }

  /** Hides an expired record from {@link expired} for a while, so that it does not block others. */
  defer(ref: number, nowMs: number): void {
    if (this.#heads[DEFERRED_LIST] === 0) this.#deferredUntilMs = nowMs + DEFER_MS;
    this.#move(ref, DEFERRED_LIST);
  }

  /** Handles a changed expiration time. Neither time may be `NO_EXPIRY`. */
  change(ref: number, fromMs: number, toMs: number, nowMs: number): void {
    if (toMs >= fromMs) return;
    this.unlink(ref);
    this.link(ref, toMs, nowMs);
  }

  /** Puts `ref` at the position of `old` in the index, if `old` has one. */
  replace(old: number, ref: number): void {
    const words = this.#arena.words[old >>> 16]!;
    const base = (old & 0xffff) << 2;
    const made = this.#arena.words[ref >>> 16]!;
    const madeBase = (ref & 0xffff) << 2;
    made[madeBase + WORD_NEXT] = words[base + WORD_NEXT]!;
    made[madeBase + WORD_PREVIOUS] = words[base + WORD_PREVIOUS]!;
    words[base + WORD_NEXT] = 0;
    words[base + WORD_PREVIOUS] = 0;
    this.moved(ref);
  }

  /** Updates the neighbors of a record that has been copied to `ref` together with its links. */
  moved(ref: number): void {
    const words = this.#arena.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const previous = words[base + WORD_PREVIOUS]! >>> 0;
    const next = words[base + WORD_NEXT]! >>> 0;
    if (previous === 0) return;
    if (previous <= DUE_LIST) this.#heads[previous] = ref;
    else this.#arena.words[previous >>> 16]![((previous & 0xffff) << 2) + WORD_NEXT] = ref;
    if (next !== 0) this.#arena.words[next >>> 16]![((next & 0xffff) << 2) + WORD_PREVIOUS] = ref;
  }

  /**
   * Visits up to `limit` records that have expired at `nowMs`, from the head of the due list.
   *
   * @returns Whether another call may find more.
   * @remarks Takes amortized O(records visited), and a bounded number of steps per call.
   */
  expired(nowMs: number, limit: number, visit: ExpiredVisitor): boolean {
    const finished = this.#collect(nowMs, limit);
    let visited = 0;
    let ref = this.#heads[DUE_LIST]!;
    for (; ref !== 0 && visited < limit; ref = this.#nextOf(ref)) {
      visit(this.#databaseOf(ref), ref);
      visited++;
    }
    return !finished || visited === limit;
  }

  /**
   * A lower bound for all expiration times: the start of the first non-empty list. It becomes more
   * precise when the base reaches that list.
   */
  get earliestMs(): number {
    if (this.#heads[DUE_LIST] !== 0 || this.#heads[DEFERRED_LIST] !== 0) return 0;
    const baseTick = this.#baseHigh * TWO_24 + this.#baseLow;
    let tick = Infinity;
    for (let wheel = 0, width = 1; wheel < WHEELS; wheel++, width *= DIGIT_VALUES) {
      const digit = this.#nextFilled(wheel, 0);
      if (digit <= this.#baseDigit(wheel)) return 0;
      if (digit === DIGIT_VALUES) continue;
      tick = Math.min(tick, baseTick - (baseTick % (width * DIGIT_VALUES)) + digit * width);
    }
    return tick * TICK_MS;
  }

  /** Advances the base to `nowMs` or to the first expired record. Returns whether work remains. */
  advanceTo(nowMs: number): boolean {
    return !this.#collect(nowMs, 1) && this.#wanted > 0;
  }

  /**
   * Visits up to `limit` records in approximate order of expiration, starting with the due list.
   * Records within one list are unordered. Records whose time was extended are moved to their
   * correct list.
   *
   * @remarks Takes amortized O(records visited), and a bounded number of steps per call.
   */
  soonest(limit: number, visit: ExpiredVisitor): void {
    let left = this.#visit(DUE_LIST, 0, limit, visit);
    for (let wheel = 0; wheel < WHEELS; wheel++) {
      const end = (wheel + 1) * DIGIT_VALUES;
      let list = this.#nextList(wheel * DIGIT_VALUES + this.#baseDigit(wheel), end);
      for (; list < end && left > 0; list = this.#nextList(list + 1, end)) {
        this.#movePostponed(FIRST_LIST + list, left);
        left = this.#visit(FIRST_LIST + list, 0, left, visit);
      }
    }
  }

  /**
   * Visits up to `count` records, starting near the head of a random list. Records that received
   * their expiration time recently are visited more often, and a record may be visited twice.
   */
  pick(random1: number, random2: number, count: number, visit: ExpiredVisitor): void {
    const start = (random1 >>> 0) % LISTS;
    let left = count;
    let list = this.#nextList(start, LISTS);
    if (list < LISTS) left = this.#visit(FIRST_LIST + list, random2 & SKIPPED_MAX, left, visit);
    while (list < LISTS && left > 0) {
      list = this.#nextList(list + 1, LISTS);
      if (list < LISTS) left = this.#visit(FIRST_LIST + list, 0, left, visit);
    }
    if (left > 0) left = this.#visit(DUE_LIST, 0, left, visit);
    for (list = this.#nextList(0, LISTS); list <= start && left > 0;) {
      left = this.#visit(FIRST_LIST + list, 0, left, visit);
      list = this.#nextList(list + 1, LISTS);
    }
  }

  /**
   * Skips `skipped` records of a list, and then visits those whose key itself has an expiration
   * time. Returns how many more are wanted.
   */
  #visit(list: number, skipped: number, wanted: number, visit: ExpiredVisitor): number {
    let left = wanted;
    let position = 0;
    const end = skipped + STEPS_MIN;
    for (let ref = this.#heads[list]!; ref !== 0 && left > 0; ref = this.#nextOf(ref)) {
      const database = this.#databaseOf(ref);
      if (position++ === end) break;
      if (position <= skipped || database.dropped || this.#arena.expireAt(ref) === 0) continue;
      visit(database, ref);
      left--;
    }
    return left;
  }

  /**
   * Moves records that belong in a later list there, until `wanted` records are found that stay.
   */
  #movePostponed(list: number, wanted: number): void {
    let left = wanted;
    let ref = this.#heads[list]!;
    for (let steps = STEPS_MIN + wanted; ref !== 0 && left > 0 && steps > 0; steps--) {
      const next = this.#nextOf(ref);
      const target = this.#listFor(this.#dueAt(ref));
      if (target > list) {
        this.#move(ref, target);
      } else {
        left--;
      }
      ref = next;
    }
  }

  /**
   * Moves expired records to the due list until it has `limit` of them. Returns false if it stopped
   * early because of its step budget or the limit.
   */
  #collect(nowMs: number, limit: number): boolean {
    while (this.#heads[DEFERRED_LIST] !== 0 && nowMs >= this.#deferredUntilMs)
      this.#move(this.#heads[DEFERRED_LIST]!, DUE_LIST);
    const nowTick = Math.floor(nowMs / TICK_MS);
    const nowHigh = Math.floor(nowTick / TWO_24);
    const nowLow = nowTick - nowHigh * TWO_24;
    if (this.#baseHigh * TWO_24 + this.#baseLow - nowTick > LEAD_TICKS_MAX) this.#rewind(nowTick);
    let steps = STEPS_MIN + limit;
    this.#wanted = limit - this.#pruneDueList(nowMs, limit);
    while (this.#wanted > 0) {
      steps = this.#cascade(nowMs, steps);
      // The base must not advance past a list that has not been fully redistributed.
      if (steps <= 0 || this.#wanted <= 0) return false;
      if (!this.#isBefore(nowHigh, nowLow) || !this.#advance(nowHigh, nowLow)) return true;
    }
    return true;
  }

  /**
   * Moves the base back after the clock was set back. Otherwise, all new records would share one
   * list, in which the expired ones would not be found. It takes O(records).
   */
  #rewind(tick: number): void {
    this.#setBase(tick);
    this.#deferredUntilMs = 0;
    const firsts = this.#heads.slice(FIRST_LIST, DEFERRED_LIST);
    this.#heads.fill(0, FIRST_LIST, DEFERRED_LIST);
    this.#filled.fill(0);
    for (let ref of firsts) {
      while (ref !== 0) {
        const next = this.#nextOf(ref);
        // Finding the time of an element could read from disk, so that is left to the cascade.
        const isKnown = !this.#arena.hasExpiringElements(ref);
        this.#push(ref, this.#listFor(isKnown ? this.#arena.expireAt(ref) : 0));
        ref = next;
      }
    }
  }

  /**
   * Removes records that are no longer due from the due list, until it has found `limit` that are.
   * Returns the number found.
   */
  #pruneDueList(nowMs: number, limit: number): number {
    let due = 0;
    let ref = this.#heads[DUE_LIST]!;
    while (ref !== 0 && due < limit) {
      const next = this.#nextOf(ref);
      const expireAt = this.#dueAt(ref);
      if (this.#databaseOf(ref).dropped) {
        this.unlink(ref);
      } else if (expireAt > nowMs) {
        this.unlink(ref);
        this.link(ref, expireAt, nowMs);
      } else {
        due++;
      }
      ref = next;
    }
    return due;
  }

  /** Redistributes the lists that the base has reached to lower wheels. Returns the steps left. */
  #cascade(nowMs: number, steps: number): number {
    for (let wheel = WHEELS - 1; wheel >= 0; wheel--) {
      const list = FIRST_LIST + wheel * DIGIT_VALUES + this.#baseDigit(wheel);
      let ref = this.#heads[list]!;
      while (ref !== 0) {
        if (steps-- <= 0 || this.#wanted <= 0) return steps;
        const next = this.#nextOf(ref);
        this.#redistribute(ref, list, nowMs);
        ref = next;
      }
    }
    return steps;
  }

  /** Moves a record from a list that the base has reached to its correct list. */
  #redistribute(ref: number, list: number, nowMs: number): void {
    if (this.#databaseOf(ref).dropped) {
      this.unlink(ref);
      return;
    }
    const expireAt = this.#dueAt(ref);
    const target = expireAt <= nowMs ? DUE_LIST : this.#listFor(expireAt);
    if (target === list) return;
    this.#move(ref, target);
    if (target === DUE_LIST) this.#wanted--;
  }

  /** Advances the base to the next non-empty list, but no further than the given tick. */
  #advance(nowHigh: number, nowLow: number): boolean {
    for (let wheel = 0; wheel < WHEELS; wheel++) {
      const digit = this.#nextFilled(wheel, this.#baseDigit(wheel) + 1);
      if (digit === DIGIT_VALUES) continue;
      const shift = (wheel % 3) * 8;
      const high = wheel < 3 ? this.#baseHigh : replaceDigit(this.#baseHigh, shift, digit);
      const low = wheel < 3 ? replaceDigit(this.#baseLow, shift, digit) : 0;
      if (high > nowHigh || (high === nowHigh && low > nowLow)) break;
      this.#baseHigh = high;
      this.#baseLow = low;
      return true;
    }
    // All lists up to the current tick are empty, so the base can jump there.
    this.#baseHigh = nowHigh;
    this.#baseLow = nowLow;
    return true;
  }

  /** Returns the digit of a wheel's next non-empty list, or `DIGIT_VALUES` if there is none. */
  #nextFilled(wheel: number, from: number): number {
    const first = wheel * DIGIT_VALUES;
    return this.#nextList(first + from, first + DIGIT_VALUES) - first;
  }

  /** Returns the next non-empty list, counted from `FIRST_LIST`, or `end` if there is none. */
  #nextList(from: number, end: number): number {
    for (let list = from; list < end;) {
      const bits = this.#filled[list >>> 5]! >>> (list & 31);
      if (bits !== 0) return list + (31 - Math.clz32(bits & -bits));
      list += 32 - (list & 31);
    }
    return end;
  }

  #isBefore(high: number, low: number): boolean {
    return this.#baseHigh < high || (this.#baseHigh === high && this.#baseLow < low);
  }

  #setBase(tick: number): void {
    this.#baseHigh = Math.floor(tick / TWO_24);
    this.#baseLow = tick - this.#baseHigh * TWO_24;
  }

  #baseDigit(wheel: number): number {
    return wheel < 3
      ? (this.#baseLow >>> (wheel * 8)) & 0xff
      : (this.#baseHigh >>> ((wheel - 3) * 8)) & 0xff;
  }

  #listFor(expireAtMs: number): number {
    const tick = Math.floor(expireAtMs / TICK_MS);
    const high = Math.floor(tick / TWO_24);
    const low = tick - high * TWO_24;
    if (high < this.#baseHigh || (high === this.#baseHigh && low < this.#baseLow)) {
      // A time before the base goes into the list that is processed next.
      return FIRST_LIST + (this.#baseLow & 0xff);
    }
    const isHigh = high !== this.#baseHigh;
    const digits = isHigh ? high : low;
    const differing = isHigh ? high ^ this.#baseHigh : low ^ this.#baseLow;
    const wheel = differing >= 65536 ? 2 : differing >= 256 ? 1 : 0;
    const list = (isHigh ? wheel + 3 : wheel) * DIGIT_VALUES + ((digits >>> (wheel * 8)) & 0xff);
    return FIRST_LIST + list;
  }

  #move(ref: number, list: number): void {
    const words = this.#arena.words[ref >>> 16]!;
    this.#detach(this.#nextOf(ref), words[((ref & 0xffff) << 2) + WORD_PREVIOUS]! >>> 0);
    this.#push(ref, list);
  }

  #push(ref: number, list: number): void {
    const head = this.#heads[list]!;
    const words = this.#arena.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    words[base + WORD_NEXT] = head;
    words[base + WORD_PREVIOUS] = list;
    if (head !== 0) this.#arena.words[head >>> 16]![((head & 0xffff) << 2) + WORD_PREVIOUS] = ref;
    this.#heads[list] = ref;
    if (head === 0 && list < DEFERRED_LIST) {
      const bit = list - FIRST_LIST;
      this.#filled[bit >>> 5]! |= 1 << (bit & 31);
    }
  }

  #detach(next: number, previous: number): void {
    if (next !== 0) {
      this.#arena.words[next >>> 16]![((next & 0xffff) << 2) + WORD_PREVIOUS] = previous;
    }
    if (previous > DUE_LIST) {
      this.#arena.words[previous >>> 16]![((previous & 0xffff) << 2) + WORD_NEXT] = next;
      return;
    }
    this.#heads[previous] = next;
    if (next === 0 && previous < DEFERRED_LIST) {
      const bit = previous - FIRST_LIST;
      this.#filled[bit >>> 5]! &= ~(1 << (bit & 31));
    }
  }

  #databaseOf(ref: number): StoredDatabase {
    return this.#databases[this.#arena.databaseOf(ref)]!;
  }

  #nextOf(ref: number): number {
    return this.#arena.words[ref >>> 16]![((ref & 0xffff) << 2) + WORD_NEXT]! >>> 0;
  }
}

/** Replaces one digit of a three-digit number, and sets the lower digits to zero. */
function replaceDigit(value: number, shift: number, digit: number): number {
  return ((value >>> (shift + 8)) << (shift + 8)) | (digit << shift);
}
