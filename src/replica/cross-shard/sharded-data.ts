// The data of all shards, as one run of a cross-shard transaction sees it. A command with keys in
// several shards is expressed as calls, each of which has its keys in one shard.
import { viewOf } from "../../base/bytes.ts";
import type { DataCommand, PinnedValues } from "../../commands/command.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import {
  decodeOperation,
  encodedOperation,
  OPERATION_RESP3,
  operationCommandId,
  operationDatabase,
  operationFlags,
} from "../../commands/internal/operation.ts";
import { Args } from "../../resp/args.ts";

/** A command with the database and the RESP version of its client. */
export interface ClientCall {
  readonly command: DataCommand;
  /** Argument 0 is ignored. */
  readonly args: Args;
  readonly database: number;
  readonly protocol: number;
  /** The result of {@link encodeCall}, if it is the memory of `args`. */
  readonly operation?: Uint8Array | undefined;
  /** Makes a read a step of its shard's part, like a write. */
  readonly isLogged?: boolean;
  /** The ranks of a write's keyspace events. By default, they follow all earlier ones. */
  readonly ranks?: readonly number[] | undefined;
}

/** Reserves consecutive ranks, unless notifications are disabled. */
export function takeRanks(data: ShardedData, count: number): number[] | undefined {
  const first = data.nextRank;
  if (first === undefined) return undefined;
  data.nextRank = first + count;
  return Array.from({ length: count }, (_, nth) => first + nth);
}

/** Encodes a call as an operation whose flags have its RESP version. */
export function encodeCall(call: ClientCall): Uint8Array {
  const { command, args, database, protocol, operation } = call;
  if (operation === args.bytes) return operation;
  return encodedOperation(command.id, database, args, flagsOf(protocol));
}

function flagsOf(protocol: number): number {
  return protocol === 3 ? OPERATION_RESP3 : 0;
}

/** Decodes an operation. The arguments point into its bytes. */
export function decodeCall(bytes: Uint8Array, protocol: number): ClientCall {
  const [view, args] = [viewOf(bytes), new Args(16)];
  decodeOperation(bytes, view, 0, args);
  const command = appliedCommands.byId(operationCommandId(view, 0))!;
  const operation = operationFlags(bytes, 0) === flagsOf(protocol) ? bytes : undefined;
  return { command, args, database: operationDatabase(bytes, 0), protocol, operation };
}

/**
 * Calls are synchronous, and see the transaction's earlier writes. If a reply is not known yet, it
 * is guessed, and the run is repeated later. Replies can therefore contradict each other, and after
 * the run has been aborted, all are errors. Given the same replies, a caller must make the same
 * calls.
 */
export interface ShardedData {
  /** The limits of the coordinator for the size of a reply, and for the memory of a write. */
  readonly replyBytesMax?: number | undefined;
  readonly writeBytesMax?: number | undefined;
  readonly pinned: PinnedValues;
  /** The cluster's hash seed, so that a scratch keyspace orders elements as the shards do. */
  readonly hashSeed: readonly [number, number];
  /** The work so far. A rule adds what it does outside of calls. */
  work: number;
  /** The first unused rank of keyspace events. Undefined if notifications are disabled. */
  nextRank?: number | undefined;
  /** The missing keys that the last call has read. */
  readonly lastMissed?: readonly Uint8Array[];
  /** Tells the other nodes that a rule is about to block this one, so that they wait for it. */
  announceLongWork(): void;
  shardOf(slot: number): number;
  /**
   * Runs a command whose keys are in one shard, and returns its RESP reply. A write becomes a step
   * of that shard's part, even if it fails. A command without keys runs on no data.
   */
  call(call: ClientCall): Uint8Array;
  /** Returns all shards in ascending order. The transaction then has to lock all slots. */
  allShards(): readonly number[];
  /** Runs a command that scans, flushes or swaps databases in one of {@link allShards}. */
  callShard(shard: number, call: ClientCall): Uint8Array;
  /** Returns a position to which the writes can be rolled back. */
  savepoint(): number;
  rollBackTo(savepoint: number): void;
  /** Returns the next number of a sequence that is the same in each run. */
  random32(): number;
  /** Aborts the whole operation, because it would have to gather values that are too large. */
  abortAsTooLarge(): void;
}
