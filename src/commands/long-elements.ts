// Runs reads of one very large collection in steps, so that other clients are served in between:
// HGETALL, SMEMBERS, HMGET and similar commands.
import { limits } from "../base/limits/limits.ts";
import type { Ref } from "../storage/keyspace.ts";
import type { Keyspace } from "../storage/keyspace-interface.ts";
import type { CollectionValue } from "../storage/values.ts";
import type { PinnedValue, ValuePool } from "../storage/collections/value-pool.ts";
import { unlessCorrupt } from "../storage/disk/value-log.ts";
import type { Args } from "../resp/args.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import { integerArgument, readKey } from "./arguments.ts";
import type { CommandContext, LongReadSpec, LongRead } from "./command.ts";
import { STEP_BYTES } from "./long-reads.ts";
import type { ElementReply } from "./random-choice.ts";

/** The consecutive elements of a value that a command replies with. */
export interface ElementRange<Value> {
  /** The index in the value of the first element to return. */
  readonly first: number;
  readonly count: number;
  /** Whether the reply continues toward lower indexes. */
  readonly isBackward: boolean;
  readonly shape: ElementReply<Value>;
}

/** A command that replies with elements of the value in argument 1. */
export interface ElementsCommand<Value> {
  /** The `RecordType` that the command operates on. */
  readonly type: number;
  readonly poolOf: (keyspace: Keyspace) => ValuePool<Value>;
  /**
   * Returns the range that the command reads from an open value, or null if the arguments are
   * invalid.
   */
  readonly rangeOf: (value: Value, args: Args) => ElementRange<Value> | null;
  /** Whether the arguments alone show that the read is short, so that no key lookup is needed. */
  readonly isShort?: (args: Args) => boolean;
  /** Whether the reply may need another order than that of the value, which steps cannot give. */
  readonly maySort?: (value: Value) => boolean;
}

/**
 * Whether the start and stop indexes in arguments `index` and `index + 1` span only a few elements.
 */
export function isShortSpan(args: Args, index: number): boolean {
  const first = integerArgument(args, index);
  const last = integerArgument(args, index + 1);
  return first >= 0 && last >= 0 && last - first < limits.longReadKeys;
}

/** Returns the range that covers all elements of a value. */
export function wholeValue<Value extends CollectionValue>(
  { count }: Value,
  shape: ElementReply<Value>,
): ElementRange<Value> {
  return { first: 0, count, isBackward: false, shape };
}

/** Makes a command run in steps if it returns more than `limits.longReadKeys` elements. */
export function longElements<Value extends CollectionValue>(
  command: ElementsCommand<Value>,
): LongReadSpec {
  const { type, poolOf, rangeOf, isShort } = command;
  return {
    isLong: (args, keys) => keys > 0 && isShort?.(args) !== true,
    isValueLong(args, keyspace, database) {
      const ref = keyspace.peek(database, args.view, args.offset(1), args.length(1));
      if (ref === 0 || !keyspace.isTree(ref) || keyspace.typeOf(ref) !== type) return false;
      // An element takes at least one byte, so most values can be ruled out without opening them.
      const { longReadKeys } = limits;
      if (keyspace.footprintOf(ref) <= longReadKeys) return false;
      const value = poolOf(keyspace).get(0);
      open(value, database, args, ref);
      if (command.maySort?.(value) === true) return false;
      return value.count > longReadKeys && (rangeOf(value, args)?.count ?? 0) > longReadKeys;
    },
    begin: (context, args) =>
      beginPinned(poolOf(context.keyspace), context, args, (pinned) =>
        beginElements(pinned, rangeOf(pinned.value, args)!),
      ),
  };
}

/** A command that replies with one item for each element that is listed after its key. */
export interface LookupsCommand<Value> extends Pick<ElementsCommand<Value>, "type" | "poolOf"> {
  /** Called before the first step. */
  readonly prepare?: (value: Value) => void;
  /**
   * Writes the reply for the element in argument `index`. Returns the number of value bytes
   * written.
   */
  readonly replyFor: (value: Value, args: Args, index: number, reply: ReplyWriter) => number;
}

/**
 * Makes a lookup command run in steps if it lists more than `limits.longReadKeys` elements and
 * the value has more than that many too. The value must be a tree, because pinning isolates only
 * trees from writes between the steps.
 */
export function longLookups<Value extends CollectionValue>(
  command: LookupsCommand<Value>,
): LongReadSpec {
  const { type, poolOf, replyFor } = command;
  return {
    isLong: (args, keys) => keys > 0 && args.count > limits.longReadKeys,
    isValueLong(args, keyspace, database) {
      const ref = keyspace.peek(database, args.view, args.offset(1), args.length(1));
      if (ref === 0 || !keyspace.isTree(ref) || keyspace.typeOf(ref) !== type) return false;
      const value = poolOf(keyspace).get(0);
      open(value, database, args, ref);
      return value.count > limits.longReadKeys;
    },
    begin: (context, args) =>
      beginPinned(poolOf(context.keyspace), context, args, (pinned) => {
        command.prepare?.(pinned.value);
        let next = 2;
        return {
          step(reply) {
            const end = Math.min(next + limits.longReadStepKeys, args.count);
            for (let budget = STEP_BYTES; next < end && budget > 0; next++) {
              budget -= replyFor(pinned.value, args, next, reply);
            }
            return next < args.count;
          },
          head: (reply) => reply.array(args.count - 2),
          release: () => pinned.release(),
        };
      }),
  };
}

/**
 * Pins and opens the value in argument 1 for a read. If the read cannot start, it releases the pin.
 */
function beginPinned<Value extends CollectionValue>(
  pool: ValuePool<Value>,
  context: CommandContext,
  args: Args,
  begin: (pinned: PinnedValue<Value>) => LongRead,
): LongRead {
  const pinned = pool.pin();
  try {
    open(pinned.value, context.database, args, readKey(context, args, 1));
    return begin(pinned);
  } catch (error) {
    pinned.release();
    throw error;
  }
}

function open(value: CollectionValue, database: number, args: Args, ref: Ref): void {
  value.open(database, args.bytes, args.view, args.offset(1), args.length(1), ref);
}

/** Starts a stepwise read of a range of elements. */
function beginElements<Value extends CollectionValue>(
  pinned: PinnedValue<Value>,
  { first, count, isBackward, shape }: ElementRange<Value>,
): LongRead {
  const { value } = pinned;
  let left = count;
  value.seekIndex(first);
  return {
    prepare: () => value.readAhead(isBackward ? -1 : 1),
    step(reply) {
      const end = Math.max(0, left - limits.longReadStepKeys);
      for (let budget = STEP_BYTES; left > end && budget > 0; left--) {
        shape.write(value, reply);
        budget -= shape.bytesOf(value);
        if (isBackward) value.previous();
        else value.next();
      }
      return left > 0;
    },
    head: (reply) => shape.writeHeader(reply, count),
    release: () => pinned.release(),
  };
}

/**
 * Whether a read would take too long without yielding.
 *
 * @param keys The number of keys in the database.
 */
export function isLongRead(
  long: LongReadSpec,
  keyspace: Keyspace,
  database: number,
  args: Args,
  keys: number,
): boolean {
  if (!long.isLong(args, keys)) return false;
  if (long.isValueLong === undefined) return true;
  // If the value is corrupt, the ordinary read reports it.
  return unlessCorrupt(() => long.isValueLong!(args, keyspace, database)) ?? false;
}
