// The options that `FT.SEARCH` and `FT.AGGREGATE` share, and the resolution of loaded attributes.
import type { IndexDefinition } from "../definition.ts";
import { SearchError } from "../documents.ts";
import type { LoadedField, Scorer } from "../query.ts";
import {
  keywordOf,
  languageOf,
  requireJsonPath,
  shown,
  unsupported,
  type WordReader,
} from "./word-reader.ts";

const SCORERS: readonly Scorer[] = [
  "BM25STD",
  "BM25",
  "TFIDF",
  "TFIDF.DOCNORM",
  "DISMAX",
  "DOCSCORE",
];

/** They can be passed to `parseQuery`. */
export interface QueryOptions {
  dialect: number;
  params: Map<string, string>;
  isVerbatim: boolean;
  scorer: Scorer;
  language?: string;
}

/** Returns the options of a command that gives none. */
export function defaultQueryOptions(): QueryOptions {
  return { dialect: 1, params: new Map(), isVerbatim: false, scorer: "BM25STD" };
}

/** Reads one shared option into `options`. Returns false if the next word is not such an option. */
export function readQueryOption(reader: WordReader, options: QueryOptions): boolean {
  if (reader.accept("VERBATIM")) options.isVerbatim = true;
  else if (reader.accept("PARAMS")) readParams(reader.list("PARAMS"), options.params);
  else if (reader.accept("DIALECT")) options.dialect = dialectOf(reader.next("DIALECT"));
  else if (reader.accept("SCORER")) options.scorer = scorerOf(reader.next("SCORER"));
  else if (reader.accept("LANGUAGE")) options.language = languageOf(reader.next("LANGUAGE"));
  // In Redis, a timeout asks for a partial result, which is never returned here.
  else if (reader.accept("TIMEOUT")) reader.integer("TIMEOUT");
  else return false;
  return true;
}

function readParams(words: readonly string[], params: Map<string, string>): void {
  if (params.size > 0) {
    throw new SearchError("Multiple PARAMS are not allowed. Parameters can be defined only once");
  }
  if (words.length % 2 === 1) {
    throw new SearchError("Parameters must be specified in PARAM VALUE pairs");
  }
  for (let at = 0; at < words.length; at += 2) {
    const name = words[at]!;
    if (params.has(name)) throw new SearchError(`Duplicate parameter \`${shown(name)}\``);
    params.set(name, words[at + 1]!);
  }
}

function dialectOf(word: string): number {
  if (/^[1-4]$/.test(word)) return Number(word);
  throw new SearchError("DIALECT requires a non negative integer >=1 and <= 4");
}

function scorerOf(word: string): Scorer {
  const name = keywordOf(word);
  const scorer = SCORERS.find((each) => each === name);
  if (scorer === undefined) throw unsupported(`SCORER ${word}`);
  return scorer;
}

/** Returns the position of the field with a name, or -1. */
export function fieldNamed(definition: IndexDefinition, name: string): number {
  return definition.fields.findIndex((field) => field.name === name);
}

/**
 * Resolves an attribute of `RETURN` or `LOAD`, which is a name in the schema, a hash field or a
 * JSONPath. The caller removes a leading `@`. Returns null if no document can have the attribute.
 */
export function loadedField(
  definition: IndexDefinition,
  attribute: string,
  name: string = attribute,
): LoadedField | null {
  const field = definition.fields[fieldNamed(definition, attribute)];
  if (field !== undefined) return { path: field.path, name };
  if (definition.on === "JSON") {
    if (!attribute.startsWith("$")) return null;
    requireJsonPath(attribute);
  }
  return { path: attribute, name };
}
