// Validates the body of PATCH /v1/keys/{key} and converts it to commands. Each field of the body is
// one change and becomes one command.
import * as z from "zod";
import { argOf, argSchema } from "../json-values.ts";
import { Problem } from "../problem.ts";
import type { HttpCommand } from "../run-command.ts";
import { pairsOf, scoresOf } from "./collections.ts";
import { TTL_SECONDS_MAX, type KeyRecord } from "./key-request.ts";
import { limits } from "../../base/limits/limits.ts";
import {
  FLOAT_OVERFLOW,
  INCREMENT_OVERFLOW,
  NOT_A_FLOAT,
  NOT_AN_INTEGER,
  TOO_LONG,
  WRONG_TYPE,
} from "../../commands/errors.ts";
import { INT64_MAX, INT64_MIN, parseInt64 } from "../../commands/integers.ts";
import {
  addLongDoubles,
  parseLongDouble,
  parseLongDoubleBytes,
} from "../../commands/long-double.ts";

const argList = z.array(argSchema).min(1);
const pairs = z.unknown().refine((value) => typeof value === "object" && value !== null, {
  message: "must be an object or a list of pairs",
});

type JsonArg = z.output<typeof argSchema>;

/** The changes that one PATCH request makes to a key. */
export interface Patch {
  readonly append?: JsonArg | undefined;
  readonly increment?: number | string | undefined;
  readonly set?: unknown;
  readonly unset?: readonly JsonArg[] | undefined;
  readonly add?: readonly JsonArg[] | undefined;
  readonly remove?: readonly JsonArg[] | undefined;
  readonly score?: unknown;
  readonly drop?: readonly JsonArg[] | undefined;
  readonly push?: readonly JsonArg[] | undefined;
  readonly unshift?: readonly JsonArg[] | undefined;
  readonly entry?: unknown;
  readonly ttl?: number | null | undefined;
}

/** The schema of the PATCH body. */
export const patchSchema: z.ZodType<Patch> = z
  .strictObject({
    append: argSchema.describe("Text to append to a string"),
    increment: z
      .union([z.number(), z.string().regex(/^-?\d+$/)])
      .describe("The amount to add to a numeric string"),
    set: pairs.describe("Hash fields to set, with their values"),
    unset: argList.describe("Hash fields to remove"),
    add: argList.describe("Members to add to a set"),
    remove: argList.describe("Members to remove from a set"),
    score: pairs.describe("Sorted set members to add or update, with their scores"),
    drop: argList.describe("Members to remove from a sorted set"),
    push: argList.describe("Elements to append to a list"),
    unshift: argList.describe(
      "Elements to prepend to a list; the last one becomes the first element",
    ),
    entry: pairs.describe("The fields of a new stream entry"),
    ttl: z
      .number()
      .positive()
      .max(TTL_SECONDS_MAX)
      .nullable()
      .describe("The TTL in seconds, or null to remove the TTL"),
  })
  .partial()
  .meta({ id: "Patch" });

/**
 * The groups of changes that can be combined, each with the data type that it applies to. Groups
 * cannot be mixed, because one change could fail after the others have been applied.
 */
const KINDS: readonly (readonly [type: string, ...names: (keyof Patch)[]])[] = [
  ["string", "append"],
  ["string", "increment"],
  ["hash", "set", "unset"],
  ["set", "add", "remove"],
  ["zset", "score", "drop"],
  ["list", "push", "unshift"],
  ["stream", "entry"],
];

function kindsOf(patch: Patch): typeof KINDS {
  return KINDS.filter(([, ...names]) => names.some((name) => patch[name] !== undefined));
}

/** Whether INCRBY can apply an increment. Other increments use INCRBYFLOAT. */
function isIntegerIncrement(increment: number | string): boolean {
  return typeof increment === "string" || Number.isSafeInteger(increment);
}

/**
 * Returns the commands for a patch, in the order of the fields of {@link Patch}.
 *
 * @throws Problem if the patch is empty or mixes groups of changes.
 */
export function patchCommands(key: Buffer, patch: Patch): readonly HttpCommand[] {
  const kinds = kindsOf(patch);
  if (kinds.length > 1) {
    const named = kinds.map(([, name]) => `\`${name}\``).join(" and ");
    throw new Problem("ERR", `${named} cannot be combined: send a separate request for each`);
  }
  const { increment, ttl, append } = patch;
  const commands: HttpCommand[] = [];
  const addCommand = (name: string, values: readonly JsonArg[] | undefined): void => {
    if (values !== undefined) commands.push([name, key, ...values.map(argOf)]);
  };
  if (append !== undefined) commands.push(["APPEND", key, argOf(append)]);
  if (increment !== undefined) {
    const name = isIntegerIncrement(increment) ? "INCRBY" : "INCRBYFLOAT";
    commands.push([name, key, String(increment)]);
  }
  if (patch.set !== undefined) commands.push(["HSET", key, ...pairsOf(patch.set).flat()]);
  addCommand("HDEL", patch.unset);
  addCommand("SADD", patch.add);
  addCommand("SREM", patch.remove);
  if (patch.score !== undefined) {
    commands.push(["ZADD", key, ...scoresOf(patch.score)]);
  }
  addCommand("ZREM", patch.drop);
  addCommand("RPUSH", patch.push);
  addCommand("LPUSH", patch.unshift);
  if (patch.entry !== undefined) commands.push(["XADD", key, "*", ...pairsOf(patch.entry).flat()]);
  if (ttl === null) commands.push(["PERSIST", key]);
  else if (ttl !== undefined) commands.push(["PEXPIRE", key, String(Math.round(ttl * 1000))]);
  if (commands.length === 0) throw new Problem("ERR", "the body must contain at least one change");
  return commands;
}

/**
 * Returns the error that the patch would cause on the current value, or null if there is none. This
 * is checked in advance, because the TTL in the same request would be set even if the change
 * failed.
 */
export function patchRejection(record: KeyRecord | null, patch: Patch): Problem | null {
  if (record === null) return null;
  const [wanted] = kindsOf(patch);
  if (wanted === undefined) return null;
  const text = wanted[0] === record.type ? stringRejection(record.value, patch) : WRONG_TYPE;
  return text === null ? null : Problem.ofReply(text);
}

function stringRejection(value: Buffer | null, { append, increment }: Patch): string | null {
  if (value === null) return null;
  if (append !== undefined) {
    const length = value.length + Buffer.byteLength(argOf(append));
    return length > limits.stringBytesMax ? TOO_LONG : null;
  }
  if (increment === undefined) return null;
  return isIntegerIncrement(increment)
    ? integerRejection(value, Buffer.from(String(increment)))
    : floatRejection(value, String(increment));
}

function integerRejection(value: Buffer, increment: Buffer): string | null {
  const number = parseInt64(value, 0, value.length);
  const added = parseInt64(increment, 0, increment.length);
  if (number === undefined || added === undefined) return NOT_AN_INTEGER;
  const sum = number + added;
  return sum > INT64_MAX || sum < INT64_MIN ? INCREMENT_OVERFLOW : null;
}

function floatRejection(value: Buffer, increment: string): string | null {
  const numbers = [parseLongDoubleBytes(value, 0, value.length), parseLongDouble(increment)];
  const [number, added] = numbers;
  if (number === undefined || added === undefined) return NOT_A_FLOAT;
  if (number === "infinite" || added === "infinite") return FLOAT_OVERFLOW;
  return addLongDoubles(number, added) === "infinite" ? FLOAT_OVERFLOW : null;
}
