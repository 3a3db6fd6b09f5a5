// XCFGSET, XIDMPRECORD and XIDMPFORGET, which edit the idempotent IDs that a stream keeps for
// deduplication, and their settings.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NO_SUCH_KEY, NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { expectWork } from "../work.ts";
import { idArgument, idArguments } from "./id-text.ts";
import { DURATION, MAX_SIZE, Producers } from "./producers.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { openStream, StreamCursor } from "./stream-cursor.ts";

export const producerCommands: readonly DataCommand[] = defineCommands("stream", [
  {
    name: "xcfgset",
    id: 590,
    flags: ["write", "fast"],
    keyAccess: ["RW update"],
    summary:
      "Sets how long a stream keeps idempotent IDs for deduplication, and how many per producer.",
    syntax: "key [IDMP-DURATION idmp-duration:integer] [IDMP-MAXSIZE idmp-maxsize:integer]",
    since: "8.6.0",
    complexity: "O(N) for N idempotent IDs dropped",
    costsByValue: true,
    events: "none",
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "omit",
    blind: false,
    memory: [],
    apply: xcfgset,
  },
  {
    name: "xidmprecord",
    id: 591,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary:
      "Records the producer and idempotent ID of an entry. It is intended for tools that copy " +
      "streams.",
    syntax: "key pid iid stream-id",
    since: "8.6.2",
    complexity: "O(log N) for N entries and idempotent IDs",
    events: "none",
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "omit",
    blind: false,
    memory: [],
    apply: xidmprecord,
  },
  {
    name: "xidmpforget",
    id: 181,
    flags: ["write", "fast"],
    keyAccess: ["RW delete"],
    summary: "Drops the idempotent IDs of entries, so that producers can use them again.",
    syntax: "key id [id ...]",
    since: "0.4.0",
    complexity: "O(M log N) for M IDs given and N entries and idempotent IDs",
    events: "none",
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "omit",
    blind: false,
    memory: [],
    apply: xidmpforget,
  },
]);

const SETTINGS = [
  { option: "IDMP-DURATION", field: "duration", max: DURATION.max, unit: "seconds" },
  { option: "IDMP-MAXSIZE", field: "maxSize", max: MAX_SIZE.max, unit: "entries" },
] as const;

// Scratch objects, valid only within one command.
const stream = new StreamCursor();
const producers = new Producers(stream);
const id = new StreamId();
const recordedId = new StreamId();
const ids = new IdList();

/** Opens the stream. If it does not exist, replies with an error and returns false. */
function open(context: CommandContext, args: Args, reply: ReplyWriter): boolean {
  const ref = findKey(context, args, 1);
  if (ref === 0) reply.error(NO_SUCH_KEY);
  if (ref === 0 || !openStream(stream, context, args, 1, ref, reply)) return false;
  producers.readMetadata();
  return true;
}

function xcfgset(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!open(context, args, reply)) return;
  const { metadata } = producers;
  const { duration, maxSize } = metadata;
  const error = parseSettings(args);
  if (error !== undefined) return reply.error(error);
  if (metadata.duration !== duration || metadata.maxSize !== maxSize) {
    if (producers.exist) {
      expectWork(context, producers.iidCount(0));
      producers.clear();
    }
    producers.storeMetadata();
  }
  reply.ok();
}

/** Parses the settings into `producers.metadata`. Returns an error if they are invalid. */
function parseSettings(args: Args): string | undefined {
  const given = new Set<string>();
  for (let index = 2; index < args.count; index += 2) {
    const setting = SETTINGS.find(({ option }) => args.is(index, option));
    if (setting === undefined || index + 1 === args.count) return SYNTAX_ERROR;
    const { option, field, max, unit } = setting;
    if (given.has(option)) return `ERR ${option} specified multiple times`;
    given.add(option);
    const value = integerArgument(args, index + 1);
    if (Number.isNaN(value)) return NOT_AN_INTEGER;
    if (value < 1 || value > max) return `ERR ${option} must be between 1 and ${max} ${unit}`;
    producers.metadata[field] = value;
  }
  return given.size === 0 ? "ERR At least one parameter must be specified" : undefined;
}

function xidmpforget(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = findKey(context, args, 1);
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  if (ref === 0) return reply.integer(0);
  if (!idArguments(args, 2, ids, reply)) return;
  let count = 0;
  for (let position = 0; position < ids.count; position++) {
    ids.get(position, id);
    count += producers.forget(id);
  }
  reply.integer(count);
}

function xidmprecord(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!idArgument(args, 4, id, reply)) return;
  if (args.length(2) === 0) return reply.error("ERR producer ID must be non-empty");
  if (args.length(3) === 0) return reply.error("ERR idempotent ID must be non-empty");
  if (!open(context, args, reply)) return;
  if (!stream.seek(id)) return reply.error("ERR No such message in stream");
  const { nowMs } = context;
  const idempotentId = { producer: args.bytesAt(2), iid: args.bytesAt(3) };
  // This server's clock may lag that of the server that is being copied. There, the idempotent ID
  // may have expired and been reused, so expiry is checked at the new entry's time if that is
  // later.
  const laterMs = Math.max(nowMs, Math.min(Number.MAX_SAFE_INTEGER, id.ms));
  if (producers.find(idempotentId, recordedId) && producers.isLive(recordedId, laterMs)) {
    if (recordedId.compare(id) === 0) return reply.ok();
    return reply.error("ERR IID already exists for this producer with a different stream ID");
  }
  if (producers.isLive(id, nowMs)) producers.add(idempotentId, id, nowMs);
  reply.ok();
}
