// The BCAST mode of client-side caching, in which clients receive invalidations for all keys with
// given prefixes, whether or not they have read them.
import type { TrackedClient } from "./tracked-client.ts";

/** The writer of a key that several sessions have written, or whose writer is unknown. */
const UNKNOWN_WRITER = 0;

/** The clients that track a prefix. */
type TrackedPrefix = Set<TrackedClient>;

/** The tracked prefixes of a server's clients. Prefixes and keys are latin1 strings. */
export class Broadcasts {
  readonly #prefixes = new Map<string, TrackedPrefix>();
  /**
   * The number of prefixes of each length. A key needs one lookup per length, not one per prefix.
   */
  readonly #lengths = new Map<number, number>();
  /** The changed keys of each prefix, with the identity of the session that wrote them. */
  readonly #changed = new Map<TrackedPrefix, Map<string, number>>();

  get size(): number {
    return this.#prefixes.size;
  }

  add(prefix: string, client: TrackedClient): void {
    let known = this.#prefixes.get(prefix);
    if (known === undefined) {
      known = new Set();
      this.#prefixes.set(prefix, known);
      this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
    }
    known.add(client);
    client.prefixes.add(prefix);
  }

  remove(client: TrackedClient): void {
    for (const prefix of client.prefixes) {
      const known = this.#prefixes.get(prefix)!;
      known.delete(client);
      if (known.size === 0) this.#deletePrefix(prefix, known);
    }
    client.prefixes.clear();
  }

  #deletePrefix(prefix: string, known: TrackedPrefix): void {
    this.#prefixes.delete(prefix);
    this.#changed.delete(known);
    const others = this.#lengths.get(prefix.length)! - 1;
    if (others === 0) this.#lengths.delete(prefix.length);
    else this.#lengths.set(prefix.length, others);
  }

  /** Records a change of a key. */
  recordChange(name: string, writer: number): void {
    for (const length of this.#lengths.keys()) {
      if (length > name.length) continue;
      const known = this.#prefixes.get(name.slice(0, length));
      if (known === undefined) continue;
      const changed = this.#changed.get(known) ?? new Map<string, number>();
      const before = changed.get(name) ?? writer;
      changed.set(name, before === writer ? writer : UNKNOWN_WRITER);
      this.#changed.set(known, changed);
    }
  }

  /** Passes the keys changed since the last call to `notify`, in one list per client and prefix. */
  drain(notify: (client: TrackedClient, keys: readonly string[]) => void): void {
    for (const [clients, changed] of this.#changed) {
      const all = [...changed];
      for (const client of clients) {
        const { sessionId } = client.session;
        const relevant = all.filter(
          ([, writer]) => !client.options.skipsOwn || writer !== sessionId,
        );
        if (relevant.length > 0)
          notify(
            client,
            relevant.map(([name]) => name),
          );
      }
    }
    this.#changed.clear();
  }
}
