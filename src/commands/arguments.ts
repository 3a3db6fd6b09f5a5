// Helpers that all command families share: looking up a key's record, parsing numbers, replying
// with common errors, and notifying the observer of accesses to keys.
import { equalBytes } from "../base/bytes.ts";
import { NO_EXPIRY, RecordType, type Ref } from "../storage/keyspace.ts";
import type { Keyspace } from "../storage/keyspace-interface.ts";
import type { CollectionValue } from "../storage/values.ts";
import type { ValuePool } from "../storage/collections/value-pool.ts";
import type { Args } from "../resp/args.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import type { CommandContext, DataCommand, KeySpecification } from "./command.ts";
import { WRONG_TYPE } from "./errors.ts";
import { NUMBER_BYTES, NUMBER_VIEW, parseRoundedInteger, writeAscii } from "./integers.ts";
import { entrySupports } from "../base/features.ts";

export const NO_KEYS: KeySpecification = { first: 0, last: 0, step: 0 };
export const FIRST_KEY: KeySpecification = { first: 1, last: 1, step: 1 };
export const ALL_KEYS: KeySpecification = { first: 1, last: -1, step: 1 };

/**
 * Whether `count` arguments, including the name, satisfy an arity. A negative arity is a minimum.
 */
export function matchesArity(arity: number, count: number): boolean {
  return arity >= 0 ? count === arity : count >= -arity;
}

/** Returns the record of the key in argument `index`, or 0 if the key is missing or has expired. */
export function findKey(context: CommandContext, args: Args, index: number): Ref {
  return context.keyspace.find(context.database, args.view, args.offset(index), args.length(index));
}

/**
 * Returns the first argument from `first` to `last` whose key exists, with any type, or 0 if there
 * is none.
 */
export function firstExistingKey(
  context: CommandContext,
  args: Args,
  first: number,
  last: number,
): number {
  for (let index = first; index <= last; index++) {
    if (findKey(context, args, index) !== 0) return index;
  }
  return 0;
}

/** Like {@link findKey}, but also counts a hit or a miss. Commands that read a key use this. */
export function readKey(context: CommandContext, args: Args, index: number): Ref {
  const ref = findKey(context, args, index);
  if (ref === 0) recordMiss(context, args.view, args.offset(index), args.length(index));
  else context.hits++;
  return ref;
}

/**
 * Like {@link readKey}, but does not count as an access for eviction. Use it to read only metadata.
 */
export function peekKey(context: CommandContext, args: Args, index: number): Ref {
  const { keyspace, database } = context;
  const ref = keyspace.peek(database, args.view, args.offset(index), args.length(index));
  if (ref === 0) recordMiss(context, args.view, args.offset(index), args.length(index));
  else context.hits++;
  return ref;
}

/** Replies with WRONGTYPE and returns true if the record exists and its type is not `type`. */
export function rejectWrongType(
  context: CommandContext,
  ref: Ref,
  reply: ReplyWriter,
  type: number = RecordType.string,
): boolean {
  if (ref === 0 || context.keyspace.typeOf(ref) === type) return false;
  reply.error(WRONG_TYPE);
  return true;
}

/** Replies with the value of a string record, or with null if `ref` is 0. */
export function replyValue(context: CommandContext, ref: Ref, reply: ReplyWriter): void {
  if (ref === 0) reply.nil();
  else context.keyspace.sendValue(ref, reply);
}

/** Sets the key in argument `keyIndex` to argument `valueIndex`, and emits the events of `SET`. */
export function storeArgument(
  context: CommandContext,
  args: Args,
  keyIndex: number,
  valueIndex: number,
  expireAtMs: number,
): void {
  context.keyspace.putString(
    context.database,
    args.bytes,
    args.view,
    args.offsets[keyIndex]!,
    args.lengths[keyIndex]!,
    args.bytes,
    args.view,
    args.offsets[valueIndex]!,
    args.lengths[valueIndex]!,
    expireAtMs,
  );
  context.events?.set(keyIndex, expireAtMs > NO_EXPIRY);
}

/** Stores a range of bytes as the string value of the key in argument `keyIndex`. */
export function storeBytes(
  context: CommandContext,
  args: Args,
  keyIndex: number,
  bytes: Uint8Array,
  view: DataView,
  length: number,
  expireAtMs: number,
  offset = 0,
): void {
  context.keyspace.putString(
    context.database,
    args.bytes,
    args.view,
    args.offset(keyIndex),
    args.length(keyIndex),
    bytes,
    view,
    offset,
    length,
    expireAtMs,
  );
}

