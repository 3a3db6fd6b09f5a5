// Parses the conditions on tag, numeric, geographic and vector fields, and query attributes.
import { Buffer } from "node:buffer";
import { limits } from "../../base/limits/limits.ts";
import type { TagField, VectorField } from "../definition.ts";
import { SearchError } from "../documents.ts";
import type { Match, QueryNode } from "../query.ts";
import { vectorOfBytes } from "../vectors/vector-values.ts";
import { type QueryTokens, syntaxError, type Token } from "./query-tokens.ts";
import { keywordOf, numberOf, shown, unsupported } from "./word-reader.ts";

const METERS = new Map([
  ["M", 1],
  ["KM", 1000],
  ["MI", 1609.34],
  ["FT", 0.3048],
]);
const TAG_PARTS = new Set<Token["kind"]>(["word", "quoted", "parameter", "end"]);
const ESCAPE = "In a tag, put a backslash before punctuation";
const LATITUDE_MAX = 85.05112878;
/** These trade accuracy for speed in Redis, and have no effect here. */
const VECTOR_TUNING = new Set(["EPSILON", "BATCH_SIZE", "HYBRID_POLICY", "SHARD_K_RATIO"]);

/** What `=>{...}` sets. */
export interface Attributes {
  weight?: number;
  slop?: number;
  isOrdered?: boolean;
  alias?: string;
  effort?: number;
}

/** Returns the error for an empty value in a field that does not index such values. */
export function emptyNotIndexed(): SearchError {
  return new SearchError(
    "Use `INDEXEMPTY` in field creation in order to index and query for empty strings",
  );
}

/** Reads the tags after `{`. The definition is undefined if the field is not a tag field. */
export function readTags(tokens: QueryTokens, field: number, definition?: TagField): QueryNode {
  const tags: { text: string; match: Match }[] = [];
  do {
    const first = tokens.next();
    let text = tokens.valueOf(first);
    tokens.countTerm();
    // Several words are one tag, with single spaces between them.
    while (first.match === "exact" && tokens.peek().kind !== "|" && tokens.peek().kind !== "}") {
      if (!TAG_PARTS.has(tokens.peek().kind)) throw syntaxError(tokens.peek(), undefined, ESCAPE);
      text += ` ${tokens.value()}`;
    }
    if (text === "" && first.match === "exact" && definition?.indexesEmpty === false) {
      throw emptyNotIndexed();
    }
    tags.push({ text, match: first.match });
  } while (tokens.accept("|"));
  tokens.expect("}");
  return { kind: "tags", field, tags };
}

/** An end of a numeric range. */
export interface Bound {
  readonly value: number;
  readonly isExcluded: boolean;
}

/** Returns the condition that a number is between two bounds. */
export function rangeNode(field: number, min: Bound, max: Bound): QueryNode {
  const [excludesMin, excludesMax] = [min.isExcluded, max.isExcluded];
  return { kind: "range", field, min: min.value, max: max.value, excludesMin, excludesMax };
}

/** Reads the number after a comparison operator. */
export function readComparison(tokens: QueryTokens, field: number, operator: string): QueryNode {
  const bound = { value: tokens.number(), isExcluded: operator.length === 1 };
  if (operator[0] === ">") return rangeNode(field, bound, { value: Infinity, isExcluded: false });
  if (operator[0] === "<") return rangeNode(field, { value: -Infinity, isExcluded: false }, bound);
  const child = rangeNode(field, bound, bound);
  return operator === "==" ? child : { kind: "not", child };
}

function readBound(tokens: QueryTokens): Bound {
  const isExcluded = tokens.accept("(");
  return { value: tokens.number(), isExcluded };
}

/** Reads a number, a numeric range or a circle after `[`. */
export function readRange(tokens: QueryTokens, field: number): QueryNode {
  const first = readBound(tokens);
  if (!first.isExcluded && tokens.accept("]")) return rangeNode(field, first, first);
  const second = readBound(tokens);
  if (tokens.accept("]")) return rangeNode(field, first, second);
  const node = geoNode(field, first.value, second.value, tokens.number(), tokens.value());
  tokens.expect("]");
  return node;
}

