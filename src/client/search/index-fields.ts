// The definition of a search index in the library, and its translation into `FT.CREATE`.
import { DbError } from "../../base/errors.ts";
import type { Word } from "../../resp/values.ts";
import { pathOf } from "../json-commands.ts";
import { requireNoSurplus } from "../input/argument-limits.ts";
import {
  aBoolean,
  aName,
  aNonNegativeNumber,
  anything,
  aRecord,
  checked,
  integerFrom,
  oneOf,
} from "../input/checks.ts";
import { checkOptions, type OptionChecks } from "../input/options.ts";

/** The names that can be indexed in documents of type `T`. In JSON, `a.b` is a nested member. */
export type SearchFieldName<T> = (keyof T & string) | `${keyof T & string}.${string}`;

/** `text` matches words in any case and inflection, and `tag` a whole string or Boolean. */
export type SearchFieldType = "text" | "tag" | "number" | "vector";

/** A field of an index, with options. */
export interface SearchField {
  /** How the field is indexed. */
  readonly type: SearchFieldType;
  /** For `text`: the factor by which its words count in the score. Default: 1. */
  readonly weight?: number;
  /** For `text` and `tag`: keeps the value in the index, which makes sorting by it faster. */
  readonly sortable?: boolean;
  /** For `tag`: an ASCII character that divides a value into several tags. Default: none. */
  readonly separator?: string;
  /** For `vector`, where it is required: the number of its 32-bit floating-point elements. */
  readonly dimensions?: number;
  /** For `vector`: the distance. `ip` is 1 minus the inner product. Default: `cosine`. */
  readonly metric?: "cosine" | "ip" | "l2";
  /** For `vector`: searches a large index faster, but may miss some neighbors. Default: false. */
  readonly approximate?: boolean;
}

/** Describes which documents an index contains, and which of their fields it indexes. */
export interface SearchIndexOptions<T, On extends "hash" | "json" = "hash" | "json"> {
  /** Whether the documents are written with `db.hash` or with `db.json`. */
  readonly on: On;
  /** The literal prefix of the documents' keys, as in `db.prefix`, or several prefixes. */
  readonly prefix: string | readonly string[];
  /** The language whose inflections `text` fields match, such as `german`. Default: `english`. */
  readonly language?: string;
  /** The indexed fields. In JSON, each element of an array is indexed. */
  readonly fields: {
    readonly [Name in SearchFieldName<T>]?: Exclude<SearchFieldType, "vector"> | SearchField;
  };
}

/** A checked definition. */
export interface Definition {
  readonly on: "HASH" | "JSON";
  readonly prefixes: readonly string[];
  readonly language: string;
  readonly fields: ReadonlyMap<string, IndexedField>;
}

/** A checked field. */
export interface IndexedField {
  readonly type: SearchFieldType;
  /** Its arguments of `FT.CREATE`. */
  readonly words: readonly Word[];
  /** How the server describes a field that was created with these arguments. */
  readonly attribute: readonly string[];
}

const FIELD_CHECKS: OptionChecks<SearchField> = {
  type: anything,
  weight: aNonNegativeNumber,
  sortable: aBoolean,
  separator: aName,
  dimensions: integerFrom(1),
  metric: oneOf("cosine", "ip", "l2"),
  approximate: aBoolean,
};
const HNSW_DEFAULTS = ["M", 16, "ef_construction", 200];
/** A byte that UTF-8 never contains, so that no string is divided into tags. */
const NO_SEPARATOR = Buffer.from([0xff]);
/** `FT.CREATE` takes a hash field with such a name for an option of the field before it. */
const OPTION_NAME = new RegExp(
  "^(sortable|unf|nostem|noindex|indexempty|indexmissing|withsuffixtrie|casesensitive|" +
    "phonetic|weight|separator)$",
  "i",
);

/** @throws DbError `BAD_CALL` for an invalid or unknown option. */
export function definitionOf<T>(options: SearchIndexOptions<T>): Definition {
  const checks = { on: anything, prefix: anything, language: aName, fields: aRecord };
  checkOptions("db.index", options, checks);
  const { on, prefix, language = "english", fields } = options;
  const prefixes = [prefix].flat();
  const hasPrefix = prefixes.length > 0 && prefixes.every((each) => typeof each === "string");
  if ((on !== "hash" && on !== "json") || !hasPrefix || !fields) {
    throw new DbError("BAD_CALL", 'db.index needs on ("hash" or "json"), prefix and fields');
  }
  return {
    on: on === "json" ? "JSON" : "HASH",
    prefixes,
    language: language.toLowerCase(),
    fields: indexedFields(fields, on === "json"),
  };
}

