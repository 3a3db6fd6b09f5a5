// Validates the body of PATCH /v1/keys/{key} and converts it to commands. Each field of the body is
// one change and becomes one command.
import * as z from "zod";
import { argOf, argSchema } from "../json-values.ts";
import { Problem } from "../problem.ts";
import type { HttpCommand } from "../run-command.ts";
import { pairsOf, scoresOf, uniquePairsOf } from "./collections.ts";
import { TTL_SECONDS_MAX, ttlMsOf } from "./key-request.ts";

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
  .object({
    append: argSchema.describe("Text to append to a string"),
    increment: z
      .union([z.number(), z.string().regex(/^-?\d+(\.\d+)?([eE][+-]?\d+)?$/)])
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

/** The groups of changes that can be combined. Each group applies to one data type. */
const KINDS: readonly (readonly (keyof Patch)[])[] = [
  ["append"],
  ["increment"],
  ["set", "unset"],
  ["add", "remove"],
  ["score", "drop"],
  ["push", "unshift"],
  ["entry"],
];

/**
 * Returns the commands for a patch, in the order of the fields of {@link Patch}.
 *
 * @throws Problem if the patch is empty or mixes groups of changes.
 */
export function patchCommands(key: Buffer, patch: Patch): readonly HttpCommand[] {
  const kinds = KINDS.filter((names) => names.some((name) => patch[name] !== undefined));
  if (kinds.length > 1) {
    const named = kinds.map(([name]) => `\`${name}\``).join(" and ");
    throw new Problem("ERR", `${named} cannot be combined: send a separate request for each`);
  }
  const { increment, ttl, append } = patch;
  const commands: HttpCommand[] = [];
  const addCommand = (name: string, values: readonly JsonArg[] | undefined): void => {
    if (values !== undefined) commands.push([name, key, ...values.map(argOf)]);
  };
  if (append !== undefined) commands.push(["APPEND", key, argOf(append)]);
  if (increment !== undefined) {
    const isInteger =
      typeof increment === "string" ? /^-?\d+$/.test(increment) : Number.isSafeInteger(increment);
    const name = isInteger ? "INCRBY" : "INCRBYFLOAT";
    commands.push([name, key, String(increment)]);
  }
  if (patch.set !== undefined) commands.push(["HSET", key, ...uniquePairsOf(patch.set).flat()]);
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
  else if (ttl !== undefined) commands.push(["PEXPIRE", key, ttlMsOf(ttl)]);
  if (commands.length === 0) throw new Problem("ERR", "the body must contain at least one change");
  return commands;
}
