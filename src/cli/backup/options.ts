// Flags that `kvorum backup`, `kvorum restore` and `kvorum export` share.
import { InvalidArgumentError, Option } from "commander";
import { SLOT_COUNT } from "../../base/slot.ts";
import type { SlotRange } from "../../cluster/rebalance/shard-plan.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { numberParser } from "../arguments.ts";

/** `--expiries`: whether keys keep their expiration times or their remaining TTLs. */
export function expiriesOption(): Option {
  const text =
    "kept: keys keep their original expiration times; moved: keys get the TTL that they had at " +
    "the recovery point";
  return new Option("--expiries <mode>", text).choices(["kept", "moved"]).default("kept");
}

/** `--work`: the parent directory for temporary data. */
export function workOption(): Option {
  return new Option(
    "--work <dir>",
    "directory for temporary data (default: the system's temporary directory)",
  );
}

/** `--db`: a database number. `text` is the help text. */
export function databaseOption(text: string): Option {
  const message = `The database must be a number from 0 to ${DATABASE_COUNT - 1}.`;
  const parser = numberParser(message, /^\d+$/, 0, DATABASE_COUNT - 1);
  return new Option("--db <number>", text).argParser(parser);
}

/** `--slots`: a list of hash slots and slot ranges, separated by commas or spaces. */
export function slotsOption(): Option {
  const text = "only keys in these hash slots, such as 7,100-199 (default: all)";
  return new Option("--slots <ranges>", text).argParser((given) =>
    given
      .trim()
      .split(/[\s,]+/)
      .map(readSlotRange),
  );
}

function readSlotRange(text: string): SlotRange {
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? [];
  const range = [Number(first), Number(last)] as const;
  if (range[0] <= range[1] && range[1] < SLOT_COUNT) return range;
  throw new InvalidArgumentError(
    `"${text}" is not a hash slot or a range of hash slots within 0-${SLOT_COUNT - 1}.`,
  );
}
