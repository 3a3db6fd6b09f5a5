// BITOP, which combines strings with a bitwise operation, one block at a time.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { NO_EXPIRY, RecordType, type Ref } from "../../storage/keyspace.ts";
import { findKey, readKey, rejectWrongType, removeKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { ELEMENT_BYTES, rejectExcessiveWork } from "../work.ts";
import { BLOCK_BYTES, WordBlock } from "./word-block.ts";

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

/**
 * Scratch blocks for the result so far, the next source, and the bits that are set in more than one
 * source.
 */
const result = new WordBlock();
const source = new WordBlock();
const repeated = new WordBlock();

/** How to compute one block of the result. The functions take the block's length in words. */
interface BitwiseOperation {
  readonly name: string;
  /** Whether the first source is left out of `fold` and used in `finish`. Requires two sources. */
  readonly defersFirstSource?: boolean;
  /** Combines the `source` block into `result`. */
  readonly fold: (words: number) => void;
  readonly finish?: (words: number) => void;
}

const OPERATIONS: readonly BitwiseOperation[] = [
  { name: "AND", fold: foldAnd },
  { name: "OR", fold: foldOr },
  { name: "XOR", fold: foldXor },
  { name: "NOT", fold: foldXor, finish: invert },
  { name: "DIFF", defersFirstSource: true, fold: foldOr, finish: keepFirstOnly },
  { name: "DIFF1", defersFirstSource: true, fold: foldOr, finish: dropFirst },
  { name: "ANDOR", defersFirstSource: true, fold: foldOr, finish: foldAnd },
  { name: "ONE", fold: foldOnce, finish: dropRepeated },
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

/** The buffer, start and exclusive end of each source's value, by source index. */
const buffers: Uint8Array[] = [];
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
  const bytes = keyspace.bytesOf(created);
  const base = keyspace.valueOffsetOf(created);
  const defersFirst = operation.defersFirstSource === true;
  for (let at = 0; at < length; at += BLOCK_BYTES) {
    const size = Math.min(BLOCK_BYTES, length - at);
    const words = loadSource(result, defersFirst ? 1 : 0, at, size);
    repeated.words.fill(0, 0, operation.fold === foldOnce ? words : 0);
    for (let sourceIndex = defersFirst ? 2 : 1; sourceIndex < count; sourceIndex++) {
      loadSource(source, sourceIndex, at, size);
      operation.fold(words);
    }
    if (defersFirst) loadSource(source, 0, at, size);
    operation.finish?.(words);
    bytes.set(result.bytes.subarray(0, size), base + at);
  }
  buffers.length = 0;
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
  buffers[sourceIndex] = ref === 0 ? source.bytes : keyspace.bytesOf(ref);
  starts[sourceIndex] = ref === 0 ? 0 : keyspace.valueOffsetOf(ref);
  ends[sourceIndex] = ref === 0 ? 0 : starts[sourceIndex] + keyspace.valueLengthOf(ref);
}

function loadSource(block: WordBlock, sourceIndex: number, at: number, size: number): number {
  return block.load(buffers[sourceIndex]!, starts[sourceIndex]! + at, ends[sourceIndex]!, size);
}

function foldAnd(words: number): void {
  const { words: into } = result;
  const { words: from } = source;
  for (let at = 0; at < words; at++) into[at]! &= from[at]!;
}

function foldOr(words: number): void {
  const { words: into } = result;
  const { words: from } = source;
  for (let at = 0; at < words; at++) into[at]! |= from[at]!;
}

function foldXor(words: number): void {
  const { words: into } = result;
  const { words: from } = source;
  for (let at = 0; at < words; at++) into[at]! ^= from[at]!;
}

function foldOnce(words: number): void {
  const { words: into } = result;
  const { words: from } = source;
  const { words: twice } = repeated;
  for (let at = 0; at < words; at++) {
    twice[at]! |= into[at]! & from[at]!;
    into[at]! ^= from[at]!;
  }
}

function invert(words: number): void {
  const { words: into } = result;
  for (let at = 0; at < words; at++) into[at] = ~into[at]!;
}

function keepFirstOnly(words: number): void {
  const { words: into } = result;
  const { words: first } = source;
  for (let at = 0; at < words; at++) into[at] = first[at]! & ~into[at]!;
}

function dropFirst(words: number): void {
  const { words: into } = result;
  const { words: first } = source;
  for (let at = 0; at < words; at++) into[at]! &= ~first[at]!;
}

function dropRepeated(words: number): void {
  const { words: into } = result;
  const { words: twice } = repeated;
  for (let at = 0; at < words; at++) into[at]! &= ~twice[at]!;
}
