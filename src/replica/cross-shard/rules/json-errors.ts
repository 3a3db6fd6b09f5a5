// Chooses the error that one shard would report for a JSON.MSET that fails in several shards. The
// command validates all of its triples, then writes them, and then checks the documents' sizes.
import { latin1 } from "../../../base/bytes.ts";
import { argumentsOf } from "../../../resp/args-builder.ts";
import type { CommandRun } from "./command-run.ts";
import type { Argument } from "./scratch.ts";

/** The error of one shard or key, and the argument indexes of its triples. */
export interface FailedTriples {
  readonly indexes: readonly number[];
  readonly reply: Uint8Array;
}

type Probe = readonly [path: string, value: string];

/**
 * For each of the first two phases, two paths and values of a repeated key that fail in it with
 * different errors. If both get the same reply, the triples before them have failed by then.
 */
const PROBES: readonly (readonly Probe[])[] = [
  [
    ["$", ""],
    ["$[", "0"],
  ],
  [
    ["$[2147483647]", "0"],
    ["$[2147483647].*", "0"],
  ],
];

/** Returns the error of the earliest phase and triple. The search does not count as work. */
export function firstJsonError(run: CommandRun, shards: readonly FailedTriples[]): Uint8Array {
  if (haveSameReply(shards)) return shards[0]!.reply;
  const { work } = run.data;
  const keys = shards.flatMap((shard) => failedKeysOf(run, shard));
  const { reply } = earliest(run, keys) ?? shards[0]!;
  run.data.work = work;
  return reply;
}

/** Returns the keys that get their shard's error on their own, which keeps the probes small. */
function failedKeysOf(run: CommandRun, { indexes, reply }: FailedTriples): FailedTriples[] {
  const byKey = new Map<string, number[]>();
  for (const index of indexes) {
    const name = latin1(run.args.bytesAt(index));
    if (byKey.has(name)) byKey.get(name)!.push(index);
    else byKey.set(name, [index]);
  }
  return [...byKey.values()]
    .filter((ofKey) => Buffer.compare(replyTo(run, ofKey, []), reply) === 0)
    .map((ofKey) => ({ indexes: ofKey, reply }));
}

function earliest(run: CommandRun, keys: readonly FailedTriples[]): FailedTriples | undefined {
  for (const probes of PROBES) {
    let [first, firstIndex]: [FailedTriples | undefined, number] = [undefined, Infinity];
    for (const key of keys.filter((one) => failsWithin(run, one, one.indexes.length, probes))) {
      const index = key.indexes[0]! < firstIndex ? failingIndex(run, key, probes) : Infinity;
      if (index < firstIndex) [first, firstIndex] = [key, index];
    }
    if (first !== undefined) return first;
  }
  return keys[0];
}

function haveSameReply(failures: readonly FailedTriples[]): boolean {
  return failures.every(({ reply }) => Buffer.compare(reply, failures[0]!.reply) === 0);
}

/** Finds the argument index of a key's failing triple with a binary search. */
function failingIndex(run: CommandRun, failure: FailedTriples, probes: readonly Probe[]): number {
  let [low, high] = [0, failure.indexes.length - 1];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (failsWithin(run, failure, middle + 1, probes)) high = middle;
    else low = middle + 1;
  }
  return failure.indexes[low]!;
}

/** Whether a key's first `count` triples fail by the end of the probes' phase. */
function failsWithin(
  run: CommandRun,
  { indexes, reply }: FailedTriples,
  count: number,
  probes: readonly Probe[],
): boolean {
  const key = run.args.bytesAt(indexes[0]!);
  return probes
    .map((probe) => replyTo(run, indexes.slice(0, count), [key, ...probe]))
    .every((probed) => Buffer.compare(probed, reply) === 0);
}

function replyTo(run: CommandRun, indexes: readonly number[], more: Argument[]): Uint8Array {
  const triples = indexes.flatMap((at) => argumentsOf(run.args, at, at + 3));
  return run.dryRun(() => run.tryCall("json.mset", [...triples, ...more]));
}
