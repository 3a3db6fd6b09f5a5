// Interprets one client operation within a run of a cross-shard transaction: a command, a script
// or a transaction, with or without an idempotency token.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import {
  findTokenCommand,
  REPLY_NOT_STORED,
  rolledBackStamp,
  slotsToCheck,
  storeTokenCommand,
} from "../../commands/internal/once.ts";
import { operationDatabase } from "../../commands/internal/operation.ts";
import {
  isScripted,
  scriptCommand,
  ScriptFlag,
  unscripted,
} from "../../commands/internal/script.ts";
import { FIRST_STEP } from "../../commands/internal/steps.ts";
import {
  execCommand,
  hasScriptStep,
  visitWatched,
  WATCH_HEADER_BYTES,
} from "../../commands/internal/transaction.ts";
import { TOO_MUCH_WORK } from "../../commands/reworded-errors.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { RespWriter } from "../../resp/writer.ts";
import { deliverableBytesOf } from "../write-memory/reply-estimate.ts";
import {
  type AtomicFailure,
  commandCulprit,
  examineReply,
  replyRollback,
  scriptCulprit,
  takeError,
} from "../scripts/atomic-failure.ts";
import { effectsTooLargeError } from "../scripts/effects.ts";
import type { ScriptMessage } from "../scripts/script-services.ts";
import type { ShardCall } from "./call-graph.ts";
import { replicateAcrossShards } from "./replicated-changes.ts";
import { type ClientCall, decodeCall } from "./sharded-data.ts";
import type { TxnRun } from "./txn-run.ts";
import { type OperationEffects, runGuarded, SCRIPT_STOPPED, type TxnScript } from "./txn-script.ts";
import type { Pausable, TxnScripts } from "./txn-scripts.ts";

/** The reply of an EXEC without commands whose watched keys are unchanged. */
const UNCHANGED = Buffer.from("*0\r\n");

/** An encoded operation with the RESP version of its client. */
export interface TxnOperation {
  readonly bytes: Uint8Array;
  /** The arguments of a script in a batch, whose bytes may lack the source. */
  readonly script?: Args | undefined;
  readonly protocol: number;
  /** See `TxnRequest.writers`. */
  readonly writers?: readonly number[] | undefined;
  /** Whether the operation runs again by itself if it is aborted. */
  readonly isBatched?: boolean;
}

export class OperationRun implements OperationEffects {
  readonly messages: ScriptMessage[] = [];
  messageBytes = 0;
  readonly writtenBefore: number;
  readonly scripts: TxnScript[] = [];
  /** The reads outside of scripts, whose hits and misses are reported. */
  readonly reads: ShardCall[] = [];
  /** The error with which the operation was aborted, or null. See also `TxnRun.failure`. */
  abortError: string | null = null;
  hasToken = false;
  readonly #run: TxnRun;
  readonly #scripts: TxnScripts;
  readonly #savepoint: number;
  readonly #reply: RespWriter;
  /** False if the operation may be sent again with the same idempotency token. */
  #usesUpToken = true;
  #isAtomic = false;
  #isScripted = false;
  #isBatched = false;
  #failure: AtomicFailure | null = null;
  /** In a transaction, the number of commands that have started. */
  #steps = 0;
  /**
   * In a transaction without scripts, the work so far, and the commands that exceeded its limit.
   */
  #sharesWorkLimit = false;
  #work = 0;
  readonly #excessive = new Set<DataCommand>();
  #writers: readonly number[] = [];

  /** @param reply The operations of a run use it one after another. */
  constructor(run: TxnRun, scripts: TxnScripts, reply: RespWriter) {
    this.#run = run;
    this.#scripts = scripts;
    this.#reply = reply;
    this.#savepoint = run.savepoint();
    this.writtenBefore = run.writtenBytes;
  }

  /** Whether it has written or published. It is valid until the next operation starts. */
  get hasEffects(): boolean {
    return this.#run.savepoint() > this.#savepoint || this.messages.length > 0;
  }

