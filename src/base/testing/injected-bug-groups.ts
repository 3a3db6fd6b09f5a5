// The injected bugs that cluster simulations rarely find, grouped by the kind of test that does.

/** Bugs in cross-shard transactions, which random schedules of the protocol steps find. */
export const SHARD_BUGS = [
  "endedTxnPrepared",
  "prepareIgnoresSlotLocks",
  "abortedTxnCommitted",
  "txnCommittedTwice",
  "participantChangesNotStored",
  "txnRecordDeletedEarly",
  "participantDropsChanges",
  "deposedLeaderReportsStatus",
  "finalizeMatchesLaterLock",
  "partMatchesLaterLock",
  "partRunsAtEntryTime",
  "extensionLocksNothing",
  "groupCommitsKnownRequest",
  "evaluatedOnLaggingReplica",
  "repliesKeptAfterExtension",
  "guessedRepliesCommitted",
  "probeCommitted",
  "extensionWaits",
  "evaluationOpenAcrossAwait",
  "txnTokenNotStored",
  "txnIgnoresWatch",
  "migratedVersionsReused",
] as const;

/** Bugs whose schedule rarely occurs by chance. Each has a test that scripts the schedule. */
export type ScriptedBug =
  | "repairFromNewerData"
  | "repairFromLaggingReplica"
  | "rejectedTxnPreparedLater"
  | "tokensNotMigrated"
  | "rejectionCoversAllAttempts"
  | "resentAfterReplyExpiry"
  | "migrationUnderStalePlan"
  | "removedShardAcceptsSlots"
  | "splitSlotUsedBeforeAdoption"
  | "splitOmitsTokens"
  | "splitOmitsStoredReplies"
  | "splitSourceNotProtected"
  | "splitTargetStartsEmpty"
  | "splitReplacesTargetState"
  | "splitUnderStalePlan"
  | "splitSourceKeepsServing"
  | "migrationInSameMs"
  | "feedSkipsRemovedShard"
  | "feedSnapshotOmitsDeletes"
  | "fullDiskRejectsFinalize"
  | "dataUsesDiskReserve"
  | "writesNeverThrottled";

/** Bugs in the write-ahead log (WAL), which random crashes of the WAL in isolation find. */
export const WAL_BUGS = ["tornTailAccepted"] as const;
