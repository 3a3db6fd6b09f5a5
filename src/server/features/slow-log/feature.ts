// SLOWLOG keeps a bounded list of the commands that took longer than a threshold, newest first.
import { limits } from "../../../base/limits/limits.ts";
import { integerArgument } from "../../../commands/arguments.ts";
import { SYNTAX_ERROR } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { hostWide, tunable } from "../../config/parameter.ts";
import { readInteger, UNBOUNDED } from "../../config/values.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { WorkerTask, Feature, FeaturePart, SlowClient } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";
import { withOtherWorkers, type EntryIdGenerator, entryIdGeneratorOf } from "../../core/workers.ts";
import { container, writeTexts } from "../../commands/family.ts";

const ARGUMENTS_SHOWN_MAX = 32;
const ARGUMENT_BYTES_SHOWN_MAX = 128;

/** One slow command. */
interface SlowLogEntry {
  readonly id: number;
  /** The Unix time in seconds. */
  readonly time: number;
  readonly usec: number;
  readonly args: readonly string[];
  /** Not a copy, because the client of a forwarded command is filled in later. */
  readonly client: SlowClient;
}

/** A bounded list of slow commands. */
export class SlowLog implements FeaturePart {
  lengthMax = 128;
  /** The entries, newest first. */
  entries: SlowLogEntry[] = [];
  /** The number of slow commands since startup, including those that have been dropped. */
  total = 0;
  #thresholdUsec = Infinity;
  readonly #server: RespServer;
  readonly #idOf: EntryIdGenerator;

  constructor(server: RespServer) {
    this.#server = server;
    this.#idOf = entryIdGeneratorOf(server);
    this.thresholdUsec = 10_000;
  }

  /** The threshold. If it is negative, nothing is logged. */
  get thresholdUsec(): number {
    return this.#thresholdUsec;
  }

  set thresholdUsec(usec: number) {
    this.#thresholdUsec = usec;
    this.#server.parts.setSlowThreshold(this, usec < 0 ? Infinity : usec);
  }

  /** Sets the maximum number of entries, and drops the oldest ones beyond it. */
  resize(lengthMax: number): void {
    this.lengthMax = lengthMax;
    if (this.entries.length > lengthMax) this.entries.length = lengthMax;
  }

