// The injected bugs that cluster simulations rarely find, grouped by the kind of test that does.

/** Bugs in the transactions that log commands, which random runs of `GroupHarness` detect. */
export const COMMAND_TXN_BUGS = [
  "partMatchesLaterLock",
  "partRunsAtEntryTime",
  "extensionLocksNothing",
  "groupCommitsKnownRequest",
  "evaluatedOnLaggingReplica",
  "repliesKeptAfterExtension",
  "guessedRepliesCommitted",
  "probeCommitted",
  "evaluationOpenAcrossAwait",
  "txnTokenNotStored",
  "txnIgnoresWatch",
  "evaluatedWritesKept",
  "partIgnoresSeeds",
  "txnTimeBeforeLock",
  "lockedShardKeepsClock",
] as const;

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
  "migratedVersionsReused",
] as const;

/** Bugs whose schedule rarely occurs by chance. Each has a test that scripts the schedule. */
export type ScriptedBug =
  | "clockNeverRewound"
  | "repairFromNewerData"
  | "repairFromLaggingReplica"
  | "rejectedTxnPreparedLater"
  | "tokensNotMigrated"
  | "extensionWaits"
  | "replyWithoutHlc"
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
  | "feedDividesTxns"
  | "feedIgnoresOrder"
  | "feedSkipsRemovedShard"
  | "feedSnapshotOmitsDeletes"
  | "fullDiskRejectsFinalize"
  | "dataUsesDiskReserve"
  | "searchOnDeposedLeader"
  | "writesNeverThrottled";

/** Bugs in the write-ahead log (WAL), which random crashes of the WAL in isolation find. */
export const WAL_BUGS = ["tornTailAccepted"] as const;

/** Bugs in the library, which random programs of library calls find. */
export const LIBRARY_BUGS = [
  "readsNotValidated",
  "ownWritesNotRead",
  "cancelledCallClosesSession",
] as const;
