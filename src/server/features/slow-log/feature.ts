// SLOWLOG: the commands that took longest.
import { integerArgument } from "../../../commands/arguments.ts";
import { SYNTAX_ERROR } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import type { Reply } from "../../../resp/reply.ts";
import type { SessionCommand } from "../../core/command-entry.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";
import { withOtherWorkers } from "../../core/workers.ts";
import { container, writeBytes } from "../../commands/family.ts";
import type { EntryIds } from "../../core/sessions.ts";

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

const ARGUMENTS_SHOWN_MAX = 32;
const ARGUMENT_BYTES_SHOWN_MAX = 128;

/** One slow command. */
export interface SlowEntry {
  readonly id: number;
  /** Unix seconds. */
  readonly time: number;
  readonly usec: number;
  readonly args: readonly string[];
  readonly client: string;
  readonly clientName: string;
}

/** A bounded list of slow commands. */
export class SlowLog {
  /** Microseconds; negative: nothing is logged. */
  thresholdUsec = 10_000;
  lengthMax = 128;
  #entries: SlowEntry[] = [];
  #total = 0;
  readonly #idOf: EntryIds;

  constructor(idOf: EntryIds) {
    this.#idOf = idOf;
  }

  /** Slow commands since start, those that are not kept any more among them. */
  get total(): number {
    return this.#total;
  }

  get entries(): readonly SlowEntry[] {
    return this.#entries;
  }

  /** Keeps at most so many entries from now on. */
  resize(lengthMax: number): void {
    this.lengthMax = lengthMax;
    if (this.#entries.length > lengthMax) this.#entries.length = lengthMax;
  }

  clear(): void {
    this.#entries = [];
  }

  /** Whether a command that took so long is to be logged. */
  wants(usec: number): boolean {
    return this.thresholdUsec >= 0 && usec >= this.thresholdUsec && this.lengthMax > 0;
  }

  /**
   * Logs a command; of its arguments only the first `shownCount`, the rest may be secrets.
   *
   * @param name Stands for the first argument where that is empty, as in the log.
   */
  add(
    usec: number,
    nowMs: number,
    name: string,
    args: Args,
    shownCount: number,
    client: { readonly address: string; readonly name: string },
  ): void {
    this.#entries.unshift({
      id: this.#idOf(this.#total++),
      time: Math.floor(nowMs / 1000),
      usec: Math.round(usec),
      args: shownArguments(name, args, shownCount),
      client: client.address,
      clientName: client.name,
    });
    if (this.#entries.length > this.lengthMax) this.#entries.length = this.lengthMax;
  }
}

function shownArguments(name: string, args: Args, shownCount: number): string[] {
  const shown: string[] = [];
  const count = Math.min(shownCount, ARGUMENTS_SHOWN_MAX);
  for (let i = 0; i < count; i++) {
    const more = args.length(i) - ARGUMENT_BYTES_SHOWN_MAX;
    const end = args.offset(i) + Math.min(args.length(i), ARGUMENT_BYTES_SHOWN_MAX);
    const text = Buffer.from(args.bytes.subarray(args.offset(i), end)).toString("latin1");
    if (i === 0 && text === "") shown.push(name);
    else shown.push(more > 0 ? `${text}... (${more} more bytes)` : text);
  }
  const hidden = args.count - shownCount;
  if (hidden > 0) shown.push(`(${hidden} arguments redacted)`);
  if (shownCount > count) shown.push(`... (${shownCount - count} more arguments)`);
  return shown;
}
