// Scores the matches of one segment. Only words add to a score. A row's sum is taken in an order
// that depends only on the query and the document, so it is the same in any segment or shard.
import type { Steps } from "../documents.ts";
import { addRow, countBits, countRows, lowestBit, type RowSet } from "../index/row-sets.ts";
import { REPEATS, WORDS } from "../index/segment.ts";
import { type Directory, directoryOf, isFrequent, OccurrenceReader } from "../index/occurrences.ts";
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

/** The memory of the last released scores. Allocating it each time causes garbage collections. */
let spareBuffer: ArrayBuffer | null = null;

function takeBuffer(bytes: number): ArrayBuffer {
  const spare = spareBuffer;
  spareBuffer = null;
  return spare !== null && spare.byteLength >= bytes ? spare : new ArrayBuffer(bytes);
}

/** The *rank* of a match is the number of matches before it. */
export class SegmentScores {
  /** By rank: the row, and its sum without the factor of the definition. */
  readonly #rows: Int32Array;
  readonly #sums: Float64Array;
  readonly #filter: SegmentFilter;
  readonly #scorer: Scorer;
  readonly #counts: TermCounts;
  readonly #matches: RowSet;
  /** The blocks of 32 rows that have a match, and by block the rank of its first. */
  readonly #blocks: number[] = [];
  readonly #ranks: Int32Array;
  /** By rank: the part of the scorer's formula that depends on the document's length. */
  readonly #norms: Float64Array;
  /** By rank: the weighted occurrences of the current group. `#touched` lists those above 0. */
  readonly #frequencies: Float64Array;
  readonly #touched: Int32Array;
  #touchedCount = 0;
  /** It holds the rows that a term must decode, and finally those of `best`. */
  readonly #subset: RowSet;

  constructor(filter: SegmentFilter, scorer: Scorer, counts: TermCounts, matches: RowSet) {
    this.#filter = filter;
    this.#scorer = scorer;
    this.#counts = counts;
    this.#matches = matches;
    const total = countRows(matches);
    const buffer = takeBuffer(32 * total + 2 * matches.byteLength);
    this.#sums = new Float64Array(buffer, 0, total).fill(0);
    this.#norms = new Float64Array(buffer, 8 * total, total);
    this.#frequencies = new Float64Array(buffer, 16 * total, total).fill(0);
    this.#rows = new Int32Array(buffer, 24 * total, total);
    this.#touched = new Int32Array(buffer, 28 * total, total);
    this.#ranks = new Int32Array(buffer, 32 * total, matches.length);
    this.#subset = new Uint32Array(buffer, 32 * total + matches.byteLength, matches.length);
    this.#listMatches();
    this.#readNorms();
  }

