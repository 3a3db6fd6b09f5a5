// What a connection has sent for several shards to and fro, while it waited, happens as one
// transaction: that takes as long as one or two turns from shard to shard, not one for each.
import { viewOf } from "../../base/bytes.ts";
import { readsAllKeys } from "../../commands/log/operation-slots.ts";
import { operationCommandId, operationFlags } from "../../commands/log/operation.ts";
import { dataCommands } from "../../commands/table.ts";
import type { Route } from "./routes.ts";
import type { WaitingOperation } from "./lane.ts";

const COUNT_MAX = 100;
/** Longer values are not sent from shard to shard without need. */
const BYTES_MAX = 256 * 1024;
/** So many times a connection goes to another shard before a transaction is the shorter way. */
const TURNS_MIN = 4;

/** Commands that do the same in a transaction as by themselves. */
const plainIds: ReadonlySet<number> = new Set(
  dataCommands
    .filter(
      ({ flags, long, id }) =>
        !flags.includes("blocking") && long === undefined && !readsAllKeys(id),
    )
    .map(({ id }) => id),
);

/** How many of the first waiting operations happen together; 0: the first one by itself. */
export function burstAt(
  waiting: readonly WaitingOperation[],
  route: (operation: Uint8Array) => Route,
): number {
  if (waiting.length < TURNS_MIN) return 0;
  let [count, turns, bytes] = [0, 0, 0];
  let before: Route | null = null;
  for (const operation of waiting) {
    bytes += operation.bytes.length;
    if (count === COUNT_MAX || bytes > BYTES_MAX || !isPlain(operation)) break;
    const next = route(operation.bytes);
    if (next === "unknown") break;
    if (next !== before || next === "several") turns++;
    before = next;
    count++;
  }
  return turns < TURNS_MIN ? 0 : count;
}

/** It was sent nowhere yet: else it would have to be known again. */
function isPlain({ bytes }: WaitingOperation): boolean {
  return plainIds.has(operationCommandId(viewOf(bytes), 0)) && operationFlags(bytes, 0) === 0;
}
