// Parses the arguments of `KV.FACETS`.
import type { IndexDefinition } from "../definition.ts";
import { SearchError } from "../documents.ts";
import type { ShardQuery } from "../query.ts";
import { defaultQueryOptions, fieldNamed, readQueryOption } from "./query-options.ts";
import { parseQuery } from "./query-syntax.ts";
import { shown, unsupported, WordReader } from "./word-reader.ts";

const DEFAULT_COUNT = 100;

/** Parses the words from the query text on. `count` is the number of values for each field. */
export function parseFacets(
  words: readonly string[],
  definition: IndexDefinition,
): { shardQuery: ShardQuery; count: number } {
  const reader = new WordReader(words);
  const text = reader.next("KV.FACETS");
  const options = defaultQueryOptions();
  const names: string[] = [];
  let count = DEFAULT_COUNT;
  while (!reader.isDone) {
    if (reader.accept("FIELDS")) names.push(...reader.list("FIELDS"));
    else if (reader.accept("COUNT")) count = reader.integer("COUNT");
    else if (!readQueryOption(reader, options)) {
      throw unsupported(`the argument '${reader.next("KV.FACETS")}' of KV.FACETS`);
    }
  }
  const fields = names.map((name) => {
    const at = fieldNamed(definition, name);
    const field = definition.fields[at];
    if (field?.isIndexed && (field.type === "TAG" || field.type === "NUMERIC")) return at;
    throw new SearchError(`ERR '${shown(name)}' is not an indexed TAG or NUMERIC field`);
  });
  if (fields.length === 0 || new Set(fields).size < fields.length) {
    throw new SearchError("ERR FIELDS must name at least one field, and each only once");
  }
  const query = parseQuery(text, definition, options);
  if (query.nearest !== null) throw unsupported("KNN in KV.FACETS");
  const noHits = { count: 0, scorer: null, loadsAll: false, load: [], loadsArrays: false };
  const facets = { fields, areWhole: false };
  return { shardQuery: { ...noHits, query, order: { by: "key" }, facets }, count };
}
