// Commands that take elements from the first of some lists that has any: LMPOP, BLMPOP.
import type { DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { multiPopForms } from "../first-of-keys.ts";
import { expectWork } from "../work.ts";
import { openList, popElements } from "./open-list.ts";

/** What both have in common. */
const COMMON = {
  keyAccess: ["RW access delete"],
  since: "7.0.0",
  complexity: "O(N+M) in the keys and the elements returned",
  costsByValue: true,
} as const;

const forms = multiPopForms(["LEFT", "RIGHT"], (context, args, index, request, reply) => {
  const list = openList(context, args, index, reply);
  if (list === undefined) return;
  const count = Math.min(request.count, list.count);
  reply.array(2);
  reply.bulk(args.bytes, args.view, args.offset(index), args.length(index));
  reply.array(count);
  expectWork(context, count);
  popElements(list, request.isSecond ? "right" : "left", count, reply);
});

/** Commands that take elements from the first of some lists that has any. */
export const listMultiPopCommands: readonly DataCommand[] = defineCommands("list", [
  {
    ...COMMON,
    ...forms.plain,
    name: "lmpop",
    summary: "Takes elements from an end of the first list that has any.",
    syntax: "numkeys:integer key [key ...] LEFT|RIGHT [COUNT count:integer]",
  },
  {
    ...COMMON,
    ...forms.blocking,
    name: "blmpop",
    summary: "Takes elements from an end of the first list that has any; waits until one has.",
    syntax: "timeout:double numkeys:integer key [key ...] LEFT|RIGHT [COUNT count:integer]",
  },
]);
