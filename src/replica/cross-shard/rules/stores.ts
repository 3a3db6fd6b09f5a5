// The rules that give a destination key a value from one other shard.
import { viewOf } from "../../../base/bytes.ts";
import { slotOfKey } from "../../../base/slot.ts";
import { integerArgument } from "../../../commands/arguments.ts";
import { NO_SUCH_KEY } from "../../../commands/errors.ts";
import { pointerOf } from "../../../commands/internal/slot-tokens.ts";
import { argumentsOf } from "../../../resp/args-builder.ts";
import { takeRanks } from "../sharded-data.ts";
import type { CommandRun } from "./command-run.ts";
import { integerReply } from "./replies.ts";
import { withScratch } from "./scratch.ts";
import {
  ALL_TYPES,
  fetchValues,
  isOmitted,
  resultBytesMax,
  storeResult,
  storeValue,
} from "./values.ts";

const OK = Buffer.from("+OK\r\n");
const TEMPORARY_NAME = Buffer.from("result");

/** The rule for `RENAME`. */
export function renames(run: CommandRun): Uint8Array {
  const [source, target] = [run.args.bytesAt(1), run.args.bytesAt(2)];
  const record = fetchAs(run, source, target, run.database) ?? run.fail(NO_SUCH_KEY);
  // `rename_from` comes between the target's `new` and `rename_to`.
  const ranks = takeRanks(run.data, 3);
  run.ranked(ranks && [ranks[1]!]);
  storeValue(run, source, null, { kind: "leaves", class: "g", name: "rename_from" });
  run.ranked(ranks && [ranks[0]!, ranks[2]!]);
  storeValue(run, target, record, { kind: "arrives", class: "g", name: "rename_to" });
  return OK;
}

/** The rule for `RENAMENX`. */
export function renamesIfFree(run: CommandRun): Uint8Array {
  const [hasSource, hasTarget] = [run.exists(run.args.bytesAt(1)), run.exists(run.args.bytesAt(2))];
  if (!hasSource) run.fail(NO_SUCH_KEY);
  if (!hasTarget) renames(run);
  return integerReply(hasTarget ? 0 : 1);
}

/** The rule for `COPY`. */
export function copies(run: CommandRun): Uint8Array {
  const notCopied = run.validate();
  const { args } = run;
  let [database, replaces] = [run.database, false];
  for (let index = 3; index < args.count; index++) {
    if (args.is(index, "DB")) database = integerArgument(args, ++index);
    else replaces = true;
  }
  const target = args.bytesAt(2);
  if (run.missed !== null && !run.exists(args.bytesAt(1))) run.keepLastMisses();
  if (!replaces && run.exists(target, database)) return notCopied;
  const record = fetchAs(run, args.bytesAt(1), target, database);
  if (record === null) return notCopied;
  storeValue(run, target, record, { kind: "arrives", class: "g", name: "copy_to" }, database);
  return integerReply(1);
}

/**
 * The rule for a command that overwrites a key with a result from sources in one shard. The command
 * runs there with a temporary destination, whose value is fetched before the write is rolled back.
 */
export function storesFromSource(run: CommandRun): Uint8Array {
  const { args, command } = run;
  const targets = targetIndexesOf(run);
  const source = args.bytesAt(run.keyIndexes().find((index) => index !== targets[0])!);
  const target = args.bytesAt(targets.at(-1)!);
  const temporary = pointerOf(slotOfKey(source), TEMPORARY_NAME);
  const redirected = argumentsOf(args, 1);
  for (const index of targets) redirected[index - 1] = temporary;
  const reply = run.call(command.name, redirected);
  const record = fetchAs(run, temporary, target, run.database, resultBytesMax());
  run.rollBack();
  storeResult(run, target, record);
  return reply;
}

/** Returns the indexes of the arguments that name a destination. The last one is used. */
function targetIndexesOf({ args, command }: CommandRun): number[] {
  const { first, namedBy } = command.keys;
  if (namedBy === undefined) return [first];
  const indexes: number[] = [];
  for (let at = namedBy.from; at < args.count - 1; at++) {
    if (namedBy.words.some((word) => args.is(at, word))) indexes.push(++at);
  }
  return indexes;
}

/**
 * Returns the value of `source` as a record of `target` in a database, or null if it is missing.
 */
function fetchAs(
  run: CommandRun,
  source: Uint8Array,
  target: Uint8Array,
  database: number,
  bytesMax?: number,
): Uint8Array | null {
  const value = fetchValues(run, [source], ALL_TYPES, bytesMax)[0]!;
  if (isOmitted(value)) run.abortAsTooLarge();
  const { record } = value;
  if (record === null || Buffer.compare(source, target) === 0) return record;
  return withScratch(run.data, run, (scratch) => {
    scratch.load(record);
    const from = [run.database, source, viewOf(source), 0, source.length] as const;
    const to = [database, target, viewOf(target), 0, target.length] as const;
    scratch.context.keyspace.transfer(...from, ...to, true);
    return scratch.recordOf(target, database);
  });
}
