// Gets a page of hits from several shards, without loading the documents that it skips. Earlier
// rounds only tell what to ask for. The page comes from the last, so each shard has one instant.
import { limits } from "../../base/limits/limits.ts";
import type { HitWindow, ShardHits, ShardQuery } from "../query.ts";

/** Loading this many neighbors costs less than finding them twice. */
const CHEAP_NEIGHBORS = 100;
const NEIGHBOR_ROUNDS_MAX = 4;

/** Runs the query on all shards, and merges their hits. */
type Ask = (window?: HitWindow) => Promise<ShardHits>;

/** Returns the hits from `offset` on. */
export function fromOffset(found: ShardHits, offset = 0): ShardHits {
  return offset === 0 ? found : { total: found.total, hits: found.hits.slice(offset) };
}

/** Whether a shard would need too much memory to rank all documents before the page. */
export function isDeep({ offset = 0, query }: ShardQuery): boolean {
  return query.nearest === null && offset > limits.searchRanksMax;
}

/** Returns the hits of a query from its `offset` on. */
export async function fetchPage(query: ShardQuery, ask: Ask): Promise<ShardHits> {
  const { offset = 0, count } = query;
  const { nearest } = query.query;
  const isLoaded = query.loadsAll || query.load.length > 0;
  const twoPages = 2 * (count - offset);
  if (nearest === null) {
    if (count > twoPages && (isLoaded || isDeep(query))) return seek(query, ask);
  } else if (isLoaded && count > 0 && nearest.k > Math.max(twoPages, CHEAP_NEIGHBORS)) {
    // Only the gateway knows which neighbors match, so it names those to load.
    const loaded = new Set<string>();
    for (let round = 0; round < NEIGHBOR_ROUNDS_MAX; round++) {
      const page = fromOffset(await ask({ count, loaded: [...loaded] }), offset);
      if (page.hits.every(({ key }) => loaded.has(key))) return page;
      for (const { key } of page.hits) loaded.add(key);
    }
  }
  return fromOffset(await ask(), offset);
}

/** Finds a rank just before the page, and asks for the hits after it. */
async function seek({ offset = 0, count }: ShardQuery, ask: Ask): Promise<ShardHits> {
  /** Returns hits that include the page. The margin grows, at worst until no hit is skipped. */
  async function around(ranks: ShardHits, stride: number, loaded?: []): Promise<ShardHits> {
    const distance = offset - (ranks.skipped ?? 0);
    // A sample errs by about this root, and writes can move the page.
    for (let margin = Math.ceil(4 * Math.sqrt(offset * (stride - 1))); ; margin = 4 * margin + 8) {
      const before = Math.min(ranks.hits.length, Math.floor((distance - margin) / stride));
      const rows = count - offset + 2 * margin;
      const found = await ask({ after: ranks.hits[before - 1], count: rows, loaded });
      const { total, skipped = 0 } = found;
      if (skipped <= offset && Math.min(count, total) <= skipped + rows) return found;
    }
  }
  const stride = Math.ceil(offset / limits.searchRanksMax);
  const sample = stride > 1 ? stride : undefined;
  let ranks = await ask({ stride: sample, count: Math.floor(offset / stride), loaded: [] });
  if (stride > 1) ranks = await around(ranks, stride, []);
  const { total, hits, skipped = 0 } = await around(ranks, 1);
  return { total, hits: hits.slice(offset - skipped, count - skipped) };
}
