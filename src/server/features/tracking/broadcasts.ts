// Clients that hear of all keys with some prefix, read or not, and what has changed for them.
import type { TrackedClient } from "./tracked-client.ts";

/** Several sessions have written the key, or nobody knows who. */
const ANYBODY = 0;

interface Prefix {
  readonly clients: Set<TrackedClient>;
  /** Keys that have changed, each with the session that did it. */
  readonly changed: Map<string, number>;
}

/** All prefixes of the clients of one server; names have one character per byte. */
export class Broadcasts {
  readonly #prefixes = new Map<string, Prefix>();
  /** How many prefixes there are of each length: a key is looked up, not compared with all. */
  readonly #lengths = new Map<number, number>();
  /** Those with keys that have changed. */
  readonly #changed = new Set<Prefix>();

  get size(): number {
    return this.#prefixes.size;
  }

  add(prefix: string, client: TrackedClient): void {
    let known = this.#prefixes.get(prefix);
    if (known === undefined) {
      known = { clients: new Set(), changed: new Map() };
      this.#prefixes.set(prefix, known);
      this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
    }
    known.clients.add(client);
    client.prefixes.add(prefix);
  }

  remove(client: TrackedClient): void {
    for (const prefix of client.prefixes) {
      const known = this.#prefixes.get(prefix)!;
      known.clients.delete(client);
      if (known.clients.size === 0) this.#forget(prefix, known);
    }
    client.prefixes.clear();
  }

  #forget(prefix: string, known: Prefix): void {
    this.#prefixes.delete(prefix);
    this.#changed.delete(known);
    const others = this.#lengths.get(prefix.length)! - 1;
    if (others === 0) this.#lengths.delete(prefix.length);
    else this.#lengths.set(prefix.length, others);
  }

  /** A key has changed. */
  note(name: string, writer: number): void {
    for (const length of this.#lengths.keys()) {
      if (length > name.length) continue;
      const known = this.#prefixes.get(name.slice(0, length));
      if (known === undefined) continue;
      const before = known.changed.get(name) ?? writer;
      known.changed.set(name, before === writer ? writer : ANYBODY);
      this.#changed.add(known);
    }
  }

  /** Hands out what has changed since the last time: to each client one list for each prefix. */
  take(tell: (client: TrackedClient, keys: readonly string[]) => void): void {
    for (const { clients, changed } of this.#changed) {
      const all = [...changed];
      changed.clear();
      for (const client of clients) {
        const { sessionId } = client.session;
        const heard = all.filter(([, writer]) => !client.options.skipsOwn || writer !== sessionId);
        if (heard.length > 0)
          tell(
            client,
            heard.map(([name]) => name),
          );
      }
    }
    this.#changed.clear();
  }
}
