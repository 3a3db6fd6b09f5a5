// Shrinks a history that is not linearizable to a counterexample that is small enough to read.
import {
  byInvocation,
  forgetOutcome,
  forgetReply,
  latestEffectAt,
  type Operation,
  tookEffect,
} from "./history.ts";
import type { Model } from "./model.ts";
import { search, type SearchResult } from "./search.ts";

/** Why a history is not linearizable. */
export interface Explanation<Op> {
  /** The operations that contradict each other, in invocation order, including {@link culprit}. */
  readonly core: readonly Op[];
  /** The first operation to return that cannot be linearized. The history is valid until then. */
  readonly culprit: Op;
  /** A linearization of the core without the culprit, which is the longest valid prefix. */
  readonly prefix: readonly Op[];
  /** The number of operations outside the core. The contradiction holds whatever their outcomes. */
  readonly otherCount: number;
  /**
   * How many operations outside the core returned before the core began. They may have left any
   * reachable state.
   */
  readonly beforeCount: number;
}

/** An attempt to omit operations may take this many times the steps of the initial search. */
const ATTEMPT_FACTOR = 3;
const ATTEMPT_STEPS_MIN = 10_000;

/**
 * Shrinks a failing history, using only transformations that cannot make a valid history fail. It
 * cuts off the end after a return, and then cuts off the start, allowing any reachable state at
 * that point. It then discards replies, and finally whether and when operations took effect.
 *
 * @param stepsMax The step budget of all searches together. An undecided search counts as not
 *   failing, so the explanation may be longer than necessary.
 */
export function explain<State, Op extends Operation>(
  failing: readonly Op[],
  model: Model<State, Op>,
  stepsMax: number,
): Explanation<Op> {
  const weakened = new WeakenedHistory(failing, model, stepsMax);
  const returns = failing
    .filter(({ outcome }) => tookEffect(outcome))
    .toSorted((a, b) => a.returnedAt - b.returnedAt);
  const cut = firstFailing(returns.length, (count) =>
    weakened.fails(returns.slice(0, count), [], stepsMax),
  );
  const culprit = returns[cut - 1]!;
  const attemptMax = weakened.limitTo([...returns.slice(0, cut - 1), culprit]);
  const isFailing = (withReply: readonly Op[], withoutReply: readonly Op[]): boolean =>
    weakened.fails([...withReply, culprit], withoutReply, attemptMax);

  const before = startLate(weakened, returns.slice(0, cut - 1), (rest) => isFailing(rest, []));
  const answered = shrink(before, (rest) => isFailing(rest, without(before, rest)));
  const withoutReply = shrink(without(before, answered), (rest) => isFailing(answered, rest));
  const withReply = shrink(answered, (rest) => isFailing(rest, withoutReply));
  const core = [...withReply, ...withoutReply];
  return {
    core: byInvocation([...core, culprit]),
    culprit,
    prefix: weakened.search(withReply, withoutReply, attemptMax).order,
    otherCount: failing.length - core.length - 1,
    beforeCount: returns.filter(({ returnedAt }) => returnedAt <= weakened.startsAt).length,
  };
}

/**
 * Moves the start of the history as late as possible while it still fails. Returns the operations
 * of `before` that remain.
 */
function startLate<State, Op extends Operation>(
  weakened: WeakenedHistory<State, Op>,
  before: readonly Op[],
  isFailing: (rest: readonly Op[]) => boolean,
): Op[] {
  const restOf = (dropCount: number): Op[] => {
    const last = before[dropCount - 1];
    weakened.startsAt = last === undefined ? -Infinity : last.returnedAt;
    return before.filter(({ invokedAt }) => invokedAt > weakened.startsAt);
  };
  const kept = firstFailing(before.length + 1, (count) =>
    isFailing(restOf(before.length + 1 - count)),
  );
  return restOf(before.length + 1 - kept);
}

