// What commands on bits read from their arguments: offsets, ranges, units.
import { limits } from "../../base/limits/limits.ts";
import type { Args } from "../../resp/args.ts";
import { integerArgument } from "../arguments.ts";
import { parseRoundedInteger } from "../integers.ts";

export const BAD_BIT_OFFSET = "ERR bit offset is not an integer or out of range";

/** Bits of the longest string. */
export const bitsMax = (): number => limits.stringBytesMax * 8;

const HASH_SIGN = 0x23;

/** A bit offset, 0 to 2^32 - 1; NaN for anything else. */
export function bitOffsetArgument(args: Args, index: number): number {
  return checkedOffset(integerArgument(args, index));
}

/** As {@link bitOffsetArgument}, where `#n` counts fields of `width` bits. */
export function fieldOffsetArgument(args: Args, index: number, width: number): number {
  const at = args.offset(index);
  const length = args.length(index);
  if (length === 0 || args.bytes[at] !== HASH_SIGN) return bitOffsetArgument(args, index);
  return checkedOffset(parseRoundedInteger(args.bytes, at + 1, length - 1) * width);
}

function checkedOffset(offset: number): number {
  return offset >= 0 && offset < bitsMax() ? offset : NaN;
}

/** Bits of the unit in an argument: 8 for BYTE, 1 for BIT, 0 for another word. */
export function unitArgument(args: Args, index: number): number {
  if (args.is(index, "BIT")) return 1;
  return args.is(index, "BYTE") ? 8 : 0;
}
