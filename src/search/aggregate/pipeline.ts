// Runs the steps of an aggregation over the merged hits of all shards. The hits have a defined
// order and every step is stable, so the result does not depend on the shards.
import { latin1 } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { SearchError, type Steps } from "../documents.ts";
import type { Facet, Hit, ShardHits } from "../query.ts";
import type { QueryMemory } from "../query-memory.ts";
import { Budget } from "./budget.ts";
import { evaluateAll } from "./expression.ts";
import { SHOWN, shownRow } from "./loaded-values.ts";
import { type AggregateRequest, SCORE, type Stage, WEIGHT } from "./plan.ts";
import { groupRows } from "./reducers.ts";
import { sorted } from "./sort.ts";
import {
  bytesOf,
  isList,
  isTrue,
  type Row,
  ROW_BYTES,
  type Scalar,
  scalarsOf,
  sortOrder,
  type Value,
} from "./values.ts";

/** The result of an aggregation. */
export interface Aggregated {
  /** The number of matches or of the last groups, without the rows that `FILTER` has removed. */
  readonly total: number;
  readonly rows: Row[];
}

/** Stands in for the documents that have one value, with the first of them and their number. */
function* hitsOf({ shardQuery }: AggregateRequest, facets: readonly Facet[]): Generator<Hit> {
  const { name, isArray } = shardQuery.load[0]!;
  for (const { value, count, key } of facets) {
    const bytes = Buffer.from(isArray === true ? `[${value}]` : `${value}`, "latin1");
    const fields = value === null ? [] : [[name, bytes] as const];
    yield { key, score: 0, sortKey: null, distances: [[WEIGHT, count]], fields };
  }
}

function* rowsOf(request: AggregateRequest, hits: Iterable<Hit>, budget: Budget): Steps<Row[]> {
  const rows: Row[] = [];
  for (const { key, score, distances, fields } of hits) {
    const row: Row = new Map();
    const set = (name: string, value: Value): void => {
      budget.allocate(bytesOf(value));
      row.set(name, value);
    };
    budget.allocate(ROW_BYTES);
    if (request.shardQuery.scorer !== null) set(SCORE, score);
    for (const [alias, distance] of distances) set(alias, distance);
    for (const name of request.keyNames) set(name, key);
    for (const [name, bytes] of fields) {
      if (request.ownNames.has(name)) continue;
      const convert = request.converters.get(name);
      if (convert === undefined) set(name, latin1(bytes));
      else convert(bytes, set);
      if (budget.endsStep()) yield;
    }
    rows.push(row);
    if (budget.endsStep()) yield;
  }
  return rows;
}

function* runStage(stage: Stage, { total, rows }: Aggregated, budget: Budget): Steps<Aggregated> {
  switch (stage.kind) {
    case "apply":
      yield* evaluateAll(stage.expression, rows, budget, (row, value) => {
        budget.allocate(bytesOf(value));
        row.set(stage.name, value).delete(SHOWN + stage.name);
      });
      return { total, rows };
    case "filter": {
      const kept: Row[] = [];
      yield* evaluateAll(stage.expression, rows, budget, (row, value) => {
        if (isTrue(value)) kept.push(row);
      });
      return { total: total - (rows.length - kept.length), rows: kept };
    }
    case "limit":
      return { total, rows: rows.slice(stage.offset, stage.offset + stage.count) };
    case "group": {
      const groups = yield* groupRows(rows, stage.by, stage.reducers, budget);
      return { total: groups.length, rows: groups };
    }
    case "sort": {
      const compare = (left: Row, right: Row): number => {
        for (const { name, isDescending } of stage.keys) {
          const value = left.get(name) ?? null;
          budget.read(value);
          const order = sortOrder(value, right.get(name) ?? null, isDescending);
          if (order !== 0) return order;
        }
        return 0;
      };
      return { total, rows: yield* sorted(rows, budget, compare) };
    }
  }
}

/** Runs the pipeline. It fails if the shards have returned fewer hits than it needs. */
export function* runPipeline(
  request: AggregateRequest,
  { total, hits, facets }: ShardHits,
  memory?: QueryMemory,
): Steps<Aggregated> {
  if (request.shardQuery.needsAll === true && total > request.shardQuery.count) {
    const most = limits.aggregateRowsMax;
    throw new SearchError(`ERR the aggregation would process more than ${most} documents`);
  }
  const budget = new Budget(memory);
  const groups = yield* sorted([...(facets?.[0] ?? [])], budget, (left, right) => {
    budget.read(left.key);
    return left.key < right.key ? -1 : 1;
  });
  const sources = facets === undefined ? hits : hitsOf(request, groups);
  let result: Aggregated = { total, rows: yield* rowsOf(request, sources, budget) };
  if (request.countNames !== null && total > 0) {
    result = { total: 1, rows: [new Map(request.countNames.map((name) => [name, total]))] };
  }
  for (const stage of request.stages) {
    result = yield* runStage(stage, result, budget);
    yield;
  }
  if (request.shardQuery.load.every(({ isArray }) => isArray !== true)) return result;
  for (const [at, row] of result.rows.entries()) {
    result.rows[at] = shownRow(row);
    for (const value of row.values()) budget.read(value);
    if (budget.endsStep()) yield;
  }
  return result;
}

function detached(value: Scalar): Scalar {
  return typeof value === "string" ? Buffer.from(value, "latin1").toString("latin1") : value;
}

/**
 * Copies the strings of rows that will be kept, because a substring keeps all of its original in
 * memory. Returns the estimated memory of the rows.
 */
export function* detachRows(rows: readonly Row[]): Steps<number> {
  const budget = new Budget();
  let bytes = rows.length * ROW_BYTES;
  for (const row of rows) {
    for (const [name, value] of row) {
      const copies: Scalar[] = [];
      for (const each of scalarsOf(value)) {
        copies.push(detached(each));
        budget.read(each);
        if (budget.endsStep()) yield;
      }
      row.set(name, isList(value) ? copies : (copies[0] ?? null));
      bytes += name.length + bytesOf(value);
    }
  }
  return bytes;
}
