// Commands that add, count and delete stream entries: XADD, XLEN, XDEL, XTRIM and XSETID.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NO_SUCH_KEY, NOT_AN_INTEGER, SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { errorFor } from "../../old-data/commands/error-texts.ts";
import {
  BAD_TIME,
  LAST_ID_IS_LATER,
  NO_DELAYED_ID,
  NO_ID_FREE,
  PASSES_DELAYED,
} from "../reworded-errors.ts";
import { entrySupports, UPGRADE_REQUIRED } from "../../base/features.ts";
import { contentIid } from "./content-iid.ts";
import { DelayedEntries, isDelayedId } from "./delayed-entries.ts";
import { idArgument, idArguments, IdForm, idText, replyId } from "./id-text.ts";
import { Int64 } from "./int64.ts";
import { lastWrite } from "./last-write.ts";
import { Producers, type IdempotentId } from "./producers.ts";
import { GroupReferences } from "./group-references.ts";
import { ENTRY_TOO_LARGE, ID_IS_ZERO, ID_TOO_SMALL, IDS_EXHAUSTED } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { openStream, StreamCursor } from "./stream-cursor.ts";
import { trim, TrimOptions } from "./trim.ts";

/** The maximum total size of the fields and values of one entry. */
const ENTRY_BYTES_MAX = 1024 * 1024 * 1024;