/** Stores the text of a number as the string value of the key in argument 1. */
export function storeText(
  context: CommandContext,
  args: Args,
  text: string,
  expireAtMs: number,
): void {
  storeBytes(
    context,
    args,
    1,
    NUMBER_BYTES,
    NUMBER_VIEW,
    writeAscii(NUMBER_BYTES, text),
    expireAtMs,
  );
}

/** Sets the expiration time of the key in argument 1. `NO_EXPIRY` removes it. */
export function setKeyExpiry(context: CommandContext, args: Args, expireAtMs: number): void {
  const { database, keyspace } = context;
  keyspace.setExpiry(database, args.bytes, args.view, args.offset(1), args.length(1), expireAtMs);
}

/**
 * Opens the value of the key in argument `index`. `ref` must be 0 or a record of the pool's type.
 *
 * This is for rare commands. Frequent commands use a function in their own type's directory, where
 * the call site stays monomorphic in V8.
 */
export function openValue<Value extends CollectionValue>(
  pool: ValuePool<Value>,
  { database }: CommandContext,
  args: Args,
  index: number,
  ref: Ref,
): Value {
  const value = pool.get(0);
  value.open(database, args.bytes, args.view, args.offset(index), args.length(index), ref);
  return value;
}

/** Replies with the key of a record. */
export function replyKey(keyspace: Keyspace, ref: Ref, reply: ReplyWriter): void {
  const offset = keyspace.keyOffsetOf(ref);
  reply.bulk(keyspace.bytesOf(ref), keyspace.viewOf(ref), offset, keyspace.keyLengthOf(ref));
}

/** Whether two arguments have the same bytes. */
export function sameArguments(args: Args, left: number, right: number): boolean {
  const length = args.length(left);
  if (length !== args.length(right)) return false;
  return equalBytes(args.bytes, args.offset(left), args.bytes, args.offset(right), length);
}

/**
 * Removes the key in argument `index`, so that the caller can store `count` elements there. WATCH
 * does not count that as a removal in the key's slot, unless the result is empty.
 */
export function clearDestination(
  context: CommandContext,
  args: Args,
  index: number,
  count: number,
): void {
  const isReplaced = count > 0 && entrySupports(context.semantics, "replacedDestinations");
  removeKey(context, args, index, isReplaced);
}

/** Removes the key in argument `index`. Returns false if the key does not exist. */
export function removeKey(
  { keyspace, database }: CommandContext,
  args: Args,
  index: number,
  isReplaced = false,
): boolean {
  const [offset, length] = [args.offset(index), args.length(index)];
  return keyspace.remove(database, args.bytes, args.view, offset, length, isReplaced);
}

/** Like {@link removeKey}, but also emits `del`. */
export function deleteKey(context: CommandContext, args: Args, index: number): boolean {
  const existed = removeKey(context, args, index);
  context.events?.removed(index);
  return existed;
}

/**
 * Parses an argument as a 64-bit integer, rounded to a double beyond 2^53. Returns NaN if it is
 * invalid.
 */
export function integerArgument(args: Args, index: number): number {
  return parseRoundedInteger(args.bytes, args.offsets[index]!, args.lengths[index]!);
}

/**
 * Opens the value of the key in argument 1 for reading. Returns null after replying with WRONGTYPE.
 */
export type ReadValue<Value> = (
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
) => Value | null;

/** Resolves the start of a range over `total` units. A negative start counts from the end. */
export function rangeStart(start: number, total: number): number {
  return start < 0 ? Math.max(0, total + start) : start;
}

/**
 * Resolves the inclusive end of a range over a string of `total` units. Returns -1 if the string is
 * empty.
 */
export function rangeEnd(end: number, total: number): number {
  return Math.min(end < 0 ? Math.max(0, total + end) : end, total - 1);
}

/**
 * Applies a command from the Raft log. It runs through the change feed's recorder or the observer
 * for key events, if the context has one.
 */
export function applyObserved(
  command: DataCommand,
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
): void {
  const observer = context.recorder ?? context.observer;
  if (observer === null || observer === undefined) command.apply(context, args, reply);
  else observer.run(command, context, args, reply);
}

/** Counts a read of a missing key, and reports it to the observer. */
export function recordMiss(
  context: CommandContext,
  view: DataView,
  offset: number,
  length: number,
): void {
  context.misses++;
  context.observer?.onMiss(context, view, offset, length);
}
