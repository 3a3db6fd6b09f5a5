// Finds the indexes of a key without comparing it with the prefixes of all others.
import type { Indexer } from "./indexer.ts";

const NONE: readonly Indexer[] = [];

const extended = (hash: number, byte: number): number =>
  (Math.imul(hash, 257) + byte + 1) & 0x3fffffff;

export class PrefixTable {
  readonly #byHash = new Map<number, Indexer[]>();
  /** The lengths of all prefixes, in ascending order. */
  readonly #lengths: number[];

  constructor(indexers: Iterable<Indexer>) {
    const lengths = new Set<number>();
    for (const indexer of indexers) {
      for (const prefix of indexer.definition.prefixes) {
        let hash = 0;
        for (let at = 0; at < prefix.length; at++) hash = extended(hash, prefix.charCodeAt(at));
        if (!this.#byHash.has(hash)) this.#byHash.set(hash, []);
        this.#byHash.get(hash)!.push(indexer);
        lengths.add(prefix.length);
      }
    }
    this.#lengths = [...lengths].sort((left, right) => left - right);
  }

  /** Returns the indexers that have a prefix of the key, and rarely others. Some may repeat. */
  candidates(bytes: Uint8Array, offset: number, length: number): readonly Indexer[] {
    let [found, hash, at] = [NONE, 0, 0];
    for (const end of this.#lengths) {
      if (end > length) break;
      for (; at < end; at++) hash = extended(hash, bytes[offset + at]!);
      const more = this.#byHash.get(hash);
      if (more !== undefined) found = found === NONE ? more : found.concat(more);
    }
    return found;
  }
}
