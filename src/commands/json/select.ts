// Evaluates a parsed JSON path against a document. Matches are in the same order as in RedisJSON.
import { Buffer } from "node:buffer";
import type { JsonBudget } from "./budget.ts";
import { type JsonContainer, JsonSlot } from "./document.ts";
import { compareNumbers } from "./numbers.ts";
import type { FilterCondition, PathStep, FilterOperand } from "./path.ts";
import { branchOf, byOrder, type JsonBranch, type Piece, type Pieces } from "./pieces.ts";
import { LegacyPattern } from "../../old-data/commands/json-pattern.ts";
import { RegexMatcher } from "./regex/matcher.ts";
import { decodeUtf8, eachChild, isNumeric, typeOfText, unescaped } from "./text.ts";

type Comparison = Extract<FilterCondition, { readonly left: FilterOperand }>;

/** A computation with pauses, during which the document must not change. */
type Paused<Result> = Generator<undefined, Result, void>;

/** This many children are read, sorted or written without a pause. */
const STEP_CHILDREN = 256;
const STEP_BYTES = 256 * 1024;

/** Returns the values that `steps` select. A value can occur more than once. */
export function select(root: JsonSlot, steps: readonly PathStep[]): JsonSlot[] {
  return new Selection(root).from(root, steps);
}

/** Receives the values of {@link selectInSteps}. */
export interface SlotVisitor {
  /** It may return steps, which run before the next value. */
  visit(slot: JsonSlot): Paused<void> | void;
  /** Whether it is time for a pause. */
  isDue(): boolean;
}

/** Like {@link select}, with pauses. The document must have no pending changes. */
export function selectInSteps(
  root: JsonSlot,
  steps: readonly PathStep[],
  visitor: SlotVisitor,
): Paused<void> {
  return new Selection(root).walk(root, steps, 0, visitor);
}

/** Like `Pieces.childrenOf`, with pauses. */
function* childrenInSteps(pieces: Pieces, branch: JsonBranch): Paused<Piece[]> {
  const children: Piece[] = [];
  while (pieces.readChildren(branch, children, STEP_CHILDREN)) yield;
  if (branch.isArray) return children;
  if (children.length <= STEP_CHILDREN) return children.sort(byOrder);
  // Each member has its own order, so a range of orders has only a few members.
  const ranges = new Map<number, Piece[]>();
  for (const [at, child] of children.entries()) {
    const range = Math.floor(child.order / STEP_CHILDREN);
    if (!ranges.has(range)) ranges.set(range, []);
    ranges.get(range)!.push(child);
    if (at % STEP_CHILDREN === 0) yield;
  }
  children.length = 0;
  for (const range of Float64Array.from(ranges.keys()).sort()) {
    children.push(...ranges.get(range)!.sort(byOrder));
    yield;
  }
  return children;
}

/** Like `Pieces.textOf`, with pauses. */
export function* textInSteps(
  pieces: Pieces,
  root: JsonBranch,
  isDue: () => boolean,
): Paused<Buffer> {
  const chunks: Buffer[] = [];
  let text = "";
  function* write(branch: JsonBranch): Paused<void> {
    text += branch.isArray ? "[" : "{";
    let written = 0;
    for (const { name, content } of yield* childrenInSteps(pieces, branch)) {
      text += (written++ === 0 ? "" : ",") + (branch.isArray ? "" : `"${name}":`);
      const inner = branchOf(content);
      if (inner === null) text += content;
      else yield* write(inner);
      if (written % STEP_CHILDREN !== 0 && text.length < STEP_BYTES && !isDue()) continue;
      chunks.push(Buffer.from(text, "latin1"));
      text = "";
      yield;
    }
    text += branch.isArray ? "]" : "}";
  }
  yield* write(root);
  const last = Buffer.from(text, "latin1");
  return chunks.length === 0 ? last : Buffer.concat([...chunks, last]);
}

class Selection {
  readonly #root: JsonSlot;
  readonly #budget: JsonBudget;
  #matcher: RegexMatcher | null = null;
  /** The last compiled pattern of each condition. It is usually the same for all values. */
  #legacyPatterns: Map<FilterCondition, readonly [string, LegacyPattern]> | null = null;

  constructor(root: JsonSlot) {
    this.#root = root;
    this.#budget = root.document.budget;
  }

