// Commands that take members out of the first of some sorted sets that has any: ZMPOP, BZMPOP.
import type { DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { multiPopForms } from "../first-of-keys.ts";
import { expectWork } from "../work.ts";
import { editSortedSet } from "./open-sorted-set.ts";
import { takeOut } from "./pop.ts";

/** What both have in common. */
const COMMON = {
  keyAccess: ["RW access delete"],
  since: "7.0.0",
  complexity: "O(K + M log N), K keys, N members in the set, M removed",
  costsByValue: true,
} as const;

const forms = multiPopForms(["MIN", "MAX"], (context, args, index, request, reply) => {
  const set = editSortedSet(context, args, index, reply);
  if (set === undefined) return;
  const count = Math.min(request.count, set.count);
  reply.array(2);
  reply.bulk(args.bytes, args.view, args.offset(index), args.length(index));
  reply.array(count);
  expectWork(context, count);
  takeOut(set, count, request.isSecond, true, reply);
});

/** Commands that take members out of the first of some sorted sets that has any. */
export const multiPopCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    ...COMMON,
    ...forms.plain,
    name: "zmpop",
    summary: "Takes the lowest or highest members out of the first sorted set that has any.",
    syntax: "numkeys:integer key [key ...] (where=MIN|MAX) [COUNT count:integer]",
  },
  {
    ...COMMON,
    ...forms.blocking,
    name: "bzmpop",
    summary: "Takes members out of the first sorted set that has any; waits until one has.",
    syntax: "timeout:double numkeys:integer key [key ...] (where=MIN|MAX) [COUNT count:integer]",
  },
]);
