// Counts the work of all runs of a cross-shard transaction, and decides when to stop guessing.
// The unit is one command, whether it is guessed, evaluated, repeated or sent to another node.
import { limits } from "../../base/limits/limits.ts";
import { ELEMENT_BYTES } from "../../commands/work.ts";
import type { TxnOperation } from "./operation-run.ts";

/** Starting a run and verifying it costs about as much as this many commands. */
const RUN_COST = 64;
/** Values are first copied when this fraction of the budget is spent. */
const COPY_FRACTION = 1 / 8;

/** Receives each piece of work, as a number of commands. */
export type WorkMeter = (commands: number) => void;

/** The hook with which the simulator measures each attempt. It is null in production. */
export const workMeters: {
  open: ((operations: readonly TxnOperation[]) => WorkMeter | null) | null;
} = { open: null };

export class WorkBudget {
  readonly #total: { work: number };
  readonly #meter: WorkMeter | null;
  #spent = 0;
  /** The part of `#spent` that an earlier way of running has cost. */
  #forgiven = 0;
  #spentAtCopy = 0;
  /** The calls of the longest run, which are about those that one shard would make. */
  #calls = 0;

  /** @param total A counter that also receives all work. */
  constructor(total: { work: number }, meter: WorkMeter | null) {
    this.#total = total;
    this.#meter = meter;
  }

  get #limit(): number {
    return limits.txnWorkFactorMax * (this.#calls + RUN_COST);
  }

  get isExhausted(): boolean {
    return this.#spent - this.#forgiven > this.#limit;
  }

  /** Whether so much work was wasted, and twice as much as last time, that copying values pays. */
  get wantsCopies(): boolean {
    return this.#spent > Math.max(COPY_FRACTION * this.#limit, 2 * this.#spentAtCopy);
  }

  spend(commands: number): void {
    this.#spent += commands;
    this.#total.work += commands;
    this.#meter?.(commands);
  }

  onRun(): void {
    this.#spent += RUN_COST;
  }

  /** @param count The number of calls that the run has made, including this one. */
  onCall(count: number): void {
    this.#calls = Math.max(this.#calls, count);
    this.spend(1);
  }

  /** The size of the values that cost about as much to copy as all work so far. */
  get copiedBytesMax(): number {
    return this.#spent * ELEMENT_BYTES;
  }

  /** Returns {@link copiedBytesMax}, and postpones the next copies. */
  beginCopy(): number {
    this.#spentAtCopy = this.#spent;
    return this.copiedBytesMax;
  }

  /** Leaves room for the runs that try new copies. */
  onCopied(): void {
    this.#forgiven += COPY_FRACTION * this.#limit;
  }

  /** Grants the whole budget again, for a more cautious way of running. */
  renew(): void {
    this.#forgiven = this.#spent;
  }
}
