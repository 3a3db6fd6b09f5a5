// SORT and SORT_RO, which sort the elements of a list, set or sorted set and return or store them.
import { limits } from "../../base/limits/limits.ts";
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import type { SetValue, SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { FIRST_KEY, integerArgument, openValue, readKey, clearDestination } from "../arguments.ts";
import type { CommandContext, DataCommand, IsInMemory } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR, TOO_LONG, WRONG_TYPE } from "../errors.ts";
import { commandSupports } from "../../base/features.ts";
import { ascendingMembers } from "../sets/integer-order.ts";
import { MemberList } from "../sets/member-list.ts";
import { NO_BYTES, NO_VIEW } from "../rdb/byte-range.ts";
import { expectWork } from "../work.ts";
import { indexesBelow } from "./merge-sort.ts";
import { type Direction, sortedByBytes, sortedByNumber } from "./order.ts";
import { SortPattern } from "./sort-pattern.ts";
import { RangeList } from "./range-list.ts";

const NOT_NUMBERS = "ERR One or more scores can't be converted into double";
const TOO_MANY = "ERR too many elements to sort: at most 16777216";
/**
 * The maximum number of elements to sort, and of results. It needs about 500 MiB of working memory.
 */
const COUNT_MAX: number = 2 ** 24;

/** The copies of the results of STORE, valid only within one command. */
const stored = new MemberList();

const SYNTAX =
  "key [BY by-pattern:pattern] [LIMIT offset:integer count:integer] " +
  "[GET get-pattern:pattern [GET get-pattern:pattern ...]] [order=ASC|DESC] [ALPHA]";
const CATEGORIES = ["set", "sortedset", "list", "dangerous"];

export const sortCommands: readonly DataCommand[] = defineCommands("generic", [
  {
    name: "sort",
    id: 130,
    flags: ["write", "denyoom", "movablekeys"],
    keys: { ...FIRST_KEY, storeAt: storeKeyAt },
    keyAccess: ["RO access"],
    derivedKeyAccess: ["RO access", "OW update"],
    categories: CATEGORIES,
    summary:
      "Sorts a list, set or sorted set, and either returns the result or stores it as a list.",
    syntax: `${SYNTAX} [STORE destination:key]`,
    since: "1.0.0",
    complexity: "O(N log N) for N elements",
    costsByValue: true,
    loadDerivedKeys: requestDerivedKeys,
    events: { class: "l", name: "sortstore", keys: "destination" },
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["collects", "stores"],
    crossShard: "sorts",
    apply: (context, args, reply) => sort(context, args, reply, true),
  },
  {
    name: "sort_ro",
    id: 131,
    flags: ["readonly", "movablekeys"],
    derivedKeyAccess: ["RO access"],
    categories: CATEGORIES,
    summary: "Sorts a list, set or sorted set. This is the read-only form of SORT, without STORE.",
    syntax: SYNTAX,
    since: "7.0.0",
    complexity: "O(N log N) for N elements",
    costsByValue: true,
    loadDerivedKeys: requestDerivedKeys,
    memory: ["collects"],
    crossShard: "sorts",
    apply: (context, args, reply) => sort(context, args, reply, false),
  },
]);

function sort(context: CommandContext, args: Args, reply: ReplyWriter, mayStore: boolean): void {
  const options = parseSortOptions(
    args,
    mayStore,
    (at) => new SortPattern(context, args, at, null),
  );
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const ref = readKey(context, args, 1);
  const type = ref === 0 ? RecordType.none : context.keyspace.typeOf(ref);
  if (ref !== 0 && !isSortable(type)) {
    reply.error(WRONG_TYPE);
    return;
  }
  const elements = elementsOf(context, args, ref, COUNT_MAX);
  if (elements === null) {
    reply.error(TOO_MANY);
    return;
  }
  sortElements(context, args, elements, type, options, reply);
}

/**
 * Sorts the elements of a value of the given record type, and returns or stores the results.
 *
 * @param storeError Returns the error if results of this size may not be stored, or null.
 */
export function sortElements(
  context: CommandContext,
  args: Args,
  elements: RangeList,
  type: number,
  options: SortOptions,
  reply: ReplyWriter,
  storeError: (bytes: number) => string | null = () => null,
): void {
  expectWork(context, elements.count);
  const order = orderOf(elements, type, options);
  if (order === null) {
    reply.error(NOT_NUMBERS);
    return;
  }
  const results = resultsOf(elements, applyLimit(order, options), options.gets);
  if (typeof results === "string") reply.error(results);
  else if (options.storeAt === 0) replyResults(results, reply);
  else {
    // The elements themselves have already been counted.
    context.keyspace.reportCopy(Math.max(0, results.byteCount - elements.byteCount));
    const error = storeError(results.byteCount);
    if (error === null) store(context, args, options.storeAt, results, reply);
    else reply.error(error);
  }
}

