// Failpoints are named places in the code at which the simulator can crash a node or cut its power.
// The simulator is notified whenever one is reached.

/**
 * All failpoints, grouped by activity. A name states what has just happened, except that `before`,
 * `due` and similar words state what is about to happen. The names are fixed;
 * docs/reference/glossary.md ("Terms in fixed names") explains their terms.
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
  "recovery.trust.judged",
  "run.saved",
  "run.doubted",
  "recovery.snapshot.unfinished",
  "snapshot.state.loaded",
  "start.nodeOpened",
  "joinState.removed",
  "start.done",

  // A directory has been created but not synced yet.
  "directory.made",

  // A small file is replaced: the identity, member list, bootstrap promise or run state.
  "file.written",
  "file.synced",
  "file.renamed",
  "addresses.saved",

  // Connections to peers.
  "transport.handshake.done",
  "transport.handshake.failed",
  "transport.connection.lost",
  "transport.flush.before",
  "transport.flush.after",
  "peer.up",
  "peer.down",
  "peer.dialled",

  // An iteration ("turn") of the node's event loop.
  "turn.collected",
  "turn.sentBeforeWrite",
  "turn.finished",
  "turn.repliesReady",

  // Writing a WAL frame and its records.
  "wal.entries.voided",
  "wal.entries.read",
  "wal.entry.inPieces",
  "wal.hardState.appended",
  "wal.kept.released",
  "wal.kept.renamed",
  "wal.mark.appended",
  "wal.frame.issued",
  "wal.write.before",
  "wal.write.short",
  "wal.write.noSpace",
  "wal.write.after",
  "wal.frame.done",
  "wal.durable.before",
  "wal.durable.told",
  "wal.seal.due",
  "wal.sync.begun",
  "wal.sync.done",
  "wal.full.changed",
  "wal.failed",

  // WAL segments are started, freed and copied forward.
  "wal.segment.begun",
  "wal.floor.raised",
  "wal.segment.freed",
  "wal.segment.returned",
  "wal.snapshot.asked",
  "wal.copy.begun",
  "wal.copy.entries",
  "wal.copy.appended",

  // Segment files are preallocated, reused and removed.
  "pool.first.created",
  "pool.first.filled",
  "pool.file.created",
  "pool.file.named",
  "pool.zeros.written",
  "pool.file.reopened",
  "pool.file.unnamed",
  "pool.file.ready",
  "pool.file.removed",
  "pool.starved",

  // Elections.
  "raft.preVote.begun",
  "raft.election.begun",
  "raft.election.waitIsOver",
  "raft.term.entered",
  "raft.vote.granted",
  "raft.vote.refused",
  "raft.leader.elected",
  "raft.leader.stepsDown",
  "raft.leader.resigns",
  "raft.transfer.begun",
  "raft.timeoutNow.sent",
  "raft.timeoutNow.received",

  // Raft log replication.
  "raft.entries.appended",
  "raft.append.refused",
  "raft.entries.asked",
  "raft.append.backtracks",
  "raft.log.truncated",
  "raft.write.handedOut",
  "raft.write.done",
  "raft.commit.moved",
  "raft.state.lost",
  "raft.state.replaced",
  "raft.log.compacted",
  "raft.readRound.begun",
  "raft.readRound.confirmed",
  "raft.doubt.ended",

  // Membership changes.
  "raft.members.proposed",
  "raft.members.applied",
  "raft.joint.leaving",
  "join.proposed",
  "join.answered",

  // One replica: persisting, proposing and applying entries, and serving reads.
  "persist.mark.appended",
  "persist.write.appended",
  "persist.write.durable",
  "scripts.run",
  "scripts.ahead",
  "batch.proposed",
  "batch.retried",
  "batch.uncertain",
  "batch.leaderless",
  "batch.held",
  "batch.left",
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
  "serve.begins",
  "lease.renewed",
  "lease.forbidden",
  "lease.vote.refused",
  "reads.captured",
  "reads.confirmed",
  "reads.retried",
  "clock.stepsAside",
  "heartbeat.busy",
  "access.announcing",
  "access.held",
  "trust.regained",

  // Forwarding, session queues ("lanes"), cross-shard transactions ("loan") and slot migration.
  "forward.batch.sent",
  "forward.readLogged",
  "forward.received",
  "forward.answered",
  "forward.answeredLong",
  "forward.left",
  "forward.answer.taken",
  "forward.answer.gathered",
  "forward.answer.moved",
  "forward.renewed",
  "lanes.burst.apart",
  "lanes.burst.joined",
  "lanes.burst.changed",
  "lanes.joint.apart",
  "lanes.takenBack",
  "lanes.recalled",
  "loan.lent",
  "loan.decided",
  "loan.undecided",
  "loan.asked",
  "slots.locked",
  "slots.tooLong",
  "slots.taken",
  "slots.left",
  "split.proposed",
  "split.paused",
  "split.target.created",
  "split.slots.adopted",
  "split.file.linked",
  "split.target.saved",
  "shard.copies.lost",
  "shard.empty",
  "shard.stillborn",
  "shard.dropped",
  "recovery.orphans.found",
  "recovery.slots.adopted",
  "recovery.slots.complete",
  "forward.answer.refused",
  "forward.sentAgain",
  "forward.givenUp",

  // A snapshot is saved, and the log is compacted.
  "snapshot.save.begun",
  "snapshot.piece.written",
  "snapshot.stream.ended",
  "snapshot.file.complete",
  "snapshot.file.synced",
  "snapshot.file.renamed",
  "snapshot.file.named",
  "snapshot.mark.appended",
  "snapshot.mark.durable",
  "snapshot.floor.set",
  "snapshot.old.removed",
  "snapshot.old.pruned",
  "snapshot.file.abandoned",

  // Data is offloaded to disk, and value log files are synced and removed.
  "values.written",
  "keys.left",
  "keys.returned",
  "snapshot.leaf.named",
  "values.synced",
  "values.removed",

  // A snapshot is sent to another node, which installs it.
  "raft.snapshot.requested",
  "send.begun",
  "send.piece.sent",
  "send.ended",
  "raft.snapshot.reported",
  "install.begun",
  "install.piece.written",
  "install.values.written",
  "install.file.complete",
  "install.file.checked",
  "install.coreTold",
  "raft.snapshot.restored",
  "install.stateSwapped",
  "install.adopted",
  "install.failed",

  // A backup reads from a node.
  "backup.cut.chosen",
  "backup.base.held",
  "backup.entries.read",

  // Changes are retained for the change feed.
  "kept.block.written",
  "kept.synced",

  // A large collection is transferred to a standby cluster.
  "standby.part.read",
  "standby.batch.stored",
  "standby.part.applied",
  "standby.value.staged",

  // Graceful shutdown.
  "close.handOver.begun",
  "close.handOver.done",
  "close.begun",
  "close.turns.stopped",
  "close.log.begun",
  "close.log.drained",
  "close.log.marked",
  "close.log.closed",
  "close.end.noted",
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
