// Scores the matches of one segment. Only words add to a score. A row's sum is taken in an order
// that depends only on the query and the document, so it is the same in any segment or shard.
import type { Steps } from "../documents.ts";
import { countBits, type RowSet } from "../index/row-sets.ts";
import { REPEATS, WORDS } from "../index/segment.ts";
import { OccurrenceReader } from "../index/occurrences.ts";
import type { QueryNode, Scorer, TermCounts } from "../query.ts";
import type { SegmentFilter } from "./segment-filter.ts";
import type { TermGroup } from "./segment-terms.ts";

const K1 = 1.2;
const B = 0.75;

/** Whether a node has a word that adds to the score. */
export function hasScoredWords(node: QueryNode): boolean {
  if (node.kind === "and" || node.kind === "or") return node.children.some(hasScoredWords);
  if (node.kind === "weight" || node.kind === "optional") return hasScoredWords(node.child);
  return node.kind === "word" || node.kind === "fuzzy";
}

/** Returns the whole part of the binary logarithm of a number from 1 on. */
function exponentOf(value: number): number {
  let exponent = 0;
  for (let rest = value; rest >= 2; rest /= 2) exponent++;
  return exponent;
}

/** Returns the logarithm of a number from 1 on. Unlike `Math.log`, it is the same everywhere. */
function logarithm(value: number): number {
  const exponent = exponentOf(value);
  let fraction = value;
  for (let done = 0; done < exponent; done++) fraction /= 2;
  // ln(x) = 2 artanh((x - 1) / (x + 1)), and that argument is below 1/3.
  const ratio = (fraction - 1) / (fraction + 1);
  let sum = 0;
  for (let power = 35; power >= 1; power -= 2) sum = sum * ratio * ratio + 1 / power;
  return exponent * Math.LN2 + 2 * ratio * sum;
}

export class SegmentScores {
  readonly #filter: SegmentFilter;
  readonly #scorer: Scorer;
  readonly #counts: TermCounts;
  readonly #matches: RowSet;
  /** The matches before each 32 rows that have one. The arrays below have one item per match. */
  readonly #ranks: Int32Array;
  readonly #scores: Float64Array;
  readonly #frequencies: Float64Array;
  /** The rows that have a frequency. */
  readonly #touched: Int32Array;
  readonly #fieldWeights: Float64Array;

