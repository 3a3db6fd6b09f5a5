// XREAD, which returns the entries after given IDs from one or more streams, and can block until
// there are any.
import { slotOf } from "../../base/slot.ts";
import type { Args } from "../../resp/args.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { ReplyReader } from "../../resp/reply-reader.ts";
import { findKey, NO_KEYS, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand, ArgumentResolver } from "../command.ts";
import { defineCommand } from "../define.ts";
import { NO_SUCH_KEY } from "../errors.ts";
import { idArgument, idText } from "./id-text.ts";
import { xinfoStreamCommand } from "./info-commands.ts";
import { beginStream, beginStreams, noReply, ReadOptions, replyEntries } from "./read-options.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { openStream, StreamCursor } from "./stream-cursor.ts";
import { errorCodeIn } from "../../resp/error-replies.ts";

export const xreadCommand: DataCommand = defineCommand("stream", {
  name: "xread",
  id: 557,
  flags: ["readonly", "blocking", "movablekeys"],
  keys: { ...NO_KEYS, keyword: { word: "STREAMS", from: 1 } },
  summary:
    "Returns the entries after the given IDs from one or more streams, and can block for new ones.",
  syntax:
    "[COUNT count:integer] [MAXCOUNT maxcount:integer] [MAXSIZE maxsize:integer] " +
    "[BLOCK milliseconds:integer] STREAMS key [key ...] id [id ...]",
  since: "5.0.0",
  complexity: "O(log N + M) per stream, with N entries in the stream and M returned",
  costsByValue: true,
  crossShard: "readsStreams",
  apply: xread,
  waits: {
    timeoutMs: (args) => options.waitMs(args, false),
    keys: (args) => options.keysOf(args, false),
    isReady,
    replyEmpty: (reply) => reply.nilArray(),
    resolve,
    remoteResolver: { next: nextLastIdRead, applyReply: applyLastIdReply },
  },
});

const LAST_ID = Buffer.from("last-generated-id");

// Scratch objects, valid only within one command.
const options = new ReadOptions();
const stream = new StreamCursor();
const id = new StreamId();
const topId = new StreamId();
const ids = new IdList();
/** The positions in the key list of the streams that have new entries. */
const served: number[] = [];
/** The number of entries to return for each stream in `served`, if MAXCOUNT or MAXSIZE is set. */
const counts: number[] = [];

function xread(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!options.parse(args, false, context.nowMs, reply)) return;
  ids.clear();
  served.length = 0;
  const { keysIndex, streamCount } = options;
  for (let position = 0; position < streamCount; position++) {
    const ref = readKey(context, args, keysIndex + position);
    if (!openStream(stream, context, args, keysIndex + position, ref, reply)) return;
    if (!parseReadId(context, args, keysIndex + streamCount + position, reply)) return;
    ids.push(id);
    if (hasNewer()) served.push(position);
  }
  if (served.length === 0) {
    reply.nilArray();
    return;
  }
  topId.setMax();
  if (options.budget.isLimited) keepWithinBudget(context, args);
  beginStreams(served.length, reply);
  for (const [servedIndex, position] of served.entries()) {
    const index = keysIndex + position;
    // A single stream is still open from the loop above.
    if (streamCount > 1) stream.open(context, args, index, findKey(context, args, index));
    ids.get(position, id);
    id.increment();
    beginStream(args, index, reply);
    const countMax = options.budget.isLimited ? counts[servedIndex]! : options.countMax;
    replyEntries(stream, Math.min(countMax, stream.countRange(id, topId)), reply);
  }
}

/** Counts the entries of each stream that fit in the budget, and drops streams with none. */
function keepWithinBudget(context: CommandContext, args: Args): void {
  const { budget, keysIndex, countMax } = options;
  counts.length = 0;
  for (const position of served) {
    if (budget.isSpent) break;
    const index = keysIndex + position;
    stream.open(context, args, index, findKey(context, args, index));
    ids.get(position, id);
    id.increment();
    const end = Math.min(countMax, stream.countRange(id, topId));
    let count = 0;
    for (; count < end && !budget.isSpent; count++) {
      budget.charge(stream);
      stream.value.next();
    }
    counts.push(count);
  }
  served.length = counts.length;
}

