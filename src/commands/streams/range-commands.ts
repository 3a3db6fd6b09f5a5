// Commands that read stream entries by ID range: XRANGE, XREVRANGE, and XDELAYED for delayed
// entries.
import { RecordType } from "../../storage/keyspace.ts";
import type { StreamValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import { NullReplyWriter, type ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand, LongReadSpec } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { longElements } from "../long-elements.ts";
import type { ElementReply } from "../random-choice.ts";
import { commandSupports } from "../../base/features.ts";
import { DelayedEntries } from "./delayed-entries.ts";
import { intervalArgument } from "./id-text.ts";
import { replyEntries } from "./read-options.ts";
import { StreamId } from "./stream-id.ts";
import { openStream, StreamCursor } from "./stream-cursor.ts";

// Scratch objects, valid only within one command.
const stream = new StreamCursor();
const delayed = new DelayedEntries(stream);
const start = new StreamId();
const end = new StreamId();
/** The MAXSIZE of XDELAYED. A read with this option runs to completion without yielding. */
let bytesMax = Infinity;

export const rangeCommands: readonly DataCommand[] = defineCommands("stream", [
  {
    name: "xrange",
    id: 553,
    flags: ["readonly"],
    summary: "Returns the stream entries between two IDs, oldest first.",
    syntax: "key start end [COUNT count:integer]",
    since: "5.0.0",
    complexity: "O(log N + M), with N entries in the stream and M returned",
    costsByValue: true,
    apply: (context, args, reply) => range(context, args, reply, false),
    long: longRange(false),
  },
  {
    name: "xrevrange",
    id: 554,
    flags: ["readonly"],
    summary: "Returns the stream entries between two IDs, newest first.",
    syntax: "key end start [COUNT count:integer]",
    since: "5.0.0",
    complexity: "O(log N + M), with N entries in the stream and M returned",
    costsByValue: true,
    apply: (context, args, reply) => range(context, args, reply, true),
    long: longRange(true),
  },
  {
    name: "xdelayed",
    id: 580,
    flags: ["readonly"],
    summary:
      "Counts the delayed entries of a stream that are not visible yet, or lists those between " +
      "two IDs.",
    syntax: "key [start end [COUNT count:integer] [MAXSIZE maxsize:integer]]",
    since: "0.3.0",
    complexity: "O(log N + M), with N entries in the stream and M returned",
    costsByValue: true,
    apply: xdelayed,
    long: longElements({
      type: RecordType.stream,
      poolOf: ({ streams }) => streams,
      isShort: (args) => args.count < 4,
      rangeOf(value, args) {
        const countMax = args.count < 4 ? NaN : rangeArguments(args, false, new NullReplyWriter());
        if (Number.isNaN(countMax)) return null;
        stream.value = value;
        const count = Math.min(countMax, delayed.countRange(start, end));
        return { first: count === 0 ? 0 : value.index, count, isBackward: false, shape: ENTRIES };
      },
    }),
  },
]);

const ENTRIES: ElementReply<StreamValue> = {
  writeHeader: (reply, count) => reply.array(count),
  write(value, reply) {
    stream.value = value;
    stream.replyEntry(reply);
  },
  bytesOf: (value) => value.entryKeyLength + value.valueLength,
};

function longRange(isBackward: boolean): LongReadSpec {
  return longElements({
    type: RecordType.stream,
    poolOf: ({ streams }) => streams,
    rangeOf(value, args) {
      const countMax = rangeArguments(args, isBackward, new NullReplyWriter());
      if (Number.isNaN(countMax)) return null;
      stream.value = value;
      const all = isBackward ? stream.countRangeBack(start, end) : stream.countRange(start, end);
      const first = isBackward ? value.index - 1 : value.index;
      return { first, count: Math.min(countMax, all), isBackward, shape: ENTRIES };
    },
  });
}

/** Parses `start` and `end`. Returns COUNT (default `Infinity`), or NaN after an error reply. */
function rangeArguments(
  args: Args,
  isBackward: boolean,
  reply: ReplyWriter,
  hasSize = false,
): number {
  if (!intervalArgument(args, isBackward ? 3 : 2, true, start, reply)) return NaN;
  if (!intervalArgument(args, isBackward ? 2 : 3, false, end, reply)) return NaN;
  let countMax = Infinity;
  bytesMax = Infinity;
  for (let index = 4; index < args.count; index += 2) {
    if (hasSize && args.is(index, "MAXSIZE") && index + 1 < args.count) {
      bytesMax = integerArgument(args, index + 1);
      if (bytesMax > 0) continue;
      reply.error("ERR MAXSIZE must be a positive integer");
      return NaN;
    }
    if (!args.is(index, "COUNT") || index + 1 === args.count) {
      reply.error(SYNTAX_ERROR);
      return NaN;
    }
    countMax = Math.max(0, integerArgument(args, index + 1));
    if (Number.isNaN(countMax)) {
      reply.error(NOT_AN_INTEGER);
      return NaN;
    }
  }
  return countMax;
}

function range(context: CommandContext, args: Args, reply: ReplyWriter, isBackward: boolean): void {
  const countMax = rangeArguments(args, isBackward, reply);
  if (Number.isNaN(countMax)) return;
  const { streamPositions } = context.keyspace;
  if (streamPositions?.isWithdrawn(args.text(isBackward ? 3 : 2).replace("(", ""))) start.setMin();
  const ref = readKey(context, args, 1);
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  if (ref !== 0 && countMax === 0) {
    reply.nilArray();
    return;
  }
  if (isBackward) replyBackward(countMax, reply);
  else replyEntries(stream, Math.min(countMax, stream.countRange(start, end)), reply);
}

function xdelayed(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count === 3) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const hasSize = commandSupports(context, "redis8");
  const countMax = args.count === 2 ? 0 : rangeArguments(args, false, reply, hasSize);
  if (Number.isNaN(countMax)) return;
  if (!openStream(stream, context, args, 1, readKey(context, args, 1), reply)) return;
  if (args.count === 2) reply.integer(delayed.count);
  else replyEntries(stream, delayedWithin(countMax), reply);
}

/** Counts the delayed entries that fit in MAXSIZE, as XREAD does, and moves to the first one. */
function delayedWithin(countMax: number): number {
  const all = Math.min(countMax, delayed.countRange(start, end));
  if (bytesMax === Infinity) return all;
  let count = 0;
  for (let bytes = 0; count < all && bytes < bytesMax; count++, stream.value.next()) {
    bytes += stream.replyBytes;
  }
  return Math.min(count, delayed.countRange(start, end));
}

function replyBackward(countMax: number, reply: ReplyWriter): void {
  const count = Math.min(countMax, stream.countRangeBack(start, end));
  reply.array(count);
  for (let left = count; left > 0; left--) {
    stream.value.previous();
    stream.replyEntry(reply);
  }
}