/**
 * Does a dry run with the keys that are in memory. `isInMemory` requests each BY or GET key that is
 * missing from memory, so that it is loaded before the real run.
 */
function requestDerivedKeys(context: CommandContext, args: Args, isInMemory: IsInMemory): void {
  const options = parseSortOptions(
    args,
    true,
    (at) => new SortPattern(context, args, at, isInMemory),
  );
  if (typeof options === "string") return;
  if (![options.by, ...options.gets].some((pattern) => pattern?.hasStar === true)) return;
  const { keyspace, database } = context;
  const ref = keyspace.peek(database, args.view, args.offset(1), args.length(1));
  const type = ref === 0 ? RecordType.none : keyspace.typeOf(ref);
  // This run has no memory budget, so it leaves a large collection to the command itself.
  if (ref !== 0 && keyspace.footprintOf(ref) > limits.writeMemoryBytesMax / 8) return;
  const elements = isSortable(type) ? elementsOf(context, args, ref, COUNT_MAX) : null;
  if (elements === null) return;
  expectWork(context, elements.count);
  const order = orderOf(elements, type, options);
  if (order !== null) resultsOf(elements, applyLimit(order, options), options.gets);
}

/**
 * Returns the element indexes in order, at least up to the end of LIMIT. Null if a weight is not a
 * number.
 */
function orderOf(elements: RangeList, type: number, options: SortOptions): Uint32Array | null {
  const { by, direction, isAlphabetic, staysUnsorted, storeAt } = options;
  const wanted = endOfLimit(elements.count, options);
  if (!staysUnsorted) {
    return isAlphabetic
      ? sortedByBytes(elements, by, direction, wanted)
      : sortedByNumber(elements, by, direction, wanted);
  }
  const isSet = type === RecordType.set;
  // The stored result must not depend on the set's internal order.
  if (isSet && storeAt > 0) return sortedByBytes(elements, null, direction, wanted);
  const order = indexesBelow(elements.count);
  return direction === -1 && !isSet ? order.toReversed() : order;
}

/** Returns the exclusive end of the range that LIMIT selects. */
function endOfLimit(count: number, { limitStart, limitCount }: SortOptions): number {
  return limitCount < 0 ? count : Math.min(count, Math.max(limitStart, 0) + limitCount);
}

/** Returns the part of `order` that LIMIT selects. */
function applyLimit(order: Uint32Array, { limitStart, limitCount }: SortOptions): Uint32Array {
  const start = Math.min(Math.max(limitStart, 0), order.length);
  return order.subarray(start, limitCount < 0 ? order.length : start + limitCount);
}

/**
 * Returns the results as references to their sources, or an error message if they are too large.
 */
function resultsOf(
  elements: RangeList,
  wanted: Uint32Array,
  gets: readonly SortPattern[],
): RangeList | string {
  if (wanted.length * gets.length > COUNT_MAX) return TOO_MANY;
  const results = new RangeList(elements.losesMissingValues, wanted.length);
  for (const get of gets) get.prefetch?.(elements, wanted);
  for (let at = 0; at < wanted.length; at++) {
    const place = wanted[at]!;
    if (gets.length === 0) {
      const bytes = elements.bytesAt(place);
      const offset = elements.offsetAt(place);
      results.add(bytes, elements.viewAt(place), offset, elements.lengthAt(place));
    }
    for (const get of gets) {
      if (get.findFor(elements, place)) results.add(get.bytes, get.view, get.offset, get.length);
      else results.addMissing();
    }
  }
  return results.byteCount > limits.stringBytesMax ? TOO_LONG : results;
}

function replyResults(results: RangeList, reply: ReplyWriter): void {
  reply.array(results.count);
  for (let place = 0; place < results.count; place++) {
    if (results.isMissing(place)) {
      reply.nil();
      continue;
    }
    const bytes = results.bytesAt(place);
    reply.bulk(bytes, results.viewAt(place), results.offsetAt(place), results.lengthAt(place));
  }
}

