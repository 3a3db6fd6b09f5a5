// Searches for a linearization of one key's history. This is Wing and Gong's algorithm with Lowe's
// memoization ("Testing for linearizability", 2017), extended to indeterminate operations, which
// the code calls uncertain.
import { byInvocation, type Operation, tookEffect } from "./history.ts";
import type { Model } from "./model.ts";
import { VisitedNodes } from "./tables.ts";
import { INITIAL_SET, REJECTED, Transitions } from "./transitions.ts";

/** The result of a search. */
export interface SearchResult<State, Op> {
  readonly verdict: "linearizable" | "violation" | "undecided";
  /** The number of steps that were tried, which `stepsMax` limits. */
  readonly steps: number;
  /** The linearization. Empty unless the verdict is `linearizable`. */
  readonly order: readonly Op[];
  /**
   * Every state that was visited. After a violation, these are all states that a prefix of the
   * history can reach.
   */
  readonly states: readonly State[];
}

/**
 * Options for minimize.ts, which shrinks a failing history by dropping replies and early
 * operations.
 */
export interface SearchOptions<State, Op> {
  /**
   * Whether an operation definitely took effect before it returned, even if its reply is unknown.
   */
  readonly happened?: (operation: Op) => boolean;
  /** The possible initial states. */
  readonly initial?: readonly State[];
}

/**
 * Searches for an order that the model allows and that is consistent with real time. It must
 * contain all operations that definitely took effect, and may contain any indeterminate ones.
 *
 * @param stepsMax The number of steps after which the result is undecided. A step takes about 0.1
 *   µs.
 * @remarks Linear in the operations if there is little concurrency, and exponential at worst.
 */
export function search<State, Op extends Operation>(
  operations: readonly Op[],
  model: Model<State, Op>,
  stepsMax: number,
  options: SearchOptions<State, Op> = {},
): SearchResult<State, Op> {
  const { happened = ({ outcome }) => tookEffect(outcome), initial = [model.initial] } = options;
  const certain = byInvocation(operations.filter(happened));
  const uncertain = operations.filter(
    (one) => one.outcome === "unknown" && !happened(one) && model.effectKey(one) !== null,
  );
  const ordered = [...certain, ...byInvocation(uncertain)];
  const simplified = model.simplify(ordered);
  const transitions = new Transitions(model, simplified, initial);
  const twins = findTwins(simplified, certain.length, model);
  return new Search(ordered, certain.length, twins, transitions, stepsMax).run();
}

/**
 * A depth-first search. A node is the set of operations that are already placed in the order, with
 * the states that they may have led to. A linked list has the calls and returns of the certain
 * operations that are not placed yet, sorted by time.
 *
 * Operations are numbered in invocation order, first the certain ones and then the uncertain ones.
 * The call of operation n is entry n of the list, and its return is entry `#certainCount` + n.
 */
class Search<State, Op extends Operation> {
  readonly #operations: readonly Op[];
  readonly #certainCount: number;
  readonly #count: number;
  readonly #stepsMax: number;
  readonly #transitions: Transitions<State, Op>;
  readonly #visited = new VisitedNodes();
  readonly #head: number;
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  /**
   * For each uncertain operation, the previous one with the same effect, which must be placed
   * first. -1 if there is none.
   */
  readonly #twin: Int32Array;
  /** A bit set of the operations that are placed. See `#bitOf`. */
  readonly #placed: Int32Array;
  /** The index of the first word of `#placed` that has bits of uncertain operations. */
  readonly #uncertainWord: number;
  readonly #key: Int32Array;
  #setId = INITIAL_SET;
  #steps = 0;
  /**
   * The depth of the search stack. The arrays below have each placed operation, and the state set
   * and the highest placed certain operation from before it was placed.
   */
  #depth = 0;
  readonly #order: Int32Array;
  readonly #setBefore: Int32Array;
  readonly #highestBefore: Int32Array;
  #highest = -1;
  #certainPlaced = 0;

