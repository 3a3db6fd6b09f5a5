// Runs a wave of atomic batches, and of transactions without reads, as one transaction. If that is
// rejected or rolled back, it runs the halves of the wave, so an error reaches only its own call.
import type { ReplyOrError } from "../../resp/values.ts";
import type { AtomicBatches } from "../transactions/atomic-batches.ts";
import { type CommitMode, isCausedByCommand } from "../transactions/commit.ts";
import type { Lane, OrderedCall, Outcome } from "./call-order.ts";

/** Work that must precede a commit, by an ID. Of the steps with one ID, only one runs. */
export type CommitSteps = ReadonlyMap<string, () => Promise<void>>;

/** How atomic commands run. */
export interface AtomicOptions extends CommitMode {
  readonly steps?: CommitSteps;
  /** If this returns true before an attempt, nothing runs, and the result is null. */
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
    await callbacksEnded();
    const wanted = calls.filter((call) => !isWithdrawn(call));
    const outcomes = await this.#runTogether(wanted);
    const byCall = new Map(wanted.map((call, at) => [call, outcomes[at]!]));
    return calls.map((call) => byCall.get(call) ?? WITHDRAWN);
  }

  async runAlone({ commands, options }: AtomicCall): Promise<readonly ReplyOrError[] | null> {
    await callbacksEnded();
    if (options.isWithdrawn?.() === true) return null;
    for (const step of options.steps?.values() ?? []) await step();
    return this.#batches.run(commands, options, options.isWithdrawn);
  }

  async #runTogether(calls: readonly AtomicCall[]): Promise<Outcome[]> {
    if (calls.length <= 1) return Promise.allSettled(calls.map((call) => this.runAlone(call)));
    try {
      const steps = new Map(calls.flatMap(({ options }) => [...(options.steps ?? [])]));
      for (const step of steps.values()) await step();
      const all = calls.flatMap(({ commands }) => commands);
      const mode = { rollsBack: true, once: calls[0]!.options.once };
      const replies = await this.#batches.run(all, mode, () => calls.some(isWithdrawn));
      if (replies === null) return await this.run(calls);
      let end = 0;
      return calls.map(({ commands: { length } }) => ({
        status: "fulfilled",
        value: replies.slice(end, (end += length)),
      }));
    } catch (reason) {
      if (!isCausedByCommand(reason)) return calls.map(() => ({ status: "rejected", reason }));
    }
    const half = calls.length >> 1;
    const first = await this.#runTogether(calls.slice(0, half));
    return [...first, ...(await this.#runTogether(calls.slice(half)))];
  }
}

function isWithdrawn({ options }: AtomicCall): boolean {
  return options.isWithdrawn?.() === true;
}

/** An `async` callback that awaits nothing counts as withdrawn until one microtask has passed. */
function callbacksEnded(): Promise<void> {
  return Promise.resolve();
}
