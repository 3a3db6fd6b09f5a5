// A rank places keyspace events among all those of a cross-shard transaction. A write has several
// if events of other shards come between its own, for example one for each key of `MSET`.

/** The ranks of the running write of a part. They mean nothing outside of a part. */
class EventRanks {
  #ranks: readonly number[] = [];
  #at = 0;

  get current(): number {
    return this.#ranks[this.#at]!;
  }

  begin(ranks: readonly number[]): void {
    this.#ranks = ranks;
    this.#at = 0;
  }

  /** Gives the following events the next rank, if there is one. */
  advance(): void {
    if (this.#at + 1 < this.#ranks.length) this.#at++;
  }
}

export const eventRanks: EventRanks = new EventRanks();
