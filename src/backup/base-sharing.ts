// The shards of a split depend on each other's files in a backup: a derived base needs the log of
// the split's source, and base snapshots share value log files. See docs/internals/backups.md.
import { numberOfFile } from "./backup-directory.ts";
import type { FetchedBase } from "./fetch-base.ts";
import { piecesOf, type StoredFile } from "./recovery-point.ts";
import { type RestoreChain, rootOf } from "./restore-chain.ts";
import type { ShardFetcher } from "./shard-fetcher.ts";

/** The shards of a recovery point that is being taken. */
export interface DraftShards {
  readonly number: number;
  /** By shard, the intact files of the previous recovery point, which this one may build on. */
  readonly chains: ReadonlyMap<number, RestoreChain>;
  readonly fetchers: Map<number, ShardFetcher>;
}

/** Returns the base snapshots whose value log files a new one may reuse. */
export function reusableBases({ chains, fetchers }: DraftShards): FetchedBase[] {
  const earlier = [...chains.values()].map((chain) => rootOf(chain).base);
  return [...new Set(earlier), ...[...fetchers.values()].flatMap(({ base }) => base ?? [])];
}

/**
 * Returns the shards that depend on files of another shard, which has since been left out or
 * fetched again. They must start over.
 */
export function staleShards({ number, fetchers }: DraftShards): number[] {
  const keyOf = ({ name, sha256 }: StoredFile): string => `${name} ${sha256}`;
  const valuesOf = ({ base }: ShardFetcher): StoredFile[] => (base?.values ?? []).flatMap(piecesOf);
  const written = new Set<string>();
  for (const [shard, fetcher] of fetchers) {
    const own = valuesOf(fetcher).filter(({ name }) => name.startsWith(`shard-${shard}/`));
    for (const file of own) written.add(keyOf(file));
  }
  const isLost = (file: StoredFile): boolean =>
    numberOfFile(file.name) === number && !written.has(keyOf(file));
  const isStale = (fetcher: ShardFetcher): boolean => {
    const { base } = fetcher;
    if (base?.splitFrom === undefined) return valuesOf(fetcher).some(isLost);
    return fetchers.get(base.splitFrom)?.canReplaySplit(base.index) !== true;
  };
  return [...fetchers].filter(([, fetcher]) => isStale(fetcher)).map(([shard]) => shard);
}
