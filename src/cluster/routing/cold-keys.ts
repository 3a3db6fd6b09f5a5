// What a command needs of the disk engine before it runs, in whatever shards its keys are.
import { slotOf } from "../../base/slot.ts";
import type { KeyNeed } from "../../commands/command.ts";
import { visitKeys } from "../../commands/table.ts";
import type { MemoryKeyspace } from "../../keyspace/memory/memory-keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { SlotMap } from "./slot-map.ts";

/** What a key that a walk comes to is taken to need. */
const WALKED_KEY_BYTES = 128;

/** See `Backend.fetch`. */
export function fetchKeys(
  map: SlotMap,
  need: KeyNeed,
  database: number,
  args: Args,
): Promise<unknown> | null {
  const span = need.spanOf?.(args) ?? null;
  if (span !== null) return map.only?.replica.applier.keyspace.fetchSpan(database, span) ?? null;
  const arrivals: Promise<void>[] = [];
  visitKeys(need.keys, args, (index) => {
    const [at, length] = [args.offset(index), args.length(index)];
    const keyspace = keyspaceOf(map, args.view, at, length);
    const arrival = keyspace?.fetch(database, args.view, at, length, need.withValues);
    if (arrival) arrivals.push(arrival);
    return true;
  });
  return arrivals.length === 0 ? null : Promise.all(arrivals);
}

/** About so many bytes would that bring into memory. */
export function bytesAway(map: SlotMap, need: KeyNeed, database: number, args: Args): number {
  let bytes = (need.spanOf?.(args)?.keys ?? 0) * WALKED_KEY_BYTES;
  visitKeys(need.keys, args, (index) => {
    const [at, length] = [args.offset(index), args.length(index)];
    const keyspace = keyspaceOf(map, args.view, at, length);
    bytes += keyspace?.bytesAway(database, args.view, at, length, need.withValues) ?? 0;
    return true;
  });
  return bytes;
}

function keyspaceOf(
  map: SlotMap,
  view: DataView,
  at: number,
  length: number,
): MemoryKeyspace | undefined {
  return (map.only ?? map.shardAt(slotOf(view, at, length)))?.replica.applier.keyspace;
}
