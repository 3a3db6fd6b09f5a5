// LMOVE, RPOPLPUSH, BLMOVE and BRPOPLPUSH, which move an element from one end of a list to one end
// of another list or the same list.
import { RecordType } from "../../storage/keyspace.ts";
import { copyBytes, viewOf } from "../../base/bytes.ts";
import type { ListValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, rejectWrongType, sameArguments } from "../arguments.ts";
import { parseTimeout, timeoutMsOf } from "../blocking-timeout.ts";
import type { CommandContext, DataCommand, BlockingSpec } from "../command.ts";
import { type DataRow, defineCommands } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { endArgument, seekEndElement, type ListEnd, openList, push } from "./open-list.ts";
import type { CommandEvents } from "../events.ts";

const shared = {
  keyAccess: ["RW access delete", "RW insert"],
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
  memory: ["returnsValue"],
} as const satisfies Partial<DataRow>;

const BLMOVE_TIMEOUT_AT = 5;
const BRPOPLPUSH_TIMEOUT_AT = 3;

export const listMoveCommands: readonly DataCommand[] = defineCommands("list", [
  {
    ...shared,
    name: "lmove",
    id: 315,
    flags: ["write", "denyoom"],
    summary:
      "Moves an element from either end of one list to either end of another, and returns it.",
    syntax: "source:key destination:key LEFT|RIGHT LEFT|RIGHT",
    since: "6.2.0",
    events: { class: "l", name: pushEventOf, keys: "all" },
    feed: "movesElement",
    crossShard: "movesElement",
    apply: lmove,
  },
  {
    ...shared,
    name: "rpoplpush",
    id: 316,
    flags: ["write", "denyoom"],
    summary:
      "Moves the last element of one list to the front of another, like LMOVE with RIGHT LEFT.",
    syntax: "source:key destination:key",
    since: "1.2.0",
    events: { class: "l", name: "lpush", keys: "all" },
    feed: "movesLastElement",
    crossShard: "movesLastElement",
    apply: (context, args, reply) => move(context, args, reply, "right", "left"),
  },
  {
    ...shared,
    name: "blmove",
    id: 320,
    flags: ["write", "denyoom", "blocking"],
    summary: "Works like LMOVE, but blocks until the source list has an element.",
    syntax: "source:key destination:key LEFT|RIGHT LEFT|RIGHT timeout:double",
    since: "6.2.0",
    events: { class: "l", name: pushEventOf, keys: "all" },
    feed: "movesElement",
    crossShard: "movesElement",
    apply: (context, args, reply) => {
      // An invalid direction is reported before an invalid timeout.
      if (hasEnds(args) && rejectInvalidTimeout(context, args, reply, BLMOVE_TIMEOUT_AT)) return;
      lmove(context, args, reply);
    },
    waits: waitsFor(BLMOVE_TIMEOUT_AT, hasEnds),
  },
  {
    ...shared,
    name: "brpoplpush",
    id: 321,
    flags: ["write", "denyoom", "blocking"],
    summary: "Works like RPOPLPUSH, but blocks until the source list has an element.",
    syntax: "source:key destination:key timeout:double",
    since: "2.2.0",
    events: { class: "l", name: "lpush", keys: "all" },
    feed: "movesLastElement",
    crossShard: "movesLastElement",
    apply: (context, args, reply) => {
      if (rejectInvalidTimeout(context, args, reply, BRPOPLPUSH_TIMEOUT_AT)) return;
      move(context, args, reply, "right", "left");
    },
    waits: waitsFor(BRPOPLPUSH_TIMEOUT_AT, () => true),
  },
]);

/** Describes how a blocking move waits for an element in the source list. */
function waitsFor(timeoutAt: number, isValid: (args: Args) => boolean): BlockingSpec {
  return {
    timeoutMs: (args) => (isValid(args) ? timeoutMsOf(args, timeoutAt) : -1),
    keys: () => ({ first: 1, last: 1 }),
    isReady: (context, args) =>
      !isValid(args) ||
      typeof parseTimeout(args, timeoutAt, context.nowMs) === "string" ||
      findKey(context, args, 1) !== 0,
    replyEmpty: (reply) => reply.nil(),
    sourceType: "list",
  };
}

/** Whether arguments 3 and 4 are each LEFT or RIGHT. */
function hasEnds(args: Args): boolean {
  return endArgument(args, 3) !== undefined && endArgument(args, 4) !== undefined;
}

/** Replies with an error and returns true if the timeout in argument `at` is invalid. */
export function rejectInvalidTimeout(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  at: number,
): boolean {
  const timeoutMs = parseTimeout(args, at, context.nowMs);
  if (typeof timeoutMs !== "string") return false;
  reply.error(timeoutMs);
  return true;
}

/** Returns the event for the destination of `LMOVE` or a similar command. */
export function pushEventOf(args: Args): string {
  return args.is(4, "LEFT") ? "lpush" : "rpush";
}

/** Emits the push before the pop, as Redis does. */
export function emitMove(events: CommandEvents, from: ListEnd): void {
  events.modified(2);
  events.modified(1, from === "left" ? "lpop" : "rpop");
}

function lmove(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const from = endArgument(args, 3);
  const to = endArgument(args, 4);
  if (from === undefined || to === undefined) reply.error(SYNTAX_ERROR);
  else move(context, args, reply, from, to);
}

function move(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  from: ListEnd,
  to: ListEnd,
): void {
  const source = openList(context, args, 1, reply);
  if (source === undefined) return;
  if (source.count === 0) {
    reply.nil();
    return;
  }
  if (rejectWrongType(context, findKey(context, args, 2), reply, RecordType.list)) return;
  seekEndElement(source, from);
  element.copy(source);
  if (sameArguments(args, 1, 2)) {
    // Push before removing, so that the key is never deleted and keeps its TTL.
    element.pushTo(source, to);
    seekEndElement(source, from);
    source.remove();
  } else {
    source.remove();
    // Open the destination only now, because changing one value invalidates other open values.
    const destination = openList(context, args, 2, reply);
    if (destination === undefined) return;
    element.pushTo(destination, to);
  }
  reply.bulk(element.bytes, element.view, 0, element.length);
  element.release();
  if (context.events) emitMove(context.events, from);
}

/** The size of the reusable buffer. A longer element gets a temporary buffer. */
const KEPT_BYTES = 4096;

/**
 * A copy of the element being moved. It is needed because writes can relocate data in the keyspace.
 */
class MovingElement {
  bytes: Uint8Array = new Uint8Array(KEPT_BYTES);
  view: DataView = viewOf(this.bytes);
  length = 0;

  copy(list: ListValue): void {
    this.length = list.elementLength;
    if (this.length > KEPT_BYTES) this.#resize(this.length);
    const { bytes, view, length } = this;
    copyBytes(list.bytes, list.view, list.elementOffset, bytes, view, 0, length);
  }

  pushTo(list: ListValue, end: ListEnd): void {
    push(list, end, this.bytes, this.view, 0, this.length);
  }

  /** Releases the temporary buffer of a long element. */
  release(): void {
    if (this.bytes.length > KEPT_BYTES) this.#resize(KEPT_BYTES);
  }

  #resize(length: number): void {
    this.bytes = new Uint8Array(length);
    this.view = viewOf(this.bytes);
  }
}

const element: MovingElement = new MovingElement();
