// Who has read which keys since they last changed. Databases are not told apart: the names that
// clients are told of have none either.

/** Numbers of clients, which may have gone. One stands for itself: most keys have one. */
type Readers = number | Set<number>;

/** Bytes of names that are kept, however few they are. */
const NAME_BYTES_MAX = 256 * 1024 * 1024;

/**
 * So many new keys come before the oldest one is looked for from the front again. Until then the
 * same iterator goes on: a Map keeps the places of what was deleted, and a new one would walk over
 * all of them. It holds on to tables that the Map has left, so it must not live for ever.
 */
const NEW_KEYS_MAX = 65_536;

/** Names of keys, one character per byte, with their readers. */
export class TrackedKeys {
  /** Keys that are kept; 0: any number. */
  max = 1_000_000;
  /** Pairs of a key and a client. */
  pairs = 0;
  readonly #readers = new Map<string, Readers>();
  #nameBytes = 0;
  /** From the key that was read first; null: to be made when one is asked for. */
  #oldest: Iterator<string, undefined> | null = null;
  #newKeys = 0;

  get size(): number {
    return this.#readers.size;
  }

  /** Returns whether the client had not read it since it changed. */
  add(name: string, client: number): boolean {
    const readers = this.#readers.get(name);
    if (readers === client) return false;
    if (readers === undefined) {
      this.#readers.set(name, client);
      this.#nameBytes += name.length;
      if (++this.#newKeys % NEW_KEYS_MAX === 0) this.#oldest = null;
    } else if (typeof readers === "number") this.#readers.set(name, new Set([readers, client]));
    else if (readers.has(client)) return false;
    else readers.add(client);
    this.pairs++;
    return true;
  }

  /** Forgets a key; returns who has read it. */
  take(name: string): Iterable<number> {
    const readers = this.#readers.get(name);
    if (readers === undefined) return [];
    this.#readers.delete(name);
    this.#nameBytes -= name.length;
    const all = typeof readers === "number" ? new Set([readers]) : readers;
    this.pairs -= all.size;
    return all;
  }

  /**
   * Finds the key that must go because there are too many: the one that was read first. It is to be
   * taken before the next one is asked for.
   */
  findSurplus(): string | undefined {
    const { size } = this.#readers;
    const isOver = (this.max > 0 && size > this.max) || this.#nameBytes > NAME_BYTES_MAX;
    if (!isOver || size <= 1) return undefined;
    return (this.#oldest ??= this.#readers.keys()).next().value;
  }

  clear(): void {
    this.#readers.clear();
    this.#oldest = null;
    this.#nameBytes = 0;
    this.pairs = 0;
  }
}
