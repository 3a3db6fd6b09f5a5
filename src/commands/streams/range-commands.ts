// Reading entries by id: XRANGE and XREVRANGE.
import { RecordType } from "../../keyspace/keyspace.ts";
import type { StreamValue } from "../../keyspace/values.ts";
import type { Args } from "../../resp/args.ts";
import { NullReply, type Reply } from "../../resp/reply.ts";
import { integerArgument, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand, LongForm } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { longElements } from "../long-elements.ts";
import type { ElementReply } from "../random-choice.ts";
import { intervalArgument } from "./id-text.ts";
import { replyEntries } from "./read-options.ts";
import { StreamId } from "./stream-id.ts";
import { openStream, Stream } from "./stream.ts";

export const rangeCommands: readonly DataCommand[] = defineCommands("stream", [
  {
    name: "xrange",
    flags: ["readonly"],
    summary: "The entries of a stream between two ids.",
    syntax: "key start end [COUNT count:integer]",
    since: "5.0.0",
    complexity: "O(log N + M) for N entries, M of them in the reply",
    costsByValue: true,
    apply: (context, args, reply) => range(context, args, reply, false),
    long: longRange(false),
  },
  {
    name: "xrevrange",
    flags: ["readonly"],
    summary: "The entries of a stream between two ids, the latest first.",
    syntax: "key end start [COUNT count:integer]",
    since: "5.0.0",
    complexity: "O(log N + M) for N entries, M of them in the reply",
    costsByValue: true,
    apply: (context, args, reply) => range(context, args, reply, true),
    long: longRange(true),
  },
]);

// Used within one command only.
const stream = new Stream();
const start = new StreamId();
const end = new StreamId();

const ENTRIES: ElementReply<StreamValue> = {
  announce: (reply, count) => reply.array(count),
  write(value, reply) {
    stream.value = value;
    stream.replyEntry(reply);
  },
  bytesOf: (value) => value.entryKeyLength + value.valueLength,
};

function longRange(isBackward: boolean): LongForm {
  return longElements({
    type: RecordType.stream,
    poolOf: ({ streams }) => streams,
    rangeOf(value, args) {
      const most = rangeArguments(args, isBackward, new NullReply());
      if (Number.isNaN(most)) return null;
      stream.value = value;
      const all = isBackward ? stream.countRangeBack(start, end) : stream.countRange(start, end);
      const first = isBackward ? value.index - 1 : value.index;
      return { first, count: Math.min(most, all), isBackward, shape: ENTRIES };
    },
  });
}

/** Reads `start`, `end` and the COUNT, Infinity without one; NaN after an error reply. */
function rangeArguments(args: Args, isBackward: boolean, reply: Reply): number {
  if (!intervalArgument(args, isBackward ? 3 : 2, true, start, reply)) return NaN;
  if (!intervalArgument(args, isBackward ? 2 : 3, false, end, reply)) return NaN;
  let most = Infinity;
  for (let index = 4; index < args.count; index += 2) {
    if (!args.is(index, "COUNT") || index + 1 === args.count) {
      reply.error(SYNTAX_ERROR);
      return NaN;
    }
    most = Math.max(0, integerArgument(args, index + 1));
    if (Number.isNaN(most)) {
      reply.error(NOT_AN_INTEGER);
      return NaN;
    }
  }
  return most;
}

function range(context: CommandContext, args: Args, reply: Reply, isBackward: boolean): void {
  const most = rangeArguments(args, isBackward, reply);
  if (Number.isNaN(most)) return;
  const ref = readKey(context, args, 1);
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  if (ref !== 0 && most === 0) {
    reply.nilArray();
    return;
  }
  if (isBackward) replyBackward(most, reply);
  else replyEntries(stream, Math.min(most, stream.countRange(start, end)), reply);
}

function replyBackward(most: number, reply: Reply): void {
  const count = Math.min(most, stream.countRangeBack(start, end));
  reply.array(count);
  for (let left = count; left > 0; left--) {
    stream.value.previous();
    stream.replyEntry(reply);
  }
}
