// Resolves the properties of a pipeline, and decides which documents and fields the shards return.
import { limits } from "../../base/limits/limits.ts";
import type { IndexDefinition } from "../definition.ts";
import { SearchError } from "../documents.ts";
import type { LoadedField, Order, Query, ShardQuery } from "../query.ts";
import { fieldNamed, loadedField, type QueryOptions } from "../syntax/query-options.ts";
import { distanceAliases } from "../syntax/query-syntax.ts";
import { shown } from "../syntax/word-reader.ts";
import { compileExpression, type Expression } from "./expression.ts";
import { type Converter, jsonConverter, textConverter } from "./loaded-values.ts";
import { parseReducer, type Reducer } from "./reducers.ts";

const KEY = "__key";
export const SCORE = "__score";
/** The number of documents that a row of `ShardQuery.facets` stands for. No client can name it. */
export const WEIGHT = "\u0101";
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
  /** Whether the shards send the inputs of steps as JSON, and count the groups of a tag. */
  isTyped: boolean;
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
  /** The properties that no stored field replaces: keys, the score and distances. */
  readonly ownNames: ReadonlySet<string | null>;
  /** For the loaded properties that may be more than their text. */
  readonly converters: ReadonlyMap<string, Converter>;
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

/** Follows the properties that exist at each step, and collects those that come from documents. */
class Properties {
  /** The attributes that the steps read, by the name of their property. */
  readonly used = new Map<string, string>();
  /** The properties that the query yields. */
  readonly yielded: readonly (string | null)[];
  isGrouped = false;
  #computed: Set<string | null>;
  readonly #definition: IndexDefinition;
  readonly #clauses: Clauses;

  constructor(definition: IndexDefinition, query: Query, clauses: Clauses) {
    this.#definition = definition;
    this.#clauses = clauses;
    const score = clauses.addsScores ? SCORE : null;
    this.yielded = [score, ...distanceAliases(query)];
    this.#computed = new Set(this.yielded);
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

/** Returns the field of the schema from which a property is loaded, or -1. */
function storedFieldOf(
  definition: IndexDefinition,
  used: ReadonlyMap<string, string>,
  name: string,
): number {
  const attribute = used.get(name) ?? KEY;
  return attribute === KEY ? -1 : fieldNamed(definition, attribute);
}

/** Returns the order of a first `SORTBY` if the shards would sort in exactly the same way. */
function shardOrderOf(
  definition: IndexDefinition,
  first: Stage | undefined,
  used: ReadonlyMap<string, string>,
): Order | null {
  if (first?.kind !== "sort" || first.keys.length > 1 || definition.on !== "HASH") return null;
  const { name, isDescending } = first.keys[0]!;
  const field = storedFieldOf(definition, used, name);
  const isNumeric = definition.fields[field]?.type === "NUMERIC";
  return isNumeric && definition.fields[field]!.isIndexed
    ? { by: "field", field, isDescending }
    : null;
}

type Group = Extract<Stage, { kind: "group" }>;

function onlyCounts(stage: Stage | undefined): stage is Group {
  return stage?.kind === "group" && [...stage.reducers.values()].every((r) => !r.inputs.length);
}

/** If the index can count the groups of the first stage, makes that stage add up its counts. */
function planFacets(
  definition: IndexDefinition,
  stages: Stage[],
  used: ReadonlyMap<string, string>,
): Pick<ShardQuery, "facets"> {
  const [first] = stages;
  if (!onlyCounts(first) || first.by.length !== 1) return {};
  const at = storedFieldOf(definition, used, first.by[0]!);
  if (definition.fields[at]?.type !== "TAG" || !definition.fields[at].isIndexed) return {};
  const sum = parseReducer("SUM", [WEIGHT]);
  stages[0] = {
    ...first,
    reducers: new Map([...first.reducers.keys()].map((name) => [name, sum])),
  };
  return { facets: { fields: [at], areWhole: true } };
}

/** Decides which fields the shards return, and how they become values. */
function planLoad(
  definition: IndexDefinition,
  { used, isGrouped }: Properties,
  clauses: Clauses,
  showsArrays: boolean,
): { load: LoadedField[]; keyNames: string[]; converters: Map<string, Converter> } {
  const [load, keyNames] = [[] as LoadedField[], [] as string[]];
  const converters = new Map<string, Converter>();
  const hasJson = definition.on === "JSON" && (showsArrays || clauses.isTyped);
  for (const [name, attribute] of isGrouped ? used : new Map([...clauses.load, ...used])) {
    if (attribute === KEY) keyNames.push(name);
    const loaded = attribute === KEY ? null : loadedField(definition, attribute, name);
    if (loaded === null) continue;
    const field = definition.fields[fieldNamed(definition, attribute)];
    const isArray = hasJson && used.has(name) && !(name === "$" && clauses.loadsAll && !isGrouped);
    load.push({ ...loaded, hidesStored: true, isArray });
    if (isArray) {
      const isNumeric = field?.type === "NUMERIC";
      converters.set(name, jsonConverter(name, { isNumeric, showsArrays, isGrouped }));
    } else if (field !== undefined) {
      const isLoaded = clauses.loadsAll || clauses.load.has(name);
      converters.set(name, textConverter(name, definition, field, isLoaded));
    }
  }
  return { load, keyNames, converters };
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
  const { load, keyNames, converters } = planLoad(definition, properties, clauses, dialect >= 3);
  const ownNames = new Set([...properties.yielded, ...keyNames]);
  const hasTotal =
    clauses.withCount ||
    stages.some((stage) => (stage.kind === "limit" ? stage.count === 0 : !("expression" in stage)));
  const [head] = stages;
  const countNames = onlyCounts(head) && head.by.length === 0 ? [...head.reducers.keys()] : null;
  const counted =
    clauses.isTyped && query.nearest === null ? planFacets(definition, stages, used) : {};
  const shardOrder = query.nearest === null ? shardOrderOf(definition, stages[0], used) : null;
  if (countNames !== null || shardOrder !== null) stages.shift();
  const first = stages.find(({ kind }) => kind !== "apply");
  let hitsNeeded = first?.kind === "limit" ? first.count && first.offset + first.count : Infinity;
  if (countNames !== null || counted.facets !== undefined) hitsNeeded = 0;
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
    ...counted,
  };
  const { cursor } = clauses;
  return { shardQuery, stages, countNames, keyNames, ownNames, converters, hasTotal, cursor };
}
