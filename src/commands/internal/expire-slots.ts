// The internal write that removes expired keys without naming them, for a Raft log that has no
// space for their names.
import { NullReplyWriter } from "../../resp/reply-writer.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { STORED_DATABASES } from "../../storage/keyspace.ts";
import { applyObserved, integerArgument } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { expectWork } from "../work.ts";
import { expireKeysCommand } from "./expire-keys.ts";

/** The most keys in one `expireKeys`, which bounds the state of its observers. */
const KEYS_MAX = 512;
const NO_REPLY = new NullReplyWriter();

/**
 * Removes the keys that have expired at the entry's time from the slots between its arguments, of
 * which the second is exclusive. Observers see an `expireKeys` with the keys in the order of
 * database, slot and name, which does not depend on the storage engine.
 */
export const expireSlotsCommand: DataCommand = internalCommand("generic", {
  name: "kvorum.expire-slots",
  since: "0.6.0",
  arity: 3,
  flags: ["write"],
  summary: "Internal: removes the expired keys of a range of slots.",
  complexity: "O(N) for N keys in the slots",
  apply(context, args, reply) {
    const { keyspace, database } = context;
    const [from, to] = [integerArgument(args, 1), integerArgument(args, 2)];
    let keys = 0;
    for (let number = 0; number < STORED_DATABASES; number++) keys += keyspace.size(number);
    expectWork(context, keys);
    for (let number = 0; number < STORED_DATABASES; number++) {
      context.database = number;
      for (let slot = from; slot < to && keyspace.size(number) > 0; slot++) {
        const names: Buffer[] = [];
        keyspace.visitSlot(number, slot, (ref, isExpired) => {
          if (!isExpired) return;
          const at = keyspace.keyOffsetOf(ref);
          const end = at + keyspace.keyLengthOf(ref);
          names.push(Buffer.from(keyspace.bytesOf(ref).subarray(at, end)));
        });
        names.sort((left, right) => left.compare(right));
        for (let at = 0; at < names.length; at += KEYS_MAX) {
          const named = argsOf(["", ...names.slice(at, at + KEYS_MAX)]);
          applyObserved(expireKeysCommand, context, named, NO_REPLY);
        }
      }
    }
    context.database = database;
    reply.integer(0);
  },
});

export const expiryCommands: readonly DataCommand[] = [expireKeysCommand, expireSlotsCommand];
