// Interrupts a command at a cursor move, as a page that is not in memory does. A command that keeps
// scratch state between calls must not be affected by what the interrupted call left in it.
import { CollectionCursor } from "../../storage/collections/collection.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";

const MOVES = ["seek", "seekIndex", "first", "last", "seekEnd", "next", "previous"] as const;
const INTERRUPTION = new Error("the command was interrupted");

let movesLeft = Infinity;
let isInstalled = false;

function install(): void {
  isInstalled = true;
  for (const name of MOVES) {
    const move = Reflect.get(CollectionCursor.prototype, name) as (argument: unknown) => unknown;
    Reflect.set(
      CollectionCursor.prototype,
      name,
      function (this: CollectionCursor, argument: unknown) {
        if (--movesLeft < 0) throw INTERRUPTION;
        return move.call(this, argument);
      },
    );
  }
}

/** Runs a command for at most `moves` cursor moves, and rolls its changes back. */
export function runInterrupted(keyspace: ShardKeyspace, moves: number, run: () => void): void {
  if (!isInstalled) install();
  const { access } = keyspace;
  if (access !== null) access.muted = true;
  keyspace.begin();
  movesLeft = moves;
  try {
    run();
  } catch (error) {
    if (error !== INTERRUPTION) throw error;
  } finally {
    movesLeft = Infinity;
    keyspace.rollback();
    if (access !== null) access.muted = false;
  }
}
