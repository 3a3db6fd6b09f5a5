// Evaluates a query's filter in one segment, as operations on sets of rows.
import { Buffer } from "node:buffer";
import { distanceMeters, latitudeMeters } from "../../commands/geo/distance.ts";
import type { VectorField } from "../definition.ts";
import type { DocumentSource, Steps } from "../documents.ts";
import { addAll, addRow, hasRow, nextRow, type RowSet, without } from "../index/row-sets.ts";
import { BLOCK_VALUES, HAS_VECTOR, MISSING } from "../index/segment.ts";
import { ascending, CallStack } from "../index/stepwise.ts";
import { NO_TERM } from "../index/term-table.ts";
import type { QueryNode } from "../query.ts";
import { type ScanPart, within as vectorsWithin } from "../vectors/vector-scan.ts";
import { nearRows } from "./proximity.ts";
import type { SegmentTerms } from "./segment-terms.ts";

type NodeOf<Kind> = Extract<QueryNode, { kind: Kind }>;

export class SegmentFilter {
  readonly terms: SegmentTerms;
  /** The distances that vector ranges have found, by alias and row. */
  readonly distances: Map<string, Map<number, number>> = new Map();
  readonly calls: CallStack = new CallStack();
  readonly #documents: DocumentSource;

  constructor(terms: SegmentTerms, documents: DocumentSource) {
    this.terms = terms;
    this.#documents = documents;
  }

  /** Returns the rows of `within` that match. Neither set may be changed afterward. */
  match(node: QueryNode, within: RowSet): Steps<RowSet> {
    const steps = this.#match(node, within);
    return "children" in node || "child" in node ? this.calls.call(steps) : steps;
  }

