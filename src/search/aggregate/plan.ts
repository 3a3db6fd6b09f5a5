// Resolves the properties of a pipeline, and decides which documents and fields the shards return.
import { limits } from "../../base/limits/limits.ts";
import type { IndexDefinition } from "../definition.ts";
import { SearchError } from "../documents.ts";
import type { LoadedField, Order, Query, QueryNode, ShardQuery } from "../query.ts";
import { fieldNamed, loadedField, type QueryOptions } from "../syntax/query-options.ts";
import { shown } from "../syntax/word-reader.ts";
import { compileExpression, type Expression } from "./expression.ts";
import type { Reducer } from "./reducers.ts";

const KEY = "__key";
export const SCORE = "__score";
/** The rows that `SORTBY` keeps without `MAX` or `LIMIT`, as in Redis. */
const SORTED_ROWS = 10;

type Step<Code> =
  | { readonly kind: "apply"; readonly expression: Code; readonly name: string }
  | { readonly kind: "filter"; readonly expression: Code }
  | { readonly kind: "limit"; readonly offset: number; readonly count: number }
  | {
      readonly kind: "sort";
      readonly keys: readonly { readonly name: string; readonly isDescending: boolean }[];
      /** It is 0 without `MAX`. The plan turns it into a `limit` step. */
      readonly max: number;
    }
  | {
      readonly kind: "group";
      readonly by: readonly string[];
      readonly reducers: ReadonlyMap<string, Reducer>;
    };
/** A step as the client wrote it. */
export type Clause = Step<string>;
export type Stage = Step<Expression>;

/** The arguments of `FT.AGGREGATE` that `FT.SEARCH` does not have. */
export interface Clauses {
  readonly steps: Clause[];
  /** The attributes of `LOAD`, by the name of their property. */
  readonly load: Map<string, string>;
  loadsAll: boolean;
  addsScores: boolean;
  withCount: boolean;
  cursor: { readonly count: number; readonly idleMs: number } | null;
}

/** A planned aggregation. */
export interface AggregateRequest {
  readonly shardQuery: ShardQuery;
  readonly stages: readonly Stage[];
  /** If the pipeline starts by only counting the matches, the names of that count. */
  readonly countNames: readonly string[] | null;
  /** The properties that hold the key of the document. */
  readonly keyNames: readonly string[];
  /** The loaded properties that are `NUMERIC` fields. */
  readonly numericNames: ReadonlySet<string>;
  /** Whether Redis would count all rows before it replies. */
  readonly hasTotal: boolean;
  readonly cursor: Clauses["cursor"];
}

/**
 * Gives each `SORTBY` its limit. As in Redis, a `LIMIT` on either side of it, with no `GROUPBY`
 * between them, applies to the sorted rows and replaces `MAX`.
 */
function withSortLimits(steps: readonly Clause[]): Clause[] {
  const result: Clause[] = [];
  for (const [at, step] of steps.entries()) {
    const last = (kind: Clause["kind"]): number =>
      result.findLastIndex((each) => each.kind === kind);
    if (step.kind === "sort" && last("sort") > last("group")) {
      throw new SearchError(
        "Multiple SORTBY steps are not allowed. Sort multiple fields in a single step",
      );
    }
    result.push(step);
    if (step.kind !== "sort") continue;
    const next = steps.slice(at + 1).find(({ kind }) => kind === "group" || kind === "limit");
    if (last("limit") > last("group")) result.push(...result.splice(last("limit"), 1));
    else if (next?.kind !== "limit") {
      result.push({ kind: "limit", offset: 0, count: step.max || SORTED_ROWS });
    }
  }
  return result;
}

function aliasesOf(node: QueryNode): (string | null)[] {
  if ("children" in node) return node.children.flatMap(aliasesOf);
  if ("child" in node) return aliasesOf(node.child);
  return node.kind === "vectorRange" ? [node.alias] : [];
}

/** Follows the properties that exist at each step, and collects those that come from documents. */
class Properties {
  /** The attributes that the steps read, by the name of their property. */
  readonly used = new Map<string, string>();
  isGrouped = false;
  #computed: Set<string | null>;
  readonly #definition: IndexDefinition;
  readonly #clauses: Clauses;

  constructor(definition: IndexDefinition, query: Query, clauses: Clauses) {
    this.#definition = definition;
    this.#clauses = clauses;
    this.#computed = new Set([query.nearest?.alias ?? null, ...aliasesOf(query.filter)]);
    if (clauses.addsScores) this.#computed.add(SCORE);
  }

