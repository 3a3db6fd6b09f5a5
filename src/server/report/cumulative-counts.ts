// Sums counters over sources that can disappear, such as shards, so that the sum never decreases
// when a source is removed.

type CounterValues<Name extends string> = Readonly<Record<Name, number>>;

/** Sums the counters of all current and former sources. */
export class CumulativeCounts<Source extends object, Name extends string> {
  readonly #names: readonly Name[];
  readonly #countsOf: (source: Source) => CounterValues<Name>;
  /** The counts of each source at the last call of `sum`. */
  readonly #lastCounts = new Map<Source, CounterValues<Name>>();
  /** The total of the sources that no longer exist. */
  #removedTotal: CounterValues<Name>;
  readonly #zero: CounterValues<Name>;

  constructor(names: readonly Name[], countsOf: (source: Source) => CounterValues<Name>) {
    this.#names = names;
    this.#countsOf = countsOf;
    this.#removedTotal = this.#zero = this.#make(() => 0);
  }

  sum(sources: Iterable<Source>): CounterValues<Name> {
    const present = [...sources];
    let sum = this.#zero;
    for (const source of present) {
      const counts = this.#countsOf(source);
      this.#lastCounts.set(source, counts);
      sum = this.#added(counts, sum);
    }
    for (const [source, counts] of this.#lastCounts.size > present.length ? this.#lastCounts : []) {
      if (present.includes(source)) continue;
      this.#lastCounts.delete(source);
      this.#removedTotal = this.#added(counts, this.#removedTotal);
    }
    return this.#added(sum, this.#removedTotal);
  }

  /** Resets the named counters. The caller must already have zeroed them in `sources`. */
  reset(sources: Iterable<Source>, names: readonly Name[]): void {
    this.sum(sources);
    if (this.#removedTotal === this.#zero) return;
    this.#removedTotal = this.#make((name) =>
      names.includes(name) ? 0 : this.#removedTotal[name],
    );
  }

  #added(left: CounterValues<Name>, right: CounterValues<Name>): CounterValues<Name> {
    return right === this.#zero ? left : this.#make((name) => left[name] + right[name]);
  }

  #make(countOf: (name: Name) => number): CounterValues<Name> {
    const counts = {} as Record<Name, number>;
    for (const name of this.#names) counts[name] = countOf(name);
    return counts;
  }
}
