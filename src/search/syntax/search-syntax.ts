// Parses the arguments of `FT.SEARCH`.
import { limits } from "../../base/limits/limits.ts";
import type { Field, IndexDefinition } from "../definition.ts";
import { SearchError } from "../documents.ts";
import type { LoadedField, Order, Query, QueryNode, ShardQuery } from "../query.ts";
import { type Bound, geoNode, rangeNode } from "./field-conditions.ts";
import { type Markup, readHighlight, readSummarize, resolveMarkup } from "./markup-syntax.ts";
import { defaultQueryOptions, fieldNamed, loadedField, readQueryOption } from "./query-options.ts";
import { distanceAliases, parseQuery } from "./query-syntax.ts";
import {
  keywordOf,
  numberOf,
  requireBytes,
  shown,
  unsupported,
  WordReader,
} from "./word-reader.ts";

export interface SearchRequest {
  readonly shardQuery: ShardQuery;
  readonly hasContent: boolean;
  readonly withScores: boolean;
  readonly withSortKeys: boolean;
  /** The names of `RETURN` in their order, each of a loaded field or a distance. */
  readonly returned: readonly string[] | null;
  readonly markup: Markup | null;
}

const DEFAULT_LIMIT = 10;
const UNSUPPORTED = new Set(["EXPLAINSCORE", "EXPANDER", "PAYLOAD", "WITHPAYLOADS", "FORMAT"]);
/** `WITHCOUNT` and `WITHOUTCOUNT` have no effect, because the count is always exact. */
const FLAGS = [
  "NOCONTENT",
  "NOSTOPWORDS",
  "WITHSCORES",
  "WITHSORTKEYS",
  "INORDER",
  "WITHCOUNT",
  "WITHOUTCOUNT",
] as const;

class SearchOptions {
  readonly shared = defaultQueryOptions();
  readonly flags = new Set<(typeof FLAGS)[number]>();
  /** The conditions of `FILTER`, `GEOFILTER` and `INKEYS`. */
  readonly filters: QueryNode[] = [];
  fields: number[] | null = null;
  returned: string[] | null = null;
  sort: { name: string; isDescending: boolean } | null = null;
  tags: Markup["tags"] = null;
  summary: Markup["summary"] = null;
  slop = -1;
  offset = 0;
  limit = DEFAULT_LIMIT;
}

/** Parses the words from the text of the query on. */
export function parseSearch(words: readonly string[], definition: IndexDefinition): SearchRequest {
  const reader = new WordReader(words);
  const text = reader.next("FT.SEARCH");
  const options = new SearchOptions();
  while (!reader.isDone) {
    if (!readQueryOption(reader, options.shared)) readOption(reader, options, definition);
  }
  const { shared, flags, filters, fields, slop, offset, limit } = options;
  const parsed = parseQuery(text, definition, {
    ...shared,
    fields,
    slop,
    isOrdered: flags.has("INORDER"),
    keepsStopWords: flags.has("NOSTOPWORDS"),
  });
  const query: Query =
    filters.length === 0
      ? parsed
      : { ...parsed, filter: { kind: "and", children: [parsed.filter, ...filters] } };
  const aliases = distanceAliases(query);
  const order = orderOf(options, query, aliases, definition);
  const hasContent = !flags.has("NOCONTENT") && options.returned?.length !== 0;
  const withScores = flags.has("WITHSCORES");
  const returns = options.returned && readReturned(options.returned, aliases, definition);
  const shardQuery: ShardQuery = {
    query,
    order: limit === 0 && order.by === "score" ? { by: "key" } : order,
    count: limit === 0 ? 0 : offset + limit,
    offset: limit === 0 ? 0 : offset,
    scorer: limit > 0 && (withScores || order.by === "score") ? shared.scorer : null,
    loadsAll: hasContent && returns === null,
    load: hasContent ? (returns?.load ?? sortedField(order, definition)) : [],
    loadsArrays: shared.dialect >= 3,
  };
  const withSortKeys = flags.has("WITHSORTKEYS");
  const returned = returns?.names ?? null;
  const markup = resolveMarkup(options, shardQuery, definition);
  return { shardQuery, hasContent, withScores, withSortKeys, returned, markup };
}

