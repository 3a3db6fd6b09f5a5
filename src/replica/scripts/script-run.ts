// The host of one running script. It checks and runs the commands that the script calls, and
// records their effects. They run on tentative writes, which are rolled back afterward.
import { OverBudget } from "../write-memory/write-meter.ts";
import { limits } from "../../base/limits/limits.ts";
import type { MicrosecondClock } from "../../base/microsecond-clock.ts";
import type { DataCommand } from "../../commands/command.ts";
import { matchesArity } from "../../commands/arguments.ts";
import { BAD_DATABASE } from "../../commands/errors.ts";
import {
  decodeOperation,
  operationCommandId,
  operationDatabase,
} from "../../commands/internal/operation.ts";
import {
  usesUndeclaredKeys,
  readsAllKeys,
  visitSlots,
} from "../../commands/internal/operation-keys.ts";
import { packUndeclared } from "../../commands/internal/txn-format.ts";
import { Semantics, UPGRADE_REQUIRED } from "../../commands/semantics.ts";
import { CommandTable, dataCommands, visitKeys } from "../../commands/table.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { DATABASE_COUNT, type Keyspace } from "../../storage/keyspace.ts";
import { CORRUPT_VALUE_ERROR, isValueCorruption } from "../../storage/disk/value-log.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Random } from "../../platform/random.ts";
import { Args } from "../../resp/args.ts";
import { errorCodeOf, NOT_APPLIED_CODES } from "../../resp/error-replies.ts";
import { NullReplyWriter, type ReplyWriter } from "../../resp/reply-writer.ts";
import type { ScriptHost } from "../../lua/script-engine.ts";
import {
  type Effects,
  type EffectsPosition,
  type ScriptAbortReason,
  type ScriptProgress,
  effectsTooLargeError,
  type ScriptContexts,
} from "./effects.ts";
import type { MissingPermission, ScriptServices } from "./script-services.ts";
import { Trait, traitsOf } from "./command-traits.ts";
import { RespWriter } from "../../resp/writer.ts";

const commands: CommandTable<DataCommand> = new CommandTable(dataCommands);

const UNKNOWN = "ERR Unknown Redis command called from script";
const WRONG_COUNT = "ERR Wrong number of args calling Redis command from script";
const NOT_ALLOWED = "ERR This Redis command is not allowed from script";
/** Redis's error messages for missing permissions. */
const PERMISSION_ERRORS: Readonly<Record<MissingPermission, string>> = {
  command: "NOPERM The user executing the script can't run this command or subcommand",
  key:
    "NOPERM The user executing the script can't access at least one of the keys mentioned in " +
    "the command arguments",
  channel:
    "NOPERM The user executing the script can't publish to the channel mentioned in the command",
};
const READ_ONLY = "ERR Write commands are not allowed from read-only scripts.";
const TOO_LONG = "ERR the script was aborted and had no effect: it ran for longer than";
const KEYS_MIGRATING =
  "TRYAGAIN the script accesses undeclared keys that are being migrated to another shard; it " +
  "had no effect";
/** Only the script sees this error. It is about to be aborted and rerun with the missing keys. */
const NEEDS_MORE_KEYS = "ERR the script accesses keys in other shards";
const NEEDS_DISK =
  "TRYAGAIN the script needs values that are still being read from disk; it had no effect";
const TOO_MANY_MESSAGES = "ERR Error trying to publish: too many messages in one script";
/**
 * A script that calls a command at least once per this many ms is much faster on the event loop
 * than in a thread, so `callsMsMax` applies to it.
 */
const CALL_MS = 0.5;
/** The maximum number of clock checks per script, because a simulated clock stops while it runs. */
const CLOCK_CHECKS_MAX = 1_000_000;

const replayArgs = new Args();
const noReply = new NullReplyWriter();

/** The user, the permissions and the time limits of a script. */
export interface ScriptRunOptions {
  /** If empty, the script has all permissions. */
  readonly user: string;
  readonly isReadOnly: boolean;
  /** The script may write even if memory is full. */
  readonly ignoresFullMemory: boolean;
  /** An earlier command of the script's transaction has written. */
  readonly followsWrite: boolean;
  readonly limitMs: number;
  /**
   * The time limit if the script constantly calls commands. If 0, `limitMs` applies in that case
   * too.
   */
  readonly callsMsMax: number;
  /** If not null, the script is aborted immediately with this error. */
  readonly killed: string | null;
  /**
   * If it needs a key from disk, the script is aborted and rerun. Otherwise, the event loop blocks.
   */
  readonly yieldsForDisk: boolean;
  readonly onCall?: ReturnType<ScriptServices["observeScript"]>;
}

