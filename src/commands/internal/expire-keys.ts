// The internal write that removes expired keys and fields. The leader proposes it for batches of
// keys, and every replica applies it.
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";

/**
 * The most fields that one command removes, which takes one or two milliseconds. A reply of this
 * number means that more may remain.
 */
export const EXPIRED_FIELDS_MAX = 512;

/**
 * Removes the keys that have expired at the entry's time, and the expired fields of the other keys.
 * Data that was rewritten after the proposal stays, as do keys in locked slots. Replies with the
 * number of removed fields.
 */
export const expireKeysCommand: DataCommand = internalCommand("generic", {
  name: "kvorum.expire-keys",
  arity: -2,
  flags: ["write"],
  keys: { first: 1, last: -1, step: 1 },
  summary: "Internal: removes expired keys and fields.",
  complexity: "O(1) per key",
  events: { class: "x", name: "expired", keys: "all" },
  feed: "alreadyRecorded",
  blind: true,
  apply(context, args, reply) {
    const { keyspace, database } = context;
    const { bytes, view } = args;
    let fields = 0;
    for (let i = 1; i < args.count; i++) {
      const left = EXPIRED_FIELDS_MAX - fields;
      const count = keyspace.removeExpired(
        database,
        bytes,
        view,
        args.offset(i),
        args.length(i),
        left,
      );
      context.events?.expired(i, count);
      fields += count;
    }
    reply.integer(fields);
  },
});
