// Generates a random index definition, and writes and queries for it. The vocabulary is small, so
// that queries have matches, and scores, sort keys and distances have ties.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Words } from "./draw.ts";

type FieldType = "TEXT" | "TAG" | "NUMERIC" | "GEO" | "VECTOR";

interface Field {
  readonly name: string;
  /** The member of a document, which may be the name of another field. */
  readonly path: string;
  readonly type: FieldType;
  readonly options: readonly string[];
}

const TYPES: readonly FieldType[] = ["TEXT", "TEXT", "TAG", "NUMERIC", "GEO", "VECTOR"];
const WORDS = "run runs running runner walk walked Walking talk stone stones tone apple".split(" ");
const TAGS = ["red", "Red", "green", "grey", "blue"];
const OPTIONS: Readonly<Record<FieldType, readonly string[]>> = {
  TEXT: ["NOSTEM", "WEIGHT 2.5", "INDEXMISSING", "SORTABLE"],
  TAG: ["CASESENSITIVE", "INDEXMISSING", "SORTABLE"],
  NUMERIC: ["INDEXMISSING", "SORTABLE"],
  GEO: [],
  VECTOR: [],
};

/** The commands for one index, whose name is also the prefix of its keys. */
export class SearchDraw {
  readonly name: string;
  /** The command that creates the index. */
  readonly definition: Words;
  readonly #random: SimRandom;
  readonly #isJson: boolean;
  readonly #dimensions: number;
  readonly #keyCount: number;
  readonly #fields: readonly Field[];

