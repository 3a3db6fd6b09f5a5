// The result of a memory analysis. This file has no imports, so that the dashboard can use it.

/** The estimated number and size of some keys, and how many of them were measured. */
export interface KeyUsage {
  readonly keys: number;
  readonly bytes: number;
  readonly sampledKeys: number;
}

export interface UsageGroup<Name = string> extends KeyUsage {
  readonly name: Name;
}

/** The usage of the keys that the user may access. Each list adds up to the totals. */
export interface MemoryAnalysis<Prefix> extends KeyUsage {
  /** False if every key was measured. */
  readonly isSampled: boolean;
  /** True if a limit on time or bytes made the sample smaller than requested. */
  readonly isTruncated: boolean;
  /** Largest first. The name is null for the smaller prefixes and the keys without one. */
  readonly prefixes: readonly UsageGroup<Prefix | null>[];
  readonly types: readonly UsageGroup[];
  readonly expiries: readonly UsageGroup[];
}
