// Computes the union, intersection and difference of sorted sets and sets, and collects the result
// in a list.
import { RecordType } from "../../storage/keyspace.ts";
import type { SetValue, SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { rejectExcessiveWork } from "../work.ts";
import { MemberIndex, ScoredMemberList } from "./scored-member-list.ts";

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

  constructor(poolIndex: number) {
    this.#poolIndex = poolIndex;
  }

  /** Opens the key in an argument, which must be a set, a sorted set or missing. */
  open(context: CommandContext, args: Args, index: number): void {
    const { keyspace, database } = context;
    const ref = findKey(context, args, index);
    const isSet = ref !== 0 && keyspace.typeOf(ref) === RecordType.set;
    this.#sorted = isSet ? undefined : keyspace.sortedSets.get(this.#poolIndex);
    this.#members = this.#sorted ?? keyspace.sets.get(this.#poolIndex);
    const { bytes, view } = args;
    this.#members.open(database, bytes, view, args.offset(index), args.length(index), ref);
  }

  get count(): number {
    return this.#members!.count;
  }

  get score(): number {
    return this.#sorted === undefined ? SET_SCORE : this.#sorted.score;
  }

  first(): boolean {
    return this.#members!.first();
  }

  next(): boolean {
    return this.#members!.next();
  }

  /** Moves the cursor to a member of `list`. Returns false if this source does not contain it. */
  find(list: ScoredMemberList, position: number): boolean {
    return this.#members!.find(list.bytes, list.view, list.offset(position), list.length(position));
  }

  /** Appends the current member to `list` with the given score. */
  copyTo(list: ScoredMemberList, score: number): void {
    const { bytes, view, memberOffset, memberLength } = this.#members!;
    this.#members!.reportCopy();
    list.add(score, bytes, view, memberOffset, memberLength);
  }

  /**
   * Returns the current member's position in an indexed list, or -1 if the list does not contain
   * it.
   */
  positionIn(index: MemberIndex): number {
    const { bytes, view, memberOffset, memberLength } = this.#members!;
    return index.find(bytes, view, memberOffset, memberLength);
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
  const index = new MemberIndex(members, total, context.random32(), context.random32());
  for (const input of inputs) {
    first.open(context, args, input.index);
    for (let more = first.first(); more; more = first.next()) {
      const score = scoreOf(first.score, input, aggregate);
      const position = first.positionIn(index);
      if (position === -1) {
        first.copyTo(members, score);
        index.addLast();
      } else {
        members.setScore(position, aggregated(members.score(position), score, aggregate));
      }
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
  first.open(context, args, start!.index);
  let more = first.first();
  while (more && members.count < countMax) {
    const from = members.count;
    for (let left = CHUNK_MEMBERS; more && left > 0; left--) {
      const score = scoreOf(first.score, start!, combination.aggregate);
      first.copyTo(members, isDifference ? first.score : score);
      more = first.next();
    }
    for (const input of others) {
      other.open(context, args, input.index);
      if (isDifference) filterMembers(from, input, undefined);
      else filterMembers(from, input, combination.aggregate);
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
      members.setScore(position, aggregated(members.score(position), score, aggregate));
    }
    members.move(position, kept++);
  }
  members.count = kept;
}

/** Returns the contribution of a member's score in one set to the result. */
function scoreOf(score: number, { weight }: WeightedKey, aggregate: ScoreAggregate): number {
  return aggregate === "count" ? weight : weighted(score, weight);
}

/** As in Redis, infinity times 0 is 0. Adding 0 converts -0 to 0. */
function weighted(score: number, weight: number): number {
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
