// The one timer of loans: the leader of each shard walks over its records, asks for what is lent
// there for long, and sends again what it keeps for others.
import { limits } from "../../base/limits/limits.ts";
import { givenLoans, keptLoans } from "../../commands/log/loan-book.ts";
import type { LoanId } from "../../commands/log/loan-format.ts";
import type { Keyspace } from "../../keyspace/keyspace.ts";
import type { Returns } from "./returns.ts";

/** A shard that this node leads. */
export interface LedShard {
  readonly id: number;
  readonly keyspace: Keyspace;
}

interface Seen {
  /** When its record was found first. */
  readonly sinceMs: number;
  isEnding: boolean;
}

export class LoanSettler {
  readonly #returns: Returns;
  /** Records that the last look has found, by shard, coordinator and number. */
  #seen = new Map<string, Seen>();

  constructor(returns: Returns) {
    this.#returns = returns;
  }

  /**
   * Looks at all shards; now and then.
   *
   * @param nowMs Monotonic: shard time stands still after it has followed a clock that is ahead.
   */
  look(shards: readonly LedShard[], nowMs: number): void {
    const before = this.#seen;
    this.#seen = new Map();
    const end = (
      shard: number,
      loan: LoanId,
      afterMs: number,
      run: () => Promise<unknown>,
    ): void => {
      const name = `${shard}/${loan.coordinator}/${loan.number}`;
      const seen = before.get(name) ?? { sinceMs: nowMs, isEnding: false };
      this.#seen.set(name, seen);
      if (seen.isEnding || nowMs - seen.sinceMs < afterMs) return;
      seen.isEnding = true;
      void run().finally(() => {
        seen.isEnding = false;
      });
    };
    for (const { id, keyspace } of shards) {
      for (const given of keyspace.ownership.hasLocks ? givenLoans(keyspace) : []) {
        end(id, given, limits.lenderAsksMs, () => this.#returns.settle(given, given.home, id));
      }
      for (const { coordinator, number, sinceMs: timeMs, outcomes } of keptLoans(keyspace)) {
        const loan = { coordinator, number, below: 0 };
        const lenders = outcomes.map(({ shard }) => shard);
        end(id, loan, limits.homeSendsMs, () =>
          this.#returns.giveBack(loan, id, lenders, { timeMs, outcomes }),
        );
      }
    }
  }
}