/** A history from which constraints are progressively removed. */
class WeakenedHistory<State, Op extends Operation> {
  readonly #history: readonly Op[];
  readonly #model: Model<State, Op>;
  #stepsLeft: number;
  /** Operations that returned by this time are omitted. They may have left any reachable state. */
  startsAt = -Infinity;
  #states: readonly State[];

  constructor(history: readonly Op[], model: Model<State, Op>, stepsMax: number) {
    this.#history = history;
    this.#model = model;
    this.#stepsLeft = stepsMax;
    this.#states = [model.initial];
  }

  /**
   * Searches the history up to the last of `withReply`, and records the reachable states. Returns
   * the step budget for each attempt to omit more operations.
   */
  limitTo(withReply: readonly Op[]): number {
    const { verdict, steps, states } = this.search(withReply, [], this.#stepsLeft);
    if (verdict === "violation") this.#states = states;
    return ATTEMPT_FACTOR * steps + ATTEMPT_STEPS_MIN;
  }

  fails(withReply: readonly Op[], withoutReply: readonly Op[], stepsMax: number): boolean {
    return this.search(withReply, withoutReply, stepsMax).verdict === "violation";
  }

  /**
   * Searches for a linearization in which the `withReply` operations are unchanged, and the
   * `withoutReply` operations took effect but have no reply. All others are indeterminate. The
   * history ends when the last operation of the two lists returns.
   */
  search(
    withReply: readonly Op[],
    withoutReply: readonly Op[],
    stepsMax: number,
  ): SearchResult<State, Op> {
    const [hasReply, lacksReply] = [new Set(withReply), new Set(withoutReply)];
    let endsAt = -Infinity;
    for (const { returnedAt } of [...withReply, ...withoutReply])
      endsAt = Math.max(endsAt, returnedAt);
    const originals = new Map<Op, Op>();
    const certain = new Set<Op>();
    for (const one of this.#history) {
      const isOutside = one.invokedAt > endsAt || latestEffectAt(one) <= this.startsAt;
      if (isOutside || one.outcome === "failed") continue;
      const weakened = this.#weaken(one, hasReply.has(one), lacksReply.has(one));
      originals.set(weakened, one);
      const isWrite = this.#model.effectKey(one) !== null;
      if (hasReply.has(one) || (lacksReply.has(one) && isWrite)) certain.add(weakened);
    }
    const bound = Math.min(stepsMax, this.#stepsLeft);
    const result = search([...originals.keys()], this.#model, bound, {
      happened: (one) => certain.has(one),
      initial: this.startsAt === -Infinity ? [this.#model.initial] : this.#states,
    });
    this.#stepsLeft -= result.steps;
    return { ...result, order: result.order.map((one) => originals.get(one)!) };
  }

  #weaken(one: Op, hasReply: boolean, lacksReply: boolean): Op {
    if (hasReply) return one;
    return (lacksReply ? forgetReply(one) : forgetOutcome(one)) as Op;
  }
}

/**
 * Returns the smallest count that fails. Requires that `count` fails, and that adding operations
 * never makes a failing history pass.
 */
function firstFailing(count: number, fails: (count: number) => boolean): number {
  let [passing, failing] = [0, count];
  while (failing - passing > 1) {
    const middle = (passing + failing) >>> 1;
    if (fails(middle)) failing = middle;
    else passing = middle;
  }
  return failing;
}

/** Omits progressively smaller runs of items, for as long as the rest still fails. */
function shrink<Item>(items: Item[], fails: (rest: Item[]) => boolean): Item[] {
  let kept = items;
  for (let size = kept.length; size >= 1; size = Math.floor(size / 2)) {
    for (let start = 0; start < kept.length;) {
      const rest = kept.toSpliced(start, size);
      if (fails(rest)) kept = rest;
      else start += size;
    }
  }
  return kept;
}

function without<Item>(items: readonly Item[], omitted: readonly Item[]): Item[] {
  const omittedSet = new Set(omitted);
  return items.filter((item) => !omittedSet.has(item));
}
