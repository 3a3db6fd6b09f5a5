// Fetches one page of results, with its facets and excerpts.
import { type Word, textOrBytes } from "../../resp/values.ts";
import { numberOf, pairsOf } from "../collections.ts";
import { decodeJson } from "../input/json-text.ts";
import { pathOf } from "../json-commands.ts";
import { type DatabaseLink, RetryPolicy } from "../link.ts";
import { randomToken } from "../transactions/commit.ts";
import { excerptOf } from "./excerpts.ts";
import type { Definition } from "./index-fields.ts";
import type { SearchHit, SearchResult } from "./search-index.ts";
import { DISTANCE, type QueryPlan } from "./search-query.ts";

/** The constant of reciprocal rank fusion (Cormack, Clarke and Buettcher, SIGIR 2009). */
const FUSION_K = 60;

type Result = SearchResult<unknown, string, string>;
type Hits = Pick<Result, "total" | "hits">;
/** A hit, whose key is bytes if it is not valid UTF-8. */
type Hit = SearchHit<unknown, string>;

export class SearchPage {
  readonly #link: DatabaseLink;
  readonly #name: string;
  readonly #definition: Definition;
  readonly #plan: QueryPlan;
  /** It surrounds each match. No document contains it, because it is random. */
  readonly #tag: string;

  constructor(link: DatabaseLink, name: string, definition: Definition, plan: QueryPlan) {
    this.#link = link;
    this.#name = name;
    this.#definition = definition;
    this.#plan = plan;
    this.#tag = `<${randomToken(link.random)}>`;
  }

  async fetch(): Promise<Result> {
    const { isHybrid, matches, nearest, order, offset, limit } = this.#plan;
    const [page, facets] = await Promise.all([
      isHybrid ? this.#fuse() : this.#load(matches + nearest, [...order, "LIMIT", offset, limit]),
      this.#countFacets(),
    ]);
    return { ...page, facets };
  }