/** Writes the reply of an aborted script. */
export function replyAbort(reply: ReplyWriter, reason: ScriptAbortReason): void {
  if (typeof reason === "string") reply.error(reason);
  else reply.raw(typeof reason === "number" ? Uint8Array.of(reason) : packUndeclared(reason));
}

/** Why a script is aborted because of the disk, and the read after which it can run again. */
export interface DiskAbort {
  readonly end: string;
  readonly arrival: Promise<unknown> | null;
}

/**
 * Runs a command that may need data from the disk. If it stops halfway, this discards its
 * partial reply, and returns why its script must be aborted.
 */
export function runWithPages(
  pages: Keyspace["pages"],
  yieldsForDisk: boolean,
  reply: ReplyWriter,
  run: () => void,
): DiskAbort | null {
  const from = reply instanceof RespWriter ? reply.length : 0;
  let abort: DiskAbort;
  try {
    if (pages?.hasPages !== true) {
      run();
      return null;
    }
    const arrival = pages.attempt({ waits: yieldsForDisk, leavesMax: Infinity }, run);
    if (arrival === null) return null;
    abort = { end: NEEDS_DISK, arrival };
  } catch (error) {
    if (error instanceof OverBudget) abort = { end: error.message, arrival: null };
    else if (isValueCorruption(error)) abort = { end: CORRUPT_VALUE_ERROR, arrival: null };
    else throw error;
  }
  if (reply instanceof RespWriter) reply.length = from;
  return abort;
}

/**
 * Starts loading a command's values, and returns why its script must be aborted: they are corrupt,
 * or still being read. Returns null if they are in memory or will be read synchronously.
 */
export function diskAbortOf(
  keyspace: Keyspace,
  database: number,
  command: DataCommand,
  args: Args,
  yieldsForDisk: boolean,
): DiskAbort | null {
  if (!keyspace.hasColdValues) return null;
  const arrivals: Promise<void>[] = [];
  try {
    visitKeys(command.keys, args, (index) => {
      const arrival = keyspace.fetch(database, args.view, args.offset(index), args.length(index));
      if (arrival !== null) arrivals.push(arrival);
      return true;
    });
  } catch (error) {
    if (!isValueCorruption(error)) throw error;
    return { end: CORRUPT_VALUE_ERROR, arrival: null };
  }
  if (arrivals.length === 0 || !yieldsForDisk) return null;
  return { end: NEEDS_DISK, arrival: Promise.all(arrivals) };
}

/** The dependencies that all script runs share. */
export interface ScriptDependencies {
  readonly services: ScriptServices;
  readonly clock: Clock;
  readonly random: Random;
  readonly microseconds: MicrosecondClock;
}

export class ScriptRun implements ScriptHost {
  /**
   * Why the script was aborted and must have no effect. Null if it was not, even if it returned an
   * error.
   */
  abortReason: ScriptAbortReason | null;
  /** The script was aborted because it exceeded its time limit. */
  isTimedOut = false;
  /**
   * If the script was aborted to wait for keys from disk, this resolves when they are in memory.
   */
  diskRead: Promise<unknown> | null = null;
  /** The name of the last command that it called. Empty if there was none, or it was unknown. */
  lastCommand = "";
  /** The node rejected one of its writes, for example because memory is full. */
  hasRejectedWrite = false;
  readonly #services: ScriptServices;
  readonly #clock: Clock;
  readonly #microseconds: MicrosecondClock;
  /** The result of the script's first call to `TIME`, or 0 before that. */
  #usec = 0;
  readonly #random: Random;
  readonly #contexts: ScriptContexts;
  readonly #effects: Effects;
  readonly #options: ScriptRunOptions;
  readonly #startMs: number;
  #database: number;
  #clockChecks = 0;
  #calls = 0;
  readonly #from: EffectsPosition;
  /**
   * Lines for the server log. They are buffered, because the script may be aborted and run again.
   */
  readonly #lines: { readonly logLevel: number; readonly text: string }[] = [];

