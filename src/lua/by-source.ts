// A map keyed by the source of a script. Hashing all of a long source would take longer than
// running it, so a sample of its bytes selects a bucket and a full comparison finds the entry.

/** The number of evenly spaced bytes that are hashed. */
const SAMPLES = 16;

interface SourceEntry<Value> {
  readonly source: Buffer;
  readonly value: Value;
}

/** A map from script sources to values, in insertion order. */
export class BySource<Value> {
  readonly #buckets = new Map<number, SourceEntry<Value>[]>();
  readonly #order = new Set<SourceEntry<Value>>();
  /** The entries by unchanging arrays that are known to equal their sources. */
  readonly #shared = new WeakMap<Uint8Array, SourceEntry<Value>>();
  /** The total length of all sources. */
  bytes = 0;

  get size(): number {
    return this.#order.size;
  }

  /**
   * @param isShared Whether the bytes of `source` never change, so that one comparison is enough.
   */
  get(source: Uint8Array, isShared = false): Value | undefined {
    const known = isShared ? this.#shared.get(source) : undefined;
    if (known !== undefined && this.#order.has(known)) return known.value;
    const entry = this.#buckets.get(sampleOf(source))?.find((each) => each.source.equals(source));
    if (isShared && entry !== undefined) this.#shared.set(source, entry);
    return entry?.value;
  }

  /** Stores a value under a copy of `source`, replacing any existing entry. Returns the copy. */
  set(source: Uint8Array, value: Value): Uint8Array {
    this.delete(source);
    const kept = { source: Buffer.allocUnsafeSlow(source.length), value };
    kept.source.set(source);
    const sample = sampleOf(source);
    const bucket = this.#buckets.get(sample);
    if (bucket === undefined) this.#buckets.set(sample, [kept]);
    else bucket.push(kept);
    this.#order.add(kept);
    this.bytes += source.length;
    return kept.source;
  }

  delete(source: Uint8Array): void {
    const sample = sampleOf(source);
    const bucket = this.#buckets.get(sample);
    const kept = bucket?.find((each) => each.source.equals(source));
    if (bucket === undefined || kept === undefined) return;
    if (bucket.length === 1) this.#buckets.delete(sample);
    else bucket.splice(bucket.indexOf(kept), 1);
    this.#order.delete(kept);
    this.bytes -= source.length;
  }

  /** Removes the oldest entry and returns its value. */
  shift(): Value | undefined {
    const [oldest] = this.#order;
    if (oldest !== undefined) this.delete(oldest.source);
    return oldest?.value;
  }

  clear(): void {
    this.#buckets.clear();
    this.#order.clear();
    this.bytes = 0;
  }
}

function sampleOf(source: Uint8Array): number {
  const { length } = source;
  const step = Math.max(1, Math.floor(length / SAMPLES));
  let sample = length;
  for (let at = 0; at < length; at += step) sample = (Math.imul(sample, 31) + source[at]!) | 0;
  return sample;
}
