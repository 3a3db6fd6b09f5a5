// The documents and queries of the search workload. All fields of a document follow from its
// version, so a reply shows which write it has seen, and whether it mixes several.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { VectorField } from "../../src/search/definition.ts";
import { parseDefinition } from "../../src/search/syntax/definition-syntax.ts";
import { marginOf, SketchProbe } from "../../src/search/vectors/sketches.ts";
import type { DocumentQuery, DocumentRead, Row } from "../checkers/search-results.ts";

export const INDEXED_PREFIX = "search:";
export const KEY_TYPES = ["HASH", "JSON", "STRING"] as const;
export type KeyType = (typeof KEY_TYPES)[number];

export interface SearchIndex {
  readonly name: string;
  readonly on: KeyType;
}

/** A command that reads documents, and how to interpret its reply. */
export interface Search {
  readonly words: readonly string[];
  readonly query: DocumentQuery;
  /** Returns a description instead if the fields of a row belong to no single version. */
  parse(reply: ReplyValue): Pick<DocumentRead, "total" | "rows"> | string;
}

const COLORS = ["red", "green", "blue", "black"];
const ANIMALS = ["zebra", "otter", "camel", "heron", "tiger"];
const PLACES = 53;
/** The fewest dimensions that have sketches. All but the first two are 0. */
const DIMENSIONS = 65;
const vectorType = (algorithm: string): string =>
  `VECTOR ${algorithm} 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC L2`;
const SKETCHED = parseDefinition(`SCHEMA v ${vectorType("HNSW")}`.split(" "))
  .fields[0] as VectorField;
/** More than a run has keys. */
const ALL_ROWS = 5_000;

export function typeOf(version: number): KeyType {
  return KEY_TYPES[version % KEY_TYPES.length]!;
}

/** Returns the first version of a type after `latest`. */
export function nextVersion(latest: number, type: KeyType): number {
  return typeOf(latest + 1) === type ? latest + 1 : nextVersion(latest + 1, type);
}

function fieldsOf(version: number): { version: number; color: string; text: string } {
  const text = `${ANIMALS[version % ANIMALS.length]} number${version}`;
  return { version, color: COLORS[version % COLORS.length]!, text };
}

function pointOf(x: number, y: number): [number, number, ...number[]] {
  return [x, y, ...new Array<number>(DIMENSIONS - 2).fill(0)];
}

function placeOf(version: number): [number, number, ...number[]] {
  return pointOf((version * 17) % PLACES, version % 7);
}

function bytesOf(vector: readonly number[]): string {
  return Buffer.from(Float32Array.from(vector).buffer).toString("latin1");
}

/** Returns a command that stores a version. It edits a key of the same type in place. */
export function writeCommand(key: string, version: number, random: SimRandom): string[] {
  const [fields, place] = [fieldsOf(version), placeOf(version)];
  if (typeOf(version) === "STRING") return ["SET", key, `${version}`];
  if (typeOf(version) === "HASH")
    return ["HSET", key, ...Object.entries(fields).flat().map(String), "place", bytesOf(place)];
  return [random.pick(["JSON.SET", "JSON.MERGE"]), key, "$", JSON.stringify({ ...fields, place })];
}

/** @param variant Indexes with different variants cannot share what they have built. */
export function createCommand({ name, on }: SearchIndex, variant: number): string[] {
  const field = (path: string, type: string): string =>
    on === "JSON" ? `$.${path} AS ${path} ${type}` : `${path} ${type}`;
  const schema = [
    field("version", variant % 2 === 0 ? "NUMERIC" : "NUMERIC SORTABLE"),
    field("color", "TAG"),
    field("text", `TEXT WEIGHT ${1 + variant}`),
    field("place", vectorType("FLAT")),
    `${on === "JSON" ? "$." : ""}place AS sketched ${vectorType("HNSW")}`,
  ];
  const command = `FT.CREATE ${name} ON ${on} PREFIX 1 ${INDEXED_PREFIX} SCHEMA`;
  return [command, ...schema].flatMap((part) => part.split(" "));
}

type Filter = readonly [text: string, passes: (version: number) => boolean];

const EVERYTHING: Filter = ["*", () => true];

