// Chooses the error that one shard would report for a JSON.MSET that fails in several shards. The
// command validates all of its triples, then writes them, and then checks the documents' sizes.
import { argumentsOf } from "../../../resp/args-builder.ts";
import type { CommandRun } from "./command-run.ts";

/** The error of one shard, and the argument indexes of its keys. */
export interface ShardFailure {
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

/** Returns the error of the earliest phase and triple. It makes O(log(keys)) calls per shard. */
export function firstJsonError(run: CommandRun, failures: readonly ShardFailure[]): Uint8Array {
  for (const probes of PROBES) {
    if (haveSameReply(failures)) break;
    const inPhase = failures.filter((one) => failsWithin(run, one, one.indexes.length, probes));
    if (inPhase.length === 0) continue;
    if (haveSameReply(inPhase)) return inPhase[0]!.reply;
    const positions = inPhase.map((failure) => failingIndex(run, failure, probes));
    return inPhase[positions.indexOf(Math.min(...positions))]!.reply;
  }
  return failures[0]!.reply;
}

function haveSameReply(failures: readonly ShardFailure[]): boolean {
  return failures.every(({ reply }) => Buffer.compare(reply, failures[0]!.reply) === 0);
}

/** Finds the argument index of a shard's failing triple with a binary search. */
function failingIndex(run: CommandRun, failure: ShardFailure, probes: readonly Probe[]): number {
  let [low, high] = [0, failure.indexes.length - 1];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (failsWithin(run, failure, middle + 1, probes)) high = middle;
    else low = middle + 1;
  }
  return failure.indexes[low]!;
}

/** Whether a shard's first `count` triples fail by the end of the probes' phase. */
function failsWithin(
  run: CommandRun,
  { indexes, reply }: ShardFailure,
  count: number,
  probes: readonly Probe[],
): boolean {
  const triples = indexes.slice(0, count).flatMap((at) => argumentsOf(run.args, at, at + 3));
  return probes
    .map((probe) => run.dryRun(() => run.tryCall("json.mset", [...triples, triples[0]!, ...probe])))
    .every((probed) => Buffer.compare(probed, reply) === 0);
}
