// The options and the reply structure that XREAD and XREADGROUP share.
import type { Args } from "../../resp/args.ts";
import { NullReplyWriter, type ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { errorFor } from "../../old-data/commands/error-texts.ts";
import { TRIES_WITHOUT_CLAIM } from "../reworded-errors.ts";
import type { StreamCursor } from "./stream-cursor.ts";

/** Discards errors that the command reports later, when it runs. */
export const noReply: NullReplyWriter = new NullReplyWriter();

/** An exclusive upper bound for all times. */
const TIME_END = 2 ** 63;

/** The entries and bytes that remain of MAXCOUNT and MAXSIZE, across all streams of a read. */
export class ReadBudget {
  #entries: number = Infinity;
  #bytes: number = Infinity;
  #hasEntry = false;

  /** Removes the limits. */
  reset(): void {
    this.#entries = Infinity;
    this.#bytes = Infinity;
    this.#hasEntry = false;
  }

  get entries(): number {
    return this.#entries;
  }

  set entries(most: number) {
    this.#entries = most;
  }

  get bytes(): number {
    return this.#bytes;
  }

  set bytes(most: number) {
    this.#bytes = most;
  }

  get isLimited(): boolean {
    return this.#entries !== Infinity || this.#bytes !== Infinity;
  }

  /** Whether a limit is reached. The first entry is always allowed, regardless of its size. */
  get isSpent(): boolean {
    return this.#entries <= 0 || (this.#bytes <= 0 && this.#hasEntry);
  }

  /** Charges for the stream's current entry. Pass null for an entry that has been deleted. */
  charge(stream: Pick<StreamCursor, "replyBytes"> | null): void {
    this.#entries--;
    if (this.#bytes !== Infinity && stream !== null) this.#bytes -= stream.replyBytes;
    this.#hasEntry = true;
  }
}

/** The options that were parsed last. They are valid only within one command. */
export class ReadOptions {
  /** COUNT: the maximum number of entries per stream. */
  countMax: number = Infinity;
  /** The limits for all streams together. The command consumes them. */
  readonly budget: ReadBudget = new ReadBudget();
  /** The index of the group argument, or 0 without GROUP. The consumer is the next argument. */
  groupIndex = 0;
  noAcknowledge = false;
  /** CLAIM: the minimum idle time of the pending entries to claim, or -1 without CLAIM. */
  claimMs = -1;
  /** Entries delivered this often move to the key in argument `deadIndex` (0 without TRIES). */
  tries: number = Infinity;
  deadIndex = 0;
  readonly reasonIndex = 0;
  /** The BLOCK timeout. `Infinity` blocks indefinitely, and -1 does not block. */
  blockMs = -1;
  /** The index of the first key argument. The IDs follow the keys. */
  keysIndex = 0;
  streamCount = 0;
  /** MAXCOUNT as given. */
  #total: number = Infinity;

  /**
   * Parses the options. If they are invalid, replies with an error and returns false.
   *
   * @param context Selects the wording of errors for older Raft log entries (see
   *   error-texts.ts). XREADGROUP must pass it unless the reply is discarded.
   */
  parse(
    args: Args,
    forGroup: boolean,
    nowMs: number,
    reply: ReplyWriter,
    context?: CommandContext,
  ): boolean {
    this.countMax = Infinity;
    this.#total = Infinity;
    this.budget.reset();
    this.groupIndex = 0;
    this.noAcknowledge = false;
    this.claimMs = -1;
    this.tries = Infinity;
    this.deadIndex = 0;
    this.blockMs = -1;
    this.keysIndex = 0;
    for (let index = 1; index < args.count && this.keysIndex === 0; index++) {
      const rest = args.count - 1 - index;
      let error: string | undefined;
      if (rest > 0 && args.is(index, "BLOCK")) {
        error = this.#parseTimeout(integerArgument(args, ++index), nowMs);
      } else if (rest > 0 && args.is(index, "COUNT")) {
        error = this.#parseCount(integerArgument(args, ++index));
      } else if (rest > 0 && args.is(index, "MAXCOUNT")) {
        error = this.#parseMaxCount(integerArgument(args, ++index));
      } else if (rest > 0 && args.is(index, "MAXSIZE")) {
        error = this.#parseMaxSize(integerArgument(args, ++index));
      } else if (rest > 0 && args.is(index, "STREAMS")) {
        error = this.#parseStreams(args.count - index - 1, index + 1, forGroup);
      } else if (rest > 1 && args.is(index, "GROUP")) {
        if (!forGroup) error = onlyForGroup("GROUP");
        this.groupIndex = index + 1;
        index += 2;
      } else if (args.is(index, "NOACK")) {
        if (!forGroup) error = onlyForGroup("NOACK");
        this.noAcknowledge = true;
      } else if (rest > 0 && args.is(index, "CLAIM")) {
        error = forGroup ? this.#parseClaim(integerArgument(args, ++index)) : onlyForGroup("CLAIM");
      } else if (rest > 0 && forGroup && args.is(index, "TRIES")) {
        error = triesError(args, index, this.deadIndex);
        this.tries = integerArgument(args, index + 1);
        this.deadIndex = index += 3;
      } else {
        error = SYNTAX_ERROR;
      }
      if (error === undefined) continue;
      reply.error(error);
      return false;
    }
    return this.#isComplete(forGroup, reply, context);
  }

  #isComplete(forGroup: boolean, reply: ReplyWriter, context?: CommandContext): boolean {
    if (this.keysIndex === 0) reply.error(SYNTAX_ERROR);
    else if (forGroup && this.groupIndex === 0) {
      reply.error("ERR Missing GROUP option for XREADGROUP");
    } else if (this.countMax !== Infinity && this.#total < this.countMax) {
      reply.error("ERR MAXCOUNT must be greater than or equal to COUNT");
    } else if (this.deadIndex !== 0 && this.claimMs === -1) {
      reply.error(context ? errorFor(context, TRIES_WITHOUT_CLAIM) : TRIES_WITHOUT_CLAIM);
    } else return true;
    return false;
  }

  /** Implements `BlockingSpec.timeoutMs`. */
  waitMs(args: Args, forGroup: boolean): number {
    return this.parse(args, forGroup, 0, noReply) ? this.blockMs : -1;
  }

  /** Implements `BlockingSpec.keys`. */
  keysOf(args: Args, forGroup: boolean): { first: number; last: number } {
    this.parse(args, forGroup, 0, noReply);
    return { first: this.keysIndex, last: this.keysIndex + this.streamCount - 1 };
  }

  #parseTimeout(ms: number, nowMs: number): string | undefined {
    if (Number.isNaN(ms)) return "ERR timeout is not an integer or out of range";
    if (ms < 0) return "ERR timeout is negative";
    this.blockMs = ms === 0 ? Infinity : ms;
    return ms + nowMs >= TIME_END ? "ERR timeout is out of range" : undefined;
  }

  #parseClaim(ms: number): string | undefined {
    if (Number.isNaN(ms)) return "ERR min-idle-time is not an integer or out of range";
    this.claimMs = ms;
    return ms < 0 ? "ERR min-idle-time must be a positive integer" : undefined;
  }

  #parseCount(count: number): string | undefined {
    if (Number.isNaN(count)) return NOT_AN_INTEGER;
    this.countMax = count <= 0 ? Infinity : count;
    return undefined;
  }

  #parseMaxCount(count: number): string | undefined {
    if (Number.isNaN(count)) return NOT_AN_INTEGER;
    this.#total = count;
    this.budget.entries = count;
    return count <= 0 ? "ERR MAXCOUNT must be a positive integer" : undefined;
  }

  #parseMaxSize(bytes: number): string | undefined {
    if (Number.isNaN(bytes)) return NOT_AN_INTEGER;
    this.budget.bytes = bytes;
    return bytes <= 0 ? "ERR MAXSIZE must be a positive integer" : undefined;
  }

  #parseStreams(argCount: number, keysIndex: number, forGroup: boolean): string | undefined {
    if (argCount % 2 === 1) {
      const [name, symbol] = forGroup ? ["xreadgroup", ">"] : ["xread", "$"];
      return (
        `ERR Unbalanced '${name}' list of streams: for each stream key an ID or '${symbol}' ` +
        `must be specified.`
      );
    }
    this.keysIndex = keysIndex;
    this.streamCount = argCount / 2;
    return undefined;
  }
}

