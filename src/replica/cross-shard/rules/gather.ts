// The rule that copies the sources of a command to a scratch keyspace, and runs the command there.
import { latin1 } from "../../../base/bytes.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { GatherRule } from "../../../commands/rules.ts";
import { numberAt } from "../../../resp/reply-parts.ts";
import { RecordType } from "../../../storage/keyspace.ts";
import { checked, type CommandRun } from "./command-run.ts";
import { contentOf, contentsOf, elementsOf } from "./replies.ts";
import { type Argument, type Scratch, withScratch } from "./scratch.ts";
import { storesFromSource } from "./stores.ts";
import { type FetchedValue, fetchValues, isOmitted, storeResult } from "./values.ts";

interface Sources {
  readonly copied: readonly FetchedValue[];
  /** The sets that are only asked for the members of `base`. Each has more than any copied set. */
  readonly queried: readonly FetchedValue[];
  readonly base: FetchedValue;
}

export function gathers(run: CommandRun, rule: GatherRule): Uint8Array {
  const named = run.keyIndexes().map((index) => run.args.bytesAt(index));
  const target = run.isWrite ? named[0]! : null;
  const overwrites = target !== null && rule.merges !== true;
  const keys = [
    ...new Map(named.slice(overwrites ? 1 : 0).map((key) => [latin1(key), key])).values(),
  ];
  if (overwrites && run.byShard(keys, (key) => key).length === 1) return storesFromSource(run);
  const sources = fetchSources(run, keys, rule);
  const fits = isWithinBudget(run, sources);
  const { reply, result } = withScratch(run.data, run, (scratch) => {
    for (const { key, type, bytes, record } of sources.copied) {
      if (record !== null) scratch.load(record);
      // A list has the wrong type for all of these commands.
      else if (bytes === 0 && type !== RecordType.none) scratch.call("rpush", [key, ""]);
    }
    if (fits && sources.queried.length > 0) addQueried(run, scratch, sources);
    return { reply: scratch.apply(run), result: target && scratch.recordOf(target) };
  });
  // Invalid arguments and wrong types are reported even if a value is too large.
  checked(reply);
  if (!fits) run.abortAsTooLarge();
  if (target !== null) storeResult(run, target, result);
  return reply;
}

function fetchSources(run: CommandRun, keys: readonly Uint8Array[], rule: GatherRule): Sources {
  const types = rule.gathers.reduce((mask, name) => mask | (1 << RecordType[name]), 0);
  if (rule.subsetOf === undefined) {
    const copied = fetchValues(run, keys, types);
    return { copied, queried: [], base: copied[0]! };
  }
  const values = fetchValues(run, keys, types, limits.eagerGatherBytesMax);
  const bySize = values.toSorted((left, right) => left.count - right.count);
  const base = rule.subsetOf === "first" ? values[0]! : bySize[0]!;
  // A query sends the members of the base, so it is cheaper to copy a set with fewer bytes.
  const { count } = bySize.findLast((value) => !isOmitted(value) || value.bytes <= base.bytes)!;
  const small = bySize.filter((value) => value.count <= count);
  const omitted = small.filter(isOmitted).map(({ key }) => key);
  const copied = [
    ...small.filter((value) => !isOmitted(value)),
    ...fetchValues(run, omitted, types),
  ];
  return { copied, queried: bySize.slice(small.length), base };
}

function isWithinBudget(run: CommandRun, { copied, queried, base }: Sources): boolean {
  if (copied.some(isOmitted)) return false;
  const groups = run.byShard(queried, ({ key }) => key);
  return groups.every(({ length }) => length * base.bytes <= limits.txnPrepareBytesMax);
}

/**
 * Creates a substitute for each queried set, with the members that it shares with the base.
 * Commands order their sources by size, which affects the rounding of scores, so the substitutes
 * are padded to keep that order.
 */
function addQueried(run: CommandRun, scratch: Scratch, { copied, queried, base }: Sources): void {
  const members = contentsOf(
    base.type === RecordType.set
      ? scratch.call("smembers", [base.key])
      : scratch.call("zrange", [base.key, "0", "-1"]),
  );
  const names = new Set(members.map(latin1));
  let size = copied.reduce((most, { count }) => Math.max(most, count), 0);
  for (const [at, value] of queried.entries()) {
    if (value.count !== queried[at - 1]?.count) size++;
    const isSet = value.type === RecordType.set;
    const entries = members.length === 0 ? [] : sharedMembers(run, value, members);
    for (let filler = 0; entries.length < size; filler++) {
      if (!names.has(`${filler}`)) entries.push(isSet ? [`${filler}`] : ["0", `${filler}`]);
    }
    scratch.call(isSet ? "sadd" : "zadd", [value.key, ...entries.flat()]);
  }
}

/** Returns the arguments of `SADD` or `ZADD` for each of the members that a set contains. */
function sharedMembers(
  run: CommandRun,
  { key, type }: FetchedValue,
  members: readonly Uint8Array[],
): Argument[][] {
  const isSet = type === RecordType.set;
  const found = elementsOf(run.call(isSet ? "smismember" : "zmscore", [key, ...members]));
  return found.flatMap((reply, at) => {
    if (isSet) return numberAt(reply) === 1 ? [[members[at]!]] : [];
    const score = contentOf(reply);
    return score === null ? [] : [[score, members[at]!]];
  });
}