  from(start: JsonSlot, steps: readonly PathStep[]): JsonSlot[] {
    let slots = [start];
    for (let at = 0; at < steps.length && slots.length > 0; at++) {
      const found: JsonSlot[] = [];
      for (const { container } of slots) {
        if (container !== null) this.#step(container, steps[at]!, found);
      }
      slots = found;
    }
    return slots;
  }

  *walk(
    slot: JsonSlot,
    steps: readonly PathStep[],
    at: number,
    visitor: SlotVisitor,
  ): Paused<void> {
    const step = steps[at];
    if (step === undefined) {
      const rest = visitor.visit(slot);
      if (rest !== undefined) yield* rest;
      return;
    }
    const { container } = slot;
    if (container === null) return;
    const isDescent = step.kind === "descent";
    if (isDescent) yield* this.walk(slot, steps, at + 1, visitor);
    const takesAll = isDescent || step.kind === "children" || step.kind === "filter";
    // There can be very many children, so those of an array or a large object get slots one by one.
    const isLarge = !container.isArray && container.id !== 0 && container.size > STEP_CHILDREN;
    const members =
      takesAll && isLarge ? yield* childrenInSteps(slot.document.pieces, container) : null;
    let found: JsonSlot[] | null = null;
    if (!takesAll) found = this.from(slot, [step]);
    else if (!isLarge && !container.isArray) found = container.slots();
    for (let next = 0; next < (found?.length ?? container.size); next++) {
      const child = members
        ? new JsonSlot(slot.document, container, members[next]!)
        : (found?.[next] ?? container.at(next)!);
      if (takesAll) this.#budget.spend(1);
      if (step.kind !== "filter" || this.#holds(step.condition, child))
        yield* this.walk(child, steps, isDescent ? at : at + 1, visitor);
      if (visitor.isDue()) yield;
    }
  }

  #step(container: JsonContainer, step: PathStep, found: JsonSlot[]): void {
    const { size } = container;
    const absoluteIndex = (index: number): number => (index < 0 ? index + size : index);
    switch (step.kind) {
      case "names":
        for (const name of step.names) {
          this.#budget.surcharge(name.length >>> 6);
          this.#add(container.get(name), found);
        }
        break;
      case "indexes": {
        // In RedisJSON, an index before the start of an array selects its first element. In Raft
        // log entries from before `redis8`, it selects nothing.
        const lowest = this.#budget.isLegacy ? -Infinity : 0;
        for (const index of step.indexes) {
          this.#add(container.at(Math.max(lowest, absoluteIndex(index))), found);
        }
        break;
      }
      case "slice": {
        const end = container.isArray ? Math.min(size, absoluteIndex(step.to)) : 0;
        for (let at = Math.max(0, absoluteIndex(step.from)); at < end; at += step.by) {
          this.#add(container.at(at), found);
        }
        break;
      }
      case "filter":
        for (const slot of container.slots()) {
          if (this.#holds(step.condition, slot)) this.#add(slot, found);
        }
        break;
      case "children":
        for (const slot of container.slots()) this.#add(slot, found);
        break;
      case "descent":
        // Another step always follows, and it can only match within arrays and objects.
        this.#add(container.slot, found);
        for (const slot of container.slots()) {
          if (slot.container !== null) this.#step(slot.container, step, found);
        }
    }
  }

  #add(slot: JsonSlot | null, found: JsonSlot[]): void {
    this.#budget.spend(1);
    if (slot === null) return;
    // This bounds the size of the list even if work is unlimited.
    this.#budget.chargeOutput(8);
    found.push(slot);
  }

