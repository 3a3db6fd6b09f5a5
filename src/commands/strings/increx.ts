// INCREX, which increments the number in a string within optional bounds, and sets its TTL in the
// same step.
import { KEEP_EXPIRY, NO_EXPIRY, type Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, rejectWrongType, deleteKey, storeText } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { INT64_MAX, INT64_MIN, parseInt64 } from "../integers.ts";
import { EXPIRY_SYNTAX } from "../keys/expiry.ts";
import {
  addLongDoubles,
  compareLongDoubles,
  formatLongDouble,
  INFINITY,
  LONG_DOUBLE_MAX,
  type LongDouble,
  negateLongDouble,
  parseLongDoubleBytes,
} from "../long-double.ts";
import { positiveExpiry } from "./string-options.ts";

export const increxCommand: DataCommand = defineCommand("string", {
  name: "increx",
  id: 26,
  flags: ["write", "denyoom", "fast"],
  keyAccess: ["RW access update"],
  summary:
    "Adds an amount to the number stored at a key, with optional bounds and an optional TTL.",
  syntax:
    "key [increment=BYFLOAT float:double | BYINT integer:integer] [SATURATE] " +
    "[LBOUND lowerbound:string] [UBOUND upperbound:string] " +
    `[expiration=${EXPIRY_SYNTAX} | PERSIST] [ENX]`,
  since: "8.8.0",
  events: { class: "$", name: eventOf },
  feed: "stores",
  replay: { kind: "expiryOption", optionsAt: 2 },
  redisReplica: "resync",
  blind: false,
  memory: [],
  apply: increx,
});

/**
 * Maps each keyword that takes an argument to its group. A command can use one keyword per group.
 */
const KEYWORD_GROUPS: Readonly<Record<string, string>> = {
  BYINT: "by",
  BYFLOAT: "by",
  LBOUND: "lower",
  UBOUND: "upper",
  EX: "expiry",
  PX: "expiry",
  EXAT: "expiry",
  PXAT: "expiry",
};

/** The parsed options of one command: the keyword and the argument index for each group. */
class IncrexOptions {
  readonly #indexes = new Map<string, number>();
  readonly #keywords = new Map<string, string>();