  /** Both rankings have the same length on every page, so the pages neither overlap nor skip. */
  async #fuse(): Promise<Hits> {
    const { matches, words, nearest, neighbors, offset, limit } = this.#plan;
    const options = ["WITHSCORES", "RETURN", 1, DISTANCE, "LIMIT", 0, neighbors];
    const rank = (text: string) => this.#search(text, options, () => ({}));
    const rankings = await Promise.all([rank(`${matches} ${words}`), rank(matches + nearest)]);
    const fused = new Map<string, Hit>();
    const idOf = ({ key }: Hit): string => Buffer.from(key).toString("latin1");
    for (const [at, hit] of rankings.flatMap(({ hits }) => Array.from(hits.entries()))) {
      const score = (fused.get(idOf(hit))?.score ?? 0) + 1 / (FUSION_K + at + 1);
      fused.set(idOf(hit), { ...hit, score });
    }
    const page = [...fused.values()]
      .sort((left, right) => right.score - left.score || (idOf(left) < idOf(right) ? -1 : 1))
      .slice(offset, offset + limit);
    if (page.length === 0) return { total: fused.size, hits: [] };
    // The conditions apply again, because a document may have changed in the meantime.
    const keys = ["INKEYS", page.length, ...page.map(({ key }) => key), "LIMIT", 0, page.length];
    const found = await this.#load(`${matches} ~${words}`, keys);
    const loaded = new Map(found.hits.map((hit) => [idOf(hit), hit]));
    const hits = page.flatMap((hit) => {
      const own = loaded.get(idOf(hit));
      return own === undefined ? [] : [{ ...own, score: hit.score, distance: hit.distance }];
    });
    return { total: fused.size, hits };
  }

  #load(text: string, options: readonly Word[]): Promise<Hits> {
    const { select, highlight } = this.#plan;
    const isJson = this.#definition.on === "JSON";
    const all = ["WITHSCORES", ...options];
    if (select !== undefined || (isJson && highlight.length > 0)) {
      const values = isJson ? (select?.map((name) => pathOf([name])) ?? ["$"]) : select!;
      const names = [DISTANCE, ...values, ...highlight].flatMap((name) => [name, "AS", name]);
      all.push("RETURN", names.length, ...names);
    }
    if (highlight.length > 0)
      all.push("HIGHLIGHT", "FIELDS", highlight.length, ...highlight, "TAGS", this.#tag, this.#tag);
    return this.#search(text, all, (fields) => ({
      value: isJson ? this.#documentOf(fields) : this.#hashOf(fields),
      excerpts: Object.fromEntries(highlight.map((name) => [name, this.#excerptOf(fields, name)])),
    }));
  }

  async #search(
    text: string,
    options: readonly Word[],
    contentOf: (fields: Map<string, Buffer>) => Partial<Hit>,
  ): Promise<Hits> {
    const reply = await this.#call("FT.SEARCH", text, options);
    const [total, ...rows] = reply as [number, ...(Buffer | Buffer[])[]];
    const hits: Hit[] = [];
    for (let at = 0; at < rows.length; at += 3) {
      const [key, score, flat] = rows.slice(at, at + 3) as [Buffer, Buffer, Buffer[]];
      const fields = new Map(pairsOf(flat).map(([name, value]) => [String(name), value]));
      const distance = this.#plan.nearest === "" ? undefined : fields.get(DISTANCE);
      if (distance !== undefined) fields.delete(DISTANCE);
      hits.push({
        key: textOrBytes(key),
        score: numberOf(String(score)),
        distance: distance === undefined ? null : numberOf(String(distance)),
        ...contentOf(fields),
      } as Hit);
    }
    return { total, hits };
  }

  #documentOf(fields: ReadonlyMap<string, Buffer>): unknown {
    const { select } = this.#plan;
    const valuesAt = (path: string): unknown[] =>
      decodeJson(String(fields.get(path) ?? "[]")) as unknown[];
    if (select === undefined) return valuesAt("$")[0];
    return Object.fromEntries(
      select.flatMap((name) => valuesAt(pathOf([name])).map((value) => [name, value])),
    );
  }

  #hashOf(fields: ReadonlyMap<string, Buffer>): unknown {
    const { select, highlight } = this.#plan;
    const selected = [...fields].filter(([name]) => select?.includes(name) ?? true);
    const decoded = selected.map(([name, given]) => {
      const value = highlight.includes(name)
        ? Buffer.from(given.toString("latin1").replaceAll(this.#tag, ""), "latin1")
        : given;
      const isVector = this.#definition.fields.get(name)?.type === "vector";
      return [name, isVector ? value : textOrBytes(value)];
    });
    return Object.fromEntries(decoded);
  }

  #excerptOf(fields: ReadonlyMap<string, Buffer>, name: string): Hit["excerpts"][string] {
    const stored = String(fields.get(name) ?? "");
    const isJson = this.#definition.on === "JSON" && stored !== "";
    const values = isJson ? (decodeJson(stored) as unknown[]).flat() : [stored];
    const marked = values.filter((value) => typeof value === "string").join(" ");
    return excerptOf(marked.split(this.#tag), this.#plan.excerptLength);
  }

  async #countFacets(): Promise<Result["facets"]> {
    const { matches, facets, facetLimit } = this.#plan;
    if (facets.length === 0) return {};
    const options = ["FIELDS", facets.length, ...facets, "COUNT", facetLimit];
    const [, lists] = (await this.#call("KV.FACETS", matches, options)) as [number, Buffer[][]];
    const countsOf = (flat: Buffer[]) =>
      pairsOf(flat).map(([value, count]) => ({ value: textOrBytes(value), count: Number(count) }));
    return Object.fromEntries(facets.map((name, at) => [name, countsOf(lists[at]!)]));
  }

  /** Unlike dialect 2, dialect 3 keeps the types of JSON values. */
  #call(command: string, text: string, options: readonly Word[]): Promise<unknown> {
    const { params } = this.#plan;
    const words = [...options, "DIALECT", 3, "PARAMS", params.length, ...params];
    return this.#link.call([command, this.#name, text, ...words], RetryPolicy.idempotent, true);
  }
}