  constructor(filter: SegmentFilter, scorer: Scorer, counts: TermCounts, matches: RowSet) {
    this.#filter = filter;
    this.#scorer = scorer;
    this.#counts = counts;
    this.#matches = matches;
    this.#ranks = new Int32Array(matches.length);
    let total = 0;
    for (let at = 0; at < matches.length; at++) {
      if (matches[at] === 0) continue;
      this.#ranks[at] = total;
      total += countBits(matches[at]!);
    }
    this.#scores = new Float64Array(total);
    this.#frequencies = new Float64Array(total);
    this.#touched = new Int32Array(total);
    const { fields } = filter.terms.view.segment.definition;
    this.#fieldWeights = new Float64Array(
      fields.map((each) => ("weight" in each ? each.weight : 0)),
    );
  }

  compute(root: QueryNode): Steps<void> {
    return this.#add(root, this.#matches, true, 1, this.#scores);
  }

  /** Returns the sum of a matching row, without the factor of the definition. */
  scoreOf(row: number): number {
    return this.#scores[this.#rankOf(row)]!;
  }

  /** Returns a sum that `count` rows reach, or 0. */
  sumReachedBy(count: number): number {
    const best = new Float64Array(count);
    for (const sum of this.#scores) {
      if (!(sum > best[count - 1]!)) continue;
      let at = count - 1;
      for (; at > 0 && best[at - 1]! < sum; at--) best[at] = best[at - 1]!;
      best[at] = sum;
    }
    return best[count - 1]!;
  }

  #rankOf(row: number): number {
    return this.#ranks[row >>> 5]! + countBits(this.#matches[row >>> 5]! & ~(-1 << row));
  }

  /** Adds the scores of the `rows` that match a node. `isMatched` says that all of them do. */
  #add(
    node: QueryNode,
    rows: RowSet,
    isMatched: boolean,
    weight: number,
    sums: Float64Array,
  ): Steps<void> {
    const steps = this.#addNode(node, rows, isMatched, weight, sums);
    return "children" in node || "child" in node ? this.#filter.calls.call(steps) : steps;
  }

  *#addNode(
    node: QueryNode,
    rows: RowSet,
    isMatched: boolean,
    weight: number,
    sums: Float64Array,
  ): Steps<void> {
    if (node.kind === "weight") {
      yield* this.#add(node.child, rows, isMatched, weight * node.weight, sums);
    } else if (node.kind === "optional") yield* this.#add(node.child, rows, false, weight, sums);
    else if (node.kind === "and" && hasScoredWords(node)) {
      const matched = isMatched ? rows : yield* this.#filter.match(node, rows);
      for (const child of node.children) yield* this.#add(child, matched, true, weight, sums);
    } else if (node.kind === "or") {
      yield* this.#addChoices(node.children, sums, (child, to) =>
        this.#add(child, rows, false, weight, to),
      );
    } else if (node.kind === "word" || node.kind === "fuzzy") {
      yield* this.#addChoices(yield* this.#filter.terms.groupsOf(node), sums, (group, to) =>
        this.#addGroup(group, rows, weight, to),
      );
    }
  }

  /** Adds the scores of all alternatives, or with `DISMAX` that of the best. */
  *#addChoices<Choice>(
    choices: readonly Choice[],
    sums: Float64Array,
    add: (choice: Choice, to: Float64Array) => Steps<void>,
  ): Steps<void> {
    if (this.#scorer !== "DISMAX") {
      for (const choice of choices) yield* add(choice, sums);
      return;
    }
    const { memory, meter } = this.#filter.terms;
    // Each level of a nested query holds two arrays.
    memory.allocate(2 * sums.byteLength);
    const best = new Float64Array(sums.length);
    const own = new Float64Array(sums.length);
    for (const choice of choices) {
      yield* add(choice, own.fill(0));
      for (let at = 0; at < own.length; at++) best[at] = Math.max(best[at]!, own[at]!);
      if (meter.spend(own.length)) yield;
    }
    for (let at = 0; at < best.length; at++) sums[at]! += best[at]!;
    memory.free(2 * sums.byteLength);
  }

  *#addGroup(group: TermGroup, within: RowSet, weight: number, sums: Float64Array): Steps<void> {
    const { terms } = this.#filter;
    const { rows, places } = OccurrenceReader;
    const fieldMask = (1 << terms.view.segment.fieldBits) - 1;
    const frequencies = this.#frequencies;
    const touched = this.#touched;
    const weights = this.#fieldWeights;
    const { fields } = group;
    let touchedCount = 0;
    const add = (count: number): void => {
      for (let at = 0; at < count; at++) {
        const field = places[at]! & fieldMask;
        if (!(weights[field]! > 0) || (fields !== null && fields[field] === 0)) continue;
        const rank = this.#rankOf(rows[at]!);
        if (frequencies[rank] === 0) touched[touchedCount++] = rows[at]!;
        frequencies[rank]! += weights[field]!;
      }
    };
    for (const term of group.terms) yield* terms.scan(term, add, within);
    if (touchedCount > 0) this.#addFrequencies(touchedCount, weight * this.#rarityOf(group), sums);
    if (terms.meter.spend(3 * touchedCount)) yield;
  }

  /** Returns the inverse document frequency. */
  #rarityOf({ name }: TermGroup): number {
    if (this.#scorer === "DISMAX") return 1;
    const { documents, terms } = this.#counts;
    // The counts of all shards are from an earlier instant, so they can lack a term.
    const holders = Math.max(1, terms.get(name) ?? 0);
    const total = Math.max(holders, documents);
    if (this.#scorer !== "BM25STD") return exponentOf(1 + total / holders);
    return logarithm(1 + (total - holders + 0.5) / (holders + 0.5));
  }

  #addFrequencies(count: number, factor: number, sums: Float64Array): void {
    const { segment } = this.#filter.terms.view;
    const { documents, words } = this.#counts;
    const averageWords = words > 0 ? words / documents : 1;
    const scorer = this.#scorer;
    for (let at = 0; at < count; at++) {
      const row = this.#touched[at]!;
      const rank = this.#rankOf(row);
      const frequency = this.#frequencies[rank]!;
      this.#frequencies[rank] = 0;
      let share = frequency;
      if (scorer === "BM25STD") {
        const length = segment.get(row, WORDS) / averageWords;
        share = (frequency * (K1 + 1)) / (frequency + K1 * (1 - B + B * length));
      } else if (scorer === "BM25") share /= frequency + (K1 * (1 + averageWords)) / 2;
      else if (scorer === "TFIDF") share /= Math.max(1, segment.get(row, REPEATS));
      else if (scorer === "TFIDF.DOCNORM") share /= Math.max(1, segment.get(row, WORDS));
      sums[rank]! += factor * share;
    }
  }
}
