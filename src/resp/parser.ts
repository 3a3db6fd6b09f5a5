// Parses client requests, which are RESP arrays or inline commands. The arguments of an array are
// returned as byte ranges of the input buffer, without copying.
import type { Args } from "./args.ts";
import { limits } from "../base/limits/limits.ts";
import { parseInline } from "./inline.ts";
import { SkippedArguments } from "./skipped-arguments.ts";

/** The limits on one request of a client. */
export interface RequestLimits {
  /** The maximum number of arguments, including the command name. */
  readonly argumentsMax: number;
  /** The maximum size of one argument. */
  readonly argumentBytesMax: number;
  /** The maximum size of an inline command. */
  readonly inlineBytesMax: number;
  /** The maximum size of a whole request. */
  readonly requestBytesMax: number;
}

/** The limits for a client that has authenticated, or does not need to. */
export const defaultLimits: RequestLimits = {
  argumentsMax: limits.argumentsMax,
  argumentBytesMax: limits.defaultValueBytesMax,
  inlineBytesMax: limits.inlineBytesMax,
  requestBytesMax: limits.defaultValueBytesMax + limits.requestExtraBytes,
};

/**
 * Returns the limits for the application in which the node is embedded. Requests that are too large
 * for the Raft log are rejected after parsing.
 */
export function embeddedLimits(): RequestLimits {
  return {
    argumentsMax: 2 ** 31 - 1,
    argumentBytesMax: limits.valueBytesMax,
    inlineBytesMax: limits.inlineBytesMax,
    requestBytesMax: 2 ** 31 - 1,
  };
}

/** Returns the error for an oversized argument. It names the setting if raising that would help. */
export function longArgumentError(length: number, bytesMax: number): string {
  const limitSource =
    bytesMax < limits.valueBytesMax ? "proto-max-bulk-len allows" : "the limit is";
  return `an argument has ${length} bytes, but ${limitSource} ${bytesMax}`;
}

/** The limits before authentication, which only allow what AUTH and HELLO need (CVE-2021-32675). */
export const unauthenticatedLimits: RequestLimits = {
  argumentsMax: 10,
  argumentBytesMax: 16 * 1024,
  inlineBytesMax: limits.inlineBytesMax,
  requestBytesMax: 256 * 1024,
};

/** The input ends inside a command. Call {@link CommandParser.parse} again with more bytes. */
export const INCOMPLETE = -1;
/** The input is not valid RESP. Send {@link CommandParser.error}, and close the connection. */
export const MALFORMED = -2;
/**
 * The command exceeds a limit. Send {@link CommandParser.error}, skip the remainder of the command
 * with {@link CommandParser.rest}, and continue after it.
 */
export const OVERLONG = -3;

const STAR = 0x2a;
const DOLLAR = 0x24;
const CR = 0x0d;
const LF = 0x0a;
/** The longest valid count or length line: a sign and ten digits, plus some leading zeros. */
const NUMBER_BYTES_MAX = 32;

/**
 * A resumable parser. After `INCOMPLETE`, call it again with the same bytes at the same positions,
 * followed by more input. It does not parse completed arguments again.
 *
 * @example
 * let at = 0;
 * for (;;) {
 *   const next = parser.parse(bytes, at, length, args);
 *   if (next < 0) break; // INCOMPLETE, MALFORMED or OVERLONG
 *   run(args); // args.count is 0 for an empty request
 *   at = next;
 * }
 */
export class CommandParser {
  limits: RequestLimits;
  /** After `MALFORMED` or `OVERLONG`, the error message without `-ERR`. */
  error = "";
  /** After `OVERLONG`, skips the remainder of the command, which starts at {@link restAt}. */
  rest: SkippedArguments | null = null;
  restAt = 0;
  /** After `INCOMPLETE`, a lower bound for the length of the command. */
  neededBytes = 0;
  /**
   * Where to resume an incomplete command: the argument, and its offset from the command's start.
   */
  #argumentsDone = 0;
  #resumeAt = 0;
  #expected = 0;

