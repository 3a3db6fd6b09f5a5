// The last step of a shard that leaves the cluster: see docs/internals/slot-moves.md.
import { viewOf } from "../../base/bytes.ts";
import { type Keyspace, NO_EXPIRY, SYSTEM_DATABASE } from "../../keyspace/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import { argsOf } from "../../resp/argument-words.ts";
import { integerArgument } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { keptLoans } from "./loan-book.ts";
import { plantedBugs } from "../../base/planted-bugs.ts";

/** In the system's own database, so that it is part of snapshots. Its value is empty. */
const ENDED: Uint8Array = Buffer.from("{shard-ended}");
const VIEW: DataView = viewOf(ENDED);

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
  since: "0.2.0",
  complexity: "O(N) in the transactions and moves that are under way",
  apply({ keyspace, companions = null }, args, reply) {
    const shard = integerArgument(args, 1);
    const { ownership } = keyspace;
    // A working set is taken back.
    if (companions === null) reply.nil();
    else if (shard === ownership.shard) reply.integer(Number(end(keyspace)));
    else reply.integer(Number([...ownership.locks].every(({ to }) => to !== shard)));
  },
});

/** Arguments of {@link endShardCommand}. */
export function endShardArguments(shard: number): Args {
  return argsOf(["", `${shard}`]);
}

/** Whether a shard has no slots, and keeps nothing that another one has yet to get. */
export function isEmptyShard(keyspace: Keyspace): boolean {
  const { count, hasLocks } = keyspace.ownership;
  return count === 0 && !hasLocks && keptLoans(keyspace).length === 0;
}

/** Whether a shard has ended: it takes no slots, and no transaction happens in it. */
export function hasEnded(keyspace: Keyspace): boolean {
  if (keyspace.ownership.count > 0 || plantedBugs.endedShardTakes) return false;
  return keyspace.peek(SYSTEM_DATABASE, VIEW, 0, ENDED.length) !== 0;
}

function end(keyspace: Keyspace): boolean {
  if (!isEmptyShard(keyspace)) return false;
  keyspace.putString(SYSTEM_DATABASE, ENDED, VIEW, 0, ENDED.length, ENDED, VIEW, 0, 0, NO_EXPIRY);
  return true;
}