  constructor(random: SimRandom, name: string) {
    this.name = name;
    this.#random = random;
    this.#isJson = random.chance(0.5);
    this.#dimensions = random.pick([2, 3, 17, 65, 65]);
    this.#keyCount = random.between(5, 30);
    const types = [random.pick(TYPES.slice(0, 4)), ...this.#some(1, 5, () => random.pick(TYPES))];
    const shift = random.between(0, 1);
    this.#fields = types.map((type, at) => ({
      name: `f${at}`,
      path: `f${at + shift}`,
      type,
      options: this.#options(type),
    }));
    this.definition = this.#define();
  }

  #define(): Words {
    const schema = this.#fields.flatMap(({ name, path, type, options }) => [
      ...[this.#isJson ? `$.${path}` : path, "AS", name],
      type,
      ...options,
    ]);
    const on = this.#isJson ? "JSON" : "HASH";
    const options = this.#maybe(0.2, "STOPWORDS 0");
    return [
      "FT.CREATE",
      this.name,
      "ON",
      on,
      "PREFIX",
      "1",
      this.name,
      ...options,
      "SCHEMA",
      ...schema,
    ];
  }

  /** Returns writes for most of the keys. */
  fill(): Words[] {
    return this.#some(this.#keyCount, this.#keyCount, () => this.#store(this.#key()));
  }

  /** Returns a write. Errors such as a missing key are compared too. */
  write(): Words {
    const random = this.#random;
    const [key, field] = [this.#key(), random.pick(this.#fields)];
    const [path, value] = [`$.${field.path}`, this.#value(field)];
    const edits = this.#isJson
      ? [
          ["JSON.SET", key, path, JSON.stringify(value)],
          ["JSON.MERGE", key, "$", JSON.stringify({ [field.path]: value })],
          ["JSON.DEL", key, path],
          ["JSON.NUMINCRBY", key, path, "1"],
          ["JSON.STRAPPEND", key, path, '" stone"'],
        ]
      : [
          ["HSET", key, field.path, hashValueOf(value)],
          ["HSETNX", key, field.path, hashValueOf(value)],
          ["HDEL", key, field.path],
          ["HINCRBY", key, field.path, "1"],
          ["HPEXPIREAT", key, "1", "FIELDS", "1", field.path],
        ];
    if (random.chance(0.4)) return random.pick(edits);
    if (random.chance(0.6)) return this.#store(key);
    return random.pick([
      ["DEL", key, this.#key()],
      ["RENAME", key, this.#key()],
      ["COPY", key, this.#key(), "REPLACE"],
      ["PEXPIREAT", key, "1"],
      ["SET", key, "text"],
      ["MOVE", key, "3"],
    ]);
  }

  query(): Words {
    const random = this.#random;
    if (random.chance(0.08)) return ["FT.INFO", this.name];
    const vector = this.#fields.find(({ type }) => type === "VECTOR");
    const filter = random.chance(0.2) ? "*" : `(${this.#filter(2)})`;
    if (vector === undefined || random.chance(0.6)) {
      const dialect = ["DIALECT", `${random.between(filter.includes("ismissing") ? 2 : 1, 4)}`];
      const counted = this.#fields.filter(({ type }) => type === "TAG" || type === "NUMERIC");
      if (counted.length > 0 && random.chance(0.15)) {
        const fields = ["FIELDS", `${counted.length}`, ...counted.map(({ name }) => name)];
        const count = this.#maybe(0.5, "COUNT 2");
        return ["KV.FACETS", this.name, filter, ...fields, ...count, ...dialect];
      }
      if (random.chance(0.2))
        return ["FT.AGGREGATE", this.name, filter, ...this.#stages(), ...dialect];
      return ["FT.SEARCH", this.name, filter, ...this.#searchOptions([]), ...dialect];
    }
    const radius = random.pick([0.3, 1, 20, 200]);
    const text = random.chance(0.7)
      ? `${filter}=>[KNN ${random.between(1, 12)} @${vector.name} $probe AS far]`
      : `@${vector.name}:[VECTOR_RANGE ${radius} $probe]=>{$YIELD_DISTANCE_AS: far}`;
    const parameters = ["PARAMS", "2", "probe", hashValueOf(this.#vector())];
    parameters.push("DIALECT", `${random.between(2, 4)}`);
    return ["FT.SEARCH", this.name, text, ...this.#searchOptions(["far"]), ...parameters];
  }

  #some<T>(least: number, most: number, draw: () => T): T[] {
    return Array.from({ length: this.#random.between(least, most) }, draw);
  }

  #maybe(chance: number, words: string): string[] {
    return this.#random.chance(chance) ? words.split(" ") : [];
  }

  #options(type: FieldType): string[] {
    const random = this.#random;
    if (type !== "VECTOR") return OPTIONS[type].flatMap((option) => this.#maybe(0.3, option));
    const [algorithm, metric] = [
      random.pick(["FLAT", "HNSW"]),
      random.pick(["L2", "IP", "COSINE"]),
    ];
    const words = `${algorithm} 6 TYPE FLOAT32 DIM ${this.#dimensions} DISTANCE_METRIC ${metric}`;
    return words.split(" ");
  }

  #key(): string {
    return `${this.name}${this.#random.between(1, this.#keyCount)}`;
  }

  #vector(): number[] {
    const random = this.#random;
    const draw = random.chance(0.5) ? () => random.between(-1, 2) : () => random.fraction() - 0.3;
    return this.#some(this.#dimensions, this.#dimensions, draw);
  }

  #value({ type }: Field): string | number | number[] {
    const random = this.#random;
    if (random.chance(0.02)) return "invalid for some types";
    if (type === "VECTOR") return this.#vector();
    if (type === "NUMERIC") return random.between(-4, 12) / random.pick([1, 1, 10]);
    if (type === "GEO")
      return `${13 + random.between(0, 9) / 10},${52 + random.between(0, 9) / 10}`;
    if (type === "TAG") return this.#some(1, this.#isJson ? 1 : 3, () => random.pick(TAGS)).join();
    return this.#some(1, 8, () => (random.chance(0.1) ? "the" : random.pick(WORDS))).join(" ");
  }

  #store(key: string): Words {
    const values = this.#fields
      .filter((_, at) => at === 0 || this.#random.chance(0.85))
      .map((field) => [field.path, this.#value(field)] as const);
    if (this.#isJson) return ["JSON.SET", key, "$", JSON.stringify(Object.fromEntries(values))];
    return ["HSET", key, ...values.flatMap(([name, value]) => [name, hashValueOf(value)])];
  }

  #filter(depth: number): string {
    const random = this.#random;
    if (depth === 0 || random.chance(0.5)) return this.#condition();
    const [left, right] = [this.#filter(depth - 1), this.#filter(depth - 1)];
    return `(${left})${random.pick([" ", "|", "|", " -", " ~"])}(${right})`;
  }

  #condition(): string {
    const random = this.#random;
    const { name, type, options } = random.pick(this.#fields.filter((it) => it.type !== "VECTOR"));
    if (options.includes("INDEXMISSING") && random.chance(0.2)) return `ismissing(@${name})`;
    if (type === "GEO") return `@${name}:[13.4 52.5 ${random.between(5, 60)} km]`;
    if (type === "NUMERIC") {
      const least = random.pick(["-inf", "0", "(0", "0.5"]);
      return `@${name}:[${least} ${random.pick(["4", "(9", "+inf"])}]`;
    }
    if (type === "TAG")
      return `@${name}:{${this.#some(1, 2, () => random.pick([...TAGS, "gre*"])).join("|")}}`;
    const [word, other] = [random.pick(WORDS), random.pick(WORDS)];
    const [start, end] = [word.slice(0, 3), word.slice(-3)];
    const text = random.pick([
      word,
      word,
      `${start}*`,
      `*${end}`,
      `%${word}%`,
      `"${word} ${other}"`,
    ]);
    return random.chance(0.5) ? text : `@${name}:${text}`;
  }

  #scalars(): string[] {
    const fields = this.#fields.filter(({ type }) => type !== "VECTOR" && type !== "GEO");
    return fields.map(({ name }) => name);
  }

  #searchOptions(aliases: readonly string[]): string[] {
    const random = this.#random;
    const names = [...this.#scalars(), ...aliases];
    const returned = [...new Set(this.#some(1, 3, () => random.pick(names)))];
    return [
      ...this.#maybe(0.15, "NOCONTENT"),
      ...this.#maybe(0.15, "VERBATIM"),
      ...this.#maybe(0.5, "WITHSCORES"),
      ...this.#maybe(0.2, `SCORER ${random.pick(["BM25", "TFIDF", "DISMAX"])}`),
      ...this.#maybe(0.5, `RETURN ${returned.length} ${returned.join(" ")}`),
      ...this.#maybe(0.4, `SORTBY ${random.pick(names)} ${random.pick(["ASC", "DESC"])}`),
      ...this.#maybe(0.7, `LIMIT ${random.pick([0, 0, 1, 4])} ${random.pick([1, 3, 50])}`),
    ];
  }

  #stages(): string[] {
    const random = this.#random;
    const [first, second] = [random.pick(this.#scalars()), random.pick(this.#scalars())];
    const reducer = random.pick(["SUM", "AVG", "MAX", "TOLIST", "COUNT_DISTINCT", "FIRST_VALUE"]);
    const loaded = [...new Set([`@${first}`, `@${second}`, "@__key"])];
    const load = random.pick([[], ["*"], loaded, [`@${first}`, "AS", "other"]]);
    const reducers = this.#maybe(0.6, `REDUCE ${reducer} 1 @${second} AS value`).join(" ");
    return [
      ...(load[0] === "*" ? ["LOAD", "*"] : ["LOAD", `${load.length}`, ...load]),
      ...this.#maybe(0.2, `FILTER exists(@${second})`),
      ...this.#maybe(0.6, `GROUPBY 1 @${first} REDUCE COUNT 0 AS size ${reducers}`.trim()),
      ...this.#maybe(0.5, `SORTBY 2 @${first} ${random.pick(["ASC", "DESC"])}`),
      ...this.#maybe(0.4, `LIMIT ${random.between(0, 2)} ${random.between(1, 20)}`),
    ];
  }
}

function hashValueOf(value: string | number | readonly number[]): string {
  if (typeof value !== "object") return `${value}`;
  return Buffer.from(Float32Array.from(value).buffer).toString("latin1");
}
