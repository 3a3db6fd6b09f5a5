// Collects the data for `kvorum top` from the HTTP API of every node.
import { DbError } from "../../base/errors.ts";
import type {
  ClusterReport,
  NodeReport,
  StateReport,
  StageBuckets,
} from "../../server/report/types.ts";
import { callApi, readReadiness, readText } from "../http-client.ts";
import type { ClientAddress } from "../../client/resp-client.ts";
import { bucketsOfMetrics } from "../../server/report/metric-buckets.ts";

/** The timeout per node, so that a hung node does not block the display. */
const QUERY_MS_MAX = 1_000;

/** The displayed part of a node's `/v1/state`. */
type TopNodeStats = Pick<
  StateReport,
  | "keys"
  | "clients"
  | "commandsPerSecond"
  | "loopBusyRatio"
  | "writeRefusal"
  | "transfers"
  | "cluster"
> & {
  readonly memory: Pick<StateReport["memory"], "residentBytes">;
};

/** A frequently accessed key. */
export interface TopHotKey {
  readonly key: string;
  readonly perSecond: number;
}

/** One sample of all nodes. */
export interface TopSample {
  /** The cluster as reported by one of the nodes that replied. */
  readonly cluster: ClusterReport;
  /** The statistics by node ID. Nodes that did not reply are absent. */
  readonly stats: ReadonlyMap<number, TopNodeStats>;
  /** The startup progress of the nodes that are starting, by node ID. */
  readonly starts: ReadonlyMap<number, string>;
  readonly hotKeys: readonly TopHotKey[];
  /** The commands per second by shard number. */
  readonly shardLoads: ReadonlyMap<number, number>;
  /** A cumulative histogram of write latency since startup: counts by upper bound in seconds. */
  readonly writes: ReadonlyMap<number, number>;
}

/** The replies of one node. */
interface TopNodeReply {
  readonly stats: TopNodeStats;
  readonly hotKeys: readonly TopHotKey[];
  readonly shards: readonly { readonly shard: number; readonly perSecond: number }[];
  readonly buckets: StageBuckets;
}

/** Samples all nodes repeatedly, and keeps working as long as any of them replies. */
export class TopReader {
  readonly #seed: ClientAddress;
  #seedId = 0;
  /** The last known member list. Null before the first read. */
  #cluster: ClusterReport | null = null;

  /** @param seed The seed node, from which the other nodes are discovered. */
  constructor(seed: ClientAddress) {
    this.#seed = seed;
  }

