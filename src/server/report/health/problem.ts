// The form in which every view receives a problem. Users get it as JSON, so its names are fixed.

/** From the most to the least severe. See docs/reference/problems.md. */
export const SEVERITIES = ["critical", "degraded", "warning"] as const;

/** A cluster is healthy if it has only warnings. */
export type Severity = (typeof SEVERITIES)[number];

/** The problem to which views add key prefixes. Reports omit those, as they need a permission. */
export const COSTLY_SPLIT = "costly-split-ahead";

/** The problem to which `INFO REPORT` adds a key, if the user may read it. */
export const INDEX_FAILURES = "index-failures";
export const INDEX_BUILDING = "index-building";

/** Something that is wrong with a cluster. */
export interface Problem {
  readonly code: string;
  readonly severity: Severity;
  /** The affected nodes and shards. Both are empty if the problem concerns the whole cluster. */
  readonly nodes: readonly number[];
  readonly shards: readonly number[];
  readonly summary: string;
  readonly remedy: string;
  /** The nodes that should keep running, because stopping one would make the problem worse. */
  readonly neededNodes: readonly number[];
}
