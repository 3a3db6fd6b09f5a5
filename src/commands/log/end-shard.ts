// The last step of a shard that leaves the cluster: see docs/internals/slot-moves.md.
import type { Args } from "../../resp/args.ts";
import { argsOf } from "../../resp/argument-words.ts";
import { integerArgument } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { endShard } from "./loan-book.ts";

/**
 * Argument: the number of the shard that shall go. That shard ends if it is empty, and takes
 * nothing from then on. Any other one says whether none of its slots stand still for that shard.
 * Replies with 1 for yes.
 */
export const endShardCommand: DataCommand = internalCommand("server", {
  name: "kvorum.end-shard",
  arity: 2,
  flags: ["write"],
  summary: "Internal: ends a shard that has nothing any more.",
  since: "0.3.0",
  complexity: "O(N) in the transactions and moves that are under way",
  apply({ keyspace }, args, reply) {
    const shard = integerArgument(args, 1);
    const { ownership } = keyspace;
    if (shard === ownership.shard) reply.integer(Number(endShard(keyspace)));
    else reply.integer(Number([...ownership.locks].every(({ to }) => to !== shard)));
  },
});

/** Arguments of {@link endShardCommand}. */
export function endShardArguments(shard: number): Args {
  return argsOf(["", `${shard}`]);
}
