// `db.index`: the library's handle for a search index.
import { codeOf, DbError } from "../../base/errors.ts";
import { type Reply, textOrBytes } from "../../resp/values.ts";
import { numberOf, pairsOf } from "../collections.ts";
import { type CommandSender, RetryPolicy } from "../link.ts";
import { type IndexedField, indexedFields, type SearchIndexOptions } from "./index-fields.ts";
import { DISTANCE, searchArguments, type SearchQuery } from "./search-query.ts";
import { limitArguments } from "../input/argument-limits.ts";
import { anything, aRecord, aString, checked } from "../input/checks.ts";
import { decodeJson } from "../input/json-text.ts";
import { checkOptions } from "../input/options.ts";

/** A found hash. As in `toObject`, values are text, but vectors and invalid UTF-8 remain bytes. */
export type FoundHash<T> = {
  [Name in keyof T]?: NonNullable<T[Name]> extends string
    ? T[Name]
    : NonNullable<T[Name]> extends string | number
      ? string
      : string | Uint8Array;
};

/** A document that matches a query. */
export interface SearchHit<Value> {
  /** The whole key, including its prefix. */
  readonly key: string;
  /** The document, at the instant at which it matched. */
  readonly value: Value;
  /** The BM25 relevance of the query's words. Higher is better. */
  readonly score: number;
  /** The distance from the vector of `near`, or null without `near`. */
  readonly distance: number | null;
}

/** One page of results. */
export interface SearchResult<Value> {
  /** The number of matches on all pages. */
  readonly total: number;
  /** The matches on this page. */
  readonly hits: SearchHit<Value>[];
}

/** A handle for a search index over documents of type `T`. Create it with `Database.index`. */
export class SearchIndex<T, Value = T> {
  /** The name of the index, as in the `FT.*` commands. */
  readonly name: string;
  readonly #link: CommandSender;
  readonly #on: "HASH" | "JSON";
  readonly #prefixes: readonly string[];
  readonly #fields: ReadonlyMap<string, IndexedField>;

  static {
    limitArguments("index", this.prototype, { create: 0, search: 1, drop: 0 });
  }

  /** @internal */
  constructor(link: CommandSender, name: string, options: SearchIndexOptions<T>) {
    checked("the name of an index", name, aString);
    checkOptions("db.index", options, { on: anything, prefix: anything, fields: aRecord });
    const { on, prefix, fields } = options;
    this.#prefixes = [prefix].flat();
    const hasPrefix =
      this.#prefixes.length > 0 && this.#prefixes.every((p) => typeof p === "string");
    if ((on !== "hash" && on !== "json") || !hasPrefix || !fields) {
      throw new DbError("BAD_CALL", 'db.index needs on ("hash" or "json"), prefix and fields');
    }
    this.name = name;
    this.#link = link;
    this.#on = on === "json" ? "JSON" : "HASH";
    this.#fields = indexedFields(fields, on === "json");
  }

  /**
   * Creates the index, and resolves with false if it already exists, so it can be called at every
   * start. Existing documents are indexed in the background, and searches wait for that.
   *
   * @throws DbError `BAD_CALL` if the index exists with a different definition.
   */
  async create(): Promise<boolean> {
    if (await this.#exists()) return false;
    const keys = ["ON", this.#on, "PREFIX", this.#prefixes.length, ...this.#prefixes];
    const schema = [...this.#fields.values()].flatMap(({ words }) => words);
    // A query drops stop words, so a condition with only such words would match every document.
    const command = ["FT.CREATE", this.name, ...keys, "STOPWORDS", 0, "SCHEMA", ...schema];
    try {
      await this.#link.call(command, RetryPolicy.idempotent, false);
      return true;
    } catch (error) {
      if (codeOf(error) === "ERR" && (await this.#exists())) return false;
      throw error;
    }
  }

  /**
   * Finds documents. The result reflects every write that was acknowledged before the call, and is
   * never partial. Each page is a separate query.
   *
   * @throws DbError `BAD_CALL` for an unknown field or option or a value of the wrong type, `ERR`
   *   if the index does not exist or a limit is exceeded, or `TRYAGAIN` if it is still being built.
   */
  async search(query: SearchQuery<T> = {}): Promise<SearchResult<Value>> {
    const command = ["FT.SEARCH", this.name, ...searchArguments(this.#fields, query)];
    const reply = await this.#link.call(command, RetryPolicy.idempotent, true);
    const [total, ...rows] = reply as [number, ...(Buffer | Buffer[])[]];
    const hits: SearchHit<Value>[] = [];
    for (let at = 0; at < rows.length; at += 3) {
      const [key, score, flat] = rows.slice(at, at + 3) as [Buffer, Buffer, Buffer[]];
      const fields = pairsOf(flat).map(([name, value]) => [String(name), value] as const);
      const distance = query.near === undefined ? null : new Map(fields).get(DISTANCE)!;
      hits.push({
        key: textOrBytes(key),
        value: this.#valueOf(fields.filter(([, value]) => value !== distance)),
        score: numberOf(String(score)),
        distance: distance === null ? null : numberOf(String(distance)),
      });
    }
    return { total, hits };
  }

  /** Drops the index but not its documents. Resolves with false if it did not exist. */
  async drop(): Promise<boolean> {
    try {
      await this.#link.call(["FT.DROPINDEX", this.name], RetryPolicy.ifNotRun, false);
      return true;
    } catch (error) {
      if (codeOf(error) === "ERR" && (await this.#stored()) === undefined) return false;
      throw error;
    }
  }

  #valueOf(fields: readonly (readonly [string, Buffer])[]): Value {
    if (this.#on === "JSON") return decodeJson(String(new Map(fields).get("$"))) as Value;
    const decoded = fields.map(([name, value]) => {
      return [name, this.#fields.get(name)?.type === "vector" ? value : textOrBytes(value)];
    });
    return Object.fromEntries(decoded) as Value;
  }

  /** Unlike `FT.INFO`, `KV.INDEXES` does not wait until the index is built. */
  async #stored(): Promise<Map<Reply, Reply> | undefined> {
    const all = await this.#link.call(["KV.INDEXES"], RetryPolicy.idempotent, false);
    return (all as Reply[][])
      .map((flat) => new Map(pairsOf(flat)))
      .find((index) => [index.get("name"), index.get("aliases")].flat().includes(this.name));
  }

  /** @throws DbError if the index exists with a different definition. */
  async #exists(): Promise<boolean> {
    const stored = await this.#stored();
    if (stored === undefined) return false;
    const attributes = [...this.#fields.values()].map(({ attribute }) => attribute);
    const parts: [string, unknown, unknown[]][] = [
      ["type of documents", [stored.get("on")], [this.#on]],
      ["prefixes", stored.get("prefixes"), [...this.#prefixes]],
      ["fields", stored.get("attributes"), attributes],
      ["stop words", stored.get("stopwords") ?? ["default"], []],
    ];
    const textOf = (list: unknown) => JSON.stringify((list as unknown[]).map(String).sort());
    const [part] = parts.find(([, found, wanted]) => textOf(found) !== textOf(wanted)) ?? [];
    if (part === undefined) return true;
    const problem = `the index "${this.name}" already exists, and differs in its ${part}`;
    throw new DbError("BAD_CALL", `${problem}. Drop it first, or use another name`);
  }
}
