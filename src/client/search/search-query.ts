// Translates a query of the library into the arguments of `FT.SEARCH`. Every value is sent as a
// parameter, so only the names of the index's own fields become part of the query's text.
import { DbError } from "../../base/errors.ts";
import type { Word } from "../../resp/values.ts";
import { type IndexedField, type SearchFieldName, vectorBytes } from "./index-fields.ts";
import {
  aBoolean,
  aCount,
  aName,
  aNumber,
  anything,
  aRecord,
  aString,
  isRecord,
} from "../input/checks.ts";
import { checkOptions, type OptionChecks } from "../input/options.ts";

/** A range of a `number` field. Both ends are included, and either can be omitted. */
export interface SearchRange {
  /** The lowest value. */
  readonly min?: number;
  /** The highest value. */
  readonly max?: number;
}

/** What a field with values of type `Value` can be compared with. */
export type SearchCondition<Value> = unknown extends Value
  ? string | number | boolean | SearchRange
  : Value extends readonly (infer One)[]
    ? SearchCondition<One>
    : Value extends number
      ? number | SearchRange
      : Extract<Value, string | boolean>;

/** Conditions by field. An array matches if any element does. `undefined` is rejected. */
export type SearchFilter<T> = {
  readonly [Name in SearchFieldName<T>]?:
    | SearchCondition<Name extends keyof T ? T[Name] : unknown>
    | readonly SearchCondition<Name extends keyof T ? T[Name] : unknown>[];
};

/** A search for the nearest vectors among the documents that match the rest of the query. */
export interface SearchNeighbors<T> {
  /** A `vector` field. */
  readonly field: SearchFieldName<T>;
  /** The vector to compare with. */
  readonly vector: ArrayLike<number>;
  /** The number of neighbors, which also bounds `total`. Default: `offset + limit`. */
  readonly count?: number;
}

/** A query. A document must match all of its parts. No value is ever read as query syntax. */
export interface SearchQuery<T> {
  /** Words that must all occur in `text` fields. A string without words matches nothing. */
  readonly text?: string | undefined;
  /** Whether one word of `text` is enough. Default: false. */
  readonly anyWord?: boolean;
  /** Conditions that must all hold. */
  readonly where?: SearchFilter<T>;
  /** Conditions of which none may hold. */
  readonly whereNot?: SearchFilter<T>;
  /** Finds the nearest vectors. */
  readonly near?: SearchNeighbors<T>;
  /** The field to sort by. By default, the nearest or most relevant come first. Keys break ties. */
  readonly sortBy?: SearchFieldName<T>;
  /** Reverses the order of `sortBy`. Default: false. */
  readonly descending?: boolean;
  /** The number of hits to skip. Default: 0. */
  readonly offset?: number;
  /** The most hits to return. Default: 10. With `offset`, it can be at most 10,000. */
  readonly limit?: number;
}

/** The name under which the reply has a hit's distance. */
export const DISTANCE = "__kvorum_distance";
const NOTHING = "(-*)";
/** A word as the index finds it in a document, where a backslash keeps the next character. */
const WORD = /(?:[\w\u0080-\uffff]|\\[^])+/g;
/** What the index removes from a tag. The lookbehind keeps the time linear. */
const OUTER_SPACE = /^[\t-\r ]+|(?<![\t-\r ])[\t-\r ]+$/g;

const QUERY_CHECKS: OptionChecks<SearchQuery<unknown>> = {
  text: aString,
  anyWord: aBoolean,
  where: aRecord,
  whereNot: aRecord,
  near: aRecord,
  sortBy: aName,
  descending: aBoolean,
  offset: aCount,
  limit: aCount,
};

