// The arguments around the fields of commands that have to do with expiries of fields: which
// fields, when they expire, and on what condition. Redis 8.4 takes them in any order.
import { KEEP_EXPIRY, NO_EXPIRY } from "../../keyspace/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { integerArgument } from "../arguments.ts";
import { invalidExpireTime, NOT_AN_INTEGER, unknownArgument, wrongArity } from "../errors.ts";
import { IF_ANY, IF_GREATER, IF_LESS, IF_NONE } from "../keys/expiry.ts";

/** Latest expiry of a field, in Unix ms: Redis's (the year 4199). */
const FIELD_EXPIRY_MAX: number = 2 ** 46 - 1;
const FIELD_COUNT_MAX: number = 2 ** 31 - 1;
/** The argument behind `key FIELDS count`. */
export const FIRST_FIELD = 4;

const NO_FIELDS_WORD = "ERR Mandatory argument FIELDS is missing or not at the right position";
const BAD_FIELD_COUNT = "ERR Number of fields must be a positive integer";
const OTHER_FIELD_COUNT = "ERR The `numfields` parameter must match the number of arguments";
const FIELDS_MISSING = "ERR missing FIELDS argument";
const FIELDS_TWICE = "ERR FIELDS keyword specified multiple times";
const TOO_FEW_FIELDS = "ERR wrong number of arguments";
const MANY_CONDITIONS = "ERR Multiple condition flags specified";
const MANY_SET_CONDITIONS = "ERR Only one of FXX or FNX arguments can be specified";
const NEGATIVE_EXPIRY = "ERR invalid expire time, must be >= 0";
const EXPIRY_MISSING = "ERR missing expire time";

/** Conditions of HSETEX. */
export const IF_ALL_EXIST = 1;
export const IF_NONE_EXISTS = 2;

/** How a command's `FIELDS count field ...` is checked. */
interface FieldRules {
  readonly partsOfField: number;
  /** Arguments that must stand behind FIELDS, and the error when they do not. */
  readonly least: number;
  readonly tooFew: string;
  readonly badCount: string;
}

const EXPIRE_RULES: FieldRules = {
  partsOfField: 1,
  least: 2,
  tooFew: "ERR FIELDS requires at least numfields and one field argument",
  badCount: "ERR Parameter `numFields` should be greater than 0",
};
const GET_RULES: FieldRules = {
  partsOfField: 1,
  least: 1,
  tooFew: wrongArity("hgetex"),
  badCount: "ERR invalid number of fields",
};
const SET_RULES: FieldRules = { ...GET_RULES, partsOfField: 2, tooFew: wrongArity("hsetex") };

/** What the arguments of a command say; one instance serves all commands in turn. */
export interface FieldOptions {
  /** The first argument of the fields, 0 for none, and how many fields there are. */
  first: number;
  count: number;
  /** Bits, 0 for none. */
  condition: number;
  /** Whether anything is said of the expiry, and what: Unix ms, `NO_EXPIRY` or `KEEP_EXPIRY`. */
  hasExpiry: boolean;
  expireAtMs: number;
}

const options: FieldOptions = {
  first: 0,
  count: 0,
  condition: 0,
  hasExpiry: false,
  expireAtMs: NO_EXPIRY,
};

/**
 * Checks `FIELDS count` in arguments 2 and 3, behind which only fields stand, and announces a reply
 * for each of them; false after an error.
 */
export function announceFields(args: Args, reply: Reply): boolean {
  const error = checkFieldCount(args);
  if (error === undefined) reply.array(args.count - FIRST_FIELD);
  else reply.error(error);
  return error === undefined;
}

function checkFieldCount(args: Args): string | undefined {
  if (!args.is(2, "FIELDS")) return NO_FIELDS_WORD;
  const count = integerArgument(args, 3);
  if (!(count >= 1)) return BAD_FIELD_COUNT;
  return count === args.count - FIRST_FIELD ? undefined : OTHER_FIELD_COUNT;
}

