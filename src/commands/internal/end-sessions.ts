// The internal write with which a node reports its ended and acknowledged sessions, so that a shard
// can discard the replies that it stores for retries.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";

const PAIR_BYTES = 16;

/**
 * A range of session IDs, or a session ID with a sequence number. See {@link endSessionsCommand}.
 */
export type NumberPair = readonly [number, number];

/**
 * Discards stored replies. Argument 1 has the first and last ID (f64) of each range of ended
 * sessions. Argument 2 has live sessions, each with the sequence number below which it has received
 * all replies (f64). If both are empty, the command only advances the shard clock.
 */
export const endSessionsCommand: DataCommand = internalCommand("server", {
  name: "kvorum.end-sessions",
  arity: 3,
  flags: ["write"],
  summary: "Internal: discards stored replies that are no longer needed for retries.",
  since: "0.3.0",
  complexity: "O(N) for N sessions that the shard stores",
  apply: ({ state, nowMs }, args, reply) => {
    state?.sessions.discard(pairsOf(args.bytesAt(1)), pairsOf(args.bytesAt(2)), nowMs);
    reply.integer(1);
  },
});

/** Encodes the arguments of {@link endSessionsCommand}. */
export function endSessionsArguments(
  ended: readonly NumberPair[],
  acknowledged: readonly NumberPair[],
): Args {
  return argsOfParts([bytesOf(ended), bytesOf(acknowledged)]);
}

function bytesOf(pairs: readonly NumberPair[]): Uint8Array {
  return pack((out) => out.each(pairs, ([left, right]) => out.f64(left).f64(right)));
}

function pairsOf(bytes: Uint8Array): NumberPair[] {
  return new ByteReader(bytes).toEnd<NumberPair>((pair) => [pair.f64(), pair.f64()], PAIR_BYTES);
}
