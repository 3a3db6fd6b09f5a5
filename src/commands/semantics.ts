// Command semantics versions. The behavior of commands changes between releases, so each Raft log
// entry carries the version by which all nodes apply it. A version is used only after the cluster
// has reached the feature level that supports it.

/** The command semantics versions. Each one includes the changes of all earlier ones. */
export const Semantics = {
  first: 1,
  /** The work of one command is limited. */
  limitedWork: 2,
  /** New fields of small hashes are appended, instead of being inserted in hash order. */
  hashInsertionOrder: 3,
  /**
   * RESTORE accepts the payloads of Redis 8 and Valkey 9, ZUNIONSTORE and ZINTERSTORE accept
   * AGGREGATE COUNT, and XDELEX and XACKDEL accept only one of KEEPREF, DELREF and ACKED.
   */
  redis8Payloads: 4,
  /** A retried write whose reply has been discarded is never treated as a new write. */
  exactlyOnceRetries: 5,
  /**
   * The commands of feature level 10 are available, as are its options for streams, sets and
   * transactions.
   */
  queuesAndLocks: 6,
  /** JSON, small sets of integers and other commands behave as in Redis 8: feature level 11. */
  redis8: 7,
  /** A command has the same checks and outcome in every wrapper: feature level 13. */
  uniformChecks: 8,
  /**
   * The change feed marks transactions, notifications mark migrations, a retry does not run after a
   * later write of its session, SCAN accepts WITHTYPE, and replacing a destination is not a
   * removal for WATCH: feature level 14.
   */
  txnMarkers: 9,
} as const;

/** The latest command semantics version that this release supports. */
export const LATEST_SEMANTICS: number = Semantics.txnMarkers;

/** The error for a command or option that members with an older release could not apply. */
export const UPGRADE_REQUIRED =
  "TRYAGAIN this needs all nodes of the cluster on this release: finish the upgrade first";

/** Whether a command is in a log entry from before level 11. Reads outside the log never are. */
export function isLegacyEntry({ index, semantics }: { index: number; semantics: number }): boolean {
  return index > 0 && semantics < Semantics.redis8;
}