/** Parses the ID in argument `index` into `id`. The client requests the entries after it. */
function parseReadId(
  context: CommandContext,
  args: Args,
  index: number,
  reply: ReplyWriter,
): boolean {
  if (args.is(index, "$")) {
    id.copy(stream.lastId);
  } else if (args.is(index, "+")) {
    // `+` selects the last entry, or any future entry if the stream is empty.
    if (!stream.last()) id.setMin();
    else {
      stream.readId(id);
      id.decrement();
    }
  } else if (args.is(index, ">")) {
    reply.error(
      "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> " +
        "<consumer> option.",
    );
    return false;
  } else if (!idArgument(args, index, id, reply)) return false;
  else if (context.keyspace.streamPositions?.isWithdrawn(idText(id))) id.setMin();
  return true;
}

/** Whether the stream has an entry after `id`. */
function hasNewer(): boolean {
  if (id.compare(stream.lastId) >= 0 || !stream.last()) return false;
  stream.readId(topId);
  return topId.compare(id) > 0;
}

function isReady(context: CommandContext, args: Args): boolean {
  if (!options.parse(args, false, context.nowMs, noReply)) return true;
  const { keysIndex, streamCount } = options;
  for (let position = 0; position < streamCount; position++) {
    const ref = findKey(context, args, keysIndex + position);
    if (!openStream(stream, context, args, keysIndex + position, ref, noReply)) return true;
    if (!parseReadId(context, args, keysIndex + streamCount + position, noReply)) return true;
    if (hasNewer()) return true;
  }
  return false;
}

/**
 * Returns the arguments with each `$` replaced by the stream's last ID, if it is available locally.
 */
function resolve(contextOf: (slot: number) => CommandContext | null, args: Args): Args {
  if (!options.parse(args, false, 0, noReply)) return args.copy();
  const { keysIndex, streamCount } = options;
  const parts: Uint8Array[] = [];
  for (let index = 0; index < args.count; index++) {
    const keyIndex = index - streamCount;
    if (keyIndex < keysIndex || !args.is(index, "$")) {
      parts.push(args.bytesAt(index));
      continue;
    }
    const slot = slotOf(args.view, args.offset(keyIndex), args.length(keyIndex));
    const context = contextOf(slot);
    if (context === null) {
      parts.push(args.bytesAt(index));
      continue;
    }
    const ref = findKey(context, args, keyIndex);
    id.setMin();
    if (openStream(stream, context, args, keyIndex, ref, noReply)) id.copy(stream.lastId);
    parts.push(Buffer.from(idText(id), "latin1"));
  }
  return argsOf(parts);
}

/** Returns the index of the first `$` among the IDs, or 0 if there is none. */
function firstDollarAt(args: Args): number {
  if (!options.parse(args, false, 0, noReply)) return 0;
  const { keysIndex, streamCount } = options;
  for (let index = keysIndex + streamCount; index < args.count; index++) {
    if (args.is(index, "$")) return index;
  }
  return 0;
}

function nextLastIdRead(args: Args): ReturnType<ArgumentResolver["next"]> {
  const index = firstDollarAt(args);
  if (index === 0) return null;
  const key = args.bytesAt(index - options.streamCount);
  return { command: xinfoStreamCommand, args: argsOf(["xinfo", "stream", key]) };
}

/**
 * Replaces the first `$` with the last ID from a reply of XINFO STREAM. If the key is not a stream,
 * it uses 0-0, and XREAD itself reports a wrong type. Returns null if the read was rejected.
 */
function applyLastIdReply(args: Args, reply: Uint8Array): Args | null {
  const reader = new ReplyReader();
  reader.push(Buffer.from(reply));
  const info = reader.next()!;
  let last = "0-0";
  if (info.kind === "error") {
    // Only a missing key and a wrong type show that there is no stream.
    if (info.text !== NO_SUCH_KEY && errorCodeIn(reply) !== "WRONGTYPE") return null;
  } else if ("items" in info) {
    const at = info.items.findIndex((each) => "bytes" in each && LAST_ID.equals(each.bytes));
    const found = info.items[at + 1]!;
    if ("bytes" in found) last = found.bytes.toString();
  }
  const index = firstDollarAt(args);
  const parts = Array.from({ length: args.count }, (_, each) => args.bytesAt(each));
  parts[index] = Buffer.from(last);
  return argsOf(parts);
}