  *compute(root: QueryNode): Steps<void> {
    if (this.#filter.terms.meter.spend(this.#matches.length + this.#rows.length)) yield;
    yield* this.#add(root, this.#matches, true, 1, this.#sums);
  }

  /** Returns the sum of a matching row. */
  scoreOf(row: number): number {
    return this.#sums[this.#rankOf(row)]!;
  }

  /** Returns the matches that may be among the `count` best after the monotonic `scale`. */
  best(count: number, scale: (sum: number) => number): RowSet {
    const [rows, sums] = [this.#rows, this.#sums];
    const top = new Float64Array(count);
    for (let rank = 0; rank < sums.length; rank++) {
      const sum = sums[rank]!;
      if (!(sum > top[count - 1]!)) continue;
      let at = count - 1;
      for (; at > 0 && top[at - 1]! < sum; at--) top[at] = top[at - 1]!;
      top[at] = sum;
    }
    const least = scale(top[count - 1]!);
    const found = this.#subset.fill(0);
    for (let rank = 0; rank < sums.length; rank++) {
      if (scale(sums[rank]!) >= least) addRow(found, rows[rank]!);
    }
    return found;
  }

  /** Neither the scores nor the result of `best` may be used afterward. The call is optional. */
  release(): void {
    spareBuffer = this.#sums.buffer as ArrayBuffer;
  }

  #listMatches(): void {
    const rows = this.#rows;
    const matches = this.#matches;
    for (let block = 0, rank = 0; block < matches.length; block++) {
      let bits = matches[block]! | 0;
      if (bits === 0) continue;
      this.#blocks.push(block);
      this.#ranks[block] = rank;
      for (; bits !== 0; bits &= bits - 1) rows[rank++] = 32 * block + lowestBit(bits);
    }
  }

  /** In a loop of its own, the processor waits for the numbers of many rows at once. */
  #readNorms(): void {
    const { segment } = this.#filter.terms.view;
    const { documents, words } = this.#counts;
    const averageWords = words > 0 ? words / documents : 1;
    const [scorer, rows, norms] = [this.#scorer, this.#rows, this.#norms];
    if (scorer === "DISMAX") norms.fill(1);
    else if (scorer === "BM25") norms.fill((K1 * (1 + averageWords)) / 2);
    else {
      const what = scorer === "TFIDF" ? REPEATS : WORDS;
      for (let rank = 0; rank < rows.length; rank++) norms[rank] = segment.get(rows[rank]!, what);
      for (let rank = 0; rank < rows.length; rank++) {
        const size = norms[rank]!;
        norms[rank] =
          scorer === "BM25STD" ? K1 * (1 - B + B * (size / averageWords)) : Math.max(1, size);
      }
    }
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
    const { segment } = terms.view;
    const { rows, places } = OccurrenceReader;
    const fieldMask = (1 << segment.fieldBits) - 1;
    const weights = segment.definition.fields.map((field, at) =>
      field.type === "TEXT" && group.fields?.[at] !== 0 ? field.weight : 0,
    );
    const add = (count: number): void => {
      for (let at = 0; at < count; at++)
        this.#count(this.#rankOf(rows[at]!), weights[places[at]! & fieldMask]!, 1);
    };
    for (const term of group.terms) {
      let rest: RowSet | null = within;
      if (isFrequent(segment, term)) {
        const directory = yield* directoryOf(segment, term, terms.meter);
        rest = this.#countKnown(directory, within, weights[directory.field]!);
        const visited = this.#blocks.length + Math.min(sums.length, segment.terms.rowsOf(term));
        if (terms.meter.spend(40 + visited)) yield;
      }
      if (rest !== null) yield* terms.scan(term, add, rest);
    }
    const touched = this.#touchedCount;
    if (touched > 0) this.#addFrequencies(weight * this.#rarityOf(group), sums);
    if (terms.meter.spend(touched)) yield;
  }

  /** Uses the counts of a directory. Returns the rows that must be decoded, or null for none. */
  #countKnown({ rows, ones, twos }: Directory, within: RowSet, weight: number): RowSet | null {
    let rest: RowSet | null = null;
    for (const block of this.#blocks) {
      const common = within[block]! & rows[block]!;
      if (common === 0) continue;
      const one = ones[block]! | 0;
      const two = twos[block]! | 0;
      let bits = common & (one | two);
      if (bits !== common) (rest ??= this.#subset.fill(0))[block] = common ^ bits;
      const first = this.#ranks[block]!;
      const matches = this.#matches[block]! | 0;
      for (; bits !== 0; bits &= bits - 1) {
        const bit = lowestBit(bits);
        const times = ((one >>> bit) & 1) + 2 * ((two >>> bit) & 1);
        this.#count(first + countBits(matches & ~(-1 << bit)), weight, times);
      }
    }
    return rest;
  }

  /** Adds a weight repeatedly, because a product could round differently. */
  #count(rank: number, weight: number, times: number): void {
    if (!(weight > 0)) return;
    let frequency = this.#frequencies[rank]!;
    if (frequency === 0) this.#touched[this.#touchedCount++] = rank;
    for (let left = times; left > 0; left--) frequency += weight;
    this.#frequencies[rank] = frequency;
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

  #addFrequencies(factor: number, sums: Float64Array): void {
    const [frequencies, norms, touched] = [this.#frequencies, this.#norms, this.#touched];
    const saturates = this.#scorer === "BM25STD" || this.#scorer === "BM25";
    const gain = this.#scorer === "BM25STD" ? K1 + 1 : 1;
    for (let at = 0; at < this.#touchedCount; at++) {
      const rank = touched[at]!;
      const frequency = frequencies[rank]!;
      frequencies[rank] = 0;
      sums[rank]! += factor * ((frequency * gain) / (norms[rank]! + (saturates ? frequency : 0)));
    }
    this.#touchedCount = 0;
  }
}