/**
 * Validates `TRIES n DEADLETTER key` at argument `at`, and returns an error if it is invalid.
 *
 * @param deadIndex The index of the key of an earlier TRIES option, or 0.
 */
export function triesError(args: Args, at: number, deadIndex: number): string | undefined {
  if (deadIndex !== 0 || at + 3 >= args.count || !args.is(at + 2, "DEADLETTER")) {
    return "ERR syntax error, expected TRIES n DEADLETTER key, once";
  }
  return integerArgument(args, at + 1) >= 1 ? undefined : "ERR TRIES must be a positive integer";
}

/** Returns the index of XREADGROUP's dead-letter key or 0, for `KeySpecification.storeAt`. */
export function deadLettersAt(args: Args, from: number): number {
  for (let at = from - 1; at < args.count - 1 && !args.is(at, "STREAMS"); at++) {
    if (args.is(at, "DEADLETTER")) return at + 1;
    // NOACK has no value, GROUP has two, and all other options have one.
    if (!args.is(at, "NOACK")) at += args.is(at, "GROUP") ? 2 : 1;
  }
  return 0;
}

function onlyForGroup(option: string): string {
  return `ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`;
}

/** Starts a reply with the entries of `count` streams. */
export function beginStreams(count: number, reply: ReplyWriter): void {
  if (reply.protocol === 2) reply.array(count);
  else reply.map(count);
}

/** Starts the reply for the stream whose key is in argument `index`. */
export function beginStream(args: Args, index: number, reply: ReplyWriter): void {
  if (reply.protocol === 2) reply.array(2);
  reply.bulk(args.bytes, args.view, args.offset(index), args.length(index));
}

/** Replies with `count` entries, starting at the stream's cursor. */
export function replyEntries(stream: StreamCursor, count: number, reply: ReplyWriter): void {
  reply.array(count);
  for (let left = count; left > 0; left--) {
    stream.replyEntry(reply);
    stream.value.next();
  }
}
