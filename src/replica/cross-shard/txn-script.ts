// The host of a script in a cross-shard transaction.
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import {
  ScriptCalls,
  type ScriptDependencies,
  type ScriptRunOptions,
} from "../scripts/script-calls.ts";
import type { ScriptMessage } from "../scripts/script-services.ts";
import { runCommand, runLoggingMisses } from "./rules/run-command.ts";
import type { ClientCall } from "./sharded-data.ts";
import { RUN_STOPPED, type TxnRun } from "./txn-run.ts";

/**
 * A script stops after this many blind guesses, plus `GUESSES_PER_CALL` for each call before the
 * first. Guesses can keep a loop going forever, and a real loop still gets eight times as far in
 * each run.
 */
const EXCESS_GUESSES_MAX = 64;
const GUESSES_PER_CALL = 7;
/** The number of a sampled script's calls that the statistics of keys receive. */
const OBSERVED_CALLS_MAX = 1024;
/** Only the script sees this error. */
export const SCRIPT_STOPPED = "ERR the script will run again";

/** The inputs of a script that must be the same in each run. */
export interface ScriptInputs {
  readonly seed: number;
  readonly usec: number;
}

/** The effects of the operation that a script belongs to, other than its writes. */
export interface OperationEffects {
  readonly messages: ScriptMessage[];
  messageBytes: number;
  /** The size of the run's writes when the operation started. */
  readonly writtenBefore: number;
}

/**
 * Runs a client's command. An exception is an ordinary consequence of wrong guesses.
 *
 * @param isScripted As on one shard, only the writes of a scripted operation report their misses.
 */
export function runGuarded(run: TxnRun, call: ClientCall, isScripted: boolean): Uint8Array {
  const logsMisses = run.logsMisses && (!isScripted || call.command.flags.includes("write"));
  try {
    return logsMisses ? runLoggingMisses(run, call) : runCommand(run, call);
  } catch (error) {
    if (!run.isDoubtful) throw error;
    run.isIncomplete ||= run.failure === null;
    return RUN_STOPPED;
  }
}

export class TxnScript extends ScriptCalls {
  /** In a thread, a script can pause until its guesses are verified, instead of stopping. */
  isInThread = false;
  /** If true, a call is undone and repeated instead of being guessed. That needs a thread. */
  awaitsReplies = (): boolean => false;
  readonly #run: TxnRun;
  readonly #inputs: ScriptInputs;
  readonly #effects: OperationEffects;
  readonly #observed: ClientCall[] = [];
  #hasEffects = false;
  #excessGuesses = 0;
  #followsGuess = false;

  constructor(
    dependencies: ScriptDependencies,
    run: TxnRun,
    effects: OperationEffects,
    options: ScriptRunOptions & ScriptInputs,
    database: number,
  ) {
    super(dependencies, options, database);
    run.scannedPages = 0;
    this.#run = run;
    this.#inputs = options;
    this.#effects = effects;
  }

  get hasEffects(): boolean {
    return this.#hasEffects;
  }

  seed(): number {
    return this.#inputs.seed;
  }

  /** If each remote call ends a slice, it is cheaper to repeat writes only when they are needed. */
  replay(): void {
    if (!this.awaitsReplies()) this.#run.reopen();
  }

  pause(): void {}

  saveProgress(): void {}

  /** Reports what the script has done, once its run has committed. */
  onCommitted(): void {
    this.flushLog();
    for (const { command, args, database } of this.#observed)
      this.options.onCall!(command, args, database);
  }

  protected get semantics(): number {
    return this.#run.pinned.semantics;
  }

  protected get effectBytes(): number {
    return this.#run.writtenBytes - this.#effects.writtenBefore + this.#effects.messageBytes;
  }

  protected get messageCount(): number {
    return this.#effects.messages.length;
  }

  protected addMessage(message: ScriptMessage): void {
    this.#hasEffects = true;
    this.#effects.messages.push(message);
    this.#effects.messageBytes += message.channel.length + message.data.length;
  }

  protected timeUsec(): number {
    return this.#inputs.usec;
  }

  protected abortForKeys(): null {
    return null;
  }

  protected override writeRejection(
    growsMemory: boolean,
    neededBytes?: () => number,
  ): string | null {
    return (
      super.writeRejection(growsMemory, neededBytes) ?? (growsMemory ? this.#run.rejection : null)
    );
  }

  protected runData(command: DataCommand, args: Args, reply: ReplyWriter): void {
    const run = this.#run;
    const [savepoint, { draws, blindGuesses, callCount }] = [run.savepoint(), run];
    const call = { command, args, database: this.database, protocol: reply.protocol };
    const result = runGuarded(run, call, true);
    const isScan = command.id === CommandId.scan;
    const isBlind = run.blindGuesses > blindGuesses;
    this.#followsGuess ||= isBlind && !injectedBugs.guessedLoopRunsOn;
    if (isBlind) this.#excessGuesses++;
    else if (!this.#followsGuess) this.#excessGuesses -= GUESSES_PER_CALL;
    const isFutile =
      this.#excessGuesses > EXCESS_GUESSES_MAX || (isBlind && isScan && run.scannedPages > 0);
    const pauses = this.awaitsReplies()
      ? run.guessedShards.length > 0
      : isFutile && this.isInThread;
    if (pauses && !run.isStopped) {
      run.rollBackTo(savepoint);
      run.draws = draws;
      run.undoneFrom = callCount;
      this.#excessGuesses = -GUESSES_PER_CALL * callCount;
      this.#followsGuess = false;
      this.mustRepeatCall = true;
      return;
    }
    if (isScan) run.scannedPages++;
    this.#hasEffects ||= command.flags.includes("write");
    if (this.options.onCall && this.#observed.length < OBSERVED_CALLS_MAX)
      this.#observed.push({ ...call, args: args.copy() });
    run.isIncomplete ||= isFutile;
    if (run.isStopped) reply.error((this.abortReason = SCRIPT_STOPPED));
    else reply.raw(result);
  }
}