  constructor(
    { services, clock, random, microseconds }: ScriptDependencies,
    contexts: ScriptContexts,
    effects: Effects,
    options: ScriptRunOptions,
    database: number,
  ) {
    this.#services = services;
    this.#clock = clock;
    this.#microseconds = microseconds;
    this.#random = random;
    this.#contexts = contexts;
    this.#effects = effects;
    this.#options = options;
    this.#database = database;
    this.#startMs = clock.monotonicMs();
    this.abortReason = options.killed;
    this.#from = effects.position;
  }

  /** Whether the script has called a write command or published a message. */
  get hasEffects(): boolean {
    const { writes, messages } = this.#effects.position;
    return writes > this.#from.writes || messages > this.#from.messages;
  }

  /**
   * Returns the error of a script that is not rolled back. If its code would wrongly tell clients
   * that nothing was applied, it gets the code ERR, so that no client runs the script again.
   */
  errorForClient(error: string): string {
    const isMisleading =
      this.hasEffects &&
      NOT_APPLIED_CODES.has(errorCodeOf(error)) &&
      this.#contexts.writing.semantics >= Semantics.uniformChecks;
    return isMisleading ? `ERR ${error} (the script's earlier writes were applied)` : error;
  }

  /**
   * Saves the progress of a script in a thread, before its writes are rolled back at the end of a
   * time slice. If it has read keys that its cross-shard transaction did not fetch, it is aborted
   * instead, because the rollback loses that fact.
   */
  pause(progress: ScriptProgress): void {
    const { scratch } = this.#contexts;
    if (scratch?.usesUndeclared === true) this.abortReason ??= scratch.undeclared;
    else this.saveProgress(progress);
  }

  /** Saves what the script has done since the last call. */
  saveProgress(progress: ScriptProgress): void {
    this.#effects.saveTo(progress, this.#from);
    progress.database = this.#database;
    progress.usec = this.#usec;
    progress.lastCommand = this.lastCommand;
  }

  /** Replays the script's saved writes after the tentative writes were rolled back. */
  replay(progress: ScriptProgress): void {
    if (progress.database === null) return;
    this.#effects.restoreFrom(progress);
    this.#database = progress.database;
    this.#usec = progress.usec;
    this.lastCommand = progress.lastCommand;
    const { bytes, view, length } = progress.operations;
    const { writing: context, meter } = this.#contexts;
    if (meter !== null) meter.isEnforced = false;
    for (let at = 0; at < length; at += 4 + view.getUint32(at, true)) {
      decodeOperation(bytes, view, at + 4, replayArgs);
      context.database = operationDatabase(bytes, at + 4);
      context.work = 0;
      const command = commands.byId(operationCommandId(view, at + 4))!;
      if (meter === null) command.apply(context, replayArgs, noReply);
      else meter.run(command, context, replayArgs, noReply);
    }
    if (meter !== null) meter.isEnforced = true;
  }

