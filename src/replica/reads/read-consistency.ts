// The read modes. A session chooses one for each read, and the router decides from it where the
// read runs. See docs/concepts/consistency.md.

/**
 * The consistency mode of reads:
 * - `linearizable`: the latest data, guaranteed by the leader lease.
 * - `quorum`: the latest data, confirmed by a quorum through the Raft log, independent of clocks.
 * - `stale`: the locally applied data, which may lag behind the leader.
 */
export type Consistency = "linearizable" | "quorum" | "stale";

/** A consistency mode with a bound on staleness. */
export interface ReadConsistency {
  readonly consistency: Consistency;
  /**
   * The maximum staleness of `stale` reads. If the local replica is older, they go to the leader.
   */
  readonly ageMsMax: number;
}

/** The default: linearizable reads. */
export const DEFAULT_READ_CONSISTENCY: ReadConsistency = {
  consistency: "linearizable",
  ageMsMax: Infinity,
};
