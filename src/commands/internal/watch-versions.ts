// The internal read that implements WATCH. It returns the version of each key, ordered with the
// session's other operations.
import { viewOf } from "../../base/bytes.ts";
import { slotOf } from "../../base/slot.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { ALL_KEYS } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";

/**
 * The size of one version in the reply: present (u8), index (f64) and position (u16),
 * little-endian.
 */
export const WATCH_VERSION_BYTES = 11;
const INDEX_AT = 1;
const POSITION_AT = 9;

/**
 * Replies with one bulk string that contains a version for each key.
 *
 * The version of a missing key is that of the last write before the read, so a later write of the
 * key or removal in its slot has a greater one. Removals have no position, so a key that is created
 * and removed within that same entry is not detected. This is harmless, because the key is missing
 * both before and after.
 */
export const watchVersionsCommand: DataCommand = internalCommand("transactions", {
  name: "kvorum.watch-versions",
  arity: -2,
  flags: ["readonly"],
  keys: ALL_KEYS,
  summary: "Internal: returns the versions of keys for WATCH.",
  complexity: "O(N) for N keys",
  apply: watchVersions,
});

function watchVersions(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const keyspace = context.keyspace;
  const bytes = Buffer.allocUnsafe((args.count - 1) * WATCH_VERSION_BYTES);
  const view = viewOf(bytes);
  for (let key = 1; key < args.count; key++) {
    const at = (key - 1) * WATCH_VERSION_BYTES;
    const ref = keyspace.peek(context.database, args.view, args.offset(key), args.length(key));
    const missing = ref === 0;
    const slot = slotOf(args.view, args.offset(key), args.length(key));
    const index = missing
      ? Math.max(keyspace.writeVersion, keyspace.lastRemovalIndex(slot))
      : keyspace.versionIndexOf(ref);
    const position = missing ? keyspace.writing.writePosition : keyspace.versionPositionOf(ref);
    view.setUint8(at, missing ? 0 : 1);
    view.setFloat64(at + INDEX_AT, index, true);
    view.setUint16(at + POSITION_AT, position, true);
  }
  reply.bulk(bytes, view, 0, bytes.length);
}
