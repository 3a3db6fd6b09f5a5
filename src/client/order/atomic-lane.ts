// Runs a wave of atomic batches, and of transactions without reads, as one transaction. If that is
// rejected or rolled back, it runs the halves of the wave, so an error reaches only its own call.
import type { ReplyOrError } from "../../resp/values.ts";
import type { Command, DatabaseLink } from "../link.ts";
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

/** The most commands of unrelated calls that share a transaction. */
const JOINED_COMMANDS_MAX = 256;
const WITHDRAWN: Outcome = { status: "fulfilled", value: null };

/** The lane of the calls that have the same option `once`. */
export class AtomicLane implements Lane {
  /** Unrelated keys would turn cheap transactions into one across shards. */
  readonly joinsUnrelated = false;
  readonly #link: DatabaseLink;
  readonly #batches: AtomicBatches;
  /** The calls that have started in this microtask. */
  #group: { calls: AtomicCall[]; size: number; outcomes: Promise<Outcome[] | null> } | null = null;

  constructor(link: DatabaseLink, batches: AtomicBatches) {
    this.#link = link;
    this.#batches = batches;
  }

  /**
   * Runs a call that waits for no other. With one shard, writes that start together try to share a
   * transaction, because each would otherwise need a connection and two round trips.
   */
  async start(call: AtomicCall): Promise<readonly ReplyOrError[] | null> {
    const { access, commands, options } = call;
    const mayJoin = access.isWrite && access.keys !== "all" && !options.steps?.size;
    if (!mayJoin || !this.#link.hasOneShard()) return this.#runAlone(call);
    if (this.#group === null || (this.#group.size += commands.length) > JOINED_COMMANDS_MAX) {
      const calls: AtomicCall[] = [];
      const outcomes = callbacksEnded().then(() => {
        this.#group = null;
        return calls.length > 1 && !calls.some(isWithdrawn) ? this.#tryTogether(calls) : null;
      });
      this.#group = { calls, size: commands.length, outcomes };
    }
    const at = this.#group.calls.push(call) - 1;
    const outcome = (await this.#group.outcomes)?.[at];
    if (outcome === undefined) return this.#runAlone(call);
    if (outcome.status === "rejected") throw outcome.reason;
    return outcome.value as readonly ReplyOrError[];
  }

  async run(calls: readonly AtomicCall[]): Promise<Outcome[]> {
    await callbacksEnded();
    const wanted = calls.filter((call) => !isWithdrawn(call));
    const outcomes = await this.#runTogether(wanted);
    const byCall = new Map(wanted.map((call, at) => [call, outcomes[at]!]));
    return calls.map((call) => byCall.get(call) ?? WITHDRAWN);
  }

  async #runAlone({ commands, options }: AtomicCall): Promise<readonly ReplyOrError[] | null> {
    await callbacksEnded();
    if (options.isWithdrawn?.() === true) return null;
    for (const step of options.steps?.values() ?? []) await step();
    return this.#batches.run(commands, options, options.isWithdrawn);
  }

  async #runTogether(calls: readonly AtomicCall[]): Promise<Outcome[]> {
    if (calls.length <= 1) return Promise.allSettled(calls.map((call) => this.#runAlone(call)));
    const outcomes = await this.#tryTogether(calls);
    if (outcomes !== null) return outcomes;
    const half = calls.length >> 1;
    return [...(await this.run(calls.slice(0, half))), ...(await this.run(calls.slice(half)))];
  }

  /** Returns null if nothing has run, because one of the calls has failed or was withdrawn. */
  async #tryTogether(calls: readonly AtomicCall[]): Promise<Outcome[] | null> {
    try {
      const steps = new Map<string, () => Promise<void>>();
      const all: Command[] = [];
      for (const { commands, options } of calls) {
        options.steps?.forEach((step, id) => steps.set(id, step));
        for (const command of commands) all.push(command);
      }
      for (const step of steps.values()) await step();
      const mode = { rollsBack: true, once: calls[0]!.options.once };
      const replies = await this.#batches.run(all, mode, () => calls.some(isWithdrawn));
      let end = 0;
      return (
        replies &&
        calls.map(({ commands: { length } }) => ({
          status: "fulfilled",
          value: replies.slice(end, (end += length)),
        }))
      );
    } catch (reason) {
      return isCausedByCommand(reason) ? null : calls.map(() => ({ status: "rejected", reason }));
    }
  }
}

function isWithdrawn({ options }: AtomicCall): boolean {
  return options.isWithdrawn?.() === true;
}

/** An `async` callback that awaits nothing counts as withdrawn until one microtask has passed. */
function callbacksEnded(): Promise<void> {
  return Promise.resolve();
}