function readOption(reader: WordReader, options: SearchOptions, definition: IndexDefinition): void {
  const word = reader.next("FT.SEARCH");
  const option = keywordOf(word);
  const flag = FLAGS.find((each) => each === option);
  if (flag !== undefined) options.flags.add(flag);
  else if (option === "RETURN") options.returned = reader.list(option);
  else if (option === "HIGHLIGHT") options.tags = readHighlight(reader);
  else if (option === "SUMMARIZE") options.summary = readSummarize(reader);
  else if (option === "SLOP") options.slop = reader.integer(option, -1);
  else if (option === "INKEYS") options.filters.push({ kind: "keys", keys: reader.list(option) });
  else if (option === "INFIELDS") {
    const fields = new Set(reader.list(option).map((name) => fieldNamed(definition, name)));
    const texts = [...fields].filter((field) => definition.fields[field]?.type === "TEXT");
    options.fields = fields.size === 0 ? null : texts;
  } else if (option === "FILTER") {
    const field = filteredField(reader.next(option), "NUMERIC", definition);
    const [min, max] = [boundOf(reader.next(option)), boundOf(reader.next(option))];
    options.filters.push(rangeNode(field, min, max));
  } else if (option === "GEOFILTER") {
    const field = filteredField(reader.next(option), "GEO", definition);
    const circle = [reader.number(option), reader.number(option), reader.number(option)] as const;
    options.filters.push(geoNode(field, ...circle, reader.next(option)));
  } else if (option === "SORTBY") {
    if (options.sort !== null) throw new SearchError("Multiple SORTBY steps are not allowed");
    const name = reader.next(option);
    options.sort = { name, isDescending: !reader.accept("ASC") && reader.accept("DESC") };
  } else if (option === "LIMIT") {
    options.offset = reader.integer(option);
    options.limit = reader.integer(option);
    if (options.offset + options.limit > limits.searchResultsMax) {
      throw new SearchError(`LIMIT exceeds maximum of ${limits.searchResultsMax}`);
    }
  } else if (UNSUPPORTED.has(option)) throw unsupported(option);
  else {
    const position = reader.position - 1;
    throw new SearchError(`Unknown argument \`${shown(word)}\` at position ${position} for <main>`);
  }
}

function filteredField(name: string, type: Field["type"], definition: IndexDefinition): number {
  const field = fieldNamed(definition, name);
  if (definition.fields[field]?.type === type) return field;
  throw new SearchError(
    field < 0 ? `Unknown Field '${shown(name)}'` : `Field '${shown(name)}' is not a ${type} field`,
  );
}

function boundOf(word: string): Bound {
  const isExcluded = word.startsWith("(");
  const value = numberOf(isExcluded ? word.slice(1) : word);
  if (Number.isNaN(value)) throw new SearchError(`Bad range: ${shown(word)}`);
  return { value, isExcluded };
}

function orderOf(
  { sort }: SearchOptions,
  query: Query,
  aliases: readonly string[],
  definition: IndexDefinition,
): Order {
  if (sort === null) {
    if (query.nearest === null) return { by: "score" };
    return { by: "distance", alias: aliases[0]!, isDescending: false };
  }
  const { isDescending } = sort;
  const name = sort.name.startsWith("@") ? sort.name.slice(1) : sort.name;
  if (aliases.includes(name)) return { by: "distance", alias: name, isDescending };
  const field = fieldNamed(definition, name);
  if (field < 0) throw new SearchError(`Property \`${shown(name)}\` not loaded nor in schema`);
  if (definition.fields[field]!.type === "VECTOR") throw unsupported("SORTBY of a VECTOR field");
  return { by: "field", field, isDescending };
}

/** Without `RETURN`, Redis also returns the sorted field under its name in the schema. */
function sortedField(order: Order, definition: IndexDefinition): LoadedField[] {
  if (order.by !== "field") return [];
  const { path, name } = definition.fields[order.field]!;
  return definition.on === "HASH" && path === name ? [] : [{ path, name }];
}

function readReturned(
  words: readonly string[],
  aliases: readonly string[],
  definition: IndexDefinition,
): { names: string[]; load: LoadedField[] } {
  requireBytes(words, limits.searchDefinitionBytesMax, "RETURN");
  const reader = new WordReader(words);
  const distances = new Set(aliases);
  const names = new Set<string>();
  const load: LoadedField[] = [];
  while (!reader.isDone) {
    const attribute = reader.next("RETURN");
    const name = reader.accept("AS") ? reader.next("RETURN") : attribute;
    if (names.has(name)) continue;
    names.add(name);
    if (distances.has(attribute)) {
      if (name !== attribute) throw unsupported("Renaming a distance in RETURN");
    } else {
      const field = loadedField(definition, attribute, name);
      if (field !== null) load.push(field);
    }
  }
  return { names: [...names], load };
}
