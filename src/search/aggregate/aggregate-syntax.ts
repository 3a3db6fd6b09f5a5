// Parses the arguments of `FT.AGGREGATE` into the steps of a pipeline and a query for the shards.
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import type { IndexDefinition } from "../definition.ts";
import { SearchError } from "../documents.ts";
import { defaultQueryOptions, readQueryOption } from "../syntax/query-options.ts";
import { parseQuery } from "../syntax/query-syntax.ts";
import { keywordOf, shown, unsupported, WordReader } from "../syntax/word-reader.ts";
import { type AggregateRequest, type Clause, type Clauses, planAggregate } from "./plan.ts";
import { parseReducer, propertyName, type Reducer } from "./reducers.ts";

const CURSOR_ROWS = 1000;
/** The gateway adds this option once all shards know it. See `Clauses.isTyped`. */
export const TYPED = "_TYPED";

/** Parses the words from the query text on. */
export function parseAggregate(
  words: readonly string[],
  definition: IndexDefinition,
): AggregateRequest {
  const reader = new WordReader(words);
  const text = reader.next("the query");
  const options = defaultQueryOptions();
  const clauses: Clauses = {
    steps: [],
    load: new Map(),
    loadsAll: false,
    addsScores: false,
    withCount: false,
    isTyped: false,
    cursor: null,
  };
  let bytes = 0;
  while (!reader.isDone) {
    if (readQueryOption(reader, options)) continue;
    const start = reader.position;
    readClause(reader, clauses);
    for (const word of words.slice(start, reader.position)) bytes += word.length + 1;
    if (bytes > limits.aggregatePipelineBytesMax) {
      const limit = limitText(limits.aggregatePipelineBytesMax);
      throw new SearchError(`ERR the steps of an aggregation are limited to ${limit}`);
    }
  }
  return planAggregate(definition, parseQuery(text, definition, options), options, clauses);
}

function readClause(reader: WordReader, clauses: Clauses): void {
  const { steps } = clauses;
  const word = reader.next("FT.AGGREGATE");
  const keyword = keywordOf(word);
  if (keyword === "LOAD") readLoad(reader, clauses);
  else if (keyword === "ADDSCORES") clauses.addsScores = true;
  else if (keyword === TYPED) clauses.isTyped = true;
  else if (keyword === "WITHCOUNT") clauses.withCount = true;
  else if (keyword === "WITHOUTCOUNT") clauses.withCount = false;
  else if (keyword === "WITHCURSOR") clauses.cursor = readCursor(reader);
  else if (keyword === "GROUPBY") steps.push(readGroup(reader));
  else if (keyword === "SORTBY") steps.push(readSort(reader));
  else if (keyword === "FILTER") steps.push({ kind: "filter", expression: reader.next("FILTER") });
  else if (keyword === "APPLY") {
    const expression = reader.next("APPLY");
    const name = reader.accept("AS") ? reader.next("AS") : expression;
    steps.push({ kind: "apply", expression, name });
  } else if (keyword === "LIMIT") {
    steps.push({ kind: "limit", offset: reader.integer("LIMIT"), count: reader.integer("LIMIT") });
  } else throw unsupported(`the argument '${word}' of FT.AGGREGATE`);
}

function readLoad(reader: WordReader, clauses: Clauses): void {
  if (clauses.steps.some(({ kind }) => kind === "group")) {
    throw new SearchError("ERR LOAD cannot follow GROUPBY");
  }
  if (reader.accept("*")) {
    clauses.loadsAll = true;
    return;
  }
  for (const list = new WordReader(reader.list("LOAD")); !list.isDone;) {
    const attribute = propertyName(list.next("LOAD"));
    clauses.load.set(list.accept("AS") ? list.next("AS") : attribute, attribute);
  }
}

function readCursor(reader: WordReader): Clauses["cursor"] {
  let [count, idleMs] = [CURSOR_ROWS, Infinity];
  for (;;) {
    if (reader.accept("COUNT")) count = reader.integer("COUNT", 1);
    else if (reader.accept("MAXIDLE")) idleMs = reader.integer("MAXIDLE", 1);
    else return { count, idleMs: Math.min(idleMs, limits.searchCursorIdleMsMax) };
  }
}

function requireProperty(word: string, option: string): string {
  if (word.startsWith("@")) return word.slice(1);
  throw new SearchError(
    `Bad arguments for ${option}: Unknown property \`${shown(word)}\`. A property starts with @`,
  );
}

function readGroup(reader: WordReader): Clause {
  const by = new Set(reader.list("GROUPBY").map((word) => requireProperty(word, "GROUPBY")));
  const reducers = new Map<string, Reducer>();
  while (reader.accept("REDUCE")) {
    const kind = keywordOf(reader.next("REDUCE"));
    const args = reader.list(shown(kind));
    const reducer = parseReducer(kind, args);
    const name = reader.accept("AS") ? reader.next("AS") : generatedName(kind, args);
    if (by.has(name) || reducers.has(name)) {
      throw new SearchError(`Property \`${shown(name)}\` specified more than once`);
    }
    reducers.set(name, reducer);
  }
  return { kind: "group", by: [...by], reducers };
}

function generatedName(kind: string, args: readonly string[]): string {
  const name = `__generated_alias${kind}${args.map(propertyName).join()}`;
  return name.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

function readSort(reader: WordReader): Clause {
  const keys: { name: string; isDescending: boolean }[] = [];
  const list = new WordReader(reader.list("SORTBY"));
  do {
    const name = requireProperty(list.next("SORTBY"), "SORTBY");
    keys.push({ name, isDescending: !list.accept("ASC") && list.accept("DESC") });
  } while (!list.isDone);
  return { kind: "sort", keys, max: reader.accept("MAX") ? reader.integer("MAX") : 0 };
}
