// The tracking table of client-side caching: which clients have read each key since it last
// changed. Databases are not distinguished, because invalidation messages do not include one.

/** The IDs of clients, which may have disconnected. A single ID, the usual case, needs no `Set`. */
type KeyReaderIds = number | Set<number>;

/** The limit on the total size of key names, regardless of their number. */
const NAME_BYTES_MAX = 256 * 1024 * 1024;

/**
 * The iterator that finds the oldest key is recreated after this many new keys. It is reused until
 * then, because a `Map` keeps the slots of deleted entries, and a new iterator would scan them all.
 * It must not live forever, because it retains the `Map`'s old hash tables.
 */
const NEW_KEYS_MAX = 65_536;

/** Maps key names, as latin1 strings, to the clients that have read them. */
export class TrackedKeys {
  /** The maximum number of keys, or 0 for no limit. */
  max = 1_000_000;
  /** The number of pairs of a key and a client. */
  pairs = 0;
  readonly #readers = new Map<string, KeyReaderIds>();
  #nameBytes = 0;
  /** Iterates over the keys in insertion order. It is created on demand. */
  #oldest: Iterator<string, undefined> | null = null;
  #newKeys = 0;

  get size(): number {
    return this.#readers.size;
  }

  /** Records a read. Returns true if it is the client's first since the key last changed. */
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

  /** Removes a key and returns the clients that have read it. */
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
   * Returns the oldest key if the table exceeds its limits. The caller must remove that key with
   * `take` before calling this again.
   */
  nextToEvict(): string | undefined {
    const { size } = this.#readers;
    const isOver = (this.max > 0 && size > this.max) || this.#nameBytes > NAME_BYTES_MAX;
    if (!isOver || size <= 1) return undefined;
    return (this.#oldest ??= this.#readers.keys()).next().value;
  }

  clear(): void {
    if (this.#readers.size > 0) this.#readers.clear();
    this.#oldest = null;
    this.#nameBytes = 0;
    this.pairs = 0;
  }
}
