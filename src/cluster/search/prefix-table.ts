// Finds the indexes of a key without comparing it with the prefixes of all others.
import type { IndexDefinition } from "../../search/definition.ts";
import type { Ref } from "../../storage/keyspace.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";

const NONE: readonly never[] = [];

const extended = (hash: number, byte: number): number =>
  (Math.imul(hash, 257) + byte + 1) & 0x3fffffff;

export class PrefixTable<Item extends { readonly definition: IndexDefinition }> {
  readonly #byHash = new Map<number, { readonly prefix: string; readonly items: Item[] }[]>();
  /** The lengths of all prefixes, in ascending order. */
  readonly #lengths: number[];

  constructor(items: Iterable<Item>) {
    const lengths = new Set<number>();
    for (const item of items) {
      for (const prefix of item.definition.prefixes) {
        let hash = 0;
        for (let at = 0; at < prefix.length; at++) hash = extended(hash, prefix.charCodeAt(at));
        const entries = this.#byHash.getOrInsert(hash, []);
        const entry = entries.find((each) => each.prefix === prefix);
        if (entry === undefined) entries.push({ prefix, items: [item] });
        else entry.items.push(item);
        lengths.add(prefix.length);
      }
    }
    this.#lengths = [...lengths].sort((left, right) => left - right);
  }

  /** Returns the items that have a prefix of a record's key, once for each such prefix. */
  matching(keyspace: Keyspace, ref: Ref): readonly Item[] {
    const bytes = keyspace.bytesOf(ref);
    const offset = keyspace.keyOffsetOf(ref);
    const length = keyspace.keyLengthOf(ref);
    let found: readonly Item[] = NONE;
    let hash = 0;
    let at = 0;
    for (const end of this.#lengths) {
      if (end > length) break;
      for (; at < end; at++) hash = extended(hash, bytes[offset + at]!);
      for (const { prefix, items } of this.#byHash.get(hash) ?? NONE) {
        let equal = 0;
        while (equal < end && prefix.charCodeAt(equal) === bytes[offset + equal]) equal++;
        if (equal === end && prefix.length === end)
          found = found === NONE ? items : found.concat(items);
      }
    }
    return found;
  }
}
