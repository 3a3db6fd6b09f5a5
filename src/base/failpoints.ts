// Failpoints are named places in the code at which the simulator can crash a node or cut its power.
// The simulator is notified whenever one is reached.

/**
 * All failpoints, grouped by activity. A name states what has just happened, except that `before`,
 * `due` and similar words state what is about to happen.
 */
export const FAILPOINTS = [
  // Startup: the WAL is recovered and synced, the snapshot is loaded, and the node joins.
  "start.listening",
  "joinState.saved",
  "bootstrap.promise.writing",
  "bootstrap.promise.written",
  "bootstrap.decided",
  "join.accepted",
  "identity.saved",
  "recovery.file.inspected",
  "recovery.end.found",
  "recovery.log.found",
  "recovery.log.replayed",
  "recovery.segment.synced",
  "recovery.segment.chosen",
  "recovery.log.opening",
  "recovery.log.opened",
  "recovery.trust.checked",
  "run.saved",
  "run.untrusted",
  "recovery.snapshot.unfinished",
  "snapshot.state.loaded",
  "start.nodeOpened",
  "joinState.removed",
  "start.done",

  // A directory has been created but not synced yet.
  "directory.created",

  // A small file is replaced: the identity, member list, bootstrap promise or run state.
  "file.written",
  "file.synced",
  "file.renamed",
  "memberList.saved",

  // Connections to peers.
  "transport.handshake.done",
  "transport.handshake.failed",
  "transport.connection.lost",
  "transport.flush.before",
  "transport.flush.after",
  "peer.up",
  "peer.down",
  "peer.dialed",

  // An iteration of the node's event loop.
  "iteration.collected",
  "iteration.sentBeforeWrite",
  "iteration.finished",
  "iteration.repliesReady",

  // Writing a WAL frame and its records.
  "wal.entries.truncated",
  "wal.entries.read",
  "wal.entry.fragmented",
  "wal.hardState.appended",
  "wal.retained.released",
  "wal.retained.renamed",
  "wal.snapshotMetadata.appended",
  "wal.frame.issued",
  "wal.write.before",
  "wal.write.short",
  "wal.write.noSpace",
  "wal.write.after",
  "wal.frame.done",
  "wal.durable.before",
  "wal.durable.notified",
  "wal.seal.due",
  "wal.sync.started",
  "wal.sync.done",
  "wal.full.changed",
  "wal.failed",

  // WAL segments are started, freed and copied forward.
  "wal.segment.started",
  "wal.floor.raised",
  "wal.segment.freed",
  "wal.segment.returned",
  "wal.snapshot.requested",
  "wal.copy.started",
  "wal.copy.entries",
  "wal.copy.appended",

  // Segment files are preallocated, reused and removed.
  "pool.first.created",
  "pool.first.filled",
  "pool.file.created",
  "pool.directory.synced",
  "pool.zeros.written",
  "pool.file.reopened",
  "pool.file.erased",
  "pool.file.ready",
  "pool.file.removed",
  "pool.starved",

  // Elections.
  "raft.preVote.started",
  "raft.election.started",
  "raft.election.resumed",
  "raft.term.entered",
  "raft.vote.granted",
  "raft.vote.rejected",
  "raft.leader.elected",
  "raft.leader.stepsDown",
  "raft.leader.resigns",
  "raft.transfer.started",
  "raft.timeoutNow.sent",
  "raft.timeoutNow.received",

  // Raft log replication.
  "raft.entries.appended",
  "raft.append.rejected",
  "raft.entries.requested",
  "raft.append.backtracks",
  "raft.log.truncated",
  "raft.write.issued",
  "raft.write.done",
  "raft.commit.advanced",
  "raft.state.lost",
  "raft.state.replaced",
  "raft.log.compacted",
  "raft.readRound.started",
  "raft.readRound.confirmed",
  "raft.log.trusted",

  // Membership changes.
  "raft.members.proposed",
  "raft.members.applied",
  "raft.joint.leaving",
  "join.proposed",
  "join.replied",

  // One replica: persisting, proposing and applying entries, and serving reads.
  "persist.snapshotMetadata.appended",
  "persist.write.appended",
  "persist.write.durable",
  "scripts.run",
  "scripts.speculated",
  "batch.proposed",
  "batch.retried",
  "batch.uncertain",
  "batch.leaderless",
  "batch.delayed",
  "batch.awaitsClients",
  "batch.abandoned",
  "tick.proposed",
  "eviction.proposed",
  "expiry.proposed",
  "release.proposed",
  "apply.before",
  "apply.after",
  "apply.skipped",
  "sessions.swept",
  "sessions.ended",
  "serve.clockSet",
  "serve.starting",
  "lease.renewed",
  "lease.forbidden",
  "lease.vote.rejected",
  "quiescence.entered",
  "quiescence.accepted",
  "quiescence.rejected",
  "quiescence.ended",
  "reads.captured",
  "reads.confirmed",
  "reads.retried",
  "clock.skewed",
  "clock.rewound",
  "heartbeat.busy",
  "sickness.detected",
  "sickness.transferring",
  "access.announcing",
  "access.blocked",
  "trust.regained",

  // Forwarding, session queues, cross-shard transactions and slot migration.
  "forward.batch.sent",
  "forward.readLogged",
  "forward.received",
  "forward.replied",
  "forward.repliedLong",
  "forward.canceled",
  "forward.reply.accepted",
  "forward.reply.assembled",
  "forward.reply.moved",
  "forward.renewed",
  "sessionQueue.pipeline.split",
  "sessionQueue.pipeline.batched",
  "sessionQueue.pipeline.changed",
  "sessionQueue.shared.requeued",
  "sessionQueue.rerouted",
  "sessionQueue.reply.found",
  "txn.prepared",
  "txn.locked",
  "txn.evaluated",
  "txn.extended",
  "txn.grouped",
  "txn.committed",
  "txn.undecided",
  "txn.status.queried",
  "slots.locked",
  "slots.tooLarge",
  "slots.tokens.copied",
  "slots.imported",
  "slots.released",
  "split.proposed",
  "split.paused",
  "split.target.created",
  "split.slots.adopted",
  "split.file.linked",
  "split.target.saved",
  "shard.replicas.lost",
  "shard.empty",
  "shard.unelectable",
  "shard.dropped",
  "recovery.orphans.found",
  "recovery.slots.adopted",
  "recovery.slots.complete",
  "forward.reply.rejected",
  "forward.resent",
  "forward.abandoned",

  // A snapshot is saved, and the log is compacted.
  "snapshot.save.started",
  "snapshot.chunk.written",
  "snapshot.stream.ended",
  "snapshot.file.complete",
  "snapshot.file.synced",
  "snapshot.file.renamed",
  "snapshot.directory.synced",
  "snapshot.metadata.appended",
  "snapshot.metadata.durable",
  "snapshot.floor.set",
  "snapshot.old.removed",
  "snapshot.old.pruned",
  "snapshot.file.abandoned",

  // Data is offloaded to disk, and value log files are synced and removed.
  "values.written",
  "keys.offloaded",
  "keys.trimmed",
  "keys.merging",
  "keys.loaded",
  "snapshot.leaf.referenced",
  "snapshot.coldLeaf.referenced",
  "snapshot.base.saved",
  "snapshot.delta.written",
  "values.synced",
  "values.removed",

  // A snapshot is sent to another node, which installs it.
  "raft.snapshot.requested",
  "send.started",
  "send.chunk.sent",
  "send.ended",
  "raft.snapshot.reported",
  "install.started",
  "install.chunk.written",
  "install.values.written",
  "install.file.complete",
  "install.file.checked",
  "install.raftNotified",
  "raft.snapshot.restored",
  "install.stateSwapped",
  "install.adopted",
  "install.failed",

  // A backup reads from a node.
  "backup.cut.chosen",
  "backup.base.pinned",
  "backup.entries.read",

  // Changes are retained for the change feed.
  "feed.block.written",
  "feed.synced",

  // A large collection is transferred to a standby cluster.
  "standby.part.read",
  "standby.batch.stored",
  "standby.part.applied",
  "standby.value.staged",

  // Graceful shutdown.
  "close.leaderTransfer.started",
  "close.leaderTransfer.done",
  "close.started",
  "close.iterations.stopped",
  "close.log.started",
  "close.log.drained",
  "close.log.marked",
  "close.log.closed",
  "close.end.recorded",
  "close.nodeClosed",
  "close.done",
] as const;

/** The name of a failpoint. */
export type Failpoint = (typeof FAILPOINTS)[number];

/**
 * The hook that is called when a failpoint is reached. The simulator sets it, and may mark the node
 * as dead, so that nothing the node does afterward reaches the disk or the network. In production
 * it is null, so a failpoint costs one memory load.
 *
 * Failpoints belong on paths that run per batch, frame, entry or event loop iteration, and never on
 * paths that run per client command.
 *
 * @example
 * failpoints.reached?.("wal.write.before");
 */
export const failpoints: { reached: ((name: Failpoint) => void) | null } = { reached: null };
