// Reads entries of the value log for those who need them: each once at a time, however many wait
// for it, and knows which are damaged.
import type { Buffer } from "node:buffer";
import type { DbError } from "../../../base/errors.ts";
import {
  byPlace,
  damagedValue,
  type EntryPlace,
  isValueDamage,
  type ValueLog,
} from "./value-log.ts";

/** Whether an entry is the one that somebody means: the place could be an old one. */
export type EntryCheck = (entry: Buffer) => boolean;

export class EntryReader {
  readonly log: ValueLog;
  /** Told of each entry that the log cannot give back. */
  onDamaged: (error: DbError) => void = () => {};
  /** On their way, by file and offset. */
  readonly #coming = new Map<string, Promise<void>>();
  /** By file and offset, too: why they cannot be read. */
  readonly #damaged = new Map<string, DbError>();
  /** Read ahead for a walk, by file and offset. */
  #held = new Map<string, Buffer>();

  constructor(log: ValueLog) {
    this.log = log;
  }

  /** Entries that are being read. */
  get waiting(): number {
    return this.#coming.size;
  }

  /**
   * An entry, at once.
   *
   * @param isPassing It is not kept: its memory is used again for the next one.
   * @throws DbError `VALUE_CORRUPT`; the disk's errors.
   */
  now(place: EntryPlace, isRight: EntryCheck, isPassing = false): Buffer {
    try {
      const entry = this.#held.get(nameOf(place)) ?? this.log.readNow(place, isPassing);
      if (isRight(entry)) return entry;
      throw damagedValue(place);
    } catch (error) {
      if (isValueDamage(error)) this.#noteDamage(nameOf(place), error);
      throw error;
    }
  }

  /** The same where that takes next to no time; null: it would, or the entry is damaged. */
  soon(place: EntryPlace, isRight: EntryCheck): Buffer | null {
    try {
      const entry = this.log.readSoon(place);
      return entry !== null && isRight(entry) ? entry : null;
    } catch (error) {
      // The caller falls back on `fetch`, which reports the damage.
      if (isValueDamage(error)) return null;
      throw error;
    }
  }

  /**
   * The same without holding up the loop. Resolves when the entry was handed over, or cannot be
   * read; null: that is known already.
   */
  fetch(
    place: EntryPlace,
    isRight: EntryCheck,
    arrive: (entry: Buffer) => void,
  ): Promise<void> | null {
    const name = nameOf(place);
    if (this.#damaged.has(name)) return null;
    const before = this.#coming.get(name);
    if (before !== undefined) return before;
    const end = (entry: Buffer): void => {
      this.#coming.delete(name);
      if (isRight(entry)) arrive(entry);
      else this.#noteDamage(name, damagedValue(place));
    };
    const fail = (error: unknown): void => {
      this.#coming.delete(name);
      // Errors of the disk come as damage: anything else means that the node has ended.
      if (isValueDamage(error)) this.#noteDamage(name, error);
    };
    const coming = this.log.read(place).then(end, fail);
    this.#coming.set(name, coming);
    return coming;
  }

  /** Reads entries, in any order, for {@link now}; those that it had before are let go. */
  async hold(places: EntryPlace[]): Promise<void> {
    places.sort(byPlace);
    const entries = await this.log.readMany(places);
    const held = new Map<string, Buffer>();
    // A damaged one is met again by who needs it.
    for (const [number, entry] of entries.entries()) {
      if (entry !== null) held.set(nameOf(places[number]!), entry);
    }
    this.#held = held;
  }

  /** Any entry cannot be read. */
  get hasDamage(): boolean {
    return this.#damaged.size > 0;
  }

  /** Why an entry cannot be read; undefined: nothing is known against it. */
  damageAt(place: EntryPlace): DbError | undefined {
    return this.#damaged.get(nameOf(place));
  }

  #noteDamage(name: string, error: DbError): void {
    this.#damaged.set(name, error);
    this.onDamaged(error);
  }
}

/** A text, since file and offset together have more bits than a number. */
function nameOf({ file, offset }: EntryPlace): string {
  return `${file}:${offset}`;
}
