// Parses the arguments of commands on the TTLs of fields and members: the elements, their
// expiration time, and the condition. As in Redis 8.4, these may come in any order.
import { KEEP_EXPIRY, NO_EXPIRY } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import {
  invalidExpireTime,
  NOT_AN_INTEGER,
  SYNTAX_ERROR,
  unknownArgument,
  wrongArity,
} from "../errors.ts";
import { IF_ANY, IF_GREATER, IF_LESS, IF_NONE } from "../keys/expiry.ts";
import { entrySupports } from "../../base/features.ts";

/** The latest expiration time of an element in Unix ms, as in Redis (the year 4199). */
const ELEMENT_EXPIRY_MAX: number = 2 ** 46 - 1;
const ELEMENT_COUNT_MAX: number = 2 ** 31 - 1;
/** The index of the argument after `key FIELDS count`. */
export const FIRST_ELEMENT = 4;

const TOO_FEW_ELEMENTS = "ERR wrong number of arguments";
const MANY_CONDITIONS = "ERR Multiple condition flags specified";
const NEGATIVE_EXPIRY = "ERR invalid expire time, must be >= 0";
const EXPIRY_MISSING = "ERR missing expire time";

/** The conditions of HSETEX. */
export const IF_ALL_EXIST = 1;
const IF_NONE_EXISTS = 2;

/** The keywords that a data type uses for its elements. */
export interface ElementKeywords {
  readonly noun: "field" | "member";
  /** The keyword that precedes the number of elements. */
  readonly keyword: "FIELDS" | "MEMBERS";
  /** The keywords for the conditions that all elements exist, and that none exists. */
  readonly ifAll: string;
  readonly ifNone: string;
}

export const FIELD_KEYWORDS: ElementKeywords = {
  noun: "field",
  keyword: "FIELDS",
  ifAll: "FXX",
  ifNone: "FNX",
};

export const MEMBER_KEYWORDS: ElementKeywords = {
  noun: "member",
  keyword: "MEMBERS",
  ifAll: "MXX",
  ifNone: "MNX",
};

/**
 * Describes a command that gets or sets elements and has an expiration option, such as HGETEX or
 * HSETEX.
 */
export interface ExpiryCommandSpec {
  readonly name: string;
  readonly words: ElementKeywords;
  readonly sets: boolean;
  /** Whether NX and XX are accepted as conditions on the existence of the key, as in Valkey. */
  readonly hasKeyCondition?: boolean;
  /** The number of arguments per element. */
  readonly parts: number;
}

/** The parsed arguments of a command. All commands reuse one instance. */
export interface ElementOptions {
  /** The argument index of the first element (0 if there is none), and the number of elements. */
  first: number;
  count: number;
  /** The NX, XX, GT and LT bits of HEXPIRE, the FXX or FNX condition of HSETEX, or 0 for none. */
  condition: number;
  /** True if the key must exist, false if it must not, and null if either is allowed. */
  keyMustExist: boolean | null;
  /**
   * Whether an expiration option was given, and its value: Unix ms, `NO_EXPIRY` or `KEEP_EXPIRY`.
   */
  hasExpiry: boolean;
  expireAtMs: number;
}

const options: ElementOptions = {
  first: 0,
  count: 0,
  condition: 0,
  keyMustExist: null,
  hasExpiry: false,
  expireAtMs: NO_EXPIRY,
};

/**
 * Validates `FIELDS count` in arguments 2 and 3, which only element names may follow, and starts an
 * array reply with one item per element. Returns false after replying with an error.
 */
export function beginElementReplies(
  args: Args,
  words: ElementKeywords,
  reply: ReplyWriter,
): boolean {
  const error = checkCount(args, words);
  if (error === undefined) reply.array(args.count - FIRST_ELEMENT);
  else reply.error(error);
  return error === undefined;
}

function checkCount(args: Args, { keyword, noun }: ElementKeywords): string | undefined {
  if (!args.is(2, keyword)) {
    return `ERR Mandatory argument ${keyword} is missing or not at the right position`;
  }
  const count = integerArgument(args, 3);
  if (!(count >= 1)) return `ERR Number of ${noun}s must be a positive integer`;
  if (count === args.count - FIRST_ELEMENT) return undefined;
  return `ERR The \`num${noun}s\` parameter must match the number of arguments`;
}

/** Parses the arguments of HEXPIRE after the time. Returns the options or an error message. */
export function parseExpireOptions(args: Args, words: ElementKeywords): ElementOptions | string {
  reset();
  for (let index = 3; index < args.count; index++) {
    if (args.is(index, words.keyword)) {
      const error = parseElementList(args, index, words, null);
      if (error !== undefined) return error;
      index = options.first + options.count - 1;
    } else if (args.is(index, "NX")) options.condition |= IF_NONE;
    else if (args.is(index, "XX")) options.condition |= IF_ANY;
    else if (args.is(index, "GT")) options.condition |= IF_GREATER;
    else if (args.is(index, "LT")) options.condition |= IF_LESS;
    else return unknownArgument(args, index);
  }
  if (options.first === 0) return missing(words);
  const isOne = (options.condition & (options.condition - 1)) === 0;
  return isOne ? options : MANY_CONDITIONS;
}