/** Replaces the key with a list of the results, and replies with their number. */
function store(
  context: CommandContext,
  args: Args,
  index: number,
  results: RangeList,
  reply: ReplyWriter,
): void {
  // Copy the results first, because the first write can invalidate their sources.
  stored.clear(results.byteCount);
  for (let at = 0; at < results.count; at++) {
    // A value that GET did not find is stored as an empty string.
    if (results.isMissing(at)) stored.append(NO_BYTES, NO_VIEW, 0, 0);
    else
      stored.append(
        results.bytesAt(at),
        results.viewAt(at),
        results.offsetAt(at),
        results.lengthAt(at),
      );
  }
  clearDestination(context, args, index, results.count);
  openValue(context.keyspace.lists, context, args, index, 0).pushAll(stored, 0);
  stored.clear();
  context.events?.stored(index);
  reply.integer(results.count);
}

function isSortable(type: number): boolean {
  return type === RecordType.list || type === RecordType.set || type === RecordType.zset;
}

/**
 * Returns all elements of the key in argument 1, or an empty list if `ref` is 0. Returns null if
 * there are more than `countMax`.
 */
function elementsOf(
  context: CommandContext,
  args: Args,
  ref: Ref,
  countMax: number,
): RangeList | null {
  const elements = new RangeList(!commandSupports(context, "redis8"));
  if (ref === 0) return elements;
  const { keyspace } = context;
  const type = keyspace.typeOf(ref);
  if (type === RecordType.list) {
    const list = openValue(keyspace.lists, context, args, 1, ref);
    if (list.count > countMax) return null;
    for (let more = list.first(); more; more = list.next()) {
      elements.add(list.bytes, list.view, list.elementOffset, list.elementLength);
    }
    return elements;
  }
  const pool = type === RecordType.set ? keyspace.sets : keyspace.sortedSets;
  const value = openValue<SetValue | SortedSetValue>(pool, context, args, 1, ref);
  if (value.count > countMax) return null;
  const integers = "score" in value ? null : ascendingMembers(context, value);
  if (integers !== null) {
    for (let at = 0; at < integers.count; at++) {
      elements.add(integers.bytes, integers.view, integers.offset(at), integers.length(at));
    }
    return elements;
  }
  for (let more = value.first(); more; more = value.next()) {
    elements.add(value.bytes, value.view, value.memberOffset, value.memberLength);
  }
  return elements;
}

/** The parsed options of SORT. */
export interface SortOptions {
  direction: Direction;
  isAlphabetic: boolean;
  /** The offset and count of LIMIT. A negative count means no limit. */
  limitStart: number;
  limitCount: number;
  by: SortPattern | null;
  /** Whether any BY pattern has no `*`, in which case the elements are not sorted. */
  staysUnsorted: boolean;
  readonly gets: SortPattern[];
  /** The argument index of the destination key, or 0 if there is no STORE. */
  storeAt: number;
}

/** Returns the argument index of the last STORE key in the options starting at `from`, or 0. */
export function storeKeyAt(args: Args, from: number): number {
  let found = 0;
  for (let at = from; at < args.count - 1; at++) {
    if (args.is(at, "STORE")) found = ++at;
    else if (args.is(at, "BY") || args.is(at, "GET")) at++;
    else if (args.is(at, "LIMIT")) at += 2;
  }
  return found;
}

/** Parses the options. Returns an error message if they are invalid. */
export function parseSortOptions(
  args: Args,
  mayStore: boolean,
  patternAt: (index: number) => SortPattern,
): SortOptions | string {
  const options: SortOptions = {
    direction: 1,
    isAlphabetic: false,
    limitStart: 0,
    limitCount: -1,
    by: null,
    staysUnsorted: false,
    gets: [],
    storeAt: 0,
  };
  for (let at = 2; at < args.count; at++) {
    const left = args.count - at - 1;
    if (args.is(at, "ASC")) options.direction = 1;
    else if (args.is(at, "DESC")) options.direction = -1;
    else if (args.is(at, "ALPHA")) options.isAlphabetic = true;
    else if (args.is(at, "LIMIT") && left >= 2) {
      options.limitStart = integerArgument(args, ++at);
      options.limitCount = integerArgument(args, ++at);
      if (Number.isNaN(options.limitStart + options.limitCount)) return NOT_AN_INTEGER;
    } else if (mayStore && args.is(at, "STORE") && left >= 1) options.storeAt = ++at;
    else if (args.is(at, "BY") && left >= 1) {
      options.by = patternAt(++at);
      options.staysUnsorted ||= !options.by.hasStar;
    } else if (args.is(at, "GET") && left >= 1) options.gets.push(patternAt(++at));
    else return SYNTAX_ERROR;
  }
  return options;
}