  *#match(node: QueryNode, within: RowSet): Steps<RowSet> {
    if (this.terms.meter.spend(100 + within.length)) yield;
    if (node.kind === "all" || node.kind === "optional" || nextRow(within, 0) < 0) return within;
    if (node.kind === "weight") return yield* this.match(node.child, within);
    if (node.kind === "not") return without(within, yield* this.match(node.child, within));
    if (node.kind === "and") return yield* this.#matchAll(node, within);
    const found = new Uint32Array(within.length);
    if (node.kind === "or") {
      for (const child of node.children) addAll(found, yield* this.match(child, within));
    } else if (node.kind === "word" || node.kind === "fuzzy" || node.kind === "tags") {
      for (const group of yield* this.terms.groupsOf(node)) {
        yield* this.terms.collect(group, within, found);
      }
    } else if (node.kind === "range" || node.kind === "geo") {
      yield* this.#scanNumbers(node, within, found);
    } else if (node.kind === "missing")
      yield* this.#collectMarked(MISSING, node.field, within, found);
    else if (node.kind === "keys") yield* this.#findKeys(node.keys, within, found);
    else if (node.kind === "vectorRange") yield* this.#scanVectors(node, within, found);
    return found;
  }

  /** Returns the rows of `within` that have a vector in a field, or null if no row has one. */
  *vectorPart(field: number, within: RowSet): Steps<ScanPart | null> {
    const { segment } = this.terms.view;
    const column = segment.vectors[field];
    if (column === undefined) return null;
    const isComplete = column.rowCount === segment.rowCount;
    const rows = isComplete ? within : new Uint32Array(within.length);
    if (!isComplete) yield* this.#collectMarked(HAS_VECTOR, field, within, rows);
    return { column, rows, keyOf: (row) => segment.keyOf(row) };
  }

  *#matchAll({ children, proximity }: NodeOf<"and">, within: RowSet): Steps<RowSet> {
    let rows = within;
    // Each child gets the rows that rarer ones leave. A vector range costs the most per row.
    const ordered: { child: QueryNode; size: number }[] = [];
    for (const child of children) {
      const size = child.kind === "vectorRange" ? Infinity : yield* this.terms.estimate(child);
      if (size === 0) return new Uint32Array(within.length);
      ordered.push({ child, size });
    }
    ordered.sort((left, right) => ascending(left.size, right.size));
    for (const { child } of ordered) rows = yield* this.match(child, rows);
    if (proximity === undefined || nextRow(rows, 0) < 0) return rows;
    return yield* nearRows(this.terms, children, proximity, rows);
  }

  *#collectMarked(kind: number, field: number, within: RowSet, found: RowSet): Steps<void> {
    const term = this.terms.find(kind, String(field));
    if (term !== NO_TERM) yield* this.terms.collect({ terms: [term], fields: null }, within, found);
  }

  *#scanNumbers(node: NodeOf<"range" | "geo">, within: RowSet, found: RowSet): Steps<void> {
    const { segment, rowsEnd } = this.terms.view;
    const list = segment.numbers[node.field];
    if (list === undefined || !segment.definition.fields[node.field]!.isIndexed) return;
    const { items, length } = list;
    const bounds = segment.numberBounds[node.field]!;
    const size = (node.kind === "geo" ? 3 : 2) * BLOCK_VALUES;
    for (let start = 0, at = 0; start < length && items[start]! < rowsEnd; start += size, at += 2) {
      const end = Math.min(length, start + size);
      if (node.kind === "geo") addInCircle(node, items, start, end, within, found);
      else if (bounds[at]! > node.max || bounds[at + 1]! < node.min) continue;
      else addInRange(node, items, start, end, within, found);
      if (this.terms.meter.spend(BLOCK_VALUES * (node.kind === "geo" ? 15 : 0.5))) yield;
    }
  }

  *#findKeys(keys: readonly string[], within: RowSet, found: RowSet): Steps<void> {
    const { segment, rowsEnd } = this.terms.view;
    // A key's latest row may be newer than the snapshot, so rows are compared by their key terms.
    const wanted = new Set<number>();
    for (const key of keys) {
      wanted.add(segment.keys.find(0, Buffer.from(key, "latin1"), key.length));
      if (this.terms.meter.spend(40 + key.length)) yield;
    }
    wanted.delete(NO_TERM);
    for (let row = 0; row < rowsEnd && wanted.size > 0; row++) {
      if (hasRow(within, row) && wanted.delete(segment.keyTermOf(row))) addRow(found, row);
      if (this.terms.meter.spend(3)) yield;
    }
  }

  *#scanVectors(node: NodeOf<"vectorRange">, within: RowSet, found: RowSet): Steps<void> {
    const part = yield* this.vectorPart(node.field, within);
    if (part === null) return;
    const field = this.terms.view.segment.definition.fields[node.field] as VectorField;
    const neighbors = yield* vectorsWithin(
      field,
      node.vector,
      node.radius,
      [part],
      this.#documents,
    );
    const distances = this.distances.get(node.alias ?? "") ?? new Map<number, number>();
    if (node.alias !== null) this.distances.set(node.alias, distances);
    for (const { row, distance } of neighbors) {
      addRow(found, row);
      if (node.alias !== null) distances.set(row, distance);
      if (this.terms.meter.spend(10)) yield;
    }
  }
}

/** The positions of a block's values that are within the bounds of a range. */
const inBounds = new Int32Array(BLOCK_VALUES);

function addInRange(
  { min, max, excludesMin, excludesMax }: NodeOf<"range">,
  items: Float64Array,
  start: number,
  end: number,
  within: RowSet,
  found: RowSet,
): void {
  let count = 0;
  // This loop has no branch that the values could mispredict.
  for (let at = start; at < end; at += 2) {
    const value = items[at + 1]!;
    inBounds[count] = at;
    count += Number(value >= min) & Number(value <= max);
  }
  for (let next = 0; next < count; next++) {
    const row = items[inBounds[next]!]! | 0;
    const value = items[inBounds[next]! + 1]!;
    if ((excludesMin && value === min) || (excludesMax && value === max)) continue;
    if (row >>> 5 < within.length && hasRow(within, row)) addRow(found, row);
  }
}

function addInCircle(
  { longitude, latitude, meters }: NodeOf<"geo">,
  items: Float64Array,
  start: number,
  end: number,
  within: RowSet,
  found: RowSet,
): void {
  for (let at = start; at < end; at += 3) {
    const row = items[at]! | 0;
    if (row >>> 5 >= within.length || !hasRow(within, row)) continue;
    // The first test is much cheaper, and its margin covers rounding.
    if (latitudeMeters(latitude, items[at + 2]!) > meters + 1) continue;
    if (distanceMeters(longitude, latitude, items[at + 1]!, items[at + 2]!) <= meters)
      addRow(found, row);
  }
}
