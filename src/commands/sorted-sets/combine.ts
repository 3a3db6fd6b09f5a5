// Computes the union, intersection and difference of sorted sets and sets, and collects the result
// in a list.
import { RecordType } from "../../storage/keyspace.ts";
import { NAME_HASH_BYTES } from "../../storage/collections/hashed-collection.ts";
import { SearchKey } from "../../storage/collections/search-key.ts";
import type { Tree } from "../../storage/collections/tree.ts";
import { halfSipHash13 } from "../../storage/tables/half-sip-hash.ts";
import type { SetValue, SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { rejectExcessiveWork } from "../work.ts";
import { MemberIndex } from "../sets/member-list.ts";
import { ScoredMemberList } from "./scored-member-list.ts";

/** The number of members that are copied from the first set before they are filtered. */
const CHUNK_MEMBERS = 1024;

export type CombineOperation = "union" | "intersection" | "difference";
/**
 * How scores are combined. `count` ignores them and sums the weights of the sets with the member.
 */
export type ScoreAggregate = "sum" | "min" | "max" | "count";

/** The operation to perform, and its inputs. */
export interface CombineSpec {
  readonly operation: CombineOperation;
  /** The argument indexes of the keys, whose types have been checked. */
  readonly keys: readonly number[];
  /** The weight of each key, in the same order. */
  readonly weights: readonly number[];
  readonly aggregate: ScoreAggregate;
}

/** One input key: its argument index, weight and number of members. */
interface WeightedKey {
  readonly index: number;
  readonly weight: number;
  readonly count: number;
}

const SET_SCORE = 1;
const target = new SearchKey(NAME_HASH_BYTES);

/** Whether a record of this type can be a source, that is, whether it is a set or a sorted set. */
export function isSourceType(type: number): boolean {
  return type === RecordType.zset || type === RecordType.set;
}

/**
 * A cursor over a set or sorted set. At most two are open, each with its own index in the value
 * pools.
 */
class SourceCursor {
  readonly #poolIndex: number;
  #members: SetValue | SortedSetValue | undefined;
  #sorted: SortedSetValue | undefined;
  /** Replaces `#members` if the source is read in the order of hashes, which all sources share. */
  tree: Tree | null = null;
  /** The hash of the last search in `tree`. */
  #lastHash = Infinity;

  constructor(poolIndex: number) {
    this.#poolIndex = poolIndex;
  }

  /** Opens the key in an argument, which must be a set, a sorted set or missing. */
  open(context: CommandContext, args: Args, index: number, merges = false): void {
    const { keyspace, database } = context;
    const ref = findKey(context, args, index);
    const isSet = ref !== 0 && keyspace.typeOf(ref) === RecordType.set;
    this.#sorted = isSet ? undefined : keyspace.sortedSets.get(this.#poolIndex);
    this.#members = this.#sorted ?? keyspace.sets.get(this.#poolIndex);
    const { bytes, view } = args;
    this.#members.open(database, bytes, view, args.offset(index), args.length(index), ref);
    this.tree = merges ? this.#members.treeToMerge : null;
    this.#lastHash = Infinity;
  }

  get count(): number {
    return this.#members!.count;
  }

  get score(): number {
    if (this.#sorted === undefined) return SET_SCORE;
    if (this.tree === null) return this.#sorted.score;
    return this.tree.entries.view.getFloat64(this.tree.entries.valueAt);
  }

  first(): boolean {
    this.tree?.first();
    return this.tree !== null || this.#members!.first();
  }

  next(): boolean {
    return this.tree?.next() ?? this.#members!.next();
  }

  /** Moves to a member of `list`, if this source has it. With `tree`, its hash must precede it. */
  find(list: ScoredMemberList, position: number): boolean {
    const [{ tree }, { bytes, view }, offset] = [this, list, list.offset(position)];
    if (tree === null) return this.#members!.find(bytes, view, offset, list.length(position));
    const hash = view.getUint32(offset - NAME_HASH_BYTES);
    target.set(hash, 0, bytes, view, offset, list.length(position));
    const continues = hash > this.#lastHash;
    this.#lastHash = hash;
    if (continues && tree.entries.searchFrom(tree.entries.at, target)) return true;
    return (!continues || tree.entries.isAtEnd) && tree.seek(target);
  }

  /** Appends the current member to `list` with a score. With `tree`, its hash precedes it. */
  copyTo(list: ScoredMemberList, score: number): void {
    if (this.tree !== null) {
      const { bytes, view, keyAt, keyLength } = this.tree.entries;
      return list.add(score, bytes, view, keyAt, keyLength, NAME_HASH_BYTES);
    }
    const { bytes, view, memberOffset, memberLength } = this.#members!;
    this.#members!.reportCopy();
    list.add(score, bytes, view, memberOffset, memberLength);
  }

  /** Calls `MemberIndex.findOrAdd` for the current member. */
  positionIn(index: MemberIndex, seed: number): number {
    const { bytes, view, memberOffset, memberLength } = this.#members!;
    const hash = halfSipHash13(view, memberOffset, memberLength, seed, seed) >>> 0;
    return index.findOrAdd(hash, bytes, memberOffset, memberLength);
  }
}

/** The reusable result list, valid only within one command. */
const members: ScoredMemberList = new ScoredMemberList();
const first: SourceCursor = new SourceCursor(0);
const other: SourceCursor = new SourceCursor(1);

/**
 * Combines sets into an unordered list, which the next call reuses. If this would exceed the work
 * limit, replies with an error and returns null.
 *
 * @param countMax The number of members after which it may stop. The result can contain more.
 */
export function combine(
  context: CommandContext,
  args: Args,
  combination: CombineSpec,
  countMax: number,
  reply: ReplyWriter,
): ScoredMemberList | null {
  const { operation, aggregate } = combination;
  const inputs = inputsOf(context, args, combination);
  const sum = inputs.reduce((total, { count }) => total + count, 0);
  const work = operation === "union" ? sum : inputs[0]!.count * inputs.length;
  if (rejectExcessiveWork(context, work, reply)) return null;
  members.clear();
  if (operation === "union") unite(context, args, inputs, aggregate);
  else intersectOrSubtract(context, args, inputs, combination, countMax);
  return members;
}

/**
 * Returns the inputs, smallest set first. Redis sums scores in this order, which affects rounding.
 * The inputs of a difference keep their order.
 */
function inputsOf(context: CommandContext, args: Args, combination: CombineSpec): WeightedKey[] {
  const { operation, keys, weights } = combination;
  const inputs = keys.map((index, position) => {
    first.open(context, args, index);
    return { index, weight: weights[position]!, count: first.count };
  });
  if (operation === "difference") return inputs;
  return inputs.sort((left, right) => left.count - right.count);
}

function unite(
  context: CommandContext,
  args: Args,
  inputs: readonly WeightedKey[],
  aggregate: ScoreAggregate,
): void {
  const total = inputs.reduce((sum, { count }) => sum + count, 0);
  const index = new MemberIndex(members, total, context.random32());
  const seed = context.random32() | 0;
  for (const input of inputs) {
    first.open(context, args, input.index);
    for (let more = first.first(); more; more = first.next()) {
      const score = scoreOf(first.score, input, aggregate);
      const position = first.positionIn(index, seed);
      if (position === -1) first.copyTo(members, score);
      else members.scores[position] = aggregated(members.score(position), score, aggregate);
    }
  }
}

/**
 * Computes an intersection or difference. It copies the first set in chunks, and filters each chunk
 * with each of the other sets.
 */
function intersectOrSubtract(
  context: CommandContext,
  args: Args,
  inputs: readonly WeightedKey[],
  combination: CombineSpec,
  countMax: number,
): void {
  const [start, ...others] = inputs;
  const isDifference = combination.operation === "difference";
  first.open(context, args, start!.index, others.length > 0);
  let more = first.first();
  while (more && members.count < countMax) {
    const from = members.count;
    for (let left = CHUNK_MEMBERS; more && left > 0; left--) {
      const { score } = first;
      first.copyTo(members, isDifference ? score : scoreOf(score, start!, combination.aggregate));
      more = first.next();
    }
    for (const input of others) {
      other.open(context, args, input.index, first.tree !== null);
      filterMembers(from, input, isDifference ? undefined : combination.aggregate);
    }
  }
}

/**
 * Filters `members`, starting at `from`. With an aggregate, keeps the members that are in `other`
 * and combines their scores. Without one, keeps the members that are not in `other`.
 */
function filterMembers(
  from: number,
  input: WeightedKey,
  aggregate: ScoreAggregate | undefined,
): void {
  let kept = from;
  for (let position = from; position < members.count; position++) {
    const isFound = other.find(members, position);
    if (isFound !== (aggregate !== undefined)) continue;
    if (aggregate !== undefined) {
      // As in Redis, infinity times 0 is NaN here, which makes the sum 0.
      const score = aggregate === "count" ? input.weight : other.score * input.weight;
      members.scores[position] = aggregated(members.score(position), score, aggregate);
    }
    members.move(position, kept++);
  }
  members.count = kept;
}

/** Returns the contribution of a member's score in one set to the result. */
function scoreOf(score: number, { weight }: WeightedKey, aggregate: ScoreAggregate): number {
  if (aggregate === "count") return weight;
  // As in Redis, infinity times 0 is 0. Adding 0 converts -0 to 0.
  const product = score * weight;
  return Number.isNaN(product) ? 0 : product + 0;
}

/** As in Redis, opposite infinities sum to 0. If `right` is NaN, MIN and MAX return `left`. */
function aggregated(left: number, right: number, aggregate: ScoreAggregate): number {
  if (aggregate === "min") return right < left ? right + 0 : left;
  if (aggregate === "max") return right > left ? right + 0 : left;
  const sum = left + right;
  return Number.isNaN(sum) ? 0 : sum;
}
