// Counts the matches of a query by the values of fields, from the index. Lists are ordered by value
// and merged, because a map could not pause while it grows.
import { latin1 } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { type DocumentSource, SearchError, type Steps } from "../documents.ts";
import { storedValues } from "../index/field-values.ts";
import { countRows, deleteRow, hasRow, nextRow, type RowSet, without } from "../index/row-sets.ts";
import { SPELLING, UNLISTED } from "../index/segment.ts";
import { ascending, merged, type Meter, sorted } from "../index/stepwise.ts";
import { OccurrenceReader } from "../index/occurrences.ts";
import type { Facet, ShardHits, ShardQuery } from "../query.ts";
import { VALUE_BYTES } from "../query-memory.ts";
import type { SegmentFilter } from "./segment-filter.ts";
import type { SegmentTerms } from "./segment-terms.ts";

function byValue({ value: left }: Facet, { value: right }: Facet): number {
  if (left === null || right === null) return Number(left === null) - Number(right === null);
  return ascending(left, right);
}

function checkValueCount(count: number): void {
  if (count <= limits.aggregateRowsMax) return;
  throw new SearchError(`ERR the matches have more than ${limits.aggregateRowsMax} values`);
}

/** Merges lists that are ordered by value, and adds up the entries of each value. */
function* sumFacets(lists: readonly (readonly Facet[])[], meter: Meter): Steps<Facet[]> {
  const sums: Facet[] = [];
  for (const next of yield* merged(lists, byValue, Infinity, meter)) {
    const last = sums.at(-1);
    if (last?.value === next.value) {
      const key = last.key < next.key ? last.key : next.key;
      sums[sums.length - 1] = { value: next.value, count: last.count + next.count, key };
    } else checkValueCount(sums.push(next));
    if (meter.spend(8)) yield;
  }
  return sums;
}

/** Adds up the facets of all shards. */
export function* mergeFacets(all: readonly ShardHits[], meter: Meter): Steps<Facet[][]> {
  const sums: Facet[][] = [];
  for (const { facets = [] } of all) {
    for (const [at, list] of facets.entries()) {
      sums[at] = yield* sumFacets([sums[at] ?? [], list], meter);
    }
  }
  return sums;
}

/** Answers a query that has `facets`. */
export function* countFacets(
  filters: readonly SegmentFilter[],
  { query, facets }: ShardQuery,
  documents: DocumentSource,
): Steps<ShardHits> {
  const { fields, areWhole } = facets!;
  const lists = fields.map((): Facet[] => []);
  const heldBytes = fields.map(() => 0);
  let total = 0;
  for (const filter of filters) {
    const { terms } = filter;
    const rows = yield* filter.match(query.filter, terms.view.rows);
    const matches = countRows(rows);
    total += matches;
    for (const [at, field] of matches === 0 ? [] : fields.entries()) {
      const isNumeric = terms.view.segment.definition.fields[field]!.type === "NUMERIC";
      const found = areWhole
        ? yield* countWholeValues(terms, field, rows, documents)
        : yield* (isNumeric ? countNumbers : countTags)(terms, field, rows);
      const ordered = yield* sorted(found, byValue, Infinity, terms.meter);
      lists[at] = yield* sumFacets([lists[at]!, ordered], terms.meter);
      terms.memory.free(heldBytes[at]);
      heldBytes[at] = 0;
      for (const { value } of lists[at]) {
        heldBytes[at] += VALUE_BYTES + (typeof value === "string" ? value.length : 0);
        if (terms.meter.spend(2)) yield;
      }
      terms.memory.allocate(heldBytes[at]);
    }
  }
  return { total, hits: [], facets: lists };
}

function* countTags(terms: SegmentTerms, field: number, within: RowSet): Steps<Facet[]> {
  const { segment } = terms.view;
  const { rows } = OccurrenceReader;
  const found: Facet[] = [];
  let [count, last] = [0, -1];
  const add = (length: number): void => {
    for (let at = 0; at < length; last = rows[at++]!) if (rows[at] !== last) count++;
  };
  for (const term of segment.termsOf(field)) {
    [count, last] = [0, -1];
    yield* terms.scan(term, add, within);
    if (count === 0) continue;
    const value = segment.terms.textOf(term);
    checkValueCount(found.push({ value, count, key: "" }));
    if (terms.meter.spend(20 + (value.length >> 4))) yield;
  }
  return found;
}

function* countNumbers({ view, meter }: SegmentTerms, field: number, rows: RowSet): Steps<Facet[]> {
  const { items, length } = view.segment.numbers[field] ?? { items: [], length: 0 };
  const found = new Map<number, Facet & { count: number; row: number }>();
  for (let at = 0; at < length && items[at]! < view.rowsEnd; at += 2) {
    if (meter.spend(4)) yield;
    const row = items[at]! | 0;
    if (!hasRow(rows, row)) continue;
    const value = items[at + 1]! || 0;
    const entry = found.get(value);
    if (entry === undefined) {
      checkValueCount(found.set(value, { value, count: 1, key: "", row }).size);
    } else if (entry.row !== row) {
      entry.count++;
      entry.row = row;
    }
  }
  return [...found.values()];
}

/** Counts each row once, under the stored value of a tag field. */
function* countWholeValues(
  terms: SegmentTerms,
  at: number,
  within: RowSet,
  documents: DocumentSource,
): Steps<Facet[]> {
  const { segment } = terms.view;
  const { on, fields } = segment.definition;
  const found: Facet[] = [];
  let [count, firstKey] = [0, 0];
  const take = (row: number): void => {
    deleteRow(rest, row);
    const key = segment.keyTermOf(row);
    if (count++ === 0 || segment.keys.compare(key, firstKey) < 0) firstKey = key;
  };
  const endGroup = (value: string | null): void => {
    found.push({ value, count, key: segment.keys.textOf(firstKey) });
    count = 0;
  };
  const { rows } = OccurrenceReader;
  const unlisted = new Uint32Array(within.length);
  const marks = [...segment.termsOf(UNLISTED + at)];
  yield* terms.collect({ terms: marks, fields: null }, within, unlisted);
  const rest = without(within, unlisted);
  const takeBatch = (length: number): void => {
    for (let next = 0; next < length; next++) if (hasRow(rest, rows[next]!)) take(rows[next]!);
  };
  // A row without a spelling has a single tag that equals its value, or it has no value.
  for (const kind of [SPELLING + at, at]) {
    const quote = kind === at && on === "JSON" ? '"' : "";
    for (const term of segment.termsOf(kind)) {
      yield* terms.scan(term, takeBatch, within);
      if (count > 0) endGroup(quote + segment.terms.textOf(term) + quote);
    }
  }
  for (let row = nextRow(rest, 0); row >= 0; row = nextRow(rest, row + 1)) {
    take(row);
    if (terms.meter.spend(4)) yield;
  }
  if (count > 0) endGroup(null);
  for (let row = nextRow(unlisted, 0); row >= 0; row = nextRow(unlisted, row + 1)) {
    const key = segment.keyOf(row);
    const [stored] = storedValues(fields[at]!, yield* documents.load(key));
    found.push({ value: stored === undefined ? null : latin1(stored), count: 1, key });
    if (terms.meter.spend(300 + ((stored?.length ?? 0) >> 4))) yield;
  }
  return found;
}
