// The steps that remove a shard from the cluster when it is empty
// (docs/internals/slot-migration.md) or lost (docs/internals/abandoning-shards.md).
import type { MigratedSlots } from "../../storage/ownership.ts";
import type { Args } from "../../resp/args.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { integerArgument } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { splitShardCommand } from "./split-shard.ts";
import { endShard, isAbandoned, recordAbandoned } from "./txn-records.ts";
import { rewindClockCommand } from "./rewind-clock.ts";

/**
 * The argument is the number of the shard to remove. That shard ends if it is empty, and then
 * accepts no more slots or transactions. Any other shard checks that none of its slots are locked
 * for that shard. The reply is 1 on success and 0 otherwise.
 */
export const endShardCommand: DataCommand = internalCommand("server", {
  name: "kvorum.end-shard",
  arity: 2,
  flags: ["write"],
  summary: "Internal: shuts down a shard that is empty.",
  since: "0.3.0",
  complexity: "O(N) for N transactions and slot migrations in progress",
  apply({ keyspace }, args, reply) {
    const shard = integerArgument(args, 1);
    const { ownership } = keyspace;
    if (shard === ownership.shard) reply.integer(Number(endShard(keyspace)));
    else reply.integer(Number([...ownership.locks].every(({ to }) => to !== shard)));
  },
});

/** Encodes the arguments of {@link endShardCommand}. */
export function endShardArguments(shard: number): Args {
  return argsOf(["", `${shard}`]);
}

/**
 * The arguments are the numbers of the abandoned shards, whose replicas are lost. From this entry
 * on, no slot migrates to or from them. Replies with this shard's records of the owners of all
 * slots, or with nil while some of its slots are still locked for an abandoned shard.
 */
export const abandonShardsCommand: DataCommand = internalCommand("server", {
  name: "kvorum.abandon-shards",
  arity: -2,
  flags: ["write"],
  summary: "Internal: ends all slot migrations with shards that are lost.",
  since: "0.4.0",
  complexity: "O(N) for N slots",
  apply({ keyspace }, args, reply) {
    for (let at = 1; at < args.count; at++) recordAbandoned(keyspace, integerArgument(args, at));
    const { locks, migratedSlots } = keyspace.ownership;
    if ([...locks].some(({ to }) => isAbandoned(keyspace, to))) reply.nil();
    else reply.bulkText(JSON.stringify(migratedSlots));
  },
});

/** Encodes the arguments of {@link abandonShardsCommand}. */
export function abandonArguments(shards: readonly number[]): Args {
  return argsOf(["", ...shards.map(String)]);
}

/** Decodes the reply of {@link abandonShardsCommand}. */
export function readKnownOwners(reply: Uint8Array): MigratedSlots {
  return JSON.parse(Buffer.from(reply).toString()) as MigratedSlots;
}

/** The operations on a shard as a whole. */
export const shardCommands: readonly DataCommand[] = [
  rewindClockCommand,
  splitShardCommand,
  endShardCommand,
  abandonShardsCommand,
];