/**
 * Parses the arguments of HGETEX or HSETEX after the key. Returns the options or an error message.
 */
export function parseTimedOptions(
  args: Args,
  form: ExpiryCommandSpec,
  { nowMs, semantics }: CommandContext,
): ElementOptions | string {
  reset();
  const { name, words, sets, parts } = form;
  const { ifAll, ifNone } = words;
  const hasKeyCondition =
    form.hasKeyCondition === true && entrySupports(semantics, "queuesAndLocks");
  for (let index = 2; index < args.count; index++) {
    const unitMs = args.is(index, "EX") || args.is(index, "EXAT") ? 1000 : 1;
    const isRelative = args.is(index, "EX") || args.is(index, "PX");
    if (args.is(index, words.keyword)) {
      const error = parseElementList(args, index, words, form);
      if (error !== undefined) return error;
      index = options.first + options.count * parts - 1;
    } else if (isRelative || unitMs === 1000 || args.is(index, "PXAT")) {
      if (options.hasExpiry) return manyExpiries(sets);
      if (++index === args.count) return EXPIRY_MISSING;
      const expireAt = parseElementExpiry(args, index, unitMs, isRelative ? nowMs : 0, name);
      if (typeof expireAt === "string") return expireAt;
      options.hasExpiry = true;
      // Time 0 would be confused with `NO_EXPIRY`, so it becomes 1. Raft log entries from before
      // `queuesAndLocks` keep the 0, so that they replay unchanged.
      options.expireAtMs = entrySupports(semantics, "queuesAndLocks")
        ? Math.max(1, expireAt)
        : expireAt;
    } else if (args.is(index, sets ? "KEEPTTL" : "PERSIST")) {
      if (options.hasExpiry) return manyExpiries(sets);
      options.hasExpiry = true;
      options.expireAtMs = sets ? KEEP_EXPIRY : NO_EXPIRY;
    } else if (sets && (args.is(index, ifAll) || args.is(index, ifNone))) {
      if (options.condition !== 0) {
        return `ERR Only one of ${ifAll} or ${ifNone} arguments can be specified`;
      }
      options.condition = args.is(index, ifAll) ? IF_ALL_EXIST : IF_NONE_EXISTS;
    } else if (hasKeyCondition && (args.is(index, "NX") || args.is(index, "XX"))) {
      if (options.keyMustExist === args.is(index, "NX")) return SYNTAX_ERROR;
      options.keyMustExist = args.is(index, "XX");
    } else return unknownArgument(args, index);
  }
  return options.first === 0 ? missing(words) : options;
}

/**
 * Parses the time at which elements expire.
 *
 * @param baseMs The current Unix time in ms for a relative time, or 0 for an absolute one.
 * @returns A Unix time in ms, which may be in the past, or an error message.
 */
export function parseElementExpiry(
  args: Args,
  index: number,
  unitMs: number,
  baseMs: number,
  command: string,
): number | string {
  const amount = integerArgument(args, index);
  if (Number.isNaN(amount)) return NOT_AN_INTEGER;
  if (amount < 0) return NEGATIVE_EXPIRY;
  const expireAt = amount * unitMs + baseMs;
  return expireAt > ELEMENT_EXPIRY_MAX ? invalidExpireTime(command) : expireAt;
}

function reset(): void {
  options.first = 0;
  options.condition = 0;
  options.keyMustExist = null;
  options.hasExpiry = false;
  options.expireAtMs = NO_EXPIRY;
}

/**
 * Parses `FIELDS count` at `index`, and checks that enough arguments follow.
 *
 * @param form Null for HEXPIRE and its variants, for which Redis has different error messages.
 */
function parseElementList(
  args: Args,
  index: number,
  { keyword, noun }: ElementKeywords,
  form: ExpiryCommandSpec | null,
): string | undefined {
  if (options.first !== 0) return `ERR ${keyword} keyword specified multiple times`;
  if (form !== null && index + 1 >= args.count) return wrongArity(form.name);
  if (form === null && index + 2 >= args.count) {
    return `ERR ${keyword} requires at least num${noun}s and one ${noun} argument`;
  }
  const count = integerArgument(args, index + 1);
  if (!(count >= 1 && count <= ELEMENT_COUNT_MAX)) {
    if (form !== null) return `ERR invalid number of ${noun}s`;
    return `ERR Parameter \`num${keyword[0]}${noun.slice(1)}s\` should be greater than 0`;
  }
  options.first = index + 2;
  options.count = count;
  return options.first + count * (form?.parts ?? 1) > args.count ? TOO_FEW_ELEMENTS : undefined;
}

function missing({ keyword }: ElementKeywords): string {
  return `ERR missing ${keyword} argument`;
}

function manyExpiries(sets: boolean): string {
  const last = sets ? "KEEPTTL" : "PERSIST";
  return `ERR Only one of EX, PX, EXAT, PXAT or ${last} arguments can be specified`;
}