function drawFilter(random: SimRandom, latest: number): Filter {
  const [color, animal] = [random.pick(COLORS), random.pick(ANIMALS)];
  const least = random.between(Math.max(0, latest - 60), latest);
  const hasColor = (version: number): boolean => fieldsOf(version).color === color;
  const hasAnimal = (version: number): boolean => fieldsOf(version).text.startsWith(animal);
  return random.pick<Filter>([
    EVERYTHING,
    EVERYTHING,
    EVERYTHING,
    [`@color:{${color}}`, hasColor],
    [`-@color:{${color}}`, (version) => !hasColor(version)],
    [`@version:[${least} +inf]`, (version) => version >= least],
    [animal, hasAnimal],
    [`@text:${animal.slice(0, 3)}*`, hasAnimal],
    [`(${animal})|(@color:{${color}})`, (version) => hasAnimal(version) || hasColor(version)],
  ]);
}

function matcher({ on }: SearchIndex, [, passes]: Filter): DocumentQuery["matches"] {
  return (key, version) =>
    key.startsWith(INDEXED_PREFIX) && typeOf(version) === on && passes(version);
}

/** Returns a search for all documents of an index. */
export function searchAll(index: SearchIndex): Search {
  return searchOf(index, EVERYTHING, "*", ["LIMIT", "0", `${ALL_ROWS}`], { limit: ALL_ROWS });
}

/** @param latest The highest version so far. */
export function drawSearch(random: SimRandom, index: SearchIndex, latest: number): Search {
  const filter = drawFilter(random, latest);
  const kinds = ["all", "all", "keys", "count", "info", "newest", "nearest", "rows", "facets"];
  const kind = random.pick(kinds);
  const dialect = ["DIALECT", `${random.between(kind === "nearest" ? 2 : 1, 4)}`];
  const returned = random.chance(0.5) ? [] : ["RETURN", "3", "version", "color", "text"];
  const some = random.between(1, 6);
  const search = (limit: number, options: string[], more = {}): Search =>
    searchOf(index, filter, filter[0], [...options, ...dialect, "LIMIT", "0", `${limit}`], {
      limit,
      ...more,
    });
  if (kind === "info") return countAll(index);
  if (kind === "rows") return aggregateOf(index, filter, dialect);
  if (kind === "facets") return facetsOf(index, filter, dialect);
  if (kind === "count") return search(0, []);
  if (kind === "keys") return search(ALL_ROWS, ["NOCONTENT"]);
  if (kind === "all") return search(ALL_ROWS, returned);
  if (kind === "newest")
    return search(some, [...returned, "SORTBY", "version", "DESC"], { rank: (at: number) => -at });
  const [x, y] = [random.between(0, PLACES), random.between(0, 7)];
  const rank = (version: number): number =>
    (placeOf(version)[0] - x) ** 2 + (placeOf(version)[1] - y) ** 2;
  const [field, vector] = [random.pick(["place", "sketched"]), Float64Array.from(pointOf(x, y))];
  const among = filter === EVERYTHING ? "*" : `(${filter[0]})`;
  const text = `${among}=>[KNN ${some} @${field} $at AS far]`;
  const options = ["PARAMS", "2", "at", bytesOf(pointOf(x, y)), "SORTBY", "far", ...dialect];
  const shape = { limit: some, rank, countsRows: true };
  const margin = field === "place" ? null : marginOf(SKETCHED, vector);
  if (margin === null) return searchOf(index, filter, text, options, shape);
  const probe = new SketchProbe(SKETCHED, vector, margin);
  const sketchRank = (version: number): number =>
    probe.rankOf(Float32Array.from(placeOf(version)), rank(version));
  return searchOf(index, filter, text, options, { ...shape, sketchRank });
}