/** Returns the arguments of `FT.SEARCH` after the name of the index. */
export function searchArguments<T>(
  fields: ReadonlyMap<string, IndexedField>,
  query: SearchQuery<T>,
): Word[] {
  checkOptions("index.search", query, QUERY_CHECKS);
  const { text, where = {}, whereNot = {}, near, sortBy, offset = 0, limit = 10 } = query;
  if (query.descending && sortBy === undefined)
    throw new DbError("BAD_CALL", "descending needs sortBy, the field to sort by");
  const writer = new QueryWriter(fields);
  const clauses = [
    ...(text === undefined ? [] : [writer.words("text", text, query.anyWord ? "|" : " ")]),
    ...writer.conditions(where),
    ...writer.conditions(whereNot).map((clause) => `(-${clause})`),
  ];
  let nearest = "";
  if (near !== undefined) {
    checkOptions("near", near, { field: aName, vector: anything, count: aCount });
    if (sortBy !== undefined && near.count === undefined) {
      throw new DbError("BAD_CALL", "sortBy needs near.count, the number of neighbors to sort");
    }
    const [field, vector] = [writer.field(near.field), writer.value(vectorBytes(near.vector))];
    const count = writer.number("count", near.count ?? offset + limit);
    nearest = `=>[KNN ${count} ${field} ${vector} AS ${DISTANCE}]`;
  }
  const order = sortBy === undefined ? [] : ["SORTBY", `@${sortBy}`];
  if (sortBy !== undefined && query.descending) order.push("DESC");
  const params = ["PARAMS", writer.params.length, ...writer.params];
  const options = [...order, "WITHSCORES", "LIMIT", offset, limit, "DIALECT", 2, ...params];
  return [`(${clauses.join(" ") || "*"})${nearest}`, ...options];
}

/** Writes clauses, each in parentheses, and collects their parameters. */
class QueryWriter {
  readonly params: Word[] = [];
  readonly #fields: ReadonlyMap<string, IndexedField>;

  constructor(fields: ReadonlyMap<string, IndexedField>) {
    this.#fields = fields;
  }

  value(value: Word): string {
    const name = `p${this.params.length / 2}`;
    this.params.push(name, value);
    return `$${name}`;
  }

  number(name: string, value: unknown): string {
    if (typeof value === "bigint") return this.value(value);
    if (typeof value !== "number" || Number.isNaN(value)) throw mustBe(name, "a number");
    return this.value(String(value).replace("Infinity", "inf"));
  }

  field(name: string): string {
    if (!this.#fields.has(name)) throw mustBe(name, "a field of the index");
    return `@${name.replaceAll(/[^\w\u0080-\uffff]/g, "\\$&")}`;
  }

  words(name: string, text: unknown, operator: string, scope = ""): string {
    if (typeof text !== "string") throw mustBe(name, "a string");
    const words = new Set(text.match(WORD)?.map((word) => word.replaceAll(/\\([^])/g, "$1")));
    if (words.size === 0) return NOTHING;
    return `(${scope}(${Array.from(words, (word) => this.value(word)).join(operator)}))`;
  }

  conditions(filter: object): string[] {
    return Object.entries(filter).map(([name, given]) => {
      const field = this.field(name);
      const choices = Array.from([given].flat(), (each) => this.#condition(name, field, each));
      return choices.length === 0 ? NOTHING : `(${choices.join("|")})`;
    });
  }

  #condition(name: string, field: string, value: unknown): string {
    const { type } = this.#fields.get(name)!;
    if (type === "vector") throw mustBe(name, "searched with near");
    if (type === "text") return this.words(name, value, " ", `${field}:`);
    if (type === "tag") {
      if (!["string", "number", "bigint", "boolean"].includes(typeof value))
        throw mustBe(name, "a string");
      return `(${field}:{${this.value(String(value).replaceAll(OUTER_SPACE, ""))}})`;
    }
    const numbers = (...all: unknown[]) => all.map((each) => this.number(name, each)).join(" ");
    const isRange = isRecord(value);
    if (!isRange) return `(${field}:[${numbers(value, value)}])`;
    checkOptions(`The range of "${name}"`, value as SearchRange, { min: aNumber, max: aNumber });
    const { min = -Infinity, max = Infinity } = value as SearchRange;
    return `(${field}:[${numbers(min, max)}])`;
  }
}

function mustBe(name: string, what: string): DbError {
  return new DbError("BAD_CALL", `${JSON.stringify(name)} must be ${what}`);
}
