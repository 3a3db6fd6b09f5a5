// ZRANDMEMBER and ZSCAN, which return a subset of a sorted set's members in no particular order.
import type { SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { replyScan, type ScanFormat } from "../element-scan.ts";
import { replyRandomOrPairs } from "../random-choice.ts";
import { readSortedSet } from "./open-sorted-set.ts";
import { MEMBERS, MEMBERS_AND_SCORES, replyMember } from "./replies.ts";
import { formatScore } from "./scores.ts";

export const sortedSetScanCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    name: "zrandmember",
    id: 477,
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary:
      "Returns randomly chosen members of a sorted set. With a negative count, members can repeat.",
    syntax: "key [count:integer [WITHSCORES]]",
    since: "6.2.0",
    complexity: "O(M log N), with N members in the set and M returned",
    costsByValue: true,
    apply: (context, args, reply) =>
      replyRandomOrPairs(context, args, reply, read, MEMBERS, WITH_SCORES),
  },
  {
    name: "zscan",
    id: 478,
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Iterates over a sorted set with a cursor, returning one batch of members per call.",
    syntax: "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [NOSCORES]",
    since: "2.8.0",
    complexity: "O(1) per call with the default COUNT, O(N) for a full iteration",
    costsByValue: true,
    apply: (context, args, reply) => replyScan(context, args, reply, read, SCANNED),
  },
]);

const SCANNED_MEMBERS: ScanFormat<SortedSetValue> = {
  parts: 1,
  nameOffset: (set) => set.memberOffset,
  nameLength: (set) => set.memberLength,
  write: replyMember,
};

const SCANNED: ScanFormat<SortedSetValue> = {
  ...SCANNED_MEMBERS,
  parts: 2,
  option: { word: "NOSCORES", format: SCANNED_MEMBERS },
  write: (set, reply) => {
    replyMember(set, reply);
    reply.bulkText(formatScore(set.score));
  },
};

const WITH_SCORES = { word: "WITHSCORES", shape: MEMBERS_AND_SCORES };

function read(context: CommandContext, args: Args, reply: ReplyWriter): SortedSetValue | null {
  return readSortedSet(context, args, 1, reply) ?? null;
}
