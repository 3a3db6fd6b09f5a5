// Parses the arguments of `FT.CREATE` and `FT.ALTER`.
import { limits } from "../../base/limits/limits.ts";
import type { Field, IndexDefinition, VectorField, VectorType } from "../definition.ts";
import { SearchError } from "../documents.ts";
import {
  keywordOf,
  languageOf,
  requireBytes,
  requireJsonPath,
  shown,
  unsupported,
  WordReader,
} from "./word-reader.ts";

/** These only save memory or time in Redis. */
const IGNORED = new Set(["MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS", "ASYNC"]);
const UNSUPPORTED = new Set([
  "FILTER",
  "LANGUAGE_FIELD",
  "SCORE_FIELD",
  "PAYLOAD_FIELD",
  "TEMPORARY",
  "SKIPINITIALSCAN",
]);
/** The options without a value that each type of field has, besides {@link COMMON_FLAGS}. */
const FLAGS = {
  TEXT: ["SORTABLE", "UNF", "NOSTEM", "WITHSUFFIXTRIE", "INDEXEMPTY"],
  TAG: ["SORTABLE", "UNF", "CASESENSITIVE", "WITHSUFFIXTRIE", "INDEXEMPTY"],
  NUMERIC: ["SORTABLE", "UNF"],
  GEO: ["SORTABLE", "UNF"],
  VECTOR: [],
} as const;
const COMMON_FLAGS = ["NOINDEX", "INDEXMISSING"] as const;
const VECTOR_TYPES: readonly VectorType[] = [
  "FLOAT32",
  "FLOAT64",
  "FLOAT16",
  "BFLOAT16",
  "INT8",
  "UINT8",
];
const TUNING = {
  FLAT: ["INITIAL_CAP", "BLOCK_SIZE"],
  HNSW: ["INITIAL_CAP", "BLOCK_SIZE", "M", "EF_CONSTRUCTION", "EF_RUNTIME", "EPSILON"],
};

/** Parses the words after the name of the index. */
export function parseDefinition(words: readonly string[]): IndexDefinition {
  requireSize(words);
  const reader = new WordReader(words);
  let on: IndexDefinition["on"] = "HASH";
  let prefixes: string[] = [];
  let stopWords: string[] | null = null;
  let score = 1;
  let language = "english";
  let isPlainText = false;
  let skipsInvalid = false;
  while (!reader.accept("SCHEMA")) {
    if (reader.isDone) throw new SearchError("No schema found");
    const word = reader.next("FT.CREATE");
    const option = keywordOf(word);
    if (option === "ON") on = oneOf(reader, option, ["HASH", "JSON"]);
    else if (option === "PREFIX") prefixes = reader.list(option);
    else if (option === "STOPWORDS") stopWords = reader.list(option);
    else if (option === "SCORE") score = reader.number(option, 0, 1);
    else if (option === "LANGUAGE") language = languageOf(reader.next(option));
    else if (option === "PLAINTEXT") isPlainText = true;
    else if (option === "SKIPINVALID") skipsInvalid = true;
    else if (option === "INDEXALL") oneOf(reader, option, ["ENABLE", "DISABLE"]);
    else if (UNSUPPORTED.has(option)) throw unsupported(option);
    else if (!IGNORED.has(option)) throw new SearchError(`Unknown argument \`${shown(word)}\``);
  }
  if (prefixes.length === 0) prefixes = [""];
  const options: Partial<IndexDefinition> = {
    ...(language !== "english" && { language }),
    ...(isPlainText && { isPlainText }),
    ...(skipsInvalid && { skipsInvalid }),
  };
  return addFields({ on, prefixes, stopWords, score, ...options, fields: [] }, reader);
}

/** Returns a definition that also has the fields in the words after `SCHEMA ADD`. */
export function withFields(definition: IndexDefinition, words: readonly string[]): IndexDefinition {
  const { prefixes, stopWords, fields } = definition;
  const names = fields.flatMap(({ path, name }) => (path === name ? [path] : [path, name]));
  requireSize([...prefixes, ...(stopWords ?? []), ...names, ...words]);
  return addFields(definition, new WordReader(words));
}

function requireSize(words: readonly string[]): void {
  requireBytes(words, limits.searchDefinitionBytesMax, "the index definition");
}

function oneOf<const Word extends string>(
  reader: WordReader,
  option: string,
  choices: readonly Word[],
): Word {
  const choice = choices.find((each) => reader.accept(each));
  if (choice !== undefined) return choice;
  throw new SearchError(`Bad arguments for ${option}: Expected one of ${choices.join(", ")}`);
}

function addFields(definition: IndexDefinition, reader: WordReader): IndexDefinition {
  if (reader.isDone) throw new SearchError("Fields arguments are missing");
  const fields = [...definition.fields];
  while (!reader.isDone) {
    const field = readField(reader, definition.on);
    if (fields.some(({ name }) => name === field.name)) {
      throw new SearchError(`Duplicate field in schema - ${shown(field.name)}`);
    }
    if (fields.push(field) > limits.searchFieldsMax) {
      throw new SearchError(`Schema is limited to ${limits.searchFieldsMax} fields`);
    }
  }
  return { ...definition, fields };
}

