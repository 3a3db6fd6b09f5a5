// Gets a page of hits from several shards, without loading the documents that it skips. Earlier
// rounds only tell what to ask for. The page comes from the last, so each shard has one instant.
import type { Hit, HitWindow, ShardHits, ShardQuery } from "../query.ts";

/** The most ranks that a shard sends to locate a page. */
const SAMPLES_MAX = 65_536;
/** Loading this many neighbors costs less than finding them twice. */
const CHEAP_NEIGHBORS = 100;
const NEIGHBOR_ROUNDS_MAX = 4;

/** Runs the query on all shards, and merges their hits. */
type Ask = (window?: HitWindow) => Promise<ShardHits>;

/** Returns the hits from `offset` on. */
export function fromOffset(found: ShardHits, offset = 0): ShardHits {
  return offset === 0 ? found : { total: found.total, hits: found.hits.slice(offset) };
}

/** Returns the hits of a query from its `offset` on. */
export async function fetchPage(query: ShardQuery, shards: number, ask: Ask): Promise<ShardHits> {
  const { offset = 0, count } = query;
  const { nearest } = query.query;
  const isLoaded = query.loadsAll || query.load.length > 0;
  const twoPages = 2 * (count - offset);
  if (nearest === null) {
    if (count > twoPages && (isLoaded || count > SAMPLES_MAX)) return seek(query, shards, ask);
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
async function seek(
  { offset = 0, count }: ShardQuery,
  shards: number,
  ask: Ask,
): Promise<ShardHits> {
  const stride = Math.ceil(offset / SAMPLES_MAX);
  const samples = await ask({ count: offset, skip: stride - 1, stride, loaded: [] });
  // Up to this many hits before a sample are not represented by earlier samples.
  const slack = shards * (stride - 1);
  // Writes can move the page. In the worst case, the margin grows until no hit is skipped.
  for (let margin = 0; ; margin = 4 * margin + 8) {
    const before = Math.min(samples.hits.length, Math.floor((offset - slack - margin) / stride));
    const after: Hit | undefined = samples.hits[before - 1];
    const rows = count - offset + slack + stride - 1 + 2 * margin;
    const { total, hits, skipped = 0 } = await ask({ count: rows, after });
    if (skipped <= offset && Math.min(count, total) <= skipped + rows) {
      return { total, hits: hits.slice(offset - skipped, count - skipped) };
    }
  }
}