  /** Writes the buffered lines to the server log. */
  flushLog(): void {
    for (const { logLevel, text } of this.#lines) this.#services.log(logLevel, text);
    this.#lines.length = 0;
  }

  call(args: Args, reply: ReplyWriter): void {
    this.#calls++;
    const abortReason = this.interruption();
    if (abortReason !== null) reply.error(abortReason);
    else {
      const command = commandOf(args);
      this.lastCommand = command?.name ?? "";
      if (command === null) this.#callOther(args, reply);
      else this.#callData(command, args, reply);
    }
  }

  mayRun(args: Args): boolean | null {
    const permission = this.#services.mayRun(this.#options.user, args);
    return permission === "unknownCommand" ? null : permission === "allowed";
  }

  hasExactIntegers(): boolean {
    return this.#contexts.writing.semantics >= Semantics.uniformChecks;
  }

  seed(): number {
    return this.#random.uint32();
  }

  log(logLevel: number, text: string): void {
    this.#lines.push({ logLevel, text });
  }

  clock(): number {
    return this.#clock.monotonicMs() / 1000;
  }

  interruption(): string | null {
    if (this.abortReason !== null)
      return typeof this.abortReason === "string" ? this.abortReason : NEEDS_MORE_KEYS;
    const tookMs = this.#clock.monotonicMs() - this.#startMs;
    const { limitMs, callsMsMax } = this.#options;
    const isTimedOut = tookMs > limitMs && tookMs > Math.min(callsMsMax, this.#calls * CALL_MS);
    if (isTimedOut || (callsMsMax === 0 && ++this.#clockChecks > CLOCK_CHECKS_MAX)) {
      this.isTimedOut = true;
      this.abortReason = `${TOO_LONG} ${limitMs} ms`;
    }
    if (this.#effects.bytes > limits.scriptEffectsBytesMax)
      this.abortReason ??= effectsTooLargeError();
    return this.abortReason;
  }

  #callData(command: DataCommand, args: Args, reply: ReplyWriter): void {
    const rejection = this.#rejectionOf(command, args) ?? this.#abortForDisk(command, args);
    const { pages } = this.#contexts.writing.keyspace;
    if (rejection === null) this.#options.onCall?.(command, args, this.#database);
    if (rejection !== null) reply.error(rejection);
    else if (pages !== null || this.#contexts.meter !== null)
      this.#callWithPages(pages, command, args, reply);
    else this.#effects.run(this.#contexts, command, this.#database, args, reply);
  }

  #callWithPages(
    pages: Keyspace["pages"],
    command: DataCommand,
    args: Args,
    reply: ReplyWriter,
  ): void {
    const found = runWithPages(pages, this.#options.yieldsForDisk, reply, () => {
      this.#effects.run(this.#contexts, command, this.#database, args, reply);
    });
    if (found === null) return;
    this.diskRead = found.arrival;
    reply.error((this.abortReason = found.end));
  }

  #rejectionOf(command: DataCommand, args: Args): string | null {
    const traits = traitsOf(command);
    const isWrite = (traits & Trait.writes) !== 0;
    if (!matchesArity(command.arity, args.count)) return WRONG_COUNT;
    if ((traits & Trait.isForbidden) !== 0) return NOT_ALLOWED;
    if ((command.semantics ?? 0) > this.#contexts.writing.semantics) return UPGRADE_REQUIRED;
    if (isWrite && this.#options.isReadOnly) return READ_ONLY;
    const missing = this.#missingPermission(args);
    if (missing !== null) return PERMISSION_ERRORS[missing];
    if (!this.#contexts.writing.keyspace.ownership.isAllWritable) {
      this.abortReason = this.#abortForKeys(command, args);
      if (this.abortReason !== null) return this.interruption();
    }
    if (!isWrite) return null;
    const growsMemory = (traits & Trait.growsMemory) !== 0;
    return this.#admitWrite(command, args, growsMemory && !this.#options.ignoresFullMemory);
  }

  /**
   * Returns the error if the node rejects a write. A script never stops between two writes for that
   * reason: it either runs to its end above the limit, as in Redis, or is aborted without effect.
   */
  #admitWrite({ memoryNeeded }: DataCommand, args: Args, growsMemory: boolean): string | null {
    const neededBytes = memoryNeeded?.bind(null, args);
    const rejection = this.#services.writeRejection(growsMemory, neededBytes);
    if (rejection === null) return null;
    const isFirstWrite = !this.hasEffects && !this.#options.followsWrite;
    if (isFirstWrite || injectedBugs.scriptStopsBetweenWrites) {
      this.hasRejectedWrite = true;
      return rejection;
    }
    if (this.#services.mayExceedLimit(neededBytes?.() ?? 0)) return null;
    return (this.abortReason = rejection);
  }

  /**
   * Aborts the script and returns the error if the command's values are corrupt or still on disk.
   */
  #abortForDisk(command: DataCommand, args: Args): string | null {
    const { keyspace } = this.#contexts.writing;
    const found = diskAbortOf(keyspace, this.#database, command, args, this.#options.yieldsForDisk);
    if (found === null) return null;
    this.diskRead = found.arrival;
    return (this.abortReason = found.end);
  }

  /**
   * Returns null if the command may run. If its keys are locked or in another shard, returns them,
   * so that the script can be rerun across shards, or an error if this shard owns all slots.
   */
  #abortForKeys(command: DataCommand, args: Args): ScriptAbortReason | null {
    const { ownership } = this.#contexts.writing.keyspace;
    const isHere = (slot: number): boolean => ownership.has(slot) && !ownership.isLocked(slot);
    const hasAll = ownership.count === SLOT_COUNT;
    const readsAll = readsAllKeys(command.id);
    if (readsAll && hasAll) return null;
    if (!usesUndeclaredKeys(command, args) && visitSlots(command, args, isHere)) return null;
    if (hasAll) return KEYS_MIGRATING;
    const keys: Uint8Array[] = [];
    visitKeys(command.keys, args, (index) => keys.push(Uint8Array.from(args.bytesAt(index))) > 0);
    return { keys, wantsAll: readsAll };
  }

  #missingPermission(args: Args): MissingPermission | null {
    const { user } = this.#options;
    return user === "" ? null : this.#services.missingPermission(user, args);
  }

  /** Runs a command that does not access keys but is allowed in scripts. */
  #callOther(args: Args, reply: ReplyWriter): void {
    const name = args.text(0).toLowerCase();
    if (name === "debug" && this.#services.debug(args, reply)) return;
    const serverCommand = KEYLESS_COMMANDS.has(name) ? null : this.#services.serverCommand(args);
    const arity = KEYLESS_COMMANDS.get(name) ?? serverCommand?.arity;
    if (arity === undefined) {
      reply.error(FORBIDDEN_COMMANDS.test(name) ? NOT_ALLOWED : UNKNOWN);
      return;
    }
    this.lastCommand = name;
    if (!matchesArity(arity, args.count)) {
      reply.error(WRONG_COUNT);
      return;
    }
    const missing = this.#missingPermission(args);
    if (missing !== null) reply.error(PERMISSION_ERRORS[missing]);
    else if (serverCommand !== null) serverCommand.run(args, reply);
    else if (name === "select") this.#select(Number(args.text(1)), reply);
    else if (name === "publish" || name === "spublish") this.#publish(name, args, reply);
    else if (name === "time") this.#replyTime(reply);
    else if (args.count > 1) reply.bulk(args.bytes, args.view, args.offset(1), args.length(1));
    else reply.simple("PONG");
  }

  #select(database: number, reply: ReplyWriter): void {
    if (!Number.isInteger(database) || database < 0 || database >= DATABASE_COUNT) {
      reply.error(BAD_DATABASE);
      return;
    }
    this.#database = database;
    reply.ok();
  }