  onSlow(client: SlowClient, entry: CommandEntry, usec: number, args: Args): void {
    if (this.#thresholdUsec < 0 || usec < this.#thresholdUsec || this.lengthMax === 0) return;
    this.entries.unshift({
      id: this.#idOf(this.total++),
      time: Math.floor(this.#server.clock.wallMs() / 1000),
      usec: Math.round(usec),
      args: shownArguments(entry, args),
      client,
    });
    this.resize(this.lengthMax);
  }
}

/**
 * Returns the arguments to show, truncated and without secrets. Operations from the Raft log have
 * an empty command name, so it is restored.
 */
function shownArguments({ name, hidesArguments }: CommandEntry, args: Args): string[] {
  const nameWords = name.includes("|") ? 2 : 1;
  const shownCount = hidesArguments ? nameWords : args.count;
  const shown: string[] = [];
  // As in Redis, the note about further arguments counts toward the limit.
  const count = shownCount > ARGUMENTS_SHOWN_MAX ? ARGUMENTS_SHOWN_MAX - 1 : shownCount;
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

const SLOW_ENTRIES_SHOWN = 10;

const BAD_SLOW_COUNT = "ERR count should be greater than or equal to -1";

function countOf(args: Args): number {
  return args.count === 3 ? integerArgument(args, 2) : SLOW_ENTRIES_SHOWN;
}

/** Returns the number of entries to show. All workers together show no more than one would keep. */
function shownMax({ lengthMax }: SlowLog, args: Args): number {
  const count = countOf(args);
  return count < 0 ? lengthMax : Math.min(count, lengthMax);
}

const getTask: WorkerTask<SlowLogEntry[]> = {
  kind: "slowEntries",
  run: (server, args) => server.get(SlowLog).entries.slice(0, shownMax(server.get(SlowLog), args)),
};
const lengthTask: WorkerTask<number> = {
  kind: "slowLength",
  run: (server) => server.get(SlowLog).entries.length,
};
const resetTask: WorkerTask<void> = {
  kind: "slowReset",
  run: (server) => {
    server.get(SlowLog).entries = [];
  },
};

function slowGet(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) reply.error(SYNTAX_ERROR);
  else if (!(countOf(args) >= -1)) reply.error(BAD_SLOW_COUNT);
  else {
    const own = getTask.run(session.server, args);
    const count = shownMax(session.server.get(SlowLog), args);
    withOtherWorkers(session, getTask, args, reply, (others, to) => {
      const all = own.concat(...others);
      const shown = all.toSorted((left, right) => right.id - left.id).slice(0, count);
      to.array(shown.length);
      for (const entry of shown) writeSlowEntry(entry, to);
    });
  }
}

function slowLength(session: Session, args: Args, reply: ReplyWriter): void {
  const { entries, lengthMax } = session.server.get(SlowLog);
  const own = entries.length;
  withOtherWorkers(session, lengthTask, args, reply, (others, to) => {
    const length = others.reduce((sum, each) => sum + each, own);
    to.integer(Math.min(length, lengthMax));
  });
}

function writeSlowEntry(entry: SlowLogEntry, reply: ReplyWriter): void {
  reply.array(6);
  reply.integer(entry.id);
  reply.integer(entry.time);
  reply.integer(entry.usec);
  writeTexts(entry.args, reply);
  reply.bulkText(entry.client.address);
  reply.bulkText(entry.client.name);
}

const commands = container(
  {
    name: "slowlog",
    group: "server",
    summary: "A container for slow log commands.",
    since: "2.2.12",
  },
  [
    {
      name: "get",
      flags: ["admin", "loading", "stale"],
      tips: ["request_policy:all_nodes", "nondeterministic_output"],
      summary:
        "Returns the latest slow log entries (10 by default), each with its ID, time, duration " +
        "in microseconds, arguments and client.",
      syntax: "[count:integer]",
      complexity: "O(N) where N is the number of entries returned",
      since: "2.2.12",
      run: slowGet,
    },
    {
      name: "len",
      flags: ["admin", "loading", "stale"],
      tips: ["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"],
      summary: "Returns the number of entries in the slow log.",
      since: "2.2.12",
      run: slowLength,
    },
    {
      name: "reset",
      flags: ["admin", "loading", "stale"],
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      summary: "Clears the slow log.",
      since: "2.2.12",
      run: (session, args, reply) => {
        resetTask.run(session.server, args);
        withOtherWorkers(session, resetTask, args, reply, (_answers, to) => to.ok());
      },
    },
  ],
);

/**
 * Sets whether fast commands are always timed too. Normally they are not, because reading the clock
 * costs more than they do.
 */
function timeAll(server: RespServer, isAll: boolean): void {
  for (const entry of server.commands.all) {
    entry.isFast = !isAll && entry.description.flags.includes("fast");
  }
  server.backend.timeAll(isAll);
}

const threshold = tunable({
  name: "slowlog-log-slower-than",
  value: "microseconds",
  defaultValue: "10000",
  summary:
    "Minimum duration, in microseconds, of the commands in the slow log; 0 logs all commands, " +
    "and a negative value disables the slow log.",
  get: (server) => String(server.get(SlowLog).thresholdUsec),
  read: (text) => readInteger(text, -1, UNBOUNDED),
  set: (server, value) => {
    server.get(SlowLog).thresholdUsec = value;
    timeAll(server, value === 0);
  },
});

const length = tunable({
  name: "slowlog-max-len",
  value: "n",
  defaultValue: "128",
  summary: "Maximum number of entries in the slow log.",
  get: (server) => String(server.get(SlowLog).lengthMax),
  read: (text) => readInteger(text, 0, limits.diagnosticLogEntriesMax),
  set: (server, value) => server.get(SlowLog).resize(value),
});

export const slowLogFeature: Feature = {
  parts: [SlowLog],
  commands,
  parameters: [threshold, length].map(hostWide),
  tasks: [getTask, lengthTask, resetTask],
  metricsAfter: {
    kvorum_command_run_seconds: [
      {
        name: "kvorum_slow_commands_total",
        type: "counter",
        help:
          "Commands that took longer than `slowlog-log-slower-than`. SLOWLOG GET returns the " +
          "latest ones.",
        read: (server, samples) => samples.add(server.get(SlowLog).total),
      },
    ],
  },
};