export const entryCommands: readonly DataCommand[] = defineCommands("stream", [
  {
    name: "xadd",
    id: 551,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    tips: ["nondeterministic_output"],
    summary:
      "Appends an entry to a stream, creating the stream if necessary, and returns the entry's ID.",
    syntax:
      "key [NOMKSTREAM] [condition=KEEPREF|DELREF|ACKED] [idmp=IDMPAUTO pid|IDMP pid iid] " +
      "[MAXLEN|MINID [=|~] threshold [LIMIT count:integer]] " +
      "[DELAY milliseconds:integer | AT unix-time-milliseconds:unix-time] *|id " +
      "field value [field value ...]",
    since: "5.0.0",
    complexity: "O(log N) for N entries, plus O(1) per trimmed entry",
    events: { class: "t", name: "xadd" },
    feed: "addsEntry",
    replay: "trims",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: xadd,
  },
  {
    name: "xlen",
    id: 552,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    summary: "Returns how many entries a stream contains.",
    syntax: "key",
    since: "5.0.0",
    apply: xlen,
  },
  {
    name: "xdel",
    id: 555,
    flags: ["write", "fast"],
    keyAccess: ["RW delete"],
    summary: "Deletes stream entries by ID and returns how many of them existed.",
    syntax: "key id [id ...]",
    since: "5.0.0",
    complexity: "O(M log N) for M IDs and N entries",
    events: { class: "t", name: "xdel" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: xdel,
  },
  {
    name: "xtrim",
    id: 556,
    flags: ["write"],
    keyAccess: ["RW delete"],
    tips: ["nondeterministic_output"],
    summary:
      "Deletes the oldest entries of a stream, down to a maximum length or up to a minimum ID.",
    syntax:
      "key MAXLEN|MINID [=|~] threshold [LIMIT count:integer] [condition=KEEPREF|DELREF|ACKED]",
    since: "5.0.0",
    complexity: "O(N log M) for N entries deleted out of M",
    costsByValue: true,
    events: { class: "t", name: "xtrim" },
    feed: "trims",
    replay: "trims",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: xtrim,
  },
  {
    name: "xsetid",
    id: 563,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary: "Sets the last ID of a stream. It is intended for tools that copy streams.",
    syntax: "key last-id [ENTRIESADDED entries-added:integer] [MAXDELETEDID max-deleted-id]",
    since: "5.0.0",
    events: { class: "t", name: "xsetid" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: xsetid,
  },
]);

// Scratch objects, valid only within one command.
const stream = new StreamCursor();
const delayed = new DelayedEntries(stream);
const references = new GroupReferences(stream);
const producers = new Producers(stream);
const options = new TrimOptions();
const id = new StreamId();
const topId = new StreamId();
const ids = new IdList();
const entriesAdded = new Int64();

/**
 * Like `options.parse`, but rejects the options that need `queuesAndLocks` until the
 * cluster has been upgraded to it. Returns -1 after an error reply.
 */
function parse(context: CommandContext, args: Args, forAdd: boolean, reply: ReplyWriter): number {
  const index = options.parse(args, forAdd, reply, context);
  if (
    index === -1 ||
    !options.hasExtendedOption ||
    entrySupports(context.semantics, "queuesAndLocks")
  ) {
    return index;
  }
  reply.error(UPGRADE_REQUIRED);
  return -1;
}

function xadd(context: CommandContext, args: Args, reply: ReplyWriter): void {
  lastWrite.delayedId.setMin();
  const index = parse(context, args, true, reply);
  if (index === -1) return;
  const fieldValueCount = args.count - index - 1;
  if (fieldValueCount < 2 || fieldValueCount % 2 === 1) {
    reply.error(wrongArity("xadd"));
    return;
  }
  if (options.idForm === IdForm.whole && options.id.isZero) {
    reply.error(ID_IS_ZERO);
    return;
  }
  const ref = findKey(context, args, 1);
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  if (ref === 0 && options.noMkstream) {
    reply.nil();
    return;
  }
  const idempotentId = options.producerAt === 0 ? null : idempotentIdOf(args, index + 1);
  lastWrite.idempotentId = idempotentId;
  lastWrite.isRepeated =
    idempotentId === null
      ? isReleasedAlready(context, args, index + 1)
      : countDuplicate(idempotentId, context.nowMs);
  if (lastWrite.isRepeated) return replyId(id, reply);
  const atMs = options.delayMs + (options.isDelayAbsolute ? 0 : context.nowMs);
  // With DELAY or AT, an explicit ID marks a copy from a server whose clock may differ. Such an
  // entry is delayed even if its time has passed here.
  const isDelayed =
    options.delayMs !== -1 && (atMs > context.nowMs || options.idForm !== IdForm.invalid);
  const idError = isDelayed ? nextDelayedId(atMs) : nextId(context.nowMs, args, index + 1);
  const error = idError ?? sizeError(args, index + 1);
  if (error !== undefined) {
    reply.error(errorFor(context, error));
    return;
  }
  if (isDelayed) {
    delayed.add(id, args, index + 1);
    lastWrite.delayedId.copy(id);
  } else if (stream.isBelowDelayed(id)) stream.append(id, args, index + 1);
  else delayed.release(id.ms, 1);
  if (options.idForm === IdForm.invalid) context.keyspace.streamPositions?.onGenerated(idText(id));
  if (idempotentId !== null) producers.add(idempotentId, id, context.nowMs);
  const trimmed = options.hasStrategy ? trim(context, args, stream, references, options) : 0;
  context.events?.modified(1, isDelayed ? "xdelay" : "xadd", trimmed > 0 ? "xtrim" : undefined);
  replyId(id, reply);
}

/** @param from The index of the argument with the first field. */
function idempotentIdOf(args: Args, from: number): IdempotentId {
  const { producerAt, iidAt } = options;
  const iid = iidAt === 0 ? contentIid(args, from) : args.bytesAt(iidAt);
  return { producer: args.bytesAt(producerAt), iid };
}

/** Whether the entry is a duplicate. If so, counts it and sets `id` to the original's ID. */
function countDuplicate(idempotentId: IdempotentId, nowMs: number): boolean {
  producers.readMetadata();
  // An entry with an explicit ID is a copy, and its source has already deduplicated it.
  if (options.idForm !== IdForm.invalid) return false;
  if (!producers.find(idempotentId, id) || !producers.isLive(id, nowMs)) return false;
  producers.metadata.duplicates.add(1);
  producers.storeMetadata();
  return true;
}

/**
 * Whether this XADD repeats a delayed entry that this server's own timer has already made visible.
 * A server that applies another's change feed receives such commands. Sets `id`.
 */
function isReleasedAlready({ semantics }: CommandContext, args: Args, from: number): boolean {
  if (options.idForm !== IdForm.whole || !entrySupports(semantics, "redis8")) return false;
  if (options.delayMs !== -1 || options.hasStrategy || !isDelayedId(options.id)) return false;
  id.copy(options.id);
  return id.compare(stream.lastId) <= 0 && stream.seek(id) && stream.hasFieldValues(args, from);
}

/** Sets `id` to the ID that the options request. Returns an error if that is not possible. */
function nextId(nowMs: number, args: Args, from: number): string | undefined {
  const { lastId } = stream;
  if (lastId.isMax) return IDS_EXHAUSTED;
  if (options.idForm === IdForm.invalid) return stream.nextId(nowMs, id) ? undefined : NO_ID_FREE;
  id.copy(options.id);
  if (options.idForm === IdForm.anySequence && id.sharesMs(lastId)) {
    if (lastId.isLastOfMs) return ID_TOO_SMALL;
    id.copy(lastId);
    id.increment();
  }
  if (id.compare(lastId) <= 0) return ID_TOO_SMALL;
  // An XADD that equals the first delayed entry makes that entry visible. The change feed reports
  // the end of a delay in this form.
  return stream.isBelowDelayed(id) || delayed.isFirst(id, args, from) ? undefined : PASSES_DELAYED;
}

/** Like `nextId`, for an entry that is delayed until `atMs`. */
function nextDelayedId(atMs: number): string | undefined {
  if (!Number.isSafeInteger(atMs)) return BAD_TIME;
  if (options.idForm === IdForm.invalid) delayed.nextId(atMs, id);
  else {
    id.copy(options.id);
    const isCopied = options.idForm === IdForm.whole && options.isDelayAbsolute && id.ms === atMs;
    if (!isCopied || !isDelayedId(id) || delayed.seek(id)) return NO_DELAYED_ID;
  }
  return id.compare(stream.lastId) <= 0 ? LAST_ID_IS_LATER : undefined;
}

function sizeError(args: Args, from: number): string | undefined {
  let bytes = 0;
  for (let index = from; index < args.count; index++) bytes += args.length(index);
  return bytes > ENTRY_BYTES_MAX ? ENTRY_TOO_LARGE : undefined;
}

function xlen(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = readKey(context, args, 1);
  if (openStream(stream, context, args, 1, ref, reply)) reply.integer(stream.length);
}

function xdel(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = findKey(context, args, 1);
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  if (ref === 0) {
    reply.integer(0);
    return;
  }
  if (!idArguments(args, 2, ids, reply)) return;
  let removed = 0;
  for (let position = 0; position < ids.count; position++) {
    ids.get(position, id);
    if (delayed.remove(id)) removed++;
    if (stream.length === 0 || !stream.seek(id)) continue;
    stream.removeEntry();
    if (id.compare(stream.maxDeletedId) > 0) stream.maxDeletedId.copy(id);
    removed++;
  }
  if (removed > 0) stream.storeMetadata();
  context.events?.modified(1);
  reply.integer(removed);
}

function xtrim(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (parse(context, args, false, reply) === -1) return;
  const ref = findKey(context, args, 1);
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  reply.integer(trim(context, args, stream, references, options));
  context.events?.modified(1);
}

function xsetid(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!idArgument(args, 2, id, reply)) return;
  const maxDeletedId = topId;
  maxDeletedId.setMin();
  let setsAdded = false;
  for (let index = 3; index < args.count; index += 2) {
    const hasValue = index + 1 < args.count;
    if (hasValue && args.is(index, "ENTRIESADDED")) {
      setsAdded = entriesAdded.parse(args, index + 1);
      if (!setsAdded || entriesAdded.isNegative) {
        reply.error(setsAdded ? "ERR entries_added must be positive" : NOT_AN_INTEGER);
        return;
      }
    } else if (hasValue && args.is(index, "MAXDELETEDID")) {
      if (!idArgument(args, index + 1, maxDeletedId, reply)) return;
      if (id.compare(maxDeletedId) < 0) {
        reply.error(
          "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
        );
        return;
      }
    } else {
      reply.error(SYNTAX_ERROR);
      return;
    }
  }
  const ref = findKey(context, args, 1);
  if (ref === 0) {
    reply.error(NO_SUCH_KEY);
    return;
  }
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  const error = setIdError(setsAdded);
  if (error !== undefined) {
    reply.error(errorFor(context, error));
    return;
  }
  stream.lastId.copy(id);
  if (setsAdded) stream.entriesAdded.copy(entriesAdded);
  if (!maxDeletedId.isZero) stream.maxDeletedId.copy(maxDeletedId);
  stream.value.touch();
  stream.storeMetadata();
  context.events?.modified(1);
  reply.ok();
}

const lastEntryId = new StreamId();

/** Returns an error if XSETID cannot set the stream's last ID to `id`. */
function setIdError(setsAdded: boolean): string | undefined {
  if (id.compare(stream.maxDeletedId) < 0) {
    return "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id";
  }
  if (!stream.isBelowDelayed(id)) return PASSES_DELAYED;
  if (!stream.last()) return undefined;
  stream.readId(lastEntryId);
  if (id.compare(lastEntryId) < 0) {
    return "ERR The ID specified in XSETID is smaller than the target stream top item";
  }
  if (setsAdded && entriesAdded.high === 0 && entriesAdded.low < stream.length) {
    return "ERR The entries_added specified in XSETID is smaller than the target stream length";
  }
  return undefined;
}
