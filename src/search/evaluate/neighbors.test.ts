// Tests that `KNN` on an `HNSW` field has the same results for any shards and pages.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import type { DocumentSource } from "../documents.ts";
import { SearchIndex } from "../index/search-index.ts";
import { documentOf, finish } from "../index/testing/test-index.ts";
import { decodeHits } from "../shard-answers.ts";
import { answerShardRequest, encodeShardRequest } from "../shard-requests.ts";
import { parseDefinition } from "../syntax/definition-syntax.ts";
import { parseSearch } from "../syntax/search-syntax.ts";
import { mergeHits } from "./merge-hits.ts";

const [DOCUMENTS, DIMENSIONS] = [120, 512];
const definition = parseDefinition(
  `SCHEMA v VECTOR HNSW 6 TYPE UINT8 DIM ${DIMENSIONS} DISTANCE_METRIC COSINE`.split(" "),
);
const random = new SimRandom(1);
const draw = (): string =>
  String.fromCharCode(...Array.from({ length: DIMENSIONS }, () => random.between(0, 127)));
const vectors = Array.from({ length: DOCUMENTS }, draw);
const queries = Array.from({ length: 6 }, draw);
const source: DocumentSource = {
  *load(key) {
    yield;
    return documentOf(definition, { v: vectors[Number(key)] });
  },
};

/** The shards have unequal sizes. */
function shardsOf(count: number): SearchIndex[] {
  const shards = Array.from({ length: count }, () => new SearchIndex(definition));
  for (const [id, v] of vectors.entries())
    finish(shards[(id % 4) % count]!.put(`${id}`, 0, Infinity, documentOf(definition, { v })));
  return shards;
}

function keysOf(shards: readonly SearchIndex[], options = "", count = 10, usesSketches = true) {
  return queries.map((query) => {
    const rest = ["NOCONTENT", "LIMIT", "0", `${count}`, "PARAMS", "2", "q", query, "DIALECT", "2"];
    const words = [`*=>[KNN 10 @v $q ${options}]`, ...rest];
    const window = shards.length === 1 ? { count, skip: 0 } : undefined;
    const request = { command: "search", words, counts: null, window, usesSketches } as const;
    const body = encodeShardRequest({ kind: "hits", ...request });
    const all = shards.map((shard) =>
      finish(decodeHits(finish(answerShardRequest(definition, body, shard.snapshot(), source)))),
    );
    const { total, hits } = finish(mergeHits(parseSearch(words, definition).shardQuery, all));
    expect([total, hits.length]).toEqual([10, count]);
    return hits.map(({ key }) => key);
  });
}

const [one, three] = [shardsOf(1), shardsOf(3)];
const exact = keysOf(one, "EF_RUNTIME 1000");

afterEach(() => changeLimits({}));

test.each([0, DOCUMENTS / 3, DOCUMENTS - 1])("ranks decide among more than %i documents", (max) => {
  changeLimits({ searchExactRowsMax: max });
  const keys = keysOf(one);
  expect(keys).not.toEqual(exact);
  expect(keysOf(three)).toEqual(keys);
  for (const shards of [one, three])
    expect(keysOf(shards, "", 3)).toEqual(keys.map((each) => each.slice(0, 3)));
});

test("distances decide among few documents", () => {
  changeLimits({ searchExactRowsMax: DOCUMENTS });
  expect([keysOf(one), keysOf(three)]).toEqual([exact, exact]);
});

test("a shard is exact if the gateway does not ask for sketches", () => {
  changeLimits({ searchExactRowsMax: 0 });
  expect(keysOf(three, "", 10, false)).toEqual(exact);
});