  constructor(requestLimits: RequestLimits) {
    this.limits = requestLimits;
  }

  /** Discards the state of an incomplete command. */
  reset(): void {
    this.#argumentsDone = 0;
    this.#resumeAt = 0;
    this.#expected = 0;
  }

  /**
   * Parses one command that starts at `at` into `args`. `args.count` is 0 for an empty request.
   *
   * @param end The end of the available input.
   * @returns The offset of the next command, or `INCOMPLETE`, `MALFORMED` or `OVERLONG`.
   */
  parse(bytes: Uint8Array, at: number, end: number, args: Args): number {
    if (this.#resumeAt !== 0) return this.#arguments(bytes, at, at + this.#resumeAt, end, args);
    if (at >= end) return this.#incomplete(1);
    if (bytes[at] !== STAR) return this.#inline(bytes, at, end, args);
    let cursor = at + 1;
    let count = 0;
    let byte = 0;
    while (cursor < end && (byte = bytes[cursor]! - 48) >= 0 && byte <= 9) {
      count = count * 10 + byte;
      cursor++;
    }
    const digits = cursor - at - 1;
    if (digits > NUMBER_BYTES_MAX) return this.#malformed("too big mbulk count string");
    if (cursor + 1 >= end && (cursor === end || bytes[cursor] === CR)) {
      return this.#incomplete(cursor + 2 - at);
    }
    if (bytes[cursor] !== CR || bytes[cursor + 1] !== LF || digits === 0) {
      return this.#nonDigitCount(bytes, at, end, args);
    }
    if (count > this.limits.argumentsMax) return this.#tooManyArguments(count, cursor + 2);
    args.count = 0;
    if (count === 0) return cursor + 2;
    args.reserve(count);
    this.#expected = count;
    this.#argumentsDone = 0;
    return this.#arguments(bytes, at, cursor + 2, end, args);
  }

  /**
   * Parses only the arguments of a command whose count and name are byte for byte the same as those
   * of the previous command.
   *
   * @param from The offset at which argument 1 starts.
   * @returns The same as {@link parse}. After a negative result, call that method for the details.
   */
  parseArguments(bytes: Uint8Array, start: number, from: number, end: number, args: Args): number {
    this.#expected = args.count;
    this.#argumentsDone = 1;
    const next = this.#arguments(bytes, start, from, end, args);
    if (next < 0) this.reset();
    return next;
  }

  #arguments(bytes: Uint8Array, start: number, from: number, end: number, args: Args): number {
    const expected = this.#expected;
    const lengthMax = this.limits.argumentBytesMax;
    const offsets = args.offsets;
    const lengths = args.lengths;
    let cursor = from;
    let index = this.#argumentsDone;
    for (; index < expected; index++) {
      const header = cursor;
      if (header >= end) return this.#stopAt(start, header, index, 4);
      if (bytes[header] !== DOLLAR) return this.#notDollar(bytes[header]!);
      let length = 0;
      let byte = 0;
      cursor++;
      while (cursor < end && (byte = bytes[cursor]! - 48) >= 0 && byte <= 9) {
        length = length * 10 + byte;
        cursor++;
      }
      if (cursor - header > NUMBER_BYTES_MAX) return this.#malformed("invalid bulk length");
      if (cursor + 1 >= end && (cursor === end || bytes[cursor] === CR)) {
        return this.#stopAt(start, header, index, cursor + 2 - header);
      }
      if (bytes[cursor] !== CR || bytes[cursor + 1] !== LF || cursor === header + 1) {
        return this.#malformed("invalid bulk length");
      }
      if (length > lengthMax) return this.#tooLong(length, header, expected - index);
      cursor += 2;
      const next = cursor + length + 2;
      if (next - start > this.limits.requestBytesMax) {
        return this.#tooBig(header, expected - index);
      }
      if (next > end) return this.#stopAt(start, header, index, next - header);
      if (bytes[next - 2] !== CR || bytes[next - 1] !== LF) {
        return this.#malformed("expected CRLF after bulk data");
      }
      offsets[index] = cursor;
      lengths[index] = length;
      cursor = next;
    }
    args.count = expected;
    this.#resumeAt = 0;
    return cursor;
  }