  readonly use = (name: string): void => {
    if (this.#computed.has(name)) return;
    const { load, loadsAll } = this.#clauses;
    const isInSchema = name === KEY || fieldNamed(this.#definition, name) >= 0;
    if (this.isGrouped || !(isInSchema || loadsAll || load.has(name))) {
      const place = this.isGrouped ? "pipeline" : "schema";
      throw new SearchError(`Property \`${shown(name)}\` not loaded nor in ${place}`);
    }
    this.used.set(name, load.get(name) ?? name);
  };

  compile(step: Clause, params: ReadonlyMap<string, string>): Stage {
    if (step.kind === "apply" || step.kind === "filter") {
      const expression = compileExpression(step.expression, { params, use: this.use });
      if (step.kind === "apply") this.#computed.add(step.name);
      return { ...step, expression };
    }
    if (step.kind === "sort") for (const { name } of step.keys) this.use(name);
    if (step.kind === "group") {
      for (const name of step.by) this.use(name);
      for (const { inputs } of step.reducers.values()) for (const name of inputs) this.use(name);
      this.#computed = new Set([...step.by, ...step.reducers.keys()]);
      this.isGrouped = true;
    }
    return step;
  }
}

/** Returns the order of a first `SORTBY` if the shards would sort in exactly the same way. */
function shardOrderOf(
  definition: IndexDefinition,
  first: Stage | undefined,
  used: ReadonlyMap<string, string>,
): Order | null {
  if (first?.kind !== "sort" || first.keys.length > 1 || definition.on !== "HASH") return null;
  const { name, isDescending } = first.keys[0]!;
  const field = used.has(name) ? fieldNamed(definition, used.get(name)!) : -1;
  const isNumeric = definition.fields[field]?.type === "NUMERIC";
  return isNumeric && definition.fields[field]!.isIndexed
    ? { by: "field", field, isDescending }
    : null;
}

function countNamesOf(first: Stage | undefined): string[] | null {
  if (first?.kind !== "group" || first.by.length > 0) return null;
  const onlyCounts = [...first.reducers.values()].every(({ inputs }) => inputs.length === 0);
  return onlyCounts ? [...first.reducers.keys()] : null;
}

/** Plans an aggregation. */
export function planAggregate(
  definition: IndexDefinition,
  query: Query,
  { params, scorer, dialect }: QueryOptions,
  clauses: Clauses,
): AggregateRequest {
  const properties = new Properties(definition, query, clauses);
  const stages = withSortLimits(clauses.steps).map((step) => properties.compile(step, params));
  const { used, isGrouped } = properties;
  const [load, keyNames, numericNames] = [[] as LoadedField[], [] as string[], new Set<string>()];
  for (const [name, attribute] of isGrouped ? used : new Map([...clauses.load, ...used])) {
    const field = attribute === KEY ? null : loadedField(definition, attribute, name);
    if (attribute === KEY) keyNames.push(name);
    if (field !== null) load.push(field);
    if (definition.fields[fieldNamed(definition, attribute)]?.type === "NUMERIC") {
      numericNames.add(name);
    }
  }
  const hasTotal =
    clauses.withCount ||
    stages.some((stage) => (stage.kind === "limit" ? stage.count === 0 : !("expression" in stage)));
  const countNames = countNamesOf(stages[0]);
  const shardOrder = query.nearest === null ? shardOrderOf(definition, stages[0], used) : null;
  if (countNames !== null || shardOrder !== null) stages.shift();
  const first = stages.find(({ kind }) => kind !== "apply");
  let hitsNeeded = first?.kind === "limit" ? first.count && first.offset + first.count : Infinity;
  if (countNames !== null) hitsNeeded = 0;
  const alias = query.nearest?.alias ?? null;
  const shardQuery: ShardQuery = {
    query,
    order:
      shardOrder ??
      (alias === null ? { by: "key" } : { by: "distance", alias, isDescending: false }),
    count: Math.min(hitsNeeded, limits.aggregateRowsMax),
    needsAll: hitsNeeded > limits.aggregateRowsMax,
    scorer: clauses.addsScores ? scorer : null,
    loadsAll: clauses.loadsAll && !isGrouped,
    load,
    loadsArrays: dialect >= 3,
  };
  const { cursor } = clauses;
  return { shardQuery, stages, countNames, keyNames, numericNames, hasTotal, cursor };
}