  #holds(condition: FilterCondition, slot: JsonSlot): boolean {
    switch (condition.kind) {
      case "any":
        this.#budget.surcharge(1);
        return condition.parts.some((part) => this.#holds(part, slot));
      case "all":
        this.#budget.surcharge(1);
        return condition.parts.every((part) => this.#holds(part, slot));
      case "not":
        this.#budget.surcharge(1);
        return !this.#holds(condition.part, slot);
      case "exists": {
        const { term } = condition;
        this.#budget.spend(1);
        return typeof term === "string" ? term !== "false" : this.#slotsOf(term, slot).length > 0;
      }
      case "==":
      case "!=":
      case "<":
      case "<=":
      case ">":
      case ">=":
      case "=~":
        return this.#budget.isLegacy
          ? this.#holdsForOneValue(condition, slot)
          : this.#holdsForSomePair(condition, slot) !== (condition.kind === "!=");
    }
  }

  /**
   * Whether the comparison holds for any pair of the operands' values. It evaluates `!=` as `==`,
   * so the caller must negate that result.
   */
  #holdsForSomePair(condition: Comparison, slot: JsonSlot): boolean {
    const lefts = this.#textsOf(condition.left, slot);
    const rights = this.#textsOf(condition.right, slot);
    // The charge for reading the operands covers one comparison.
    const hasManyPairs = lefts.length * rights.length > 1;
    if (rights.length === 0) return false;
    for (const left of lefts) {
      for (const right of rights) {
        if (hasManyPairs) this.#budget.scan(left.length + right.length);
        if (this.#compares(condition, left, right)) return true;
      }
    }
    return false;
  }

  /** Before `redis8`, a comparison is false unless each operand has exactly one value. */
  #holdsForOneValue(condition: Comparison, slot: JsonSlot): boolean {
    const [left] = this.#textsOf(condition.left, slot);
    const [right] = this.#textsOf(condition.right, slot);
    if (left === undefined || right === undefined) return false;
    return this.#compares(condition, left, right) !== (condition.kind === "!=");
  }

  #compares(condition: Comparison, left: string, right: string): boolean {
    const { kind } = condition;
    if (kind === "==" || kind === "!=") return areEqual(left, right, this.#budget);
    if (kind === "=~") return this.#matches(condition, left, right);
    const order = orderOf(left, right, this.#budget);
    if (order === 0) return kind === "<=" || kind === ">=";
    return kind === "<" || kind === "<=" ? order < 0 : order > 0;
  }

  #matches(condition: Comparison, left: string, right: string): boolean {
    if (typeOfText(left) !== "string" || typeOfText(right) !== "string") return false;
    const budget = this.#budget;
    if (!budget.isLegacy) return (this.#matcher ??= new RegexMatcher(budget)).matches(left, right);
    this.#legacyPatterns ??= new Map();
    let last = this.#legacyPatterns.get(condition);
    if (last?.[0] !== right) {
      last = [right, new LegacyPattern(decodeUtf8(bytesOf(right, budget)), budget)];
      this.#legacyPatterns.set(condition, last);
    }
    return last[1].test(decodeUtf8(bytesOf(left, budget)));
  }

  #slotsOf({ isFromRoot, steps }: Exclude<FilterOperand, string>, slot: JsonSlot): JsonSlot[] {
    return this.from(isFromRoot ? this.#root : slot, steps);
  }

  #textsOf(term: FilterOperand, slot: JsonSlot): string[] {
    if (typeof term === "string") return [this.#scanned(term)];
    const slots = this.#slotsOf(term, slot);
    if (this.#budget.isLegacy && slots.length > 1) return [];
    return slots.map((one) => this.#scanned(one.text()));
  }

  #scanned(text: string): string {
    this.#budget.scan(text.length);
    return text;
  }
}

function bytesOf(string: string, budget: JsonBudget): string {
  return unescaped(string.slice(1, -1), budget);
}

/** Compares two numbers, strings, booleans or nulls. Returns NaN for any other pair. */
function orderOf(left: string, right: string, budget: JsonBudget): number {
  const [type, other] = [typeOfText(left), typeOfText(right)];
  if (isNumeric(type) && isNumeric(other)) {
    budget.spend((left.length + right.length) >>> 4);
    return compareNumbers(left, right);
  }
  if (type !== other || type === "array" || type === "object") return NaN;
  const [x, y] =
    type === "string" ? [bytesOf(left, budget), bytesOf(right, budget)] : [left, right];
  return x < y ? -1 : Number(x > y);
}

/** Whether two compact JSON texts are equal. Numbers compare by value, members in any order. */
export function areEqual(left: string, right: string, budget: JsonBudget): boolean {
  if (left === right) return true;
  const type = typeOfText(left);
  if (isNumeric(type)) return orderOf(left, right, budget) === 0;
  if ((type !== "array" && type !== "object") || typeOfText(right) !== type) return false;
  const [these, those] = [childrenOf(left, budget), childrenOf(right, budget)];
  if (these.size !== those.size) return false;
  for (const [name, child] of these) {
    const other = those.get(name);
    if (other === undefined || !areEqual(child, other, budget)) return false;
  }
  return true;
}

function childrenOf(text: string, budget: JsonBudget): Map<string | number, string> {
  const children = new Map<string | number, string>();
  const isArray = typeOfText(text) === "array";
  eachChild(text, budget, (child, name) => children.set(isArray ? children.size : name, child));
  return children;
}
