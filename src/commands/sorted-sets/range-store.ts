// ZRANGESTORE: a range of one sorted set as the value of another key.
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { locateListed } from "./listed-members.ts";
import { MemberList } from "./member-list.ts";
import { readSortedSet } from "./open-sorted-set.ts";
import { type RangeForm, rangeQuery } from "./range-query.ts";
import { storeMembers } from "./store.ts";

const FORM: RangeForm = { kind: "any", direction: "any", takesScores: false };

/** Commands that store a range. */
export const rangeStoreCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    name: "zrangestore",
    flags: ["write", "denyoom"],
    keyAccess: ["OW update", "RO access"],
    summary: "Stores a range of members of a sorted set in another key.",
    syntax:
      "dst:key src:key min max [sortby=BYSCORE|BYLEX] [REV] [LIMIT offset:integer count:integer]",
    since: "6.2.0",
    complexity: "O(log N + M log M), N members in the set, M stored",
    costsByValue: true,
    apply: zrangestore,
  },
]);

/** Members of the range; used within one call only. */
const members: MemberList = new MemberList();

function zrangestore(context: CommandContext, args: Args, reply: Reply): void {
  const query = rangeQuery(args, 3, FORM);
  if (typeof query === "string") {
    reply.error(query);
    return;
  }
  const set = readSortedSet(context, args, 2, reply);
  if (set === undefined) return;
  const { from, to } = locateListed(context, set, query, args);
  members.clear();
  if (to > from) set.seekIndex(from);
  for (let left = to - from; left > 0; left--) {
    members.add(set.score, set.bytes, set.view, set.memberOffset, set.memberLength);
    set.next();
  }
  storeMembers(context, args, 1, members, members.count);
  reply.integer(members.count);
}
