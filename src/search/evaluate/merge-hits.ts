// Defines the order of hits, and merges the hits of all shards.
import { limits } from "../../base/limits/limits.ts";
import type { Steps } from "../documents.ts";
import { ascending, type Compare, merged, Meter, sorted } from "../index/stepwise.ts";
import type { Hit, Order, Ranked, ShardHits, ShardQuery, SortKey } from "../query.ts";
import { mergeFacets } from "./facets.ts";

/** Compares a score and a sort key with those of a hit. It returns 0 if the keys must decide. */
export function compareValues(
  order: Order,
  score: number,
  sortKey: SortKey,
  other: Ranked,
): number {
  if (order.by === "score") return ascending(other.score, score);
  if (!("isDescending" in order) || sortKey === other.sortKey) return 0;
  if (sortKey === null || other.sortKey === null) return sortKey === null ? 1 : -1;
  return order.isDescending ? ascending(other.sortKey, sortKey) : ascending(sortKey, other.sortKey);
}

/** Returns the comparison for an order. */
export function comparing(order: Order): Compare<Ranked> {
  return (left, right) =>
    compareValues(order, left.score, left.sortKey, right) || ascending(left.key, right.key);
}

/** Returns the total and the first `count` hits of all shards, in their final order. */
export function* mergeHits(
  { query: { nearest }, order, count, facets }: ShardQuery,
  all: readonly ShardHits[],
): Steps<ShardHits> {
  const meter = new Meter();
  const total = all.reduce((sum, shard) => sum + shard.total, 0);
  if (facets !== undefined) return { total, hits: [], facets: yield* mergeFacets(all, meter) };
  const lists = all.map((shard) => shard.hits);
  if (nearest === null) {
    const skipped = all.reduce((sum, shard) => sum + (shard.skipped ?? 0), 0);
    return { total, skipped, hits: yield* merged<Hit>(lists, comparing(order), count, meter) };
  }
  const isExact = total <= limits.searchExactRowsMax;
  const rankOf = ({ rank, distances }: Hit): number =>
    rank === undefined || isExact ? distances[0]![1] : rank;
  const byRank: Compare<Hit> = (left, right) =>
    ascending(rankOf(left), rankOf(right)) || ascending(left.key, right.key);
  const best: (readonly Hit[])[] = [];
  for (const list of lists) best.push(yield* sorted(list, byRank, nearest.k, meter));
  const matches = yield* merged(best, byRank, nearest.k, meter);
  const hits = yield* sorted<Hit>(matches, comparing(order), count, meter);
  if (nearest.alias !== null) return { total: Math.min(total, nearest.k), hits };
  // Shards send the distance even if it has no alias.
  const unnamed: Hit[] = [];
  for (const { key, score, sortKey, distances, fields } of hits) {
    unnamed.push({ key, score, sortKey, distances: distances.slice(1), fields });
    if (meter.spend(20)) yield;
  }
  return { total: Math.min(total, nearest.k), hits: unnamed };
}
