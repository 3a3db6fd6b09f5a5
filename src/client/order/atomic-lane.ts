// Runs a wave of atomic batches, and of transactions without reads, as one transaction. If that is
// rejected or rolled back, it runs the halves of the wave, so an error reaches only its own call.
import { DbError } from "../../base/errors.ts";
import type { ReplyOrError } from "../../resp/values.ts";
import { isOutage } from "../link.ts";
import type { AtomicBatches } from "../transactions/atomic-batches.ts";
import type { CommitMode } from "../transactions/commit.ts";
import type { Lane, OrderedCall, Outcome } from "./call-order.ts";

/** Work that must precede a commit, by an ID. Of the steps with one ID, only one runs. */
export type CommitSteps = ReadonlyMap<string, () => Promise<void>>;

/** How atomic commands run. */
export interface AtomicOptions extends CommitMode {
  readonly steps?: CommitSteps;
  /** If this returns true when the call's turn has come, nothing runs, and the result is null. */
  readonly isWithdrawn?: () => boolean;
}

/** Commands that run atomically. */
export interface AtomicCall extends OrderedCall<readonly ReplyOrError[] | null> {
  readonly options: AtomicOptions;
}

const WITHDRAWN: Outcome = { status: "fulfilled", value: null };

/** The lane of the calls that have the same option `once`. */
export class AtomicLane implements Lane {
  /** Unrelated keys would turn cheap transactions into one across shards. */
  readonly joinsUnrelated = false;
  readonly #batches: AtomicBatches;

  constructor(batches: AtomicBatches) {
    this.#batches = batches;
  }

  async run(calls: readonly AtomicCall[]): Promise<Outcome[]> {
    const wanted = calls.filter(({ options }) => options.isWithdrawn?.() !== true);
    const outcomes = await this.#runTogether(wanted);
    const byCall = new Map(wanted.map((call, at) => [call, outcomes[at]!]));
    return calls.map((call) => byCall.get(call) ?? WITHDRAWN);
  }

  async runAlone({ commands, options }: AtomicCall): Promise<readonly ReplyOrError[] | null> {
    // An `async` callback that awaits nothing has ended after one microtask.
    await Promise.resolve();
    if (options.isWithdrawn?.() === true) return null;
    for (const step of options.steps?.values() ?? []) await step();
    return this.#batches.run(commands, options);
  }

  async #runTogether(calls: readonly AtomicCall[]): Promise<Outcome[]> {
    if (calls.length <= 1) return Promise.allSettled(calls.map((call) => this.runAlone(call)));
    try {
      const steps = new Map(calls.flatMap(({ options }) => [...(options.steps ?? [])]));
      for (const step of steps.values()) await step();
      const all = calls.flatMap(({ commands }) => commands);
      const replies = await this.#batches.run(all, {
        rollsBack: true,
        once: calls[0]!.options.once,
      });
      let end = 0;
      return calls.map(({ commands: { length } }) => ({
        status: "fulfilled",
        value: replies.slice(end, (end += length)),
      }));
    } catch (reason) {
      if (!(reason instanceof DbError) || reason.code === "UNCERTAIN" || isOutage(reason))
        return calls.map(() => ({ status: "rejected", reason }));
    }
    const half = calls.length >> 1;
    const first = await this.#runTogether(calls.slice(0, half));
    return [...first, ...(await this.#runTogether(calls.slice(half)))];
  }
}