  get isAborted(): boolean {
    return this.abortError !== null || this.#run.isStopped;
  }

  /** Returns the reply. If the operation is aborted, it has no effects and the reply is invalid. */
  *run(operation: TxnOperation): Pausable<Uint8Array> {
    const { bytes, script, protocol, writers = [], isBatched = false } = operation;
    this.#isBatched = isBatched;
    this.#writers = writers;
    this.#run.writer = writers[0] ?? 0;
    this.#reply.reset(protocol);
    const call =
      script === undefined
        ? this.#decode(bytes)
        : { command: scriptCommand, args: script, database: operationDatabase(bytes, 0), protocol };
    this.#isScripted = isScripted(call.command.id);
    this.hasToken = unscripted(call.command.id) === CommandId.stampedOnce;
    const reply = yield* this.hasToken ? this.#runOnce(call.args) : this.#runWhole(call);
    if (this.isAborted) this.#dropEffects();
    return reply;
  }

  #decode(bytes: Uint8Array): ClientCall {
    return decodeCall(bytes, this.#reply.protocol);
  }

  #dropEffects(): void {
    this.#run.rollBackTo(this.#savepoint);
    this.messages.length = 0;
  }

  *#runOnce(args: Args): Pausable<Uint8Array> {
    const [name, stamp] = [args.bytesAt(1), args.bytesAt(2)];
    const stored = this.#callToken(findTokenCommand, [name, stamp]).find(
      ({ length }) => length > 0,
    );
    if (stored !== undefined) return stored;
    const reply = yield* this.#runWhole(this.#decode(args.bytesAt(3)));
    if (this.isAborted || !this.#usesUpToken || injectedBugs.txnTokenNotStored) return reply;
    const kept = reply.length > limits.tokenReplyBytesMax ? REPLY_NOT_STORED : reply;
    this.#callToken(storeTokenCommand, [
      name,
      this.#failure === null ? stamp : rolledBackStamp(stamp),
      kept,
    ]);
    return reply;
  }

  /** A token belongs to the slot in its stamp. Without a single slot, it can be in any shard. */
  #callToken(command: DataCommand, parts: readonly Uint8Array[]): Uint8Array[] {
    const run = this.#run;
    const slots = slotsToCheck(parts[1]!);
    const call = { command, args: argsOfParts(parts), database: 0, protocol: this.#reply.protocol };
    if (slots !== null) return slots.map((slot) => run.callSlots([slot], call));
    return run.allShards().map((shard) => run.callShard(shard, call));
  }

  *#runWhole(call: ClientCall): Pausable<Uint8Array> {
    const reply = this.#reply;
    this.#isAtomic = call.command.id === CommandId.atomicExec;
    if (unscripted(call.command.id) === CommandId.exec) yield* this.#runTransaction(call.args);
    else if (call.command.id === CommandId.script) yield* this.#runScript(call);
    else if (call.command.id === CommandId.follow)
      reply.raw(replicateAcrossShards(this.#run, call.args));
    else this.#runCommand(call);
    if (this.#failure !== null) {
      this.#dropEffects();
      replyRollback(reply, this.#failure);
    }
    const writtenBytes = this.#run.writtenBytes - this.writtenBefore;
    const bytes = reply.length + writtenBytes + this.messageBytes;
    // The elements that a write has removed would be lost with its reply.
    const isLost = writtenBytes > 0 && reply.length > deliverableBytesOf(this.#run);
    if (this.scripts.length > 0 && (reply.overflowed || bytes > limits.scriptEffectsBytesMax))
      this.abortError ??= effectsTooLargeError();
    else if (reply.overflowed || isLost) this.#run.failure ??= { kind: "longReplies" };
    return reply.take();
  }

  *#runTransaction(args: Args): Pausable<void> {
    if (this.#hasWatchedChange(args)) {
      this.#usesUpToken = false;
      this.#reply.nilArray();
      return;
    }
    this.#sharesWorkLimit = !hasScriptStep(args);
    this.#reply.array(args.count - FIRST_STEP);
    let replyFrom = 0;
    for (let index = FIRST_STEP; index < args.count; index++) {
      if (this.isAborted || this.#failure !== null || this.#reply.overflowed) return;
      const call = this.#decode(args.bytesAt(index));
      this.#run.writer = this.#writers[this.#steps] ?? this.#run.writer;
      this.#steps++;
      if (call.command.id === CommandId.expect) {
        this.#failure = examineReply(this.#reply, replyFrom, call.args, this.#steps);
        continue;
      }
      replyFrom = this.#reply.length;
      if (call.command.id === CommandId.script) yield* this.#runScript(call);
      else this.#runCommand(call);
    }
  }

  /** Compares each watched key at its owner, after the writes of the group's earlier requests. */
  #hasWatchedChange(args: Args): boolean {
    let hasChanged = false as boolean;
    visitWatched(args, (at, length) => {
      const list = argsOfParts([args.bytes.subarray(at - WATCH_HEADER_BYTES, at + length)]);
      const reply = this.#run.call({ command: execCommand, args: list, database: 0, protocol: 2 });
      hasChanged ||= !UNCHANGED.equals(reply);
      return true;
    });
    return hasChanged && !injectedBugs.txnIgnoresWatch;
  }

  #runCommand(call: ClientCall): void {
    const [run, reply] = [this.#run, this.#reply];
    if (run.rejection !== null && call.command.flags.includes("denyoom")) {
      this.abortError = run.rejection;
      return;
    }
    const from = reply.length;
    run.reportedReads = this.reads;
    reply.raw(
      this.#sharesWorkLimit
        ? this.#runWithinWorkLimit(call)
        : runGuarded(run, call, this.#isScripted),
    );
    run.reportedReads = null;
    const error = this.#isAtomic ? takeError(reply, from) : null;
    if (error !== null)
      this.#failure = { error, culprit: commandCulprit(call.command), position: this.#steps };
  }

  /** Rejects the commands that exceed the work limit of their transaction, as one shard does. */
  #runWithinWorkLimit(call: ClientCall): Uint8Array {
    const run = this.#run;
    const [savepoint, workBefore] = [run.savepoint(), run.work];
    if (!this.#excessive.has(call.command)) {
      const reply = runGuarded(run, call, this.#isScripted);
      this.#work += run.work - workBefore;
      if (run.work === workBefore || this.#work <= run.pinned.workMax) return reply;
      this.#excessive.add(call.command);
      run.rollBackTo(savepoint);
    }
    return Buffer.from(`-${TOO_MUCH_WORK}\r\n`);
  }

  *#runScript(call: ClientCall): Pausable<void> {
    const reply = this.#reply;
    const from = reply.length;
    const followsWrite = this.#run.savepoint() > this.#savepoint;
    const script = yield* this.#scripts.run(this.#run, this, call, followsWrite, reply);
    this.scripts.push(script);
    if (typeof script.abortReason === "string") this.abortError = script.abortReason;
    // The node that lacks memory or disk space may have none of this script's keys.
    if (script.hasRejectedWrite && this.#isBatched) this.abortError ??= SCRIPT_STOPPED;
    const error = this.isAborted ? null : takeError(reply, from);
    if (error === null) return;
    // Like a rejected command, a rejected script does not use up its idempotency token.
    if (this.#steps === 0 && script.hasRejectedWrite && !script.hasEffects)
      this.#usesUpToken = false;
    const [flags = ""] = call.args.text(2).split(":");
    if (this.#isAtomic || flags.includes(ScriptFlag.isAtomic))
      this.#failure = { error, culprit: scriptCulprit(script.lastCommand), position: this.#steps };
    else reply.raw(script.errorReply(error, this.#steps > 0));
  }
}