/** Reads the arguments of HEXPIRE behind the time: an error's text, or what they say. */
export function parseExpireOptions(args: Args): FieldOptions | string {
  reset();
  for (let index = 3; index < args.count; index++) {
    if (args.is(index, "FIELDS")) {
      const error = takeFields(args, index, EXPIRE_RULES);
      if (error !== undefined) return error;
      index = options.first + options.count - 1;
    } else if (args.is(index, "NX")) options.condition |= IF_NONE;
    else if (args.is(index, "XX")) options.condition |= IF_ANY;
    else if (args.is(index, "GT")) options.condition |= IF_GREATER;
    else if (args.is(index, "LT")) options.condition |= IF_LESS;
    else return unknownArgument(args, index);
  }
  if (options.first === 0) return FIELDS_MISSING;
  const isOne = (options.condition & (options.condition - 1)) === 0;
  return isOne ? options : MANY_CONDITIONS;
}

/** Reads the arguments of HGETEX or HSETEX behind the key: an error's text, or what they say. */
export function parseTimedOptions(
  args: Args,
  command: "hgetex" | "hsetex",
  nowMs: number,
): FieldOptions | string {
  reset();
  const sets = command === "hsetex";
  const rules = sets ? SET_RULES : GET_RULES;
  for (let index = 2; index < args.count; index++) {
    const unitMs = args.is(index, "EX") || args.is(index, "EXAT") ? 1000 : 1;
    const isRelative = args.is(index, "EX") || args.is(index, "PX");
    if (args.is(index, "FIELDS")) {
      const error = takeFields(args, index, rules);
      if (error !== undefined) return error;
      index = options.first + options.count * rules.partsOfField - 1;
    } else if (isRelative || unitMs === 1000 || args.is(index, "PXAT")) {
      if (options.hasExpiry) return manyExpiries(sets);
      if (++index === args.count) return EXPIRY_MISSING;
      const expireAt = parseFieldExpiry(args, index, unitMs, isRelative ? nowMs : 0, command);
      if (typeof expireAt === "string") return expireAt;
      options.hasExpiry = true;
      options.expireAtMs = expireAt;
    } else if (args.is(index, sets ? "KEEPTTL" : "PERSIST")) {
      if (options.hasExpiry) return manyExpiries(sets);
      options.hasExpiry = true;
      options.expireAtMs = sets ? KEEP_EXPIRY : NO_EXPIRY;
    } else if (sets && (args.is(index, "FXX") || args.is(index, "FNX"))) {
      if (options.condition !== 0) return MANY_SET_CONDITIONS;
      options.condition = args.is(index, "FXX") ? IF_ALL_EXIST : IF_NONE_EXISTS;
    } else return unknownArgument(args, index);
  }
  return options.first === 0 ? FIELDS_MISSING : options;
}

/**
 * Reads the time at which fields expire.
 *
 * @param baseMs Unix ms for a relative time, 0 for an absolute one.
 * @returns Unix ms, perhaps past, or an error's text.
 */
export function parseFieldExpiry(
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
  return expireAt > FIELD_EXPIRY_MAX ? invalidExpireTime(command) : expireAt;
}

function reset(): void {
  options.first = 0;
  options.condition = 0;
  options.hasExpiry = false;
  options.expireAtMs = NO_EXPIRY;
}

/** Reads `FIELDS count` at an index, and makes sure that the fields are there. */
function takeFields(args: Args, index: number, rules: FieldRules): string | undefined {
  if (options.first !== 0) return FIELDS_TWICE;
  if (index + rules.least >= args.count) return rules.tooFew;
  const count = integerArgument(args, index + 1);
  if (!(count >= 1 && count <= FIELD_COUNT_MAX)) return rules.badCount;
  options.first = index + 2;
  options.count = count;
  return options.first + count * rules.partsOfField > args.count ? TOO_FEW_FIELDS : undefined;
}

function manyExpiries(sets: boolean): string {
  const last = sets ? "KEEPTTL" : "PERSIST";
  return `ERR Only one of EX, PX, EXAT, PXAT or ${last} arguments can be specified`;
}