  /**
   * Takes one sample of all nodes.
   *
   * @throws DbError if no node replies or, on the first call, if the seed node does not.
   */
  async read(): Promise<TopSample> {
    let cluster = this.#cluster ?? (await this.#begin());
    const replies = new Map<number, TopNodeReply | string | null>();
    // Repeat, because the replies may list nodes that have joined since the last sample.
    for (;;) {
      const left = cluster.nodes.filter(({ id }) => !replies.has(id));
      if (left.length === 0) break;
      const query = async (node: NodeReport): Promise<void> => {
        replies.set(node.id, await queryNode(this.#addressOf(node)));
      };
      await Promise.all(left.map(query));
      cluster = this.#latestCluster(cluster, replies);
    }
    this.#cluster = cluster;
    return sampleOf(cluster, replies);
  }

  async #begin(): Promise<ClusterReport> {
    const cluster = (await callApi(this.#seed, "GET", "/v1/cluster")) as unknown as ClusterReport;
    this.#seedId = cluster.self;
    return cluster;
  }

  #addressOf({ id, host, httpPort }: NodeReport): ClientAddress {
    return id === this.#seedId ? this.#seed : { ...this.#seed, host, port: httpPort };
  }

  /** Returns the cluster report of the same node as before, or of any other if that one is down. */
  #latestCluster(
    { self }: ClusterReport,
    replies: ReadonlyMap<number, TopNodeReply | string | null>,
  ): ClusterReport {
    const reply = [replies.get(self), ...replies.values()].find(isReply);
    if (reply === undefined) throw new DbError("CONNECT_FAILED", "no node responds");
    return reply.stats.cluster;
  }
}

function sampleOf(
  cluster: ClusterReport,
  replies: ReadonlyMap<number, TopNodeReply | string | null>,
): TopSample {
  const found = [...replies.values()].filter(isReply);
  const keys = new Map<string, number>();
  for (const { key, perSecond } of found.flatMap(({ hotKeys }) => hotKeys)) {
    keys.set(key, (keys.get(key) ?? 0) + perSecond);
  }
  const shardLoads = new Map<number, number>();
  for (const { shard, perSecond } of found.flatMap(({ shards }) => shards))
    shardLoads.set(shard, (shardLoads.get(shard) ?? 0) + perSecond);
  return {
    cluster,
    shardLoads,
    stats: new Map(found.map(({ stats }) => [stats.cluster.self, stats])),
    starts: new Map(
      [...replies].flatMap(([id, reply]) => (typeof reply === "string" ? [[id, reply]] : [])),
    ),
    hotKeys: [...keys]
      .map(([key, perSecond]) => ({ key, perSecond }))
      .toSorted((left, right) => right.perSecond - left.perSecond),
    writes: writeHistogramOf(found.map(({ buckets }) => buckets)),
  };
}

function isReply(reply: TopNodeReply | string | null | undefined): reply is TopNodeReply {
  return typeof reply === "object" && reply !== null;
}

/** Returns a node's replies, its progress text if it is starting, or null if it is down or hung. */
async function queryNode(address: ClientAddress): Promise<TopNodeReply | string | null> {
  try {
    const [state, hot, buckets] = await Promise.all([
      callApi(address, "GET", "/v1/state", QUERY_MS_MAX),
      callApi(address, "GET", "/v1/hotkeys", QUERY_MS_MAX),
      readBuckets(address),
    ]);
    const stats = state as unknown as TopNodeStats;
    const shards = hot["shards"] as TopNodeReply["shards"];
    return { stats, hotKeys: hot["keys"] as TopHotKey[], shards, buckets };
  } catch (error) {
    const isStarting = error instanceof DbError && error.code === "LOADING";
    return isStarting ? readReadiness(address, QUERY_MS_MAX).catch(() => null) : null;
  }
}

async function readBuckets(address: ClientAddress): Promise<StageBuckets> {
  try {
    const { buckets } = await callApi(address, "GET", "/v1/cluster/writes?node=self", QUERY_MS_MAX);
    return buckets as StageBuckets;
  } catch (error) {
    if (!(error instanceof DbError) || error.code === "CONNECT_FAILED") throw error;
  }
  // A user who may not call that endpoint may still read `/metrics`.
  return bucketsOfMetrics(await readText(address, "/metrics", QUERY_MS_MAX));
}

/** Sums the histograms of total write latency of all leaders. */
export function writeHistogramOf(all: readonly StageBuckets[]): Map<number, number> {
  const sums = new Map<number, number>();
  for (const [seconds, count] of all.flatMap((buckets) => buckets["total"] ?? [])) {
    sums.set(seconds ?? Infinity, (sums.get(seconds ?? Infinity) ?? 0) + count);
  }
  return sums;
}

/**
 * Returns a quantile of the write latency between two samples.
 *
 * @param quantile The quantile, such as 0.99.
 * @returns The upper bound of its bucket in seconds, or null if there were no writes.
 */
export function writeLatencyQuantile(
  before: TopSample["writes"],
  now: TopSample["writes"],
  quantile: number,
): number | null {
  const counts = [...now]
    .map(([bound, count]) => ({ bound, count: count - (before.get(bound) ?? 0) }))
    .toSorted((left, right) => left.bound - right.bound);
  const total = counts.at(-1)?.count ?? 0;
  if (total <= 0) return null;
  return counts.find(({ count }) => count >= total * quantile)?.bound ?? null;
}
