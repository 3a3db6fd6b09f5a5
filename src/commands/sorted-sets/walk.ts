// Commands that visit members of a sorted set in no order: ZRANDMEMBER and ZSCAN.
import type { SortedSetValue } from "../../keyspace/values.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { replyScan, type ScanShape } from "../element-scan.ts";
import { BAD_CURSOR, SYNTAX_ERROR } from "../errors.ts";
import { parseRandomCount, randomIndex, replyRandomElements } from "../random-choice.ts";
import { parseCursor } from "../keys/scan.ts";
import { readSortedSet } from "./open-sorted-set.ts";
import { MEMBERS, MEMBERS_AND_SCORES, replyMember } from "./replies.ts";
import { formatScore } from "./scores.ts";

/** Commands that visit members in no order. */
export const walkCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    name: "zrandmember",
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Members chosen at random; with a negative count the same one may come again.",
    syntax: "key [count:integer [WITHSCORES]]",
    since: "6.2.0",
    complexity: "O(M log N), N members in the set, M in the reply",
    costsByValue: true,
    apply: zrandmember,
  },
  {
    name: "zscan",
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Walks the members of a sorted set in steps, from cursor to cursor.",
    syntax: "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer]",
    since: "2.8.0",
    complexity: "O(1) per call with the default COUNT, O(N) for a whole walk",
    costsByValue: true,
    apply: zscan,
  },
]);

const SCANNED: ScanShape<SortedSetValue> = {
  parts: 2,
  nameOffset: (set) => set.memberOffset,
  nameLength: (set) => set.memberLength,
  write: (set, reply) => {
    replyMember(set, reply);
    reply.bulkText(formatScore(set.score));
  },
};

function zrandmember(context: CommandContext, args: Args, reply: Reply): void {
  if (args.count === 2) {
    const set = readSortedSet(context, args, 1, reply);
    if (set === undefined) return;
    if (set.seekIndex(randomIndex(context, set.count))) replyMember(set, reply);
    else reply.nil();
    return;
  }
  const withScores = args.count === 4 && args.is(3, "WITHSCORES");
  const count = parseRandomCount(args, 2, withScores, reply);
  if (Number.isNaN(count)) return;
  if (args.count > 3 && !withScores) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const set = readSortedSet(context, args, 1, reply);
  if (set === undefined) return;
  replyRandomElements(context, set, count, withScores ? MEMBERS_AND_SCORES : MEMBERS, reply);
}

function zscan(context: CommandContext, args: Args, reply: Reply): void {
  const cursor = parseCursor(args, 2);
  if (Number.isNaN(cursor)) {
    reply.error(BAD_CURSOR);
    return;
  }
  const set = readSortedSet(context, args, 1, reply);
  if (set !== undefined) replyScan(set, cursor, args, SCANNED, reply);
}