  /** Parses the options, starting at `from`. Returns false on a syntax error. */
  parse(args: Args, from: number): boolean {
    for (let index = from; index < args.count; index++) {
      const keyword = args.length(index) > "SATURATE".length ? "" : args.text(index).toUpperCase();
      const hasValue = Object.hasOwn(KEYWORD_GROUPS, keyword);
      const group = hasValue
        ? KEYWORD_GROUPS[keyword]!
        : keyword === "PERSIST"
          ? "expiry"
          : keyword;
      const isKnown = hasValue || ["PERSIST", "SATURATE", "ENX"].includes(keyword);
      if (!isKnown || this.#keywords.has(group) || (hasValue && ++index === args.count))
        return false;
      this.#keywords.set(group, keyword);
      if (hasValue) this.#indexes.set(group, index);
    }
    return !(this.persists && this.has("ENX"));
  }

  /** Whether a flag, or any keyword of a group, was given. */
  has(name: string): boolean {
    return this.#keywords.has(name);
  }

  /** Returns the index of a group's argument, or 0 if there is none. */
  indexOf(group: string): number {
    return this.#indexes.get(group) ?? 0;
  }

  get isFloat(): boolean {
    return this.#keywords.get("by") === "BYFLOAT";
  }

  get persists(): boolean {
    return this.#keywords.get("expiry") === "PERSIST";
  }

  /**
   * Returns a Unix time in ms, `NO_EXPIRY` if none is given, or NaN after replying with an error.
   */
  expireAtMs(args: Args, nowMs: number, reply: ReplyWriter): number {
    const index = this.indexOf("expiry");
    if (index === 0) return NO_EXPIRY;
    const keyword = this.#keywords.get("expiry")!;
    const unitMs = keyword.startsWith("E") ? 1000 : 1;
    return positiveExpiry(args, index, unitMs, keyword.endsWith("AT") ? 0 : nowMs, reply, "increx");
  }
}

function eventOf(args: Args): string {
  const options = new IncrexOptions();
  return options.parse(args, 2) && options.isFloat ? "incrbyfloat" : "incrby";
}

function increx(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = new IncrexOptions();
  if (!options.parse(args, 2)) reply.error(SYNTAX_ERROR);
  else if (options.isFloat) applyIncrement(context, args, options, FLOATS, reply);
  else applyIncrement(context, args, options, INTEGERS, reply);
}

function applyIncrement<Value extends bigint | LongDouble>(
  context: CommandContext,
  args: Args,
  options: IncrexOptions,
  kind: NumberKind<Value>,
  reply: ReplyWriter,
): void {
  const increment = parseIncrement(args, options, kind);
  if (typeof increment === "string") {
    reply.error(increment);
    return;
  }
  const expireAtMs = options.expireAtMs(args, context.nowMs, reply);
  if (Number.isNaN(expireAtMs)) return;
  const ref = findKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  const old = ref === 0 ? kind.zero : storedNumber(context, ref, kind, reply);
  if (old === undefined) return;
  const value = sumWithin(old, increment, options.has("SATURATE"), kind);
  const applied = value === null ? kind.zero : kind.add(value, kind.negate(old));
  if (applied === null) {
    reply.error(kind.overflowError);
    return;
  }
  reply.array(2);
  kind.reply(value ?? old, reply);
  kind.reply(applied, reply);
  if (value !== null) store(context, args, ref, kind.text(value), options, expireAtMs);
}

/** The increment, and the bounds for the sum. */
interface BoundedIncrement<Value> {
  readonly by: Value;
  readonly lower: Value;
  readonly upper: Value;
}

/** Parses the increment and the bounds. Returns an error message if they are invalid. */
function parseIncrement<Value extends bigint | LongDouble>(
  args: Args,
  options: IncrexOptions,
  kind: NumberKind<Value>,
): BoundedIncrement<Value> | string {
  const read = (group: string, otherwise: Value): Value | undefined => {
    const index = options.indexOf(group);
    if (index === 0) return otherwise;
    return kind.parse(args.bytes, args.offset(index), args.length(index));
  };
  const by = read("by", kind.one);
  if (by === undefined) return `ERR Increment ${kind.invalidMessage}`;
  if (isInfinite(by, kind)) return "ERR BYFLOAT increment cannot be Infinity";
  const lower = read("lower", kind.min);
  if (lower === undefined) return `ERR LBOUND ${kind.invalidMessage}`;
  const upper = read("upper", kind.max);
  if (upper === undefined) return `ERR UBOUND ${kind.invalidMessage}`;
  if (kind.compare(lower, upper) > 0) return "ERR LBOUND can't be greater than UBOUND";
  const lacksExpiry = options.has("ENX") && options.indexOf("expiry") === 0;
  return lacksExpiry ? "ERR ENX flag requires an expiration" : { by, lower, upper };
}

function isInfinite<Value extends bigint | LongDouble>(
  value: Value,
  kind: NumberKind<Value>,
): boolean {
  return kind.compare(value, kind.max) > 0 || kind.compare(value, kind.min) < 0;
}

/** Returns the number in a string record, or undefined after replying with an error. */
function storedNumber<Value extends bigint | LongDouble>(
  { keyspace }: CommandContext,
  ref: Ref,
  kind: NumberKind<Value>,
  reply: ReplyWriter,
): Value | undefined {
  const [offset, length] = [keyspace.valueOffsetOf(ref), keyspace.valueLengthOf(ref)];
  const value = kind.parse(keyspace.bytesOf(ref), offset, length);
  if (value !== undefined && !isInfinite(value, kind)) return value;
  reply.error(`ERR value ${value === undefined ? kind.invalidMessage : "cannot be Infinity"}`);
  return undefined;
}

/**
 * Returns the sum. If it is out of bounds, returns the bound if `saturates`, and otherwise null.
 */
function sumWithin<Value extends bigint | LongDouble>(
  old: Value,
  { by, lower, upper }: BoundedIncrement<Value>,
  saturates: boolean,
  kind: NumberKind<Value>,
): Value | null {
  const sum = kind.add(old, by);
  const isPositive = kind.compare(by, kind.zero) > 0;
  const isAbove = sum === null ? isPositive : kind.compare(sum, upper) > 0;
  const isBelow = sum === null ? !isPositive : kind.compare(sum, lower) < 0;
  if (!isAbove && !isBelow) return sum;
  return saturates ? (isAbove ? upper : lower) : null;
}

/** Stores the new number and applies the TTL options. Deletes the key if the time has passed. */
function store(
  context: CommandContext,
  args: Args,
  ref: Ref,
  text: string,
  options: IncrexOptions,
  expireAtMs: number,
): void {
  const { keyspace } = context;
  const hasExpiry = ref !== 0 && keyspace.expireAtOf(ref) !== NO_EXPIRY;
  if (!options.has("expiry") || (hasExpiry && options.has("ENX"))) {
    storeText(context, args, text, ref === 0 ? NO_EXPIRY : KEEP_EXPIRY);
  } else if (options.persists || expireAtMs > keyspace.nowMs) {
    storeText(context, args, text, expireAtMs);
  } else {
    deleteKey(context, args, 1);
    return;
  }
  context.events?.modified(1);
  if (options.indexOf("expiry") > 0) context.events?.emit(1, "g", "expire");
}

const MINUS = 0x2d;

/** The arithmetic, parsing and formatting of one numeric type. */
interface NumberKind<Value extends bigint | LongDouble> {
  readonly zero: Value;
  readonly one: Value;
  readonly min: Value;
  readonly max: Value;
  /** The end of the error message for an invalid number. The argument's name precedes it. */
  readonly invalidMessage: string;
  /** The error message if the difference between the new and the old value overflows. */
  readonly overflowError: string;
  /** Parses a number, which can be infinite. Returns undefined if the bytes are not a number. */
  parse(bytes: Uint8Array, offset: number, length: number): Value | undefined;
  /** Returns the sum, or null if it overflows. */
  add(left: Value, right: Value): Value | null;
  negate(value: Value): Value;
  compare(left: Value, right: Value): number;
  text(value: Value): string;
  reply(value: Value, reply: ReplyWriter): void;
}

/** Signed 64-bit integers. */
const INTEGERS: NumberKind<bigint> = {
  zero: 0n,
  one: 1n,
  min: INT64_MIN,
  max: INT64_MAX,
  invalidMessage: "is not an integer or out of range",
  overflowError: "ERR applied increment would overflow",
  parse: parseInt64,
  add(left, right) {
    const sum = left + right;
    return sum === BigInt.asIntN(64, sum) ? sum : null;
  },
  negate: (value) => -value,
  compare: (left, right) => (left < right ? -1 : left > right ? 1 : 0),
  text: String,
  reply: (value, reply) => reply.integerText(String(value)),
};

/** Long doubles, as used by INCRBYFLOAT. */
const FLOATS: NumberKind<LongDouble> = {
  zero: { mantissa: 0n, exponent: 0 },
  one: { mantissa: 1n, exponent: 0 },
  min: negateLongDouble(LONG_DOUBLE_MAX),
  max: LONG_DOUBLE_MAX,
  invalidMessage: "is not a valid float",
  overflowError: "ERR applied increment would be Infinity",
  parse(bytes, offset, length) {
    const value = parseLongDoubleBytes(bytes, offset, length);
    if (value !== "infinite") return value;
    return bytes[offset] === MINUS ? negateLongDouble(INFINITY) : INFINITY;
  },
  add(left, right) {
    const sum = addLongDoubles(left, right);
    return sum === "infinite" ? null : sum;
  },
  negate: negateLongDouble,
  compare: compareLongDoubles,
  text: formatLongDouble,
  reply: (value, reply) => reply.double(formatLongDouble(value)),
};
