// Classifies commands by how their memory grows with the stored data.
import { limits } from "../../base/limits/limits.ts";
import { integerArgument } from "../../commands/arguments.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { dataCommands } from "../../commands/table.ts";
import type { Args } from "../../resp/args.ts";

/** A command with at most this count is assumed to find elements of the average size. */
const FEW_ELEMENTS_MAX = 128;

function idsOf(names: RegExp): ReadonlySet<number> {
  return new Set(dataCommands.filter(({ name }) => names.test(name)).map(({ id }) => id));
}

/** Commands that keep the elements over which they iterate until they end. */
export const COLLECTS: ReadonlySet<number> = idsOf(
  /^([sz](union|inter|diff)|zrangestore|geosearch|georadius|sort|json\.|dump|b?lmovem)/,
);
/** Those of them that report each element that they keep, with `Keyspace.reportCopy`. */
export const REPORTS_COPIES: ReadonlySet<number> = idsOf(/^(b?lmovem|s(union|inter|diff))/);
/** Commands that can give a key a value that is much larger than their arguments. */
export const STORES: ReadonlySet<number> = idsOf(
  /store$|^(sort|georadius(bymember)?|b?lmovem|copy|bitop|rename(nx)?|move|swapdb)$/,
);
/** Writes that can change any number of pages without returning their elements. */
export const REMOVES_MANY: ReadonlySet<number> = idsOf(/^(lrem|zremrange|xgroup\|de)/);
/** Writes that return as many elements as a count asks for. */
const POPS = idsOf(/^([lrs]pop|zpop(min|max))$/);
const POPS_WITH_KEYWORD = idsOf(/^(b?[lz]mpop|xautoclaim)$/);
/** Writes that return a value, or at most one element for each argument. */
const RETURNS = idsOf(/^(h?get|set$|b[lrz]pop|b?lmove$|rpoplpush|xclaim)/);

/** Returns how many elements of one key a reply can have, or `Infinity` if they may be many. */
export function returnedElementsOf({ id, flags, costsByValue }: DataCommand, args: Args): number {
  if (!flags.includes("write")) return costsByValue ? Infinity : args.count;
  if (RETURNS.has(id)) return args.count;
  let count = 0;
  if (POPS.has(id)) count = args.count > 2 ? integerArgument(args, 2) : 1;
  else if (POPS_WITH_KEYWORD.has(id)) count = countOption(args) || FEW_ELEMENTS_MAX;
  else if (id === CommandId.xreadgroup) count = countOption(args) || Infinity;
  return count >= 0 && count <= FEW_ELEMENTS_MAX ? count : Infinity;
}

function countOption(args: Args): number {
  let count = 0;
  for (let index = 3; index + 1 < args.count; index++) {
    if (args.is(index, "COUNT")) count = Math.max(count, integerArgument(args, index + 1) || 0);
  }
  return count;
}

/** Returns the length up to which a command may pad a string with zeros, or 0. */
export function paddedLengthOf({ id }: DataCommand, args: Args): number {
  let length = 0;
  if (id === CommandId.setrange && args.length(3) > 0) length = integerArgument(args, 2);
  else if (id === CommandId.setbit) length = integerArgument(args, 2) / 8;
  else if (id === CommandId.bitfield) {
    for (let index = 2; index + 2 < args.count; index++) {
      if (!args.is(index, "SET") && !args.is(index, "INCRBY")) continue;
      const [width, offset] = [Number(args.text(index + 1).slice(1)), args.text(index + 2)];
      const bits = offset.startsWith("#") ? Number(offset.slice(1)) * width : Number(offset);
      length = Math.max(length, bits / 8);
    }
  }
  // The command itself rejects an invalid offset.
  return length > 0 && length < limits.stringBytesMax ? length : 0;
}
