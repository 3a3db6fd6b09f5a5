// Entries taken away with regard to the groups that still have them: XDELEX and XACKDEL.
import type { Ref } from "../../keyspace/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { findKey, integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand, GroupIds } from "../command.ts";
import { defineCommands } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { Semantics } from "../semantics.ts";
import { ConsumerGroup } from "./consumer-group.ts";
import { isIdArgument } from "./id-text.ts";
import { NameWalk } from "./name-walk.ts";
import { PendingEntries } from "./pending-entries.ts";
import { INVALID_ID } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { openStream, Stream } from "./stream.ts";

export const deleteCommands: readonly DataCommand[] = defineCommands("stream", [
  {
    name: "xdelex",
    flags: ["write", "fast"],
    keyAccess: ["RW delete"],
    summary: "Takes entries out of a stream, pending or not: says of each what became of it.",
    syntax: "key [condition=KEEPREF|DELREF|ACKED] IDS numids:integer id [id ...]",
    since: "8.2.0",
    complexity: "O(M G log N) for M ids, G groups and N entries",
    apply: xdelex,
  },
  {
    name: "xackdel",
    flags: ["write", "fast"],
    keyAccess: ["RW delete"],
    summary: "Acknowledges entries that a group delivered, and takes them out of the stream.",
    syntax: "key group [condition=KEEPREF|DELREF|ACKED] IDS numids:integer id [id ...]",
    since: "8.2.0",
    complexity: "O(M G log N) for M ids, G groups and N entries",
    apply: xackdel,
  },
]);

/** What became of an id. */
const NOT_THERE = -1;
const DELETED = 1;
const STILL_REFERENCED = 2;

/** What happens to entries that groups have pending, or will still deliver. */
type Regard = "KEEPREF" | "DELREF" | "ACKED";
const REGARDS: readonly Regard[] = ["KEEPREF", "DELREF", "ACKED"];

// Used within one command only.
const stream = new Stream();
const group = new ConsumerGroup(stream);
const pending = new PendingEntries(group);
const walk = new NameWalk(new Stream(1));
const walked = new ConsumerGroup(walk.stream);
const id = new StreamId();
const ids = new IdList();
let regard: Regard = "KEEPREF";
/** All groups by number, and the least of their last ids. */
const numbers: number[] = [];
const leastId = new StreamId();
/** For the recorder: entries that went, and by number of group those that are pending no longer. */
const deletedIds = new IdList();
const acknowledged = new Map<number, IdList>();
let isRecorded = false;

/** Parses what stands from an argument on, into `regard` and `ids`; the error when it is wrong. */
function parse({ semantics }: CommandContext, args: Args, from: number): string | undefined {
  regard = "KEEPREF";
  let isRegardGiven = false;
  ids.clear();
  for (let index = from; index < args.count; index++) {
    const named = REGARDS.find((word) => args.is(index, word));
    if (named !== undefined) {
      // In older entries of the log the last one held.
      if (isRegardGiven && semantics >= Semantics.payloadsOfToday) return SYNTAX_ERROR;
      isRegardGiven = true;
      regard = named;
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

/** Finds all groups of the stream. */
function findGroups(context: CommandContext, args: Args, ref: Ref): void {
  numbers.length = 0;
  deletedIds.clear();
  acknowledged.clear();
  isRecorded = Boolean(context.recorder);
  leastId.setMax();
  walk.stream.open(context, args, 1, ref);
  for (let more = ref !== 0 && walk.groups(); more; more = walk.next()) {
    walked.readFacts();
    numbers.push(walked.number);
    if (walked.lastId.compare(leastId) < 0) leastId.copy(walked.lastId);
  }
}

function xdelex(context: CommandContext, args: Args, reply: Reply): void {
  const error = parse(context, args, 2);
  if (error !== undefined) {
    reply.error(error);
    return;
  }
  const ref = findKey(context, args, 1);
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  findGroups(context, args, ref);
  reply.array(ids.count);
  for (let place = 0; place < ids.count; place++) {
    ids.get(place, id);
    reply.integer(ref === 0 ? NOT_THERE : removeEntry());
  }
  finish(context, args);
}

function xackdel(context: CommandContext, args: Args, reply: Reply): void {
  const error = parse(context, args, 3);
  if (error !== undefined) {
    reply.error(error);
    return;
  }
  const ref = findKey(context, args, 1);
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  findGroups(context, args, ref);
  const own = group.find(args, 2) ? group.number : 0;
  reply.array(ids.count);
  for (let place = 0; place < ids.count; place++) {
    ids.get(place, id);
    group.number = own;
    if (own === 0 || !acknowledge()) {
      reply.integer(NOT_THERE);
      continue;
    }
    const verdict = removeEntry();
    // What the stream had no longer is at least acknowledged.
    reply.integer(verdict === NOT_THERE ? DELETED : verdict);
  }
  finish(context, args);
}

function finish(context: CommandContext, args: Args): void {
  if (deletedIds.count > 0) stream.storeFacts();
  context.recorder?.deleted(args, deletedIds, acknowledgedByName(context, args));
}

function acknowledgedByName(context: CommandContext, args: Args): GroupIds[] {
  const groups: GroupIds[] = [];
  if (acknowledged.size === 0) return groups;
  const { keyspace, database } = context;
  const ref = keyspace.peek(database, args.view, args.offset(1), args.length(1));
  walk.stream.open(context, args, 1, ref);
  for (let more = walk.groups(); more; more = walk.next()) {
    const { nameOffset, nameLength } = walk;
    const name = Buffer.from(walk.stream.value.bytes.subarray(nameOffset, nameOffset + nameLength));
    walked.readFacts();
    const own = acknowledged.get(walked.number);
    if (own !== undefined) groups.push({ name, ids: own });
  }
  return groups;
}

/** Whether `group` had `id` pending. */
function acknowledge(): boolean {
  if (!pending.remove(id)) return false;
  if (!isRecorded) return true;
  const own = acknowledged.get(group.number) ?? new IdList();
  acknowledged.set(group.number, own);
  own.push(id);
  return true;
}

/** Takes the entry `id` out as `regard` says. */
function removeEntry(): number {
  if (regard === "DELREF") removeReferences();
  if (!stream.seek(id)) return NOT_THERE;
  if (regard === "ACKED" && isReferenced()) return STILL_REFERENCED;
  stream.seek(id);
  stream.removeEntry();
  deletedIds.push(id);
  if (id.compare(stream.maxDeletedId) > 0) stream.maxDeletedId.copy(id);
  return DELETED;
}

/** Whether a group has `id` pending, or has still to deliver it. */
function isReferenced(): boolean {
  if (numbers.length > 0 && id.compare(leastId) > 0) return true;
  for (const number of numbers) {
    group.number = number;
    if (pending.find(id)) return true;
  }
  return false;
}

function removeReferences(): void {
  for (const number of numbers) {
    group.number = number;
    acknowledge();
  }
}