  #publish(name: string, args: Args, reply: ReplyWriter): void {
    const { messages } = this.#effects;
    if (messages.length >= limits.scriptMessagesMax) {
      reply.error(TOO_MANY_MESSAGES);
      return;
    }
    const message = {
      isSharded: name === "spublish",
      channel: Uint8Array.from(args.bytesAt(1)),
      data: Uint8Array.from(args.bytesAt(2)),
    };
    const rejection = this.#services.messageRejection(message);
    if (rejection !== null) {
      reply.error(rejection);
      return;
    }
    this.#effects.addMessage(message);
    reply.integer(this.#services.countSubscribers(message));
  }

  /** Replies to `TIME` with the shard clock. The time stays the same for the whole script. */
  #replyTime(reply: ReplyWriter): void {
    this.#usec ||= this.#microseconds.at(this.#contexts.writing.nowMs, this.#startMs);
    reply.array(2);
    reply.bulkText(String(Math.floor(this.#usec / 1e6)));
    reply.bulkText(String(this.#usec % 1e6));
  }
}

/** The commands without keys that scripts may call, with their arity. */
const KEYLESS_COMMANDS: ReadonlyMap<string, number> = new Map([
  ["echo", 2],
  ["ping", -1],
  ["publish", 3],
  ["select", 2],
  ["spublish", 3],
  ["time", 1],
]);

/** The Redis commands that exist but are not allowed in scripts. */
const FORBIDDEN_COMMANDS: RegExp = new RegExp(
  "^(acl|auth|bgsave|client|cluster|command|config|debug|discard|eval(sha)?(_ro)?|exec|failover|" +
    "fcall(_ro)?|function|hello|info|latency|memory|monitor|multi|p?s?(un)?subscribe|quit|reset|" +
    "role|save|script|shutdown|slowlog|unwatch|wait|waitaof|watch|kv\\..*)$",
);

function commandOf(args: Args): DataCommand | null {
  const named = commands.lookup(args.bytes, args.offset(0), args.length(0));
  if (named !== undefined || args.count < 2) return named ?? null;
  const container = args.text(0).toLowerCase();
  const [offset, length] = [args.offset(1), args.length(1)];
  return commands.lookupSubcommand(container, args.bytes, offset, length) ?? null;
}