function searchOf(
  index: SearchIndex,
  filter: Filter,
  text: string,
  options: readonly string[],
  shape: Omit<DocumentQuery, "text" | "matches">,
): Search {
  const words = ["FT.SEARCH", index.name, text, ...options];
  const query = { text: JSON.stringify(words), matches: matcher(index, filter), ...shape };
  const parse: Search["parse"] = (reply) => {
    const [count, ...items] = itemsOf(reply);
    const total = Number(textOf(count));
    if (options.includes("NOCONTENT"))
      return { total, rows: items.map((key) => ({ key: textOf(key), version: null })) };
    const rows: Row[] = [];
    for (let at = 0; at < items.length; at += 2) {
      const [key, fields] = [textOf(items[at]), returnedFields(items[at + 1])];
      const version = Number(fields["version"]);
      const expected = {
        ...fieldsOf(version),
        ...(shape.countsRows && { far: shape.rank!(version) }),
      };
      if (Object.entries(expected).some(([name, value]) => String(fields[name]) !== `${value}`))
        return `${key} has ${JSON.stringify(fields)}`;
      rows.push({ key, version });
    }
    return { total, rows };
  };
  return { words, query, parse };
}

/** Sorts all matches by a number, which must not depend on its form in the reply. */
function aggregateOf(index: SearchIndex, filter: Filter, dialect: readonly string[]): Search {
  const steps = `LOAD * LOAD 6 @__key AS key @version AS v SORTBY 2 @v DESC MAX ${ALL_ROWS}`;
  const words = ["FT.AGGREGATE", index.name, filter[0], ...steps.split(" "), ...dialect];
  const shape = { limit: ALL_ROWS, rank: (version: number) => -version };
  const parse: Search["parse"] = (reply) => {
    const [count, ...items] = itemsOf(reply);
    const all = items.map(returnedFields);
    const mixed = all.find(({ v, version }) => Number(v) !== Number(version));
    if (mixed !== undefined) return `a row has ${JSON.stringify(mixed)}`;
    const rows = all.map(({ key, v }) => ({ key: String(key), version: Number(v) }));
    return { total: Number(textOf(count)), rows };
  };
  const query = { text: JSON.stringify(words), matches: matcher(index, filter), ...shape };
  return { words, query, parse };
}

/** Counts the matches. Each has one color, so the counts of the colors add up to the total. */
function facetsOf(index: SearchIndex, filter: Filter, dialect: readonly string[]): Search {
  const words = ["KV.FACETS", index.name, filter[0], "FIELDS", "1", "color", ...dialect];
  const parse: Search["parse"] = (reply) => {
    const [count, lists] = itemsOf(reply);
    const counts = propertiesOf(itemsOf(lists)[0]);
    const total = Object.values(counts).reduce((sum, each) => sum + Number(each), 0);
    if (total === Number(textOf(count))) return { total, rows: [] };
    return `${textOf(count)} matches have ${JSON.stringify(counts)}`;
  };
  const query = { text: JSON.stringify(words), matches: matcher(index, filter), limit: 0 };
  return { words, query, parse };
}

/** Returns the values of a flat list of names and values. */
export function propertiesOf(reply: ReplyValue | undefined): Record<string, string> {
  const texts = itemsOf(reply).map(textOf);
  return Object.fromEntries(texts.flatMap((name, at) => (at % 2 ? [] : [[name, texts[at + 1]!]])));
}

function returnedFields(reply: ReplyValue | undefined): Record<string, unknown> {
  const fields: Record<string, unknown> = propertiesOf(reply);
  // From dialect 3 on, each value of a JSON document is in an array.
  for (const [name, text] of Object.entries(propertiesOf(reply))) {
    const isJson = name === "$" || (name !== "place" && text.startsWith("["));
    if (isJson) fields[name] = [JSON.parse(text)].flat()[0];
  }
  return { ...fields, ...(fields["$"] as object | undefined) };
}

function countAll(index: SearchIndex): Search {
  return {
    words: ["FT.INFO", index.name],
    query: { text: `FT.INFO ${index.name}`, matches: matcher(index, EVERYTHING), limit: 0 },
    parse: (reply) => ({ total: Number(propertiesOf(reply)["num_docs"]), rows: [] }),
  };
}

/** Returns an ordinary read of one key, whose result binds later searches, and vice versa. */
export function existenceOf(key: string): Search {
  return {
    words: ["EXISTS", key],
    query: { text: `EXISTS ${key}`, matches: (each) => each === key, limit: 1 },
    parse: (reply) =>
      textOf(reply) === "0" ? { total: 0, rows: [] } : { total: 1, rows: [{ key, version: null }] },
  };
}
