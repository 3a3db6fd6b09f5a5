// SLOWLOG: the commands that took longest.
import { integerArgument } from "../../commands/arguments.ts";
import { SYNTAX_ERROR } from "../../commands/errors.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import type { SessionCommand } from "../command-entry.ts";
import type { RespServer } from "../resp-server.ts";
import type { Session } from "../session/session.ts";
import type { SlowEntry, SlowLog } from "../slow-log.ts";
import { withOtherWorkers } from "../workers.ts";
import { container, writeBytes } from "./family.ts";

const SLOW_ENTRIES_SHOWN = 10;

const BAD_SLOW_COUNT = "ERR count should be greater than or equal to -1";

function countOf(args: Args): number {
  return args.count === 3 ? integerArgument(args, 2) : SLOW_ENTRIES_SHOWN;
}

/** As many as are asked for; all workers together show no more than one server would keep. */
function shownMax({ lengthMax }: SlowLog, args: Args): number {
  const count = countOf(args);
  return count < 0 ? lengthMax : Math.min(count, lengthMax);
}

/** This node's part of a SLOWLOG GET with words that are right. */
export function slowEntriesHere({ slowLog }: RespServer, args: Args): SlowEntry[] {
  return slowLog.entries.slice(0, shownMax(slowLog, args));
}

function slowGet(session: Session, args: Args, reply: Reply): void {
  if (args.count > 3) reply.error(SYNTAX_ERROR);
  else if (!(countOf(args) >= -1)) reply.error(BAD_SLOW_COUNT);
  else {
    const own = slowEntriesHere(session.server, args);
    const count = shownMax(session.server.slowLog, args);
    withOtherWorkers(session, "slowEntries", args, reply, (others, to) => {
      const all = [own, ...others].flat();
      const shown = all.toSorted((left, right) => right.id - left.id).slice(0, count);
      to.array(shown.length);
      for (const entry of shown) writeSlowEntry(entry, to);
    });
  }
}

function slowLength(session: Session, args: Args, reply: Reply): void {
  const { entries, lengthMax } = session.server.slowLog;
  const own = entries.length;
  withOtherWorkers(session, "slowLength", args, reply, (others, to) => {
    const length = others.reduce((sum, each) => sum + each, own);
    to.integer(Math.min(length, lengthMax));
  });
}

function writeSlowEntry(entry: SlowEntry, reply: Reply): void {
  reply.array(6);
  reply.integer(entry.id);
  reply.integer(entry.time);
  reply.integer(entry.usec);
  reply.array(entry.args.length);
  for (const arg of entry.args) writeBytes(arg, reply);
  reply.bulkText(entry.client);
  reply.bulkText(entry.clientName);
}

/** SLOWLOG and its subcommands. */
export const slowLogCommands: readonly SessionCommand[] = container(
  {
    name: "slowlog",
    group: "server",
    summary: "A container for commands on the log of slow commands.",
    since: "2.2.12",
  },
  [
    {
      name: "get",
      flags: ["admin", "loading", "stale"],
      tips: ["request_policy:all_nodes", "nondeterministic_output"],
      summary:
        "The newest slow commands, 10 unless told: id, time, microseconds, arguments, client.",
      syntax: "[count:integer]",
      complexity: "O(N) in the entries shown",
      since: "2.2.12",
      run: slowGet,
    },
    {
      name: "len",
      flags: ["admin", "loading", "stale"],
      tips: ["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"],
      summary: "How many entries the slow log has.",
      since: "2.2.12",
      run: slowLength,
    },
    {
      name: "reset",
      flags: ["admin", "loading", "stale"],
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      summary: "Empties the slow log.",
      since: "2.2.12",
      run: (session, args, reply) => {
        session.server.slowLog.clear();
        withOtherWorkers(session, "slowReset", args, reply, (_answers, to) => to.ok());
      },
    },
  ],
);
