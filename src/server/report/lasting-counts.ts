// Counters of things that come and go, such as shards: their sum does not go back when one goes.

type Counts<Name extends string> = Readonly<Record<Name, number>>;

/** Adds up the counters of all things that there are and were. */
export class LastingCounts<Source extends object, Name extends string> {
  readonly #names: readonly Name[];
  readonly #countsOf: (source: Source) => Counts<Name>;
  /** When they were last asked for. */
  readonly #known = new Map<Source, Counts<Name>>();
  /** Of those that are no more. */
  #gone: Counts<Name>;

  constructor(names: readonly Name[], countsOf: (source: Source) => Counts<Name>) {
    this.#names = names;
    this.#countsOf = countsOf;
    this.#gone = this.#make(() => 0);
  }

  sum(sources: Iterable<Source>): Counts<Name> {
    const present = new Set(sources);
    for (const [source, counts] of this.#known) {
      if (present.has(source)) continue;
      this.#known.delete(source);
      this.#gone = this.#added(this.#gone, counts);
    }
    let sum = this.#gone;
    for (const source of present) {
      const counts = this.#countsOf(source);
      this.#known.set(source, counts);
      sum = this.#added(sum, counts);
    }
    return sum;
  }

  /** Some begin anew: they are zero in `sources` already. */
  reset(sources: Iterable<Source>, names: readonly Name[]): void {
    this.sum(sources);
    this.#gone = this.#make((name) => (names.includes(name) ? 0 : this.#gone[name]));
  }

  #added(left: Counts<Name>, right: Counts<Name>): Counts<Name> {
    return this.#make((name) => left[name] + right[name]);
  }

  #make(countOf: (name: Name) => number): Counts<Name> {
    const counts = this.#names.map((name) => [name, countOf(name)] as const);
    return Object.fromEntries(counts) as Counts<Name>;
  }
}
