// One entry while it is run on a working set: each operation, with what it becomes in the log.
import { limits } from "../../base/limits/limits.ts";
import { appliedCommands } from "../../commands/log/applied-commands.ts";
import { CommandId } from "../../commands/ids.ts";
import { readBorrowed, refusalOfBorrowed } from "../../commands/log/borrow.ts";
import { isAnswered } from "../../commands/log/once.ts";
import {
  decodeOperation,
  encodeOperation,
  encodeWithOrigin,
  hasOrigin,
  OperationBuffer,
  operationCommandId,
  operationDatabase,
  operationLength,
  type OperationOrigin,
  readOrigin,
} from "../../commands/log/operation.ts";
import { ScriptFlag } from "../../commands/log/script.ts";
import { FIRST_STEP } from "../../commands/log/steps.ts";
import { hasChanged } from "../../commands/log/transaction.ts";
import { copyBytes, viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import type { Random } from "../../platform/random.ts";
import { Args } from "../../resp/args.ts";
import { NullReply } from "../../resp/reply.ts";
import type { RespWriter } from "../../resp/writer.ts";
import type { FunctionEngine } from "../../scripts/script-engine.ts";
import type { Applier } from "../apply/applier.ts";
import { ENTRY_HEADER_BYTES } from "../apply/entry-header.ts";
import { originOfBorrowed, runBorrowed, timeBroughtBy } from "./borrowed-script.ts";
import { type Effects, tooMuch } from "./effects.ts";
import { type EndedScript, replyEnd, type ScriptEnd, ScriptRun } from "./script-run.ts";
import type { ScriptRunner, WorkingContexts } from "./script-runner.ts";
import type { ScriptMessage } from "./script-services.ts";
import { LoanStatus } from "../../commands/log/loan-format.ts";

/** An operation of the batch. */
export interface WorkingOperation {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly at: number;
  readonly length: number;
  /** Of the reply. */
  readonly protocol: number;
}

/** How the scripts of an entry run. */
export interface WorkingRules {
  readonly engine: FunctionEngine;
  /** How long one may take. */
  readonly limitMs: number;
  /** How long one may take that calls commands all the time. */
  readonly callsMsMax: number;
  /** Seeds of what scripts write. */
  readonly random: Random;
  /** Why the script that comes first is to end; null: it runs. */
  readonly killed: string | null;
}

/** Scripts of one connection take about so long together, unless one alone takes longer. */
const PIPELINE_MS_MAX = 20;
/** Where the protocol stands in the stamp of a write that runs once. */
const STAMP_PROTOCOL_AT = 24;
/** Argument of `scriptCommand` that is the first key. */
const KEYS_FROM = 5;
const nothing = new NullReply();

export class WorkingEntry {
  /** Published by scripts that will have happened. */
  readonly messages: ScriptMessage[] = [];
  readonly #runner: ScriptRunner;
  readonly #rules: WorkingRules;
  #contexts: WorkingContexts;
  readonly #applier: Applier;
  /** Retried operations that this entry has already. */
  readonly #seen = new Set<string>();
  /** By session: what these have said to be answered; it runs no more. */
  readonly #acknowledged = new Map<number, number>();
  readonly #args: Args;
  readonly #reply: RespWriter;
  readonly #effects: Effects;
  readonly #done: OperationBuffer;
  /** The latest time that operations have brought from other shards. */
  reachedMs = 0;
  /** A script was ended because of the time that it took. */
  isLate = false;
  /** Why the script that runs must leave no trace. */
  #ended: ScriptEnd | null = null;
  /** Of a pipeline: scripts that ran before the present one, and how many may run. */
  #before = 0;
  #pipelineMax = Infinity;

  constructor(
    runner: ScriptRunner,
    rules: WorkingRules,
    contexts: WorkingContexts,
    applier: Applier,
  ) {
    this.#runner = runner;
    this.#rules = rules;
    this.#contexts = contexts;
    this.#applier = applier;
    this.#args = runner.desk.args;
    this.#reply = runner.desk.reply;
    this.#effects = runner.desk.effects;
    this.#done = runner.desk.done;
  }

  /** An operation without scripts is logged as it is; scripts behind it see what it does. */
  runPlain(operation: WorkingOperation, into: OperationBuffer, isSeen: boolean): void {
    const { bytes, view, at, length } = operation;
    const to = into.reserve(length);
    copyBytes(bytes, view, at, into.bytes, into.view, to, length);
    into.length = to + length;
    if (isSeen) this.#applyPlain(operation);
  }

  /** Runs what an entry that is under way will do; false: not all of it, since that takes long. */
  runAhead(data: Uint8Array, operations: number, untilMs: number): boolean {
    const view = viewOf(data);
    const { writing } = this.#contexts;
    const { keyspace } = this.#applier;
    let at = ENTRY_HEADER_BYTES;
    for (let place = 0; place < operations; place++) {
      if (this.#runner.clock.monotonicMs() > untilMs) return false;
      const length = operationLength(view, at);
      keyspace.writePosition = writing.position;
      this.#applyPlain({ bytes: data, view, at, length, protocol: 2 });
      writing.position++;
      at += length;
    }
    return true;
  }

  #applyPlain(operation: WorkingOperation): void {
    if (!this.#isNew(this.#originOf(operation))) return;
    const { bytes, view, at } = operation;
    const { writing } = this.#contexts;
    const args = this.#args;
    decodeOperation(bytes, view, at, args);
    writing.database = operationDatabase(bytes, at);
    writing.work = 0;
    const id = operationCommandId(view, at);
    if (id === CommandId.borrow && !this.#isNew(originOfBorrowed(args))) return;
    this.#reachTime(timeBroughtBy(id, args));
    appliedCommands.byId(id)!.apply(writing, args, nothing);
  }

  /** What follows will run at this time or later. */
  #reachTime(timeMs: number): void {
    const { writing, reading } = this.#contexts;
    if (timeMs <= writing.nowMs) return;
    this.reachedMs = timeMs;
    writing.nowMs = reading.nowMs = this.#applier.keyspace.nowMs = timeMs;
  }

  /**
   * Runs an operation with scripts, and adds what it has done.
   *
   * @param place Its place in the batch, for `ended`.
   * @returns False when a script was ended after it had written: the entry is void.
   */
  runScripted(
    operation: WorkingOperation,
    into: OperationBuffer,
    place: number,
    ended: Map<number, EndedScript>,
  ): boolean {
    const { bytes, view, at } = operation;
    const origin = this.#originOf(operation);
    const { random } = this.#rules;
    const effects = this.#effects;
    effects.begin(random.uint32(), random.uint32());
    this.#done.recycle();
    const done = origin === null ? into : this.#done;
    const known = ended.get(place);
    const refusal = known === undefined || known.before > 0 ? null : known.end;
    this.#before = 0;
    this.#pipelineMax = known?.before || Infinity;
    if (!this.#isNew(origin)) effects.encode(done, this.#reply);
    else {
      const args = this.#args;
      decodeOperation(bytes, view, at, args);
      const database = operationDatabase(bytes, at);
      const protocol = origin?.protocol ?? operation.protocol;
      const id = operationCommandId(view, at);
      this.#ended = refusal;
      this.#contexts.writing.withSeeds(effects.seed1, effects.seed2, () => {
        if (id === CommandId.scriptedBorrow) this.#runBorrowed(args, effects, done);
        else if (id === CommandId.scriptedOnce) this.#runOnce(args, database, effects, done);
        else this.#runInto(id, args, database, protocol, effects, done);
      });
      if (this.#ended !== null && refusal === null) {
        ended.set(place, { end: this.#ended, before: this.#before });
        // Alone it may take its time.
        if (this.#before > 0) this.isLate = false;
        if (!effects.isEmpty || id === CommandId.scriptedBorrow || this.#before > 0) return false;
      }
      if (effects.messages.length > 0) this.messages.push(...effects.messages);
    }
    if (origin !== null) encodeWithOrigin(into, done.bytes, done.view, 0, done.length, origin);
    return true;
  }

  /** Runs a script or a transaction, and adds one operation that does the same. */
  #runInto(
    id: number,
    args: Args,
    database: number,
    protocol: number,
    effects: Effects,
    done: OperationBuffer,
  ): boolean {
    const reply = this.#reply;
    reply.protocol = protocol;
    const isPipeline = id === CommandId.scriptPipeline;
    let happens = true;
    let replies: Uint8Array[] = [];
    // Of what was ended nothing happens, not even the other steps of its transaction.
    if (this.#ended !== null) replyEnd(reply, this.#ended);
    else if (id === CommandId.scriptedExec) happens = this.#runSteps(args, effects);
    else if (isPipeline) replies = this.#runPipeline(args, effects);
    else this.#runScript(args, database, effects);
    const isTooMuch =
      reply.overflowed || reply.length + effects.bytes > limits.scriptEffectsBytesMax;
    if (isTooMuch) this.#ended ??= tooMuch();
    if (this.#ended !== null) {
      reply.take();
      replyEnd(reply, this.#ended);
      effects.unsay();
      replies = [];
    }
    if (isPipeline) {
      if (replies.length === 0) replies = [reply.take()];
      reply.array(replies.length);
      for (const each of replies) reply.bulk(each, viewOf(each), 0, each.length);
    }
    effects.encode(done, reply);
    return happens;
  }

  /** Scripts on keys of several shards; one that was ended does nothing but say so. */
  #runBorrowed(borrowed: Args, effects: Effects, done: OperationBuffer): void {
    // Slots that are on their way here may have come when this is applied: it must not look now.
    this.#ended ??= refusalOfBorrowed(this.#contexts.writing, readBorrowed(borrowed));
    // One that has come before only answers.
    if (this.#isNew(originOfBorrowed(borrowed))) {
      this.#reachTime(timeBroughtBy(CommandId.borrow, borrowed));
    } else this.#ended ??= LoanStatus.over;
    const refusal = this.#ended;
    const outer = this.#contexts;
    const strays = runBorrowed(outer, borrowed, effects, done, (inner, into) => {
      const { id, args, database, protocol, contexts } = inner;
      this.#contexts = contexts;
      try {
        if (this.#ended !== null) {
          replyEnd(this.#reply, this.#ended);
          effects.encode(into, this.#reply);
        } else if (id === CommandId.scriptedOnce) this.#runOnce(args, database, effects, into);
        else this.#runInto(id, args, database, protocol, effects, into);
        return this.#ended === refusal;
      } finally {
        this.#contexts = outer;
      }
    });
    this.#ended ??= strays;
  }

  /** A write with a token: its script runs unless the token is known. */
  #runOnce(args: Args, database: number, effects: Effects, done: OperationBuffer): void {
    const [name, stamp] = [args.look(1), args.look(2)];
    const inner = new Args();
    const at = args.offset(3);
    decodeOperation(args.bytes, args.view, at, inner);
    const operation = new OperationBuffer(1024);
    if (isAnswered(this.#contexts.writing, args, stamp)) {
      effects.encode(operation, this.#reply);
    } else {
      const id = operationCommandId(args.view, at);
      const protocol = stamp[STAMP_PROTOCOL_AT]!;
      const happens = this.#runInto(id, inner, database, protocol, effects, operation);
      // A watched key had changed, or the script was ended: it may be tried again.
      if (!happens || this.#ended !== null) {
        const to = done.reserve(operation.length);
        operation.bytes.copy(done.bytes, to, 0, operation.length);
        done.length = to + operation.length;
        return;
      }
    }
    const once = Buffer.concat([name, stamp, operation.part()]);
    const made = new Args();
    made.setMemory(once, new DataView(once.buffer, once.byteOffset, once.length));
    made.count = 4;
    made.offsets.set([0, 0, name.length, name.length + stamp.length]);
    made.lengths.set([0, name.length, stamp.length, operation.length]);
    encodeOperation(done, CommandId.stampedOnce, database, 0, made);
  }

  /** The steps of a transaction; false when a watched key has changed. */
  #runSteps(args: Args, effects: Effects): boolean {
    const reply = this.#reply;
    const { writing, reading } = this.#contexts;
    if (hasChanged(writing, args)) {
      reply.nilArray();
      return false;
    }
    reply.array(args.count - FIRST_STEP);
    const step = new Args();
    for (let index = FIRST_STEP; index < args.count; index++) {
      const at = args.offset(index);
      decodeOperation(args.bytes, args.view, at, step);
      const database = operationDatabase(args.bytes, at);
      const id = operationCommandId(args.view, at);
      if (id === CommandId.script) {
        this.#runScript(step, database, effects);
        continue;
      }
      const command = appliedCommands.byId(id);
      invariant(command !== undefined, "a transaction holds commands of this release");
      const isWrite = command.flags.includes("write");
      const context = isWrite ? writing : reading;
      context.database = database;
      context.work = 0;
      if (isWrite) effects.add(id, database, step);
      command.apply(context, step, reply);
    }
    return true;
  }

  /** Runs as many scripts as there is time for; returns their replies. */
  #runPipeline(args: Args, effects: Effects): Uint8Array[] {
    const { clock } = this.#runner;
    const untilMs = clock.monotonicMs() + PIPELINE_MS_MAX;
    // What takes long runs alone.
    const countMax = this.#rules.limitMs === Infinity ? 1 : this.#pipelineMax;
    const replies: Uint8Array[] = [];
    const step = new Args();
    let bytes = 0;
    for (let index = 1; index < args.count && replies.length < countMax; index++) {
      const isLong =
        clock.monotonicMs() > untilMs || bytes + effects.bytes > limits.scriptedEntryBytesMax;
      if (index > 1 && isLong) break;
      this.#before = replies.length;
      const at = args.offset(index);
      decodeOperation(args.bytes, args.view, at, step);
      this.#runScript(step, operationDatabase(args.bytes, at), effects);
      if (this.#reply.overflowed) this.#ended ??= tooMuch();
      if (this.#ended !== null) break;
      const reply = this.#reply.take();
      bytes += reply.length;
      replies.push(reply);
    }
    return replies;
  }

  /** Arguments: see `scriptCommand`. */
  #runScript(args: Args, database: number, effects: Effects): void {
    if (this.#ended !== null) return;
    const { engine, limitMs, callsMsMax, killed } = this.#rules;
    const kind = args.text(2);
    const [flags = "", name = ""] = kind.split(":");
    const rights = {
      user: args.text(1),
      isReadOnly: flags.includes(ScriptFlag.onlyReads),
      ignoresFullMemory: flags.includes(ScriptFlag.ignoresFullMemory),
      limitMs,
      callsMsMax,
      killed,
    };
    const run = new ScriptRun(this.#runner, this.#contexts, effects, rights, database);
    const source = args.look(3);
    const [words, keysFrom, argumentsFrom] = [args, KEYS_FROM, KEYS_FROM + Number(args.text(4))];
    if (name === "") {
      engine.run({ source, words, keysFrom, argumentsFrom }, run, this.#reply);
    } else {
      const library = this.#runner.libraryOf(engine, source);
      if (typeof library === "string") this.#reply.error(library);
      else {
        const call = { library, name, words, keysFrom, argumentsFrom };
        engine.runFunction(call, run, this.#reply);
      }
    }
    this.#ended = run.ended;
    // One that took too long may run again elsewhere, and says it then.
    if (run.isLate) this.isLate = true;
    else run.tell();
  }

  #originOf({ bytes, view, at }: WorkingOperation): OperationOrigin | null {
    if (!hasOrigin(bytes, at)) return null;
    const origin = { session: 0, sequence: 0, acknowledged: 0, protocol: 2 };
    readOrigin(bytes, view, at, origin);
    return origin;
  }

  /** Whether an operation will run when the entry is applied: one that came before only answers. */
  #isNew(origin: OperationOrigin | null): boolean {
    if (origin === null) return true;
    const name = `${origin.session}/${origin.sequence}`;
    const below = Math.max(origin.acknowledged, this.#acknowledged.get(origin.session) ?? 0);
    this.#acknowledged.set(origin.session, below);
    if (this.#seen.has(name) || origin.sequence < below) return false;
    this.#seen.add(name);
    return this.#applier.sessions.isNew(origin.session, origin.sequence);
  }
}
