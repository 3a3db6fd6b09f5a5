// BITOP, which combines strings with a bitwise operation, one block at a time.
import { copyBytes } from "../../base/bytes.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { NO_EXPIRY, RecordType, type Ref } from "../../storage/keyspace.ts";
import { findKey, readKey, rejectWrongType, removeKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import {
  type BitwiseLoop,
  BLOCK_BYTES,
  kernel,
  REPEATED_AT,
  RESULT_AT,
  SOURCE_AT,
} from "../kernel.ts";
import { ELEMENT_BYTES, rejectExcessiveWork } from "../work.ts";

export const bitOperationCommands: readonly DataCommand[] = defineCommands("bitmap", [
  {
    name: "bitop",
    id: 45,
    flags: ["write", "denyoom"],
    keyAccess: ["OW update", "RO access"],
    summary:
      "Combines strings with a bitwise operation and writes the result to the destination key.",
    syntax: "AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE destkey:key key [key ...]",
    since: "2.6.0",
    complexity: "O(N) for N bytes in all source strings",
    costsByValue: true,
    events: { class: "$", name: "set" },
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["stores", "copiesLargest"],
    crossShard: { gathers: ["string"] },
    apply: bitop,
  },
]);

const DESTINATION = 2;
const FIRST_SOURCE = 3;

/** How to compute one block of the result. */
interface BitwiseOperation {
  readonly name: string;
  /** Whether the first source is left out of `fold` and used in `finish`. Requires two sources. */
  readonly defersFirstSource?: boolean;
  /** Combines the source block into the result. */
  readonly fold: BitwiseLoop;
  readonly finish?: BitwiseLoop;
}

const OPERATIONS: readonly BitwiseOperation[] = [
  { name: "AND", fold: "and" },
  { name: "OR", fold: "or" },
  { name: "XOR", fold: "xor" },
  { name: "NOT", fold: "xor", finish: "invert" },
  { name: "DIFF", defersFirstSource: true, fold: "or", finish: "keepSourceOnly" },
  { name: "DIFF1", defersFirstSource: true, fold: "or", finish: "dropSource" },
  { name: "ANDOR", defersFirstSource: true, fold: "or", finish: "and" },
  { name: "ONE", fold: "xorOnce", finish: "dropRepeated" },
];

function bitop(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const operation = OPERATIONS.find(({ name }) => args.is(1, name));
  if (operation === undefined) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const { name } = operation;
  if (name === "NOT" && args.count > FIRST_SOURCE + 1) {
    reply.error("ERR BITOP NOT must be called with a single source key.");
    return;
  }
  if (operation.defersFirstSource === true && args.count < FIRST_SOURCE + 2) {
    reply.error(`ERR BITOP ${name} must be called with at least two source keys.`);
    return;
  }
  let length = 0;
  for (let index = FIRST_SOURCE; index < args.count; index++) {
    const ref = readKey(context, args, index);
    if (rejectWrongType(context, ref, reply)) return;
    if (ref !== 0) length = Math.max(length, context.keyspace.valueLengthOf(ref));
  }
  const work = (length * (args.count - FIRST_SOURCE)) / ELEMENT_BYTES;
  if (rejectExcessiveWork(context, work, reply)) return;
  if (length === 0) removeKey(context, args, DESTINATION);
  else combine(context, args, operation, length);
  context.events?.stored(DESTINATION);
  reply.integer(length);
}

/** The view, start and exclusive end of each source's value, by source index. */
const views: DataView[] = [];
const starts: number[] = [];
const ends: number[] = [];

function combine(
  context: CommandContext,
  args: Args,
  operation: BitwiseOperation,
  length: number,
): void {
  const { keyspace } = context;
  const count = args.count - FIRST_SOURCE;
  const created = openSources(context, args, length);
  const target = keyspace.bytesOf(created);
  const base = keyspace.valueOffsetOf(created);
  const { bytes, view, loops } = kernel();
  const { fold, finish, defersFirstSource } = operation;
  const first = defersFirstSource === true ? 1 : 0;
  for (let at = 0; at < length; at += BLOCK_BYTES) {
    const size = Math.min(BLOCK_BYTES, length - at);
    loadSource(RESULT_AT, first, at, size);
    if (fold === "xorOnce") bytes.fill(0, REPEATED_AT, REPEATED_AT + size);
    for (let sourceIndex = first + 1; sourceIndex < count; sourceIndex++) {
      loadSource(SOURCE_AT, sourceIndex, at, size);
      loops[fold](size);
    }
    if (first === 1) loadSource(SOURCE_AT, 0, at, size);
    if (finish !== undefined) loops[finish](size);
    copyBytes(bytes, view, RESULT_AT, target, keyspace.viewOf(created), base + at, size);
  }
  views.length = 0;
}

/** Creates the destination's record, and then records where the sources' values are. */
function openSources(context: CommandContext, args: Args, length: number): Ref {
  const count = args.count - FIRST_SOURCE;
  const old = findKey(context, args, DESTINATION);
  const refs: Ref[] = [];
  for (let sourceIndex = 0; sourceIndex < count; sourceIndex++) {
    refs[sourceIndex] = findKey(context, args, FIRST_SOURCE + sourceIndex);
  }
  const created = context.keyspace.create(
    context.database,
    args.bytes,
    args.view,
    args.offset(DESTINATION),
    args.length(DESTINATION),
    RecordType.string,
    length,
    NO_EXPIRY,
  );
  // If the destination is also a source, its old value is still in memory, but a lookup no longer
  // finds it.
  for (let sourceIndex = 0; sourceIndex < count; sourceIndex++) {
    const ref = refs[sourceIndex]!;
    const isFound = ref !== 0 && ref !== old;
    recordSource(
      context,
      sourceIndex,
      isFound ? findKey(context, args, FIRST_SOURCE + sourceIndex) : ref,
    );
  }
  return created;
}

function recordSource({ keyspace }: CommandContext, sourceIndex: number, ref: Ref): void {
  views[sourceIndex] = ref === 0 ? kernel().view : keyspace.viewOf(ref);
  starts[sourceIndex] = ref === 0 ? 0 : keyspace.valueOffsetOf(ref);
  ends[sourceIndex] = ref === 0 ? 0 : starts[sourceIndex] + keyspace.valueLengthOf(ref);
}

/** Loads a block of a source into the kernel. Bytes past the source's end are zeros. */
function loadSource(to: number, sourceIndex: number, at: number, size: number): void {
  const from = starts[sourceIndex]! + at;
  const present = Math.max(0, Math.min(size, ends[sourceIndex]! - from));
  kernel().load(to, views[sourceIndex]!, from, present);
  if (present < size) kernel().bytes.fill(0, to + present, to + size);
}
