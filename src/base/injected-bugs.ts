// Bugs that tests can enable to verify that the simulator detects them, as in mutation testing.
// docs/internals/simulation.md says which kind of test finds which bugs.

/**
 * The flags are always false, except in tests and in the simulator's control runs. No option,
 * environment variable or message sets one. Production code reads each flag in exactly one place.
 *
 * @example
 * if (injectedBugs.leaseKeptAfterTransfer) return;
 */
export const injectedBugs = {
  /** A vote is stored without its candidate, so the node can vote again after a restart. */
  voteNotPersisted: false,
  /** Entries of earlier terms are committed by counting replicas (figure 8 of the Raft paper). */
  oldTermCommittedByCount: false,
  /** WAL frames count as durable once the operating system has them in memory. */
  acknowledgedBeforeSync: false,
  /** A completed disk write also releases the replies that wait for later writes. */
  staleCompletionCounted: false,
  /** The leader lease starts at the latest heartbeat instead of the acknowledged one. */
  leaseFromLatestHeartbeat: false,
  /** A leader keeps its lease during a leadership transfer. */
  leaseKeptAfterTransfer: false,
  /** A restarted voter ignores the leader lease that it supported before the restart. */
  voteInsideLease: false,
  /** The checksums of WAL frames are ignored. */
  tornTailAccepted: false,
  /** A snapshot lacks the term of its last entry. */
  snapshotWithoutTerm: false,
  /** Membership changes skip joint consensus, however many voters they change. */
  jointChangeSkipped: false,
  /** A snapshot omits the stored replies that deduplicate retried writes. */
  snapshotOmitsStoredReplies: false,
  /** A new leader starts at its own clock instead of its predecessor's clock upper bound. */
  clockUpperBoundIgnored: false,
  /** A node ignores steps of its system clock, including corrections. */
  clockStepIgnored: false,
  /** A shard clock that a wrong clock has put far ahead stays ahead. */
  clockNeverRewound: false,
  /** Leases and retries do not count the time for which the host was suspended. */
  suspendIgnored: false,
  /** Reads find expired keys for as long as the log is blocked. */
  stalledLogDelaysExpiry: false,
  /** A new leader serves reads before it has applied what its predecessors committed. */
  readBeforeNoop: false,
  /** A follower adopts the leader's commit index before their logs are compared. */
  commitBeyondMatched: false,
  /** A starting node rejects commands such as SELECT, and later serves their connections. */
  setupRejectedWhileLoading: false,
  /** A search does not wait for the transactions and migrations that hold locks. */
  searchIgnoresLocks: false,
  /** A search accepts the answers of shards, whichever slots they cover. */
  searchSlotsNotChecked: false,
  /** A search returns documents as they are when it reads them, and not when it matched them. */
  searchReadsLaterDocuments: false,
  /** A search is answered from an index that is still being built. */
  searchAnswersWhileBuilding: false,
  /** A leader without a lease answers a search, and no quorum confirms it. */
  searchOnDeposedLeader: false,
  /** A forwarded write that is resent is applied again. */
  forwardedTwice: false,
  /** The Raft log is compacted when a snapshot starts, instead of when it is durable. */
  snapshotMissesTail: false,
  /** A snapshot's index is one lower than its contents. */
  snapshotIndexTooLow: false,
  /** A write with an unknown outcome is reported as not applied. */
  uncertainReportedNotApplied: false,
  /** Each shard scores search results by its own term counts, and not by those of all shards. */
  searchScoresPerShard: false,
  /** A read overtakes an earlier, already proposed write of the same connection. */
  localReadOutOfOrder: false,
  /** A stale read runs in the shard of its first key, whichever shards own the other keys. */
  staleReadUsesFirstShard: false,
  /** A change of functions or scripts is acknowledged before the other nodes know of it. */
  scriptChangeNotAnnounced: false,
  /** An admitted lock request that is checked again waits for the reservation of a later one. */
  lockWaitsForLaterReservation: false,
  /** SUBSCRIBE is confirmed before the other nodes have recorded the subscription. */
  subscribeConfirmedEarly: false,
  /** A client receives the invalidation of a key before the old value that it read. */
  invalidationBeforeReadReply: false,
  /** A lock's fencing token is the current time, regardless of earlier tokens. */
  fencingTokenFromClockOnly: false,
  /** When one delayed entry is due, all delayed entries of its stream become visible. */
  delayedEntriesVisibleEarly: false,
  /** A node keeps waiting for a reply that was lost with its connection. */
  lostReplyAwaited: false,
  /** Unresponsive voters count toward the quorum that must remain after a membership change. */
  deadVotersCounted: false,
  /** The node that is being removed counts toward the quorum that must commit its removal. */
  removedNodeInQuorum: false,
  /** A node without data creates a cluster, although members of another one look for it. */
  emptiedNodeCreatesCluster: false,
  /** A participant shard prepares a cross-shard transaction that has already ended. */
  endedTxnPrepared: false,
  /**
   * A participant that rejected a transaction prepares it when the prepare request arrives again.
   */
  rejectedTxnPreparedLater: false,
  /** A participant ignores existing slot locks. */
  prepareIgnoresSlotLocks: false,
  /** A coordinator shard commits a transaction that it has reported as aborted. */
  abortedTxnCommitted: false,
  /** A repeated commit request of a cross-shard transaction is applied again. */
  txnCommittedTwice: false,
  /** The coordinator does not store the participants' changes, which recovery needs. */
  participantChangesNotStored: false,
  /** The transaction record is deleted before the participants have received their changes. */
  txnRecordDeletedEarly: false,
  /** A participant discards the changes of a committed transaction. */
  participantDropsChanges: false,
  /** The writes of a failed atomic script are logged, although it reports that it had no effect. */
  rolledBackWritesLogged: false,
  /** Idempotency tokens do not migrate with their slots. */
  tokensNotMigrated: false,
  /** Migrated keys get versions that were used before. */
  migratedVersionsReused: false,
  /** A coordinator reports a running transaction as ended. */
  runningTxnReportedEnded: false,
  /** A deposed leader reports the status of a transaction that a later leader started. */
  deposedLeaderReportsStatus: false,
  /** A transaction is committed by a leader that did not start it. */
  txnCommittedByOtherLeader: false,
  /** Participants are rolled back although the outcome of the commit is unknown. */
  abortOnUnknownCommit: false,
  /** Only the last attempt to send a transaction's request to a shard determines its outcome. */
  earlierStepAttemptsIgnored: false,
  /** A cross-shard pipeline with an unknown outcome is retried. */
  uncertainPipelineRetried: false,
  /** The reads of a cross-shard pipeline are accepted even if their keys have changed since. */
  pipelineReadsNotValidated: false,
  /** The reads of a cross-shard pipeline ignore slot locks. */
  readIgnoresSlotLocks: false,
  /** A transaction is retried although the coordinator no longer has a record of it. */
  txnRetriedWithoutRecord: false,
  /** A write whose stored reply was discarded to free space counts as a new write. */
  discardedReplyWriteRerun: false,
  /** A write is resent although its stored reply may have expired. */
  resentAfterReplyExpiry: false,
  /** A write is forwarded while an earlier read of its connection could still run again. */
  resentReadSeesLaterWrite: false,
  /** A write with a token appends its reply to what an interrupted command has left behind. */
  tokenReplyOfOtherClient: false,
  /** At `maxmemory`, a script's write is rejected although the script has already written. */
  scriptStopsBetweenWrites: false,
  /** A write that one leader rejects counts as not applied, regardless of earlier attempts. */
  rejectionCoversAllAttempts: false,
  /**
   * A finalize request, which releases slot locks, also matches a later lock of the same
   * transaction.
   */
  finalizeMatchesLaterLock: false,
  /** A transaction's part runs again under a lock that a late duplicate step has acquired. */
  partMatchesLaterLock: false,
  /** A part runs at the time of its entry, instead of the time at which it was evaluated. */
  partRunsAtEntryTime: false,
  /** A lock step is acknowledged as a duplicate although it has further slots. */
  extensionLocksNothing: false,
  /** A group of requests commits although one of them has already committed elsewhere. */
  groupCommitsKnownRequest: false,
  /** A replica evaluates commands although it does not have the lock of their transaction. */
  evaluatedOnLaggingReplica: false,
  /** Replies from unlocked slots are trusted after those slots have been locked. */
  repliesKeptAfterExtension: false,
  /** A run commits although it has guessed a wrong reply. */
  guessedRepliesCommitted: false,
  /** Calls that follow a blind guess allow further guesses, so a loop on wrong ones never stops. */
  guessedLoopRunsOn: false,
  /** After a command of a transaction is rolled back, the next one repeats all earlier writes. */
  rollbackRepeatsWrites: false,
  /** A run commits although some of its slots were locked only afterward. */
  probeCommitted: false,
  /** A transaction that has locks waits for further ones. */
  extensionWaits: false,
  /** The tentative writes of an evaluation stay open while other work runs. */
  evaluationOpenAcrossAwait: false,
  /** A transaction that logs commands does not use up its idempotency token. */
  txnTokenNotStored: false,
  /** A transaction that logs commands runs although a watched key has changed. */
  txnIgnoresWatch: false,
  /** A replica keeps the writes that it has evaluated in locked slots. */
  evaluatedWritesKept: false,
  /** The writes of a part have other random numbers than when they were evaluated. */
  partIgnoresSeeds: false,
  /** A transaction runs at the time of its earliest lock, instead of its latest. */
  txnTimeBeforeLock: false,
  /** A locked shard without writes does not advance its clock to the time of the transaction. */
  lockedShardKeepsClock: false,
  /** A shard adopts another shard's clock, however far ahead it is. */
  clockSkewUnbounded: false,
  /** Replies between nodes do not carry the hybrid logical timestamp. */
  replyWithoutHlc: false,
  /** A sick node does not transfer its leaderships. */
  sickNodeKeepsLeading: false,
  /** A restore unlocks the slots of a committed transaction without applying its changes. */
  restoreDropsPendingTxn: false,
  /** A migrated slot can have changes in the same millisecond in its source and target shards. */
  migrationInSameMs: false,
  /** Change feed consumers skip the changes of removed shards. */
  feedSkipsRemovedShard: false,
  /** A change feed's initial snapshot omits the deletions of keys that it has not reached. */
  feedSnapshotOmitsDeletes: false,
  /** A standby deletes its keys at the start of a full resync. */
  standbyResyncsInPlace: false,
  /** The change feed does not mark the changes of a cross-shard transaction as one. */
  feedDividesTxns: false,
  /** With the change feed, a write does not wait for a timestamp after those of other shards. */
  feedIgnoresOrder: false,
  /** A participant with a full disk rejects the request that finalizes a committed transaction. */
  fullDiskRejectsFinalize: false,
  /** The target shard of a slot migration keeps no record for the source shard. */
  migrationRecordDropped: false,
  /** Slots migrate under an older placement plan than the one that brought them to their shard. */
  migrationUnderStalePlan: false,
  /** A removed shard accepts slots. */
  removedShardAcceptsSlots: false,
  /** The target of a split treats a slot that it has not adopted yet as empty. */
  splitSlotUsedBeforeAdoption: false,
  /** The target of a split does not get the idempotency tokens of its slots. */
  splitOmitsTokens: false,
  /** The target of a split does not get the stored replies that deduplicate retried writes. */
  splitOmitsStoredReplies: false,
  /** The source of a split saves or replaces its state before the targets have saved theirs. */
  splitSourceNotProtected: false,
  /** The empty replicas of a split's target have initial voters, like those of other new shards. */
  splitTargetStartsEmpty: false,
  /** A split gives a target its first state although the target already has a state. */
  splitReplacesTargetState: false,
  /** A split takes slots under an older placement plan than the one that brought them. */
  splitUnderStalePlan: false,
  /** The leader of a split's source keeps serving reads after it has proposed the split. */
  splitSourceKeepsServing: false,
  /** Data may use the reserved disk space. */
  dataUsesDiskReserve: false,
  /** The names of expired keys may use up the reserve of a full write-ahead log. */
  expiryUsesLogReserve: false,
  /** Writes are never throttled, however much garbage they leave on disk. */
  writesNeverThrottled: false,
  /** A replica supplies data for a repair although it has not applied the last write to it. */
  repairFromLaggingReplica: false,
  /** A replica supplies data for a repair although later writes have changed it. */
  repairFromNewerData: false,
  /** Later commands of a session overtake a forwarded read that waits for the disk. */
  diskReadOvertaken: false,
  /** A search does not wait until the changed keys have been indexed. */
  searchIgnoresDirtyKeys: false,
  /** A full cache keeps loading values. */
  fullCacheKeepsLoading: false,
  /** A modified hash table leaf is offloaded without being written to disk. */
  dirtyLeafNotWritten: false,
  /** The library delivers the result of a transaction without writes, and ignores its watches. */
  readsNotValidated: false,
  /** The reads of the library's transactions do not see the transaction's own writes. */
  ownWritesNotRead: false,
  /** The library cancels a blocking pop by closing its session, and drops the reply. */
  cancelledCallClosesSession: false,
};

/** The name of an injected bug. */
export type InjectedBug = keyof typeof injectedBugs;
