// Redis's eviction policies as a table of rules, and the settings that tune them.
import type { KeyspaceStats } from "../../storage/keyspace.ts";

/** The policy names, in the order in which Redis's error message lists them. */
export const EVICTION_POLICIES = [
  "volatile-lru",
  "volatile-lfu",
  "volatile-random",
  "volatile-ttl",
  "allkeys-lru",
  "allkeys-lfu",
  "allkeys-random",
  "noeviction",
] as const;

/** A value of `maxmemory-policy`. */
export type EvictionPolicy = (typeof EVICTION_POLICIES)[number];

/** Which keys a policy evicts, and in what order. */
export interface EvictionRule {
  /** The keys that may be evicted: none, those with a TTL, or all. */
  readonly from: "none" | "expiring" | "all";
  /**
   * Which are evicted first: random, soonest to expire, least recently or least frequently used.
   */
  readonly by: "chance" | "expiry" | "recency" | "frequency";
}

/** The rule of each policy. */
export const evictionRules: Readonly<Record<EvictionPolicy, EvictionRule>> = {
  "volatile-lru": { from: "expiring", by: "recency" },
  "volatile-lfu": { from: "expiring", by: "frequency" },
  "volatile-random": { from: "expiring", by: "chance" },
  "volatile-ttl": { from: "expiring", by: "expiry" },
  "allkeys-lru": { from: "all", by: "recency" },
  "allkeys-lfu": { from: "all", by: "frequency" },
  "allkeys-random": { from: "all", by: "chance" },
  noeviction: { from: "none", by: "chance" },
};

/** The eviction settings of a node. */
export interface EvictionSettings {
  maxMemoryPolicy: EvictionPolicy;
  /** The number of keys sampled for each evicted key, from 1 to 64. */
  maxMemorySamples: number;
  /**
   * With the disk engine, the size of the data on disk at which the policy applies. 0 means no
   * limit.
   */
  maxDiskBytes: number;
  /** The limit for the memory of search indexes, at which nothing is evicted. 0 means none. */
  searchMaxMemoryBytes: number;
  /** See `AccessClocks`. */
  lfuLogFactor: number;
  lfuDecayMinutes: number;
}

/** Redis's defaults. */
export const evictionDefaults: EvictionSettings = {
  maxMemoryPolicy: "noeviction",
  maxMemorySamples: 5,
  maxDiskBytes: 0,
  searchMaxMemoryBytes: 0,
  lfuLogFactor: 10,
  lfuDecayMinutes: 1,
};

/** Whether a keyspace has any key that the rule may evict. */
export function hasVictims({ from }: EvictionRule, stats: KeyspaceStats): boolean {
  if (from === "none") return false;
  return (from === "all" ? stats.keys : stats.keysWithExpiry) > 0;
}
