// The internal write that makes the delayed entries of a stream visible. The leader proposes it,
// and every replica applies it.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { RecordType } from "../../storage/keyspace.ts";
import { findKey, integerArgument } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { DelayedEntries } from "../streams/delayed-entries.ts";
import { StreamCursor } from "../streams/stream-cursor.ts";

const stream = new StreamCursor();
const delayed = new DelayedEntries(stream);

/**
 * The arguments are the key, the time up to which entries are due, and the total weight of entries
 * after which the command stops. Replies with the number of entries that became visible.
 */
export const releaseEntriesCommand: DataCommand = internalCommand("stream", {
  name: "kvorum.release-entries",
  since: "0.3.0",
  arity: 4,
  flags: ["write"],
  keys: { first: 1, last: 1, step: 1 },
  summary: "Internal: makes the delayed entries of a stream visible when they are due.",
  complexity: "O(log N) per entry",
  events: { class: "t", name: "xadd" },
  feed: "releasesEntries",
  apply(context, args, reply) {
    const ref = findKey(context, args, 1);
    if (ref === 0 || context.keyspace.typeOf(ref) !== RecordType.stream) {
      reply.integer(0);
      return;
    }
    stream.open(context, args, 1, ref);
    // A different leader, with a different clock, may have logged this command.
    const untilMs = Math.min(integerArgument(args, 2), context.nowMs);
    if (injectedBugs.delayedEntriesVisibleEarly) reply.integer(delayed.release(Infinity, Infinity));
    else reply.integer(delayed.release(untilMs, integerArgument(args, 3)));
    context.events?.modified(1);
  },
});