/** Returns the condition that a point is in a circle. */
export function geoNode(
  field: number,
  longitude: number,
  latitude: number,
  radius: number,
  unit: string,
): QueryNode {
  const factor = METERS.get(keywordOf(unit));
  if (factor === undefined) throw new SearchError("Invalid GeoFilter unit");
  if (Math.abs(longitude) > 180 || Math.abs(latitude) > LATITUDE_MAX) {
    throw new SearchError("Invalid GeoFilter lat/lon. The longitude comes first");
  }
  if (radius <= 0) throw new SearchError("Invalid GeoFilter radius");
  return { kind: "geo", field, longitude, latitude, meters: radius * factor };
}

/** Reads the parameter that holds a query vector. */
export function readVector(tokens: QueryTokens, field: VectorField): Float64Array {
  if (tokens.peek().kind !== "parameter") throw syntaxError(tokens.peek());
  const bytes = Buffer.from(tokens.value(), "latin1");
  const vector = vectorOfBytes(field, bytes);
  if (vector !== null) return new Float64Array(vector);
  const size = (field.dimensions * Number(/\d+/.exec(field.vectorType)![0])) / 8;
  const problem =
    size === bytes.length
      ? "query vector contains an invalid number"
      : `query vector blob size (${bytes.length}) does not match index's expected size ` +
        `(${size}). Pass the bytes of ${field.dimensions} ${field.vectorType} numbers`;
  throw new SearchError(`Error parsing vector similarity query: ${problem}`);
}

/** Reads the number of neighbors of `KNN`. */
export function readNeighborCount(tokens: QueryTokens): number {
  const token = tokens.peek();
  const k = tokens.number();
  if (!Number.isInteger(k) || k < 0) throw syntaxError(token);
  if (k <= limits.searchResultsMax) return k;
  throw new SearchError(`ERR KNN can return at most ${limits.searchResultsMax} documents`);
}

/** Reads the options of `KNN` up to `]`. */
export function readNeighborOptions(tokens: QueryTokens): Attributes {
  const options: Attributes = {};
  while (!tokens.accept("]")) {
    const token = tokens.expect("word");
    const [name, value] = [keywordOf(token.text), tokens.value()];
    if (name === "AS" || name === "YIELD_DISTANCE_AS") options.alias = value;
    else if (name === "EF_RUNTIME") setAttribute(options, token, value, true);
    else if (!VECTOR_TUNING.has(name)) {
      throw new SearchError(
        `Error parsing vector similarity parameters: Invalid option ${shown(name)}`,
      );
    }
  }
  return options;
}

/** Reads `=>{...}` if it follows. */
export function readAttributes(tokens: QueryTokens, isVector: boolean): Attributes | null {
  if (!tokens.accept("=>", "{")) return null;
  const attributes: Attributes = {};
  while (!tokens.accept("}")) {
    const name = tokens.expect("parameter");
    tokens.expect(":");
    setAttribute(attributes, name, tokens.value(), isVector);
    if (tokens.peek().kind !== "}") tokens.expect(";");
  }
  return attributes;
}

function setAttribute(into: Attributes, token: Token, value: string, isVector: boolean): void {
  const name = keywordOf(token.text);
  const number = numberOf(value);
  let isValid = true;
  if (name === "WEIGHT") {
    isValid = number >= 0 && Number.isFinite(number);
    into.weight = number;
  } else if (name === "SLOP") {
    isValid = number >= -1 && Number.isInteger(number);
    into.slop = number;
  } else if (name === "INORDER" || name === "PHONETIC") {
    isValid = /^(?:true|false|1|0)$/i.test(value);
    const isSet = /^(?:true|1)$/i.test(value);
    if (name === "INORDER") into.isOrdered = isSet;
    else if (isSet) throw unsupported("$phonetic");
  } else if (isVector && name === "EF_RUNTIME") {
    isValid = number >= 0 && Number.isInteger(number);
    into.effort = number;
  } else if (isVector && name === "YIELD_DISTANCE_AS") into.alias = value;
  else if (!isVector || !VECTOR_TUNING.has(name)) {
    throw new SearchError(`Invalid attribute ${shown(token.text)}`);
  }
  if (isValid) return;
  throw new SearchError(`Invalid value (${shown(value)}) for \`${shown(token.text)}\``);
}