  #stopAt(start: number, header: number, index: number, bytesMore: number): number {
    this.#argumentsDone = index;
    this.#resumeAt = header - start;
    this.neededBytes = header - start + bytesMore;
    return INCOMPLETE;
  }

  #incomplete(neededBytes: number): number {
    this.neededBytes = neededBytes;
    return INCOMPLETE;
  }

  #malformed(error: string): number {
    this.error = `Protocol error: ${error}`;
    return MALFORMED;
  }

  #notDollar(byte: number): number {
    const shown =
      byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : "\\x" + byte.toString(16);
    return this.#malformed(`expected '$', got '${shown}'`);
  }

  /** True before authentication, when exceeding a limit closes the connection. */
  get #isUnauthenticated(): boolean {
    return this.limits.argumentsMax < defaultLimits.argumentsMax;
  }

  #tooManyArguments(count: number, at: number): number {
    if (this.#isUnauthenticated) return this.#malformed("unauthenticated multibulk length");
    if (count > limits.skippedArgumentsMax) return this.#malformed("invalid multibulk length");
    const { argumentsMax } = this.limits;
    return this.#overlong(
      `the command has ${count} arguments, but the limit is ${argumentsMax}`,
      at,
      count,
    );
  }

  #tooLong(length: number, at: number, left: number): number {
    if (this.#isUnauthenticated) return this.#malformed("unauthenticated bulk length");
    const { argumentBytesMax, requestBytesMax } = this.limits;
    // Skip an oversized argument if it is within the larger of these two limits. Otherwise, close
    // the connection.
    const skippedBytesMax = Math.max(limits.skippedArgumentBytesMax, requestBytesMax);
    if (length > skippedBytesMax) return this.#malformed("invalid bulk length");
    return this.#overlong(longArgumentError(length, argumentBytesMax), at, left);
  }

  #tooBig(at: number, left: number): number {
    if (this.#isUnauthenticated) return this.#malformed("request too big");
    const { requestBytesMax } = this.limits;
    const error = `the command is larger than ${requestBytesMax} bytes and must be split up`;
    return this.#overlong(error, at, left);
  }

  #overlong(error: string, at: number, left: number): number {
    this.reset();
    this.error = `${error}; it was not executed`;
    this.rest = new SkippedArguments(left);
    this.restAt = at;
    return OVERLONG;
  }

  /** Handles a count line that is not just digits. A negative count is an empty request. */
  #nonDigitCount(bytes: Uint8Array, at: number, end: number, args: Args): number {
    const lineMax = Math.min(end, at + NUMBER_BYTES_MAX);
    let cursor = at + 1;
    while (cursor < lineMax && bytes[cursor] !== CR) cursor++;
    if (cursor === lineMax) {
      if (lineMax < end) return this.#malformed("too big mbulk count string");
      return this.#incomplete(end - at + 1);
    }
    if (cursor + 1 >= end) return this.#incomplete(cursor + 2 - at);
    const text = String.fromCharCode(...bytes.subarray(at + 1, cursor));
    if (bytes[cursor + 1] !== LF || !/^-\d{1,10}$/.test(text)) {
      return this.#malformed("invalid multibulk length");
    }
    args.count = 0;
    return cursor + 2;
  }

  #inline(bytes: Uint8Array, at: number, end: number, args: Args): number {
    const lineMax = Math.min(end, at + this.limits.inlineBytesMax);
    const newline = bytes.indexOf(LF, at);
    if (newline === -1 || newline >= lineMax) {
      if (end - at >= this.limits.inlineBytesMax) return this.#malformed("too big inline request");
      return this.#incomplete(end - at + 1);
    }
    if (!parseInline(bytes, at, newline, args)) {
      return this.#malformed("unbalanced quotes in request");
    }
    return newline + 1;
  }
}
