// The form of a health rule, and the facts that rules read.
import type { RespServer } from "../../core/resp-server.ts";
import type { NodeStatus } from "../types.ts";
import type { Problem, Severity } from "./problem.ts";

/** One occurrence of a problem. Its texts must not contain the addresses of nodes. */
export type Finding = Pick<Problem, "summary"> &
  Partial<Pick<Problem, "remedy" | "nodes" | "shards">>;

/** Defines one problem code. docs/reference/problems.md is generated from these fields. */
export interface Rule<Facts> {
  readonly code: string;
  readonly severity: Severity;
  /** The condition, as a sentence for the reference. */
  readonly meaning: string;
  /** What an operator should do, without a final period. A finding can be more specific. */
  readonly remedy: string;
  /** Set if writes cannot succeed, which makes `kvorum status` exit with 1. */
  readonly blocksWrites?: true;
  /** Set if the affected nodes cannot help a quorum to commit. */
  readonly impairsVoter?: true;
  find(facts: Facts): Finding | readonly Finding[] | null;
}

/** What a node knows about itself. */
export interface NodeFacts extends Pick<
  NodeStatus,
  "nodeId" | "writeRefusal" | "isLogFull" | "room" | "scrub" | "certificateEndMs"
> {
  readonly nowMs: number;
  readonly server: RespServer;
}

/** What is known about a member of the cluster. */
export interface MemberFacts {
  readonly id: number;
  readonly isUp: boolean;
  /** Whether it votes in the system shard. */
  readonly isVoter: boolean;
  /** Null unless the member is up and too far behind. The text is empty if the lag is unknown. */
  readonly lagText: string | null;
  readonly downMs: number | null;
  /** Whether it is known to have restarted without its data. */
  readonly isEmpty: boolean;
}

/** One node's view of the cluster. */
export interface ClusterFacts {
  readonly report: NodeStatus;
  readonly members: readonly MemberFacts[];
  /** Absent in the CLI, which also runs these rules. */
  readonly server?: RespServer;
}