/** Returns the fields by name, in an order that `FT.CREATE` accepts. */
function indexedFields(given: object, isJson: boolean): Map<string, IndexedField> {
  const all = Object.entries(given) as [string, string | SearchField][];
  const first = all.filter(([name]) => !isJson && OPTION_NAME.test(name));
  if (first.length > 1) {
    const names = first.map(([name]) => `"${name}"`).join(", ");
    throw new DbError("BAD_CALL", `an index of hashes can have only one of the fields ${names}`);
  }
  return new Map([...first, ...all].map(([name, field]) => [name, fieldOf(name, field, isJson)]));
}

function fieldOf(name: string, given: string | SearchField, isJson: boolean): IndexedField {
  const field = typeof given === "string" ? ({ type: given } as SearchField) : given;
  checked(`the field "${name}"`, field, aRecord);
  if (!/^\P{Cc}+$/u.test(name)) {
    throw new DbError("BAD_CALL", `${JSON.stringify(name)} is not a valid field name`);
  }
  const path = isJson ? pathOf(name.split(".")) : name;
  const { type, weight = 1, dimensions = 0, metric = "cosine" } = field;
  const allow = (...options: (keyof SearchField)[]): void =>
    checkOptions(
      `The ${type} field "${name}"`,
      field as object,
      Object.fromEntries(["type" as const, ...options].map((each) => [each, FIELD_CHECKS[each]])),
    );
  const result = (kind: string, words: Word[], shown = words): IndexedField => ({
    type,
    words: [path, "AS", name, kind, ...words],
    attribute: ["identifier", path, "attribute", name, "type", kind, ...shown].map(String),
  });
  const sorting = field.sortable === true ? ["SORTABLE", "UNF"] : [];
  if (type === "text") {
    allow("weight", "sortable");
    return result("TEXT", ["WEIGHT", weight, ...sorting]);
  }
  if (type === "tag") {
    allow("separator", "sortable");
    const separator = field.separator ?? NO_SEPARATOR;
    return result("TAG", ["SEPARATOR", separator, "CASESENSITIVE", ...sorting, "INDEXEMPTY"]);
  }
  if (type === "number") {
    allow();
    return result("NUMERIC", []);
  }
  if (type !== "vector" || !(dimensions > 0)) {
    const types = "text, tag, number, or vector with dimensions";
    throw new DbError("BAD_CALL", `the type of the field "${name}" must be ${types}`);
  }
  allow("dimensions", "metric", "approximate");
  const [algorithm, distance] = [field.approximate ? "HNSW" : "FLAT", metric.toUpperCase()];
  const shown = ["data_type", "FLOAT32", "dim", dimensions, "distance_metric", distance];
  return result(
    "VECTOR",
    [algorithm, 6, "TYPE", "FLOAT32", "DIM", dimensions, "DISTANCE_METRIC", distance],
    ["algorithm", algorithm, ...shown, ...(field.approximate ? HNSW_DEFAULTS : [])],
  );
}

/**
 * Encodes a vector for a hash field, as little-endian 32-bit floating-point numbers. A JSON
 * document holds the array or typed array itself.
 *
 * @throws DbError `BAD_CALL` unless all elements are finite numbers.
 */
export function vectorBytes(vector: ArrayLike<number>): Uint8Array {
  requireNoSurplus("vectorBytes", 1, ...arguments);
  const numbers = Array.from(vector ?? []);
  const isValid = (each: number) => typeof each === "number" && Number.isFinite(Math.fround(each));
  if (numbers.length === 0 || !numbers.every(isValid)) {
    throw new DbError("BAD_CALL", "a vector must be an array of finite numbers");
  }
  const bytes = Buffer.alloc(numbers.length * 4);
  for (const [at, number] of numbers.entries()) bytes.writeFloatLE(number, at * 4);
  return bytes;
}