  constructor(
    operations: readonly Op[],
    certainCount: number,
    twins: Int32Array,
    transitions: Transitions<State, Op>,
    stepsMax: number,
  ) {
    this.#operations = operations;
    this.#certainCount = certainCount;
    this.#count = operations.length;
    this.#twin = twins;
    this.#transitions = transitions;
    this.#stepsMax = stepsMax;
    this.#head = 2 * this.#certainCount;
    this.#next = new Int32Array(this.#head + 1);
    this.#previous = new Int32Array(this.#head + 1);
    // The bits of uncertain operations start at a word boundary.
    this.#uncertainWord = (this.#certainCount + 31) >>> 5;
    const words = this.#uncertainWord + ((this.#count - certainCount + 31) >>> 5);
    this.#placed = new Int32Array(words);
    this.#key = new Int32Array(this.#uncertainWord + 2);
    this.#order = new Int32Array(this.#count);
    this.#setBefore = new Int32Array(this.#count);
    this.#highestBefore = new Int32Array(this.#count);
    this.#link();
  }

  run(): SearchResult<State, Op> {
    let candidate = this.#next[this.#head]!;
    let isUncertain = false;
    while (this.#certainPlaced < this.#certainCount) {
      if (this.#steps + (this.#visited.comparedWords >>> 4) > this.#stepsMax)
        return this.#result("undecided");
      if (!isUncertain && candidate >= this.#certainCount) {
        // This entry is a return, so no later call can be next. Try the uncertain operations.
        isUncertain = true;
        candidate = this.#certainCount;
      }
      if (isUncertain && !this.#isInvoked(candidate)) {
        if (this.#depth === 0) return this.#result("violation");
        const undone = this.#undo();
        isUncertain = undone >= this.#certainCount;
        candidate = isUncertain ? undone + 1 : this.#next[undone]!;
      } else if (this.#place(candidate)) {
        isUncertain = false;
        candidate = this.#next[this.#head]!;
      } else {
        candidate = isUncertain ? candidate + 1 : this.#next[candidate]!;
      }
    }
    return this.#result("linearizable");
  }

  #result(verdict: SearchResult<State, Op>["verdict"]): SearchResult<State, Op> {
    const indexes = verdict === "linearizable" ? this.#order.subarray(0, this.#depth) : [];
    const order = Array.from(indexes, (index) => this.#operations[index]!);
    return { verdict, steps: this.#steps, order, states: this.#transitions.states };
  }

  /**
   * Whether this uncertain operation exists and was invoked no later than the earliest return of a
   * certain operation that is not placed yet.
   */
  #isInvoked(index: number): boolean {
    if (index >= this.#count) return false;
    let entry = this.#next[this.#head]!;
    while (entry < this.#certainCount) entry = this.#next[entry]!;
    const returnedAt = this.#operations[entry - this.#certainCount]!.returnedAt;
    return this.#operations[index]!.invokedAt <= returnedAt;
  }

  /**
   * Appends the operation to the order. Returns false if that is invalid, redundant or already
   * tried.
   */
  #place(index: number): boolean {
    this.#steps++;
    const isUncertain = index >= this.#certainCount;
    if (isUncertain && (this.#isPlaced(index) || !this.#isTwinPlaced(index))) return false;
    const setId = this.#transitions.after(this.#setId, index);
    if (setId === REJECTED || (isUncertain && setId === this.#setId)) return false;
    if (this.#isLastRedundant(index, setId)) return false;
    this.#flip(index);
    const highest = isUncertain ? this.#highest : Math.max(this.#highest, index);
    if (!isUncertain) this.#unlink(index);
    if (!this.#markVisited(setId, highest)) {
      this.#flip(index);
      if (!isUncertain) this.#relink(index);
      return false;
    }
    this.#order[this.#depth] = index;
    this.#setBefore[this.#depth] = this.#setId;
    this.#highestBefore[this.#depth++] = this.#highest;
    this.#setId = setId;
    this.#highest = highest;
    if (!isUncertain) this.#certainPlaced++;
    return true;
  }

  /** Removes the last operation from the order, and returns its number. */
  #undo(): number {
    const index = this.#order[--this.#depth]!;
    this.#setId = this.#setBefore[this.#depth]!;
    this.#highest = this.#highestBefore[this.#depth]!;
    this.#flip(index);
    if (index < this.#certainCount) {
      this.#relink(index);
      this.#certainPlaced--;
    }
    return index;
  }

  /**
   * Whether the last placed operation is an uncertain one that did not need to be placed there,
   * because this operation overwrites its effect or the two commute. An uncertain operation is
   * placed only directly before an operation that it affects, and two that commute are placed in
   * numerical order. The branches that follow these rules reach everything that this one could.
   */
  #isLastRedundant(index: number, setId: number): boolean {
    const last = this.#depth === 0 ? -1 : this.#order[this.#depth - 1]!;
    if (last < this.#certainCount || this.#twin[index] === last) return false;
    const without = this.#transitions.after(this.#setBefore[this.#depth - 1]!, index);
    if (without === REJECTED) return false;
    if (without === setId) return true;
    const maySwap = index < this.#certainCount || index < last;
    return maySwap && this.#transitions.after(without, last) === setId;
  }

  #isTwinPlaced(index: number): boolean {
    const twin = this.#twin[index]!;
    return twin === -1 || this.#isPlaced(twin);
  }

  #bitOf(index: number): number {
    if (index < this.#certainCount) return index;
    return 32 * this.#uncertainWord + index - this.#certainCount;
  }

  #isPlaced(index: number): boolean {
    const bit = this.#bitOf(index);
    return (this.#placed[bit >>> 5]! & (1 << (bit & 31))) !== 0;
  }

  #flip(index: number): void {
    const bit = this.#bitOf(index);
    this.#placed[bit >>> 5]! ^= 1 << (bit & 31);
  }

  /**
   * Records the node, and returns whether it is new. Its key is the state set and the placed bits
   * from the first pending operation to the highest placed one (all earlier bits are set, and all
   * later bits are clear). A node is not new if it was reached before with a subset of these
   * uncertain operations, because every continuation from here was also possible from there.
   */
  #markVisited(setId: number, highest: number): boolean {
    const entry = this.#next[this.#head]!;
    const first = (entry === this.#head ? this.#certainCount : entry) >>> 5;
    let length = 0;
    this.#key[length++] = setId;
    this.#key[length++] = first;
    for (let word = first; word <= highest >> 5; word++) this.#key[length++] = this.#placed[word]!;
    let end = this.#placed.length;
    while (end > this.#uncertainWord && this.#placed[end - 1] === 0) end--;
    return this.#visited.add(this.#key, length, this.#placed, this.#uncertainWord, end);
  }

  /**
   * Links the calls and returns in time order. Calls precede returns at the same instant, which
   * makes such operations concurrent.
   */
  #link(): void {
    const timeOf = (entry: number): number =>
      entry < this.#certainCount
        ? this.#operations[entry]!.invokedAt
        : this.#operations[entry - this.#certainCount]!.returnedAt;
    const entries = Array.from({ length: this.#head }, (_, entry) => entry);
    entries.sort((a, b) => timeOf(a) - timeOf(b) || a - b);
    entries.push(this.#head);
    let previous = this.#head;
    for (const entry of entries) {
      this.#next[previous] = entry;
      this.#previous[entry] = previous;
      previous = entry;
    }
  }

  #unlink(index: number): void {
    this.#skip(index);
    this.#skip(this.#certainCount + index);
  }

  /** Undoes the last {@link #unlink}, in reverse order. */
  #relink(index: number): void {
    this.#restore(this.#certainCount + index);
    this.#restore(index);
  }

  #skip(entry: number): void {
    this.#next[this.#previous[entry]!] = this.#next[entry]!;
    this.#previous[this.#next[entry]!] = this.#previous[entry]!;
  }

  #restore(entry: number): void {
    this.#next[this.#previous[entry]!] = entry;
    this.#previous[this.#next[entry]!] = entry;
  }
}

function findTwins<State, Op extends Operation>(
  operations: readonly Op[],
  certainCount: number,
  model: Model<State, Op>,
): Int32Array {
  const twins = new Int32Array(operations.length).fill(-1);
  const latest = new Map<string | null, number>();
  for (let index = certainCount; index < operations.length; index++) {
    const effect = model.effectKey(operations[index]!);
    twins[index] = latest.get(effect) ?? -1;
    latest.set(effect, index);
  }
  return twins;
}
