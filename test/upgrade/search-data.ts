// The search indexes that exist from release 0.6.0 on. Only their definitions are stored, so the
// replies to queries show whether a later release rebuilds the same indexes from them.
import { show } from "../support/reply.ts";
import type { Argument, RespConnection } from "../support/resp-connection.ts";
import { call, type DataPart } from "./features.ts";

/** The first feature level with search. */
export const SEARCH_LEVEL = 15;
const TITLES = ["Running databases", "The runner's café", "A database of birds", "Zoë runs"];
const TAGS = ["sale", "New", "t-shirt"];
const VECTOR = "VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC";

function vectorBytes(...vector: number[]): Buffer {
  return Buffer.from(Float32Array.from(vector).buffer);
}

/** Writes documents, and then a hash index and a JSON index with aliases, named after `part`. */
export async function fillSearch(connection: RespConnection, part: DataPart): Promise<void> {
  for (const [at, title] of TITLES.entries()) {
    const [tags, year, vector] = [TAGS.slice(at % 3), 2020 + at, [1 + at, 3 - at]];
    const place = `${13 + at},52`;
    const fields = { title, tags: tags.join(";"), year, place, vector: vectorBytes(...vector) };
    await call(connection, "HSET", `${part}:book:${at}`, ...Object.entries(fields).flat());
    const document = JSON.stringify({ title, tags, year, place, vector });
    await call(connection, "JSON.SET", `${part}:film:${at}`, "$", document);
  }
  for (const line of [
    `FT.CREATE ${part}-books ON HASH PREFIX 1 ${part}:book: STOPWORDS 1 birds SCHEMA ` +
      `title TEXT WEIGHT 2 tags TAG SEPARATOR ; CASESENSITIVE place GEO vector ${VECTOR} L2`,
    `FT.ALTER ${part}-books SCHEMA ADD year NUMERIC SORTABLE`,
    `FT.CREATE ${part}-films ON JSON PREFIX 1 ${part}:film: SCHEMA $.title AS title TEXT NOSTEM ` +
      "$.tags[*] AS tags TAG $.year AS year NUMERIC $.place AS place GEO " +
      `$.vector AS vector ${VECTOR.replace("FLAT", "HNSW")} COSINE`,
    `FT.ALIASADD ${part}-books-alias ${part}-books`,
    `FT.ALIASADD ${part}-films-alias ${part}-films`,
    `FT.CREATE ${part}-dropped PREFIX 1 ${part}:book: SCHEMA title TEXT`,
    `FT.DROPINDEX ${part}-dropped`,
  ]) {
    await call(connection, ...line.split(" "));
  }
}

/** The arguments of FT.SEARCH after the index. Their results depend on each option of a field. */
const QUERIES: readonly (readonly Argument[])[] = [
  ["run", "WITHSCORES", "NOCONTENT"],
  ["the | birds", "NOCONTENT"],
  ["@title:data*", "RETURN", 1, "title"],
  ["@tags:{new}", "NOCONTENT"],
  ["@tags:{sale}", "NOCONTENT"],
  ["@year:[2021 +inf]", "SORTBY", "year", "DESC", "RETURN", 1, "year"],
  ["@place:[13 52 100 km]", "NOCONTENT"],
  ["*=>[KNN 3 @vector $v AS d]", "PARAMS", 2, "v", vectorBytes(2, 1), "RETURN", 1, "d"],
];

/** Queries each index, and counts its documents through its alias. */
export async function describeSearch(connection: RespConnection): Promise<string[]> {
  // A release without search replies with an error, which has no items.
  const { items } = await connection.call("FT._LIST");
  const lines: string[] = [];
  for (const index of items.map(({ text }) => text).toSorted()) {
    for (const query of QUERIES) {
      const reply = await call(connection, "FT.SEARCH", index, ...query, "DIALECT", 2);
      lines.push(`${index} ${String(query[0])} ${show(reply)}`);
    }
    const sum = "* GROUPBY 0 REDUCE COUNT 0 AS count REDUCE SUM 1 @year AS years".split(" ");
    lines.push(
      `${index} ${show(await call(connection, "FT.AGGREGATE", `${index}-alias`, ...sum))}`,
    );
  }
  return lines;
}
