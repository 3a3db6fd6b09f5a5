// The internal write that evicts keys to free memory. The leader chooses the keys, and every
// replica removes them.
import { slotOf } from "../../base/slot.ts";
import type { Args } from "../../resp/args.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";

/** The size of a version argument: index (f64) and position (u16), little-endian. */
export const VERSION_BYTES = 10;
const POSITION_AT = 8;

/** Encodes the version that a key had when the leader chose it. */
export function writeVersion(view: DataView, at: number, index: number, position: number): void {
  view.setFloat64(at, index, true);
  view.setUint16(at + POSITION_AT, position, true);
}

/**
 * Removes each key that still has the version that the leader saw, or that has expired, unless its
 * slot is locked. The arguments are pairs of a key and a version. Replies with the number of
 * evicted keys.
 */
export const evictKeysCommand: DataCommand = internalCommand("generic", {
  name: "kvorum.evict-keys",
  arity: -3,
  flags: ["write"],
  keys: { first: 1, last: -1, step: 2 },
  summary: "Internal: evicts keys to free memory.",
  complexity: "O(1) per key",
  events: { class: "e", name: "evicted", keys: "all" },
  feed: "removes",
  blind: true,
  apply(context, args, reply) {
    let removed = 0;
    for (let index = 1; index + 1 < args.count; index += 2) {
      if (evict(context, args, index)) removed++;
    }
    context.evicted += removed;
    reply.integer(removed);
  },
});

function evict({ keyspace, database, events }: CommandContext, args: Args, key: number): boolean {
  const offset = args.offset(key);
  const length = args.length(key);
  const { ownership } = keyspace;
  // The leader chose the key before its slot was locked.
  if (!ownership.isAllWritable && ownership.isLocked(slotOf(args.view, offset, length)))
    return false;
  const ref = keyspace.peekKey(database, args.view, offset, length);
  if (ref !== 0) {
    if (args.length(key + 1) !== VERSION_BYTES) return false;
    const versionAt = args.offset(key + 1);
    const index = args.view.getFloat64(versionAt, true);
    const position = args.view.getUint16(versionAt + POSITION_AT, true);
    if (keyspace.versionIndexOf(ref) !== index) return false;
    if (keyspace.versionPositionOf(ref) !== position) return false;
  }
  const existed = keyspace.remove(database, args.bytes, args.view, offset, length);
  events?.removed(key, "e", "evicted");
  return existed;
}
