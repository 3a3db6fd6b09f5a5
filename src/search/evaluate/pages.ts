// Gets a page of hits from several shards, without loading the documents that it skips. Earlier
// rounds only tell what to ask for. The page comes from the last, so each shard has one instant.
import { limits } from "../../base/limits/limits.ts";
import type { HitWindow, Ranked, ShardHits, ShardQuery } from "../query.ts";

/** Loading this many neighbors costs less than finding them twice. */
const CHEAP_NEIGHBORS = 100;
const NEIGHBOR_ROUNDS_MAX = 4;

/** Runs the query on all shards, and merges their hits. Earlier hits no longer count as memory. */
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

/** A request for the hits after a rank that is about `margin` hits before the page. */
interface Attempt {
  readonly after: Ranked | undefined;
  readonly margin: number;
}

/** Finds a rank just before the page, and asks for the hits after it. */
async function seek({ offset = 0, count }: ShardQuery, ask: Ask): Promise<ShardHits> {
  /** Keeps only a few of the ranks. The margin grows until no hit is skipped. */
  function attemptsOf({ hits, skipped = 0 }: ShardHits, stride: number): Attempt[] {
    const attempts: Attempt[] = [];
    // A sample errs by about this root, and writes can move the page.
    for (let margin = Math.ceil(4 * Math.sqrt(offset * (stride - 1))); ; margin = 4 * margin + 8) {
      const before = Math.min(hits.length, Math.floor((offset - skipped - margin) / stride));
      attempts.push({ after: hits[before - 1], margin });
      if (before <= 0 && 2 * margin >= offset) return attempts;
    }
  }
  /** Returns hits that include the page. Those of the last attempt always do. */
  async function around([attempt, ...rest]: Attempt[], loaded?: []): Promise<ShardHits> {
    const rows = count - offset + 2 * attempt!.margin;
    const found = await ask({ after: attempt!.after, count: rows, loaded });
    const { total, skipped = 0 } = found;
    const hasPage = skipped <= offset && Math.min(count, total) <= skipped + rows;
    return hasPage ? found : around(rest, loaded);
  }
  const stride = Math.ceil(offset / limits.searchRanksMax);
  const sample = { stride: stride > 1 ? stride : undefined, count: Math.floor(offset / stride) };
  let attempts = attemptsOf(await ask({ ...sample, loaded: [] }), stride);
  if (stride > 1) attempts = attemptsOf(await around(attempts, []), 1);
  const { total, hits, skipped = 0 } = await around(attempts);
  return { total, hits: hits.slice(offset - skipped, count - skipped) };
}