function readType(reader: WordReader, name: string): Field["type"] {
  if (reader.isDone) throw new SearchError(`Field \`${shown(name)}\` does not have a type`);
  if (reader.accept("GEOSHAPE")) throw unsupported("GEOSHAPE");
  const types = ["TEXT", "TAG", "NUMERIC", "GEO", "VECTOR"] as const;
  const type = types.find((each) => reader.accept(each));
  if (type === undefined) throw new SearchError(`Invalid field type for field \`${shown(name)}\``);
  return type;
}

function readField(reader: WordReader, on: IndexDefinition["on"]): Field {
  const path = reader.next("SCHEMA");
  const name = reader.accept("AS") ? reader.next("AS") : path;
  const type = readType(reader, name);
  if (on === "JSON") requireJsonPath(path);
  const vector = type === "VECTOR" ? readVectorOptions(reader) : null;
  const known = [...FLAGS[type], ...COMMON_FLAGS];
  const flags = new Set<(typeof known)[number]>();
  let weight = 1;
  let separator = on === "HASH" ? "," : "";
  // Any word that is not an option of this type starts the next field.
  for (;;) {
    const flag = known.find((each) => reader.accept(each));
    if (flag !== undefined) flags.add(flag);
    else if (type === "TEXT" && reader.accept("PHONETIC")) throw unsupported("PHONETIC");
    else if (type === "TEXT" && reader.accept("WEIGHT")) {
      weight = reader.number("WEIGHT", 0, Number.MAX_SAFE_INTEGER);
    } else if (type === "TAG" && reader.accept("SEPARATOR")) separator = readSeparator(reader);
    else break;
  }
  if (flags.has("NOINDEX") && flags.has("INDEXMISSING")) {
    throw new SearchError("Field cannot be defined with both `NOINDEX` and `INDEXMISSING`");
  }
  const base = {
    path,
    name,
    isSortable: flags.has("SORTABLE"),
    isUnnormalized: flags.has("UNF"),
    isIndexed: !flags.has("NOINDEX"),
    indexesMissing: flags.has("INDEXMISSING"),
  };
  if (vector !== null) return { ...base, type: "VECTOR", ...vector };
  if (type === "NUMERIC" || type === "GEO") return { ...base, type };
  const terms = {
    ...base,
    indexesEmpty: flags.has("INDEXEMPTY"),
    hasSuffixTrie: flags.has("WITHSUFFIXTRIE"),
  };
  return type === "TEXT"
    ? { ...terms, type, weight, isStemmed: !flags.has("NOSTEM") }
    : { ...terms, type: "TAG", separator, isCaseSensitive: flags.has("CASESENSITIVE") };
}

function readSeparator(reader: WordReader): string {
  const separator = reader.next("SEPARATOR");
  if (separator.length === 1) return separator;
  throw new SearchError(`Tag separator must be a single character. Got \`${shown(separator)}\``);
}

function readVectorOptions(
  outer: WordReader,
): Pick<VectorField, "vectorType" | "dimensions" | "metric" | "algorithm" | "tuning"> {
  if (outer.accept("SVS-VAMANA")) throw unsupported("SVS-VAMANA");
  const algorithm = oneOf(outer, "vector similarity algorithm", ["FLAT", "HNSW"]);
  const reader = new WordReader(outer.list("vector similarity number of parameters"));
  const tuning: Record<string, number> = {};
  let vectorType: VectorType | undefined;
  let dimensions: number | undefined;
  let metric: VectorField["metric"] | undefined;
  while (!reader.isDone) {
    const name = keywordOf(reader.next("VECTOR"));
    const option = `vector similarity ${algorithm} index \`${shown(name)}\``;
    if (name === "TYPE") vectorType = oneOf(reader, option, VECTOR_TYPES);
    else if (name === "DIM") dimensions = reader.integer(option, 1);
    else if (name === "DISTANCE_METRIC") metric = oneOf(reader, option, ["COSINE", "IP", "L2"]);
    else if (!TUNING[algorithm].includes(name)) {
      throw new SearchError(`Bad arguments for algorithm ${algorithm}: ${shown(name)}`);
    } else if (name === "EPSILON") tuning[name] = reader.number(option, 0, Number.MAX_VALUE);
    else tuning[name] = reader.integer(option);
  }
  if (vectorType === undefined || dimensions === undefined || metric === undefined) {
    const missing = vectorType ? (dimensions ? "DISTANCE_METRIC" : "DIM") : "TYPE";
    throw new SearchError(
      `Missing mandatory parameter: cannot create ${algorithm} index ` +
        `without specifying ${missing} argument. The number after ${algorithm} counts both ` +
        "names and values",
    );
  }
  if (dimensions > limits.searchDimensionsMax) {
    throw new SearchError(`ERR a vector can have at most ${limits.searchDimensionsMax} dimensions`);
  }
  return { vectorType, dimensions, metric, algorithm, tuning };
}
