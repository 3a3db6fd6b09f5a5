// What a gateway asks of each shard, and how a shard answers. A request has the client's words,
// which the shard parses again, so that no syntax tree is part of the protocol.
import { injectedBugs } from "../base/injected-bugs.ts";
import { parseAggregate } from "./aggregate/aggregate-syntax.ts";
import type { IndexDefinition } from "./definition.ts";
import type { DocumentSource, Steps } from "./documents.ts";
import { listFailures } from "./evaluate/failures.ts";
import { countTerms, runQuery } from "./evaluate/run-query.ts";
import type { IndexSnapshot } from "./index/search-index.ts";
import type { HitWindow, Ranked, TermCounts } from "./query.ts";
import { QueryMemory } from "./query-memory.ts";
import {
  countsOf,
  decodeJson,
  encodeHits,
  encodeJson,
  type IndexStats,
  type PlainCounts,
  plainCounts,
} from "./shard-answers.ts";
import { parseFacets } from "./syntax/facet-syntax.ts";
import { parseSearch } from "./syntax/search-syntax.ts";

const PARSERS = { search: parseSearch, aggregate: parseAggregate, facets: parseFacets };

/** The command whose syntax the words of a request have. */
export type QueryCommand = "search" | "aggregate" | "facets";

interface QueryWords {
  readonly command: QueryCommand;
  /** The client's words from the query text on. */
  readonly words: readonly string[];
}

/** The answers are in shard-answers.ts. Without `counts`, a shard uses its own. */
export type ShardRequest<Counts = TermCounts> =
  | { readonly kind: "stats" }
  | { readonly kind: "failures"; readonly count: number }
  | ({ readonly kind: "counts" } & QueryWords)
  | ({
      readonly kind: "hits";
      readonly counts: Counts | null;
      readonly window?: HitWindow | undefined;
      readonly usesSketches?: boolean;
    } & QueryWords);

/** Returns the body that {@link answerShardRequest} receives. */
export function encodeShardRequest(request: ShardRequest): Uint8Array {
  if (request.kind !== "hits") return encodeJson(request);
  const { counts, window } = request;
  return encodeJson({
    ...request,
    counts: counts && plainCounts(counts),
    window: window?.after === undefined ? window : { ...window, after: plainRank(window.after) },
  });
}

/** JSON has no infinities, so a number is written as a list of its text. */
interface PlainRank {
  readonly key: string;
  readonly score: [string];
  readonly sortKey: [string] | string | null;
}

function plainRank({ key, score, sortKey }: Ranked): PlainRank {
  return {
    key,
    score: [`${score}`],
    sortKey: typeof sortKey === "number" ? [`${sortKey}`] : sortKey,
  };
}

function rankOf({ key, score, sortKey }: PlainRank): Ranked {
  return { key, score: Number(score), sortKey: Array.isArray(sortKey) ? Number(sortKey) : sortKey };
}

/** Answers a request from the state of a shard at one instant. */
export function* answerShardRequest(
  definition: IndexDefinition,
  body: Uint8Array,
  snapshot: IndexSnapshot,
  source: DocumentSource,
  memory: QueryMemory = new QueryMemory(),
): Steps<Uint8Array> {
  const request = decodeJson(body) as ShardRequest<PlainCounts>;
  if (request.kind === "stats") {
    const { documents, failures, lastFailure, records, terms, bytes } = snapshot;
    const stats: IndexStats = { documents, failures, lastFailure, records, terms, bytes };
    return encodeJson(stats);
  }
  if (request.kind === "failures") return encodeJson(yield* listFailures(snapshot, request.count));
  const { shardQuery } = PARSERS[request.command](request.words, definition);
  if (request.kind === "counts")
    return encodeJson(plainCounts(yield* countTerms(snapshot, shardQuery.query)));
  const counts = injectedBugs.searchScoresPerShard ? null : request.counts;
  const window = request.window && { ...request.window };
  if (window?.after !== undefined) window.after = rankOf(window.after as unknown as PlainRank);
  const asked = { ...shardQuery, usesSketches: request.usesSketches };
  return yield* encodeHits(
    yield* runQuery(snapshot, asked, counts && countsOf(counts), source, window, memory),
    memory,
  );
}
