// XDELEX and XACKDEL, which delete stream entries with control over the references that consumer
// groups still have to them.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { entrySupports } from "../../base/features.ts";
import { ConsumerGroup } from "./consumer-group.ts";
import { isIdArgument } from "./id-text.ts";
import { GroupReferences, type ReferencePolicy, policyAt } from "./group-references.ts";
import { INVALID_ID } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { openStream, StreamCursor } from "./stream-cursor.ts";

export const deleteCommands: readonly DataCommand[] = defineCommands("stream", [
  {
    name: "xdelex",
    id: 572,
    flags: ["write", "fast"],
    keyAccess: ["RW delete"],
    summary:
      "Deletes stream entries, with control over pending ones, and returns a status for each ID.",
    syntax: "key [condition=KEEPREF|DELREF|ACKED] IDS numids:integer id [id ...]",
    since: "8.2.0",
    complexity: "O(M G log N) for M IDs, G groups and N entries",
    events: { class: "t", name: "xdel" },
    feed: "alreadyRecorded",
    replay: "unchanged",
    redisReplica: "resync",
    blind: false,
    memory: [],
    apply: xdelex,
  },
  {
    name: "xackdel",
    id: 573,
    flags: ["write", "fast"],
    keyAccess: ["RW delete"],
    summary: "Acknowledges entries for a consumer group and deletes them from the stream.",
    syntax: "key group [condition=KEEPREF|DELREF|ACKED] IDS numids:integer id [id ...]",
    since: "8.2.0",
    complexity: "O(M G log N) for M IDs, G groups and N entries",
    events: { class: "t", name: "xdel" },
    feed: "alreadyRecorded",
    replay: "unchanged",
    redisReplica: "resync",
    blind: false,
    memory: [],
    apply: xackdel,
  },
]);

/** The status codes that the reply contains for each ID. */
const NOT_FOUND = -1;
const DELETED = 1;
const STILL_REFERENCED = 2;

// Scratch objects, valid only within one command.
const stream = new StreamCursor();
const group = new ConsumerGroup(stream);
const references = new GroupReferences(stream);
const id = new StreamId();
const ids = new IdList();
let policy: ReferencePolicy = "KEEPREF";
/** The IDs of the deleted entries, for the change feed. */
const deletedIds = new IdList();

/** Parses the arguments from `from` on into `policy` and `ids`. Returns an error if invalid. */
function parse({ semantics }: CommandContext, args: Args, from: number): string | undefined {
  policy = "KEEPREF";
  let isPolicyGiven = false;
  ids.clear();
  for (let index = from; index < args.count; index++) {
    const named = policyAt(args, index);
    if (named !== undefined) {
      // In Raft log entries from before `redis8Payloads`, the last of several policies
      // wins.
      if (isPolicyGiven && entrySupports(semantics, "redis8Payloads")) return SYNTAX_ERROR;
      isPolicyGiven = true;
      policy = named;
    } else if (!args.is(index, "IDS") || index + 1 === args.count) return SYNTAX_ERROR;
    else {
      const count = integerArgument(args, index + 1);
      if (!(count >= 1)) return "ERR Number of IDs must be a positive integer";
      if (count > args.count - index - 2) {
        return "ERR The `numids` parameter must match the number of arguments";
      }
      ids.clear();
      for (index++; ids.count < count; ids.push(id)) {
        if (!isIdArgument(args, ++index, id)) return INVALID_ID;
      }
    }
  }
  return ids.count === 0 ? SYNTAX_ERROR : undefined;
}

/** Parses the arguments and opens the stream. Returns false after replying with an error. */
function begin(context: CommandContext, args: Args, from: number, reply: ReplyWriter): boolean {
  const error = parse(context, args, from);
  if (error !== undefined) {
    reply.error(error);
    return false;
  }
  if (!openStream(stream, context, args, 1, findKey(context, args, 1), reply)) return false;
  deletedIds.clear();
  references.load(context);
  return true;
}

function xdelex(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!begin(context, args, 2, reply)) return;
  reply.array(ids.count);
  for (let position = 0; position < ids.count; position++) {
    ids.get(position, id);
    reply.integer(stream.value.exists ? removeEntry(context) : NOT_FOUND);
  }
  finish(context, args);
}

function xackdel(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!begin(context, args, 3, reply)) return;
  const groupNumber = group.find(args, 2) ? group.number : 0;
  reply.array(ids.count);
  for (let position = 0; position < ids.count; position++) {
    ids.get(position, id);
    if (groupNumber === 0 || !references.acknowledge(groupNumber, id)) {
      reply.integer(NOT_FOUND);
      continue;
    }
    const status = removeEntry(context);
    // An entry that was deleted earlier is still acknowledged, and is reported as deleted.
    reply.integer(status === NOT_FOUND ? DELETED : status);
  }
  finish(context, args);
}

function finish(context: CommandContext, args: Args): void {
  if (deletedIds.count > 0) stream.storeMetadata();
  context.recorder?.onEntriesDeleted(args, deletedIds, references.acknowledged());
  if (deletedIds.count > 0) context.events?.modified(1);
}

/** Deletes the entry `id` according to `policy`, and returns its status code. */
function removeEntry({ semantics }: CommandContext): number {
  if (policy === "DELREF") references.remove(id);
  // Redis checks the groups first, even for a missing entry. Older Raft log entries must not.
  if (!entrySupports(semantics, "queuesAndLocks") && !stream.seek(id)) return NOT_FOUND;
  if (policy === "ACKED" && references.has(id)) return STILL_REFERENCED;
  if (!stream.seek(id)) return NOT_FOUND;
  stream.removeEntry();
  deletedIds.push(id);
  if (id.compare(stream.maxDeletedId) > 0) stream.maxDeletedId.copy(id);
  return DELETED;
}
