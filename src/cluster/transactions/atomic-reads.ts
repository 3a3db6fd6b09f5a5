// Makes a read of all shards see all of each transaction or none of it. `DBSIZE`, `KEYS` and
// searches use it. See docs/internals/cross-shard-transactions.md.
import { limits } from "../../base/limits/limits.ts";
import {
  countArguments,
  countKeysCommand,
  isUndisturbed,
  type KeyCount,
  NO_HOLD,
  readKeyCount,
} from "../../commands/internal/count-keys.ts";
import { holdArguments, holdTxnsCommand } from "../../commands/internal/leader-requests.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Random } from "../../platform/random.ts";
import { numberAt } from "../../resp/reply-parts.ts";
import type { FeatureLevel } from "../feature-level.ts";
import { bulkOf, isError, type LogPort } from "./log-port.ts";
import { randomId } from "./txn-holds.ts";

/** The lease of a hold doubles with each attempt, up to this multiple of `txnReservationMsMax`. */
const LEASE_FACTOR_MAX = 8;

/** One count for each shard of a read. It is null if the shard has not reported one. */
type Counts = readonly (KeyCount | null)[];

/** The answers of all shards. */
export interface ShardAnswers<Value> {
  readonly value: Value;
  /** The counts at the instants of the answers, or null if the value needs no validation. */
  readonly counts: Counts | null;
}

/** A read of all shards that own slots. */
export interface AllShardsRead<Value> {
  readonly shards: readonly number[];
  readonly isGone?: (() => boolean) | undefined;
  /** Queries all shards concurrently. Each ends the hold with this ID at its instant. */
  ask(hold: number): Promise<ShardAnswers<Value>>;
}

/** An attempt without a result. It has an error reply if a shard could not be counted. */
export interface Disturbed {
  readonly error: Uint8Array | null;
}

export class AtomicReads {
  readonly #port: LogPort;
  readonly #random: Random;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #level: Pick<FeatureLevel, "supports">;
  /** The counts of the last attempt, by shard. They precede any read that starts now. */
  #latest = new Map<number, KeyCount | null>();

  constructor(
    port: LogPort,
    random: Random,
    clock: Pick<Clock, "monotonicMs">,
    level: Pick<FeatureLevel, "supports">,
  ) {
    this.#port = port;
    this.#random = random;
    this.#clock = clock;
    this.#level = level;
  }

  /** Whether leaders accept holds, and add counts to their answers. COMPAT(beside 0.6.0) */
  get isSupported(): boolean {
    return this.#level.supports("atomicReads");
  }

  /** Makes an attempt. Number 0 delays no other command, and later ones hold transactions back. */
  async attempt<Value>(
    number: number,
    read: AllShardsRead<Value>,
  ): Promise<{ readonly value: Value } | Disturbed> {
    if (!this.isSupported) return this.#afterCounting(read, NO_HOLD);
    if (number === 0) return this.#optimistically(read);
    const [id, held] = [randomId(this.#random), new Array<number>()];
    const leaseMs = limits.txnReservationMsMax * Math.min(2 ** number, LEASE_FACTOR_MAX);
    try {
      if (await this.#holdAll(read, id, leaseMs, held)) {
        const result = await this.#afterCounting(read, id);
        if ("value" in result && result.counts !== null) held.length = 0;
        return result;
      }
    } finally {
      this.#setLeases(held, id, 0);
    }
    // The count waits for a long lock without delaying others.
    return this.#afterCounting(read, NO_HOLD);
  }

  async #optimistically<Value>(
    read: AllShardsRead<Value>,
  ): Promise<ShardAnswers<Value> | Disturbed> {
    const before = read.shards.map((shard) => this.#latest.get(shard) ?? null);
    const answers = await this.#ask(read, NO_HOLD);
    if (answers.counts === null || isUndisturbed(before, answers.counts)) return answers;
    if (!isUndisturbed(answers.counts, answers.counts)) return { error: null };
    // The transactions may have ended before the read began.
    const { counts, error } = await this.#count(read);
    return isUndisturbed(answers.counts, counts) ? answers : { error };
  }

  async #afterCounting<Value>(
    read: AllShardsRead<Value>,
    hold: number,
  ): Promise<ShardAnswers<Value> | Disturbed> {
    const { counts, error } = await this.#count(read);
    if (!isUndisturbed(counts, counts)) return { error };
    const answers = await this.#ask(read, hold);
    return answers.counts === null || isUndisturbed(counts, answers.counts)
      ? answers
      : { error: null };
  }

  async #ask<Value>(read: AllShardsRead<Value>, hold: number): Promise<ShardAnswers<Value>> {
    const answers = await read.ask(hold);
    if (answers.counts !== null) this.#remember(read.shards, answers.counts);
    return answers;
  }

  async #count({
    shards,
    isGone,
  }: AllShardsRead<unknown>): Promise<Disturbed & { counts: Counts }> {
    const replies = await Promise.all(
      shards.map((id) => this.#port.read(id, countKeysCommand, countArguments(NO_HOLD), 0, isGone)),
    );
    const counts = replies.map((reply) => {
      const text = reply && bulkOf(reply);
      return text && readKeyCount(text);
    });
    this.#remember(shards, counts);
    return { counts, error: replies.find((reply) => reply !== null && isError(reply)) ?? null };
  }

  #remember(shards: readonly number[], counts: Counts): void {
    this.#latest = new Map(shards.map((shard, at) => [shard, counts[at]!]));
  }

  /**
   * Holds the shards in ascending order, as a transaction locks them, which prevents deadlocks.
   * Returns whether it has held all.
   *
   * @param held Receives the shards that may have the hold.
   */
  async #holdAll(
    { shards, isGone }: AllShardsRead<unknown>,
    id: number,
    leaseMs: number,
    held: number[],
  ): Promise<boolean> {
    const clock = this.#clock;
    const args = holdArguments({ id, leaseMs, isNew: true });
    let renewedMs = clock.monotonicMs();
    for (const shard of shards.toSorted((left, right) => left - right)) {
      const untilMs = clock.monotonicMs() + leaseMs;
      const isLate = (): boolean => isGone?.() === true || clock.monotonicMs() > untilMs;
      held.push(shard);
      const reply = await this.#port.read(shard, holdTxnsCommand, args, 0, isLate);
      if (reply === null || isError(reply) || numberAt(reply) !== 1) return false;
      if (clock.monotonicMs() - renewedMs < leaseMs / 4) continue;
      renewedMs = clock.monotonicMs();
      this.#setLeases(held, id, leaseMs);
    }
    return true;
  }

  /** The replies do not matter, because a hold expires, and the counts show whether it has. */
  #setLeases(shards: readonly number[], id: number, leaseMs: number): void {
    const args = holdArguments({ id, leaseMs, isNew: false });
    for (const shard of shards) void this.#port.run(shard, holdTxnsCommand, args);
  }
}
