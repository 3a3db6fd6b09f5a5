// LMOVEM and BLMOVEM, which move several elements from one end of a list to one end of another list
// or the same list.
import { RecordType } from "../../storage/keyspace.ts";
import type { ListValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import {
  findKey,
  integerArgument,
  openValue,
  rejectWrongType,
  sameArguments,
} from "../arguments.ts";
import { parseTimeout, timeoutMsOf } from "../blocking-timeout.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { type DataRow, defineCommands } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { MemberList } from "../sets/member-list.ts";
import { rejectExcessiveWork } from "../work.ts";
import { emitMove, pushEventOf, rejectInvalidTimeout } from "./move.ts";
import {
  endArgument,
  seekEndElement,
  type ListEnd,
  openList,
  push,
  replyElement,
} from "./open-list.ts";

const ENDS = "source:key destination:key LEFT|RIGHT LEFT|RIGHT";
const COUNT_SYNTAX =
  "[(selector=COUNT count:integer | EXACTLY exactly:integer) (ordering=OBO|BULK)]";
const COUNT_ARGS = 3;
const TIMEOUT_AT = 5;

const shared = {
  keyAccess: ["RW access delete", "RW insert"],
  since: "8.10.0",
  complexity: "O(N) for N elements moved",
  costsByValue: true,
  events: { class: "l", name: pushEventOf, keys: "all" },
  feed: "movesElements",
  replay: "unchanged",
  redisReplica: "resync",
  blind: false,
  memory: ["collects", "reportsCopies", "stores"],
} as const satisfies Partial<DataRow>;

export const listMoveManyCommands: readonly DataCommand[] = defineCommands("list", [
  {
    ...shared,
    name: "lmovem",
    id: 323,
    flags: ["write", "denyoom"],
    summary:
      "Moves up to COUNT elements, or EXACTLY that many, from one list to another and returns " +
      "them.",
    syntax: `${ENDS} ${COUNT_SYNTAX}`,
    crossShard: "movesElements",
    apply(context, args, reply) {
      const move = parseMove(args, TIMEOUT_AT);
      if (typeof move === "string") reply.error(move);
      else moveMany(context, args, move, reply);
    },
  },
  {
    ...shared,
    name: "blmovem",
    id: 324,
    flags: ["write", "denyoom", "blocking"],
    summary:
      "Works like LMOVEM, but blocks until the source has an element, or as many as EXACTLY " +
      "requires.",
    syntax: `${ENDS} timeout:double ${COUNT_SYNTAX}`,
    crossShard: "movesElements",
    apply(context, args, reply) {
      const move = parseMove(args, TIMEOUT_AT + 1);
      if (typeof move === "string") reply.error(move);
      else if (!rejectInvalidTimeout(context, args, reply, TIMEOUT_AT))
        moveMany(context, args, move, reply);
    },
    waits: {
      timeoutMs: (args) =>
        typeof parseMove(args, TIMEOUT_AT + 1) === "string" ? -1 : timeoutMsOf(args, TIMEOUT_AT),
      keys: () => ({ first: 1, last: 1 }),
      isReady,
      replyEmpty: (reply) => reply.nil(),
      sourceType: "list",
    },
  },
]);

interface ListMove {
  readonly from: ListEnd;
  readonly to: ListEnd;
  readonly count: number;
  /** Nothing is moved if the source has fewer elements than this. */
  readonly countMin: number;
  /** Whether the moved elements keep their relative order. */
  readonly isBulk: boolean;
}

/**
 * Returns the parsed arguments or an error message. `at` is the index of COUNT or EXACTLY, if
 * given.
 */
function parseMove(args: Args, at: number): ListMove | string {
  const [from, to] = [endArgument(args, 3), endArgument(args, 4)];
  if (from === undefined || to === undefined) return SYNTAX_ERROR;
  if (args.count === at) return { from, to, count: 1, countMin: 1, isBulk: false };
  if (args.count !== at + COUNT_ARGS) return SYNTAX_ERROR;
  const [isExact, isBulk] = [args.is(at, "EXACTLY"), args.is(at + 2, "BULK")];
  if (!(isExact || args.is(at, "COUNT")) || !(isBulk || args.is(at + 2, "OBO")))
    return SYNTAX_ERROR;
  const count = integerArgument(args, at + 1);
  if (!(count > 0)) return "ERR count should be greater than 0";
  return { from, to, count, countMin: isExact ? count : 1, isBulk };
}

/** Parses the arguments of LMOVEM or BLMOVEM, which must be valid. */
export function validMoveOf(args: Args): ListMove {
  const at = args.count - COUNT_ARGS;
  return parseMove(args, at < TIMEOUT_AT ? args.count : at) as ListMove;
}

/**
 * Returns how many elements a successful LMOVEM or BLMOVEM moves from a list of length `elements`.
 */
export function countToMove(args: Args, elements: number): number {
  const at = args.count - COUNT_ARGS;
  return Math.min(elements, at < TIMEOUT_AT ? 1 : integerArgument(args, at + 1));
}

function isReady(context: CommandContext, args: Args): boolean {
  const move = parseMove(args, TIMEOUT_AT + 1);
  if (typeof move === "string") return true;
  if (typeof parseTimeout(args, TIMEOUT_AT, context.nowMs) === "string") return true;
  const { keyspace } = context;
  const ref = findKey(context, args, 1);
  if (ref === 0) return false;
  if (keyspace.typeOf(ref) !== RecordType.list) return true;
  return openValue(keyspace.lists, context, args, 1, ref).count >= move.countMin;
}

/**
 * Copies of the elements being moved, in the order in which they are popped. Empty between
 * commands.
 */
const popped: MemberList = new MemberList();

function moveMany(context: CommandContext, args: Args, move: ListMove, reply: ReplyWriter): void {
  const { from, to } = move;
  const source = openList(context, args, 1, reply);
  if (source === undefined) return;
  if (source.count < move.countMin) {
    reply.nil();
    return;
  }
  if (rejectWrongType(context, findKey(context, args, 2), reply, RecordType.list)) return;
  const count = Math.min(move.count, source.count);
  if (rejectExcessiveWork(context, count, reply)) return;
  const isSame = sameArguments(args, 1, 2);
  // A command that was interrupted to wait for a page has left elements in the list.
  popped.clear();
  for (let place = 0; place < count; place++) {
    seekFrom(source, from, isSame ? place : 0);
    context.keyspace.reportCopy(source.elementLength);
    popped.append(source.bytes, source.view, source.elementOffset, source.elementLength);
    if (!isSame) source.remove();
  }
  // Open the destination only now, because changing one value invalidates other open values.
  const target = isSame ? source : openList(context, args, 2, reply)!;
  const isReversed = move.isBulk && from === to;
  for (let done = 0; done < count; done++) {
    const place = isReversed ? count - 1 - done : done;
    push(target, to, popped.bytes, popped.view, popped.offset(place), popped.length(place));
  }
  popped.clear();
  // Within one list, push before removing, so that the key is never deleted and keeps its TTL.
  for (let left = isSame ? count : 0; left > 0; left--) {
    seekFrom(target, from, from === to ? count : 0);
    target.remove();
  }
  reply.array(count);
  target.seekIndex(to === "left" ? 0 : target.count - count);
  for (let done = 0; done < count; done++, target.next()) replyElement(target, reply);
  if (context.events) emitMove(context.events, from);
}

/** Moves the cursor to the element that is `distance` positions from an end. */
function seekFrom(list: ListValue, end: ListEnd, distance: number): void {
  if (distance === 0) seekEndElement(list, end);
  else list.seekIndex(end === "left" ? distance : list.count - 1 - distance);
}
