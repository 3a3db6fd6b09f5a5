// The INFO sections about data and replication: persistence, stats, replication, cluster, keyspace
// and kvorum.
import type { CertificateView, NodeView } from "../node-view.ts";
import { isMaster, portFor } from "../core/redirection.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { Session } from "../core/session.ts";
import { isStandalone } from "../core/standalone.ts";
import {
  comparableShards,
  slotCount,
  combinedProgress,
  connectedFollowers,
} from "../report/shard-sums.ts";
import { areUsersLoaded } from "../core/users.ts";
import { loadingFields } from "./loading.ts";
import type { InfoField } from "../core/feature.ts";
import { summedSection, flag, type InfoSection, ratio, zeros } from "./section.ts";
import type { NodeDetail, ShardDetail } from "../report/cluster-report.ts";
import type { TransferReport } from "../report/types.ts";
import { memberCounts } from "../report/state-report.ts";
import { peerTlsOf } from "../join-command.ts";

const NO_ID = "0".repeat(40);

// Redis fields for mechanisms that Kvorum does not have, such as forks and active defragmentation.
// They are always 0.
const FORK_FIELDS = [
  "current_cow_peak",
  "current_cow_size",
  "current_cow_size_age",
  "current_fork_perc",
  "current_save_keys_processed",
  "current_save_keys_total",
];
const DEFRAG_FIELDS = [
  "migrate_cached_sockets",
  "slave_expires_tracked_keys",
  "active_defrag_hits",
  "active_defrag_misses",
  "active_defrag_key_hits",
  "active_defrag_key_misses",
  "total_active_defrag_time",
  "current_active_defrag_time",
];
const THREAD_FIELDS = ["io_threaded_reads_processed", "io_threaded_writes_processed"];

/**
 * Returns the `loading` fields. During log replay, the progress is estimated from the applied
 * index.
 */
function startFields(server: RespServer): InfoField[] {
  if (areUsersLoaded(server))
    return [
      ["loading", 0],
      ["async_loading", 0],
    ];
  const { appliedIndex, lastIndex } = server.node.report.progress();
  const totalBytes = server.node.log().bytes;
  const loadedBytes = Math.floor((totalBytes * appliedIndex) / Math.max(1, lastIndex));
  const startedAtMs = server.clock.wallMs() - (server.clock.monotonicMs() - server.startedMs);
  return loadingFields({ startedAtMs, totalBytes, loadedBytes }, server.clock.wallMs());
}

function persistenceFields(server: RespServer): InfoField[] {
  const { node } = server;
  const log = node.log();
  const snapshots = node.snapshots();
  const seconds = (ms: number): number => (ms < 0 ? -1 : Math.ceil(ms / 1000));
  return [
    ...startFields(server),
    ...zeros(FORK_FIELDS),
    ["rdb_changes_since_last_save", log.changesSinceSnapshot],
    ["rdb_bgsave_in_progress", flag(snapshots.running)],
    ["rdb_last_save_time", Math.floor(snapshots.lastAtMs / 1000)],
    ["rdb_last_bgsave_status", snapshots.lastOk ? "ok" : "err"],
    ["rdb_last_bgsave_time_sec", seconds(snapshots.lastDurationMs)],
    ["rdb_current_bgsave_time_sec", snapshots.running ? seconds(snapshots.runningMs) : -1],
    ["rdb_saves", snapshots.count],
    ...zeros(["rdb_last_cow_size", "rdb_last_load_keys_expired"]),
    ["rdb_last_load_keys_loaded", 0],
    ["aof_enabled", 1],
    ["aof_rewrite_in_progress", 0],
    ["aof_rewrite_scheduled", 0],
    ["aof_last_rewrite_time_sec", -1],
    ["aof_current_rewrite_time_sec", -1],
    ["aof_last_bgrewrite_status", "ok"],
    ...zeros(["aof_rewrites", "aof_rewrites_consecutive_failures"]),
    ["aof_last_write_status", log.healthy ? "ok" : "err"],
    ["aof_last_cow_size", 0],
    ...zeros(["module_fork_in_progress", "module_fork_last_cow_size"]),
    ["aof_current_size", log.bytes],
    ["aof_base_size", snapshots.lastBytes],
    ...zeros(["aof_pending_rewrite", "aof_buffer_length"]),
    ...zeros(["aof_pending_bio_fsync", "aof_delayed_fsync"]),
  ];
}

function statsFields(server: RespServer): InfoField[] {
  const { stats, writer } = server;
  const { rates } = server.cron;
  const keyspace = server.node.keyspace();
  const kibibytes = (bytes: number): string => (bytes / 1024).toFixed(2);
  return [
    ["total_connections_received", stats.connectionsReceived],
    ["total_commands_processed", server.commandsProcessed()],
    ["instantaneous_ops_per_sec", rates.commandsPerSecond],
    ["total_net_input_bytes", stats.inputBytes],
    ["total_net_output_bytes", stats.outputBytes],
    ...zeros(["total_net_repl_input_bytes", "total_net_repl_output_bytes"]),
    ["instantaneous_input_kbps", kibibytes(rates.inputBytesPerSecond)],
    ["instantaneous_output_kbps", kibibytes(rates.outputBytesPerSecond)],
    ["instantaneous_input_repl_kbps", "0.00"],
    ["instantaneous_output_repl_kbps", "0.00"],
    ["rejected_connections", stats.connectionsRejected],
    ...zeros(["sync_full", "sync_partial_ok", "sync_partial_err"]),
    ["expired_subkeys", keyspace.expiredFields],
    ["expired_keys", keyspace.expiredKeys],
    ["expired_stale_perc", "0.00"],
    ...zeros(["expired_time_cap_reached_count", "expire_cycle_cpu_milliseconds"]),
    ["evicted_keys", keyspace.evictedKeys],
    ...zeros(["total_eviction_exceeded_time", "current_eviction_exceeded_time"]),
    ["keyspace_hits", keyspace.hits],
    ["keyspace_misses", keyspace.misses],
    ["latest_fork_usec", 0],
    ["total_forks", 0],
    ...zeros(DEFRAG_FIELDS),
    ["unexpected_error_replies", 0],
    ["total_error_replies", writer.errors],
    ["dump_payload_sanitizations", 0],
    ["total_reads_processed", stats.reads],
    ["total_writes_processed", stats.writes],
    ...zeros(THREAD_FIELDS),
    ...zeros(["reply_buffer_shrinks", "reply_buffer_expands"]),
    ...loopFields(server),
  ];
}

/** Returns the number of event loop iterations and the time spent in them. */
function loopFields({ node, commands, cron }: RespServer): InfoField[] {
  const { loopTurns, loopBusyMs } = node.process();
  let commandUsec = 0;
  for (const entry of commands.all) if (entry.latency !== null) commandUsec += entry.usec;
  return [
    ["eventloop_cycles", loopTurns],
    ["eventloop_duration_sum", Math.round(loopBusyMs * 1000)],
    ["eventloop_duration_cmd_sum", Math.round(commandUsec)],
    ["instantaneous_eventloop_cycles_per_sec", cron.rates.iterationsPerSecond],
    ["instantaneous_eventloop_duration_usec", cron.rates.usecPerIteration],
  ];
}

function replicationFields(server: RespServer, session: Session): InfoField[] {
  const { node } = server;
  const { commitIndex: offset, snapshotIndex } = combinedProgress(
    comparableShards(node.report.localShards()),
  );
  const fields: InfoField[] = isMaster(session) ? leaderFields(session) : followerFields(session);
  return [
    ...fields,
    ["master_failover_state", "no-failover"],
    ["master_replid", node.identity.clusterId],
    ["master_replid2", NO_ID],
    ["master_repl_offset", offset],
    ["second_repl_offset", -1],
    ["repl_backlog_active", 1],
    ["repl_backlog_size", node.log().bytes],
    ["repl_backlog_first_byte_offset", snapshotIndex + 1],
    ["repl_backlog_histlen", Math.max(0, offset - snapshotIndex)],
  ];
}

function leaderFields(session: Session): InfoField[] {
  const { node } = session.server;
  const members = node.report.nodeCount() === 1 ? [] : node.report.nodes();
  const transfers = node.report.transfers();
  const replicas = members.filter((member) => !member.isSelf && member.isOnline);
  const lines = replicas.map((replica, index): InfoField => {
    const lag = Math.max(0, Math.round(replica.silentMs / 1000));
    const address = `ip=${replica.host},port=${portFor(session, replica)}`;
    const transfer = transfers.find(({ to }) => to === replica.id);
    const state = transfer === undefined ? "online" : syncState(transfer);
    return [
      `slave${index}`,
      `${address},state=${state},offset=${replica.durableIndex ?? 0},lag=${lag}`,
    ];
  });
  const followers = replicas.length === 0 ? 0 : connectedFollowers(node.report.shards(), members);
  return [["role", "master"], ["connected_slaves", followers], ...lines];
}

/** Maps the phase of a snapshot transfer to the replica state that Redis reports. */
function syncState({ phase }: TransferReport): string {
  return phase === "waits" ? "wait_bgsave" : "send_bulk";
}

/** Returns the progress of the snapshots that this node is receiving. */
function syncFields(node: NodeView): InfoField[] {
  const incoming = node.report.transfers().filter(({ to }) => to === node.identity.nodeId);
  if (incoming.length === 0) return [["master_sync_in_progress", 0]];
  const totalBytes = incoming.reduce((sum, transfer) => sum + transfer.totalBytes, 0);
  const bytes = incoming.reduce((sum, transfer) => sum + transfer.bytes, 0);
  return [
    ["master_sync_in_progress", 1],
    ["master_sync_total_bytes", totalBytes],
    ["master_sync_read_bytes", bytes],
    ["master_sync_left_bytes", Math.max(0, totalBytes - bytes)],
    ["master_sync_perc", ratio(bytes * 100, totalBytes)],
  ];
}

function followerFields(session: Session): InfoField[] {
  const { node } = session.server;
  const leader = node.report.nodes().find((member) => member.isLeader);
  const { appliedIndex, commitIndex } = node.report.progress();
  return [
    ["role", "slave"],
    ["master_host", leader?.host ?? ""],
    ["master_port", leader === undefined ? 0 : portFor(session, leader)],
    ["master_link_status", leader?.isOnline === true ? "up" : "down"],
    [
      "master_last_io_seconds_ago",
      leader?.isOnline === true ? Math.floor(leader.silentMs / 1000) : -1,
    ],
    ...syncFields(node),
    ["slave_read_repl_offset", commitIndex],
    ["slave_repl_offset", appliedIndex],
    ["slave_priority", 100],
    ["slave_read_only", 0],
    ["replica_announced", 1],
    ["connected_slaves", 0],
  ];
}

/**
 * Cluster tools check `cluster_enabled` before they send CLUSTER SLOTS, so it is 1 whenever there
 * are several nodes. `redis_mode` and HELLO keep the announced mode, because standalone clients
 * depend on them. With `cluster-enabled no`, it is always 0 on the main port.
 */
function clusterFields({ node }: RespServer, session: Session): InfoField[] {
  const isEnabled = node.identity.announcesCluster || node.report.nodeCount() > 1;
  return [["cluster_enabled", flag(isEnabled && !isStandalone(session))]];
}

function keyspaceFields({ node }: RespServer): InfoField[] {
  const fields: InfoField[] = [];
  node.keyspace().databases.forEach(({ keys, expires, averageTtlMs }, database) => {
    if (keys === 0) return;
    fields.push([`db${database}`, `keys=${keys},expires=${expires},avg_ttl=${averageTtlMs}`]);
  });
  return fields;
}

function kvorumFields(server: RespServer): InfoField[] {
  const { node, level } = server;
  const [role, shards, certificates] = [
    node.report.role(),
    node.report.shards(),
    node.certificates(),
  ];
  const progress = node.report.progress();
  const log = node.log();
  const snapshots = node.snapshots();
  const members = node.report.nodes(shards);
  const counts = memberCounts(members);
  return [
    ["node_id", node.identity.nodeId],
    ["node_name", node.identity.name],
    ["cluster_id", node.identity.clusterId],
    // The replication section also has a `role` field, with Redis's values, which hides this
    // one. `node_role` is always present.
    ["node_role", role],
    ["role", role],
    ["leader_id", counts.leaderId],
    ["members", counts.members],
    ["voters", counts.voters],
    ["members_online", members.filter((member) => member.isOnline).length],
    ["hosts", counts.hosts],
    ["term", progress.term],
    ["last_index", progress.lastIndex],
    ["level", level.reported],
    ["commit_index", progress.commitIndex],
    ["applied_index", progress.appliedIndex],
    ["snapshot_index", progress.snapshotIndex],
    ["snapshot_bytes", snapshots.lastBytes],
    ["retried_write_bytes", progress.retriedWriteBytes],
    ["lease_ms", Math.max(0, Math.round(progress.leaseMs))],
    ["fsync", node.settings.fsync],
    // The error that a write would receive, or empty if writes are accepted.
    ["write_refusal", server.backend.writeRejection(true) ?? ""],
    ["log_bytes", log.bytes],
    ["log_segments", log.segments],
    ["log_writes", log.writes],
    ["log_written_bytes", log.writtenBytes],
    ...valueFields(node),
    ["event_loop_stall_ms_max", node.process().eventLoopStallMsMax.toFixed(1)],
    ...members.map(memberField),
    ...node.report.transfers().map(transferField),
    ["peer_tls", peerTlsOf(certificates)],
    ...certificates.map(certificateField),
    ...(shards.length === 1 ? [] : shards.map(shardField)),
  ];
}

/** Returns the fields of the disk engine, or none with the memory engine. */
function valueFields(node: NodeView): InfoField[] {
  const values = node.values();
  if (values === null) return [];
  return [
    ["value_hits", values.hits],
    ["value_reads_ahead", values.readAhead],
    ["value_reads_blocking", values.readBlocking],
    ["value_reads_waiting", values.waiting],
    ["value_cache_waits", values.cacheWaits],
    ["value_cache_limit_bytes", values.limitBytes],
    ["value_log_bytes", values.diskBytes],
    ["value_log_live_bytes", values.liveDiskBytes],
  ];
}

/**
 * Formats `shard_2:slots=4096,leader=1,role=follower,term=3,...`. Shown only with several shards.
 */
function shardField(shard: ShardDetail): InfoField {
  const parts = [
    `slots=${slotCount(shard)}`,
    `leader=${shard.leader ?? 0}`,
    `role=${shard.role}`,
    `term=${shard.term}`,
    `last_index=${shard.lastIndex}`,
    `commit_index=${shard.commitIndex}`,
    `applied_index=${shard.appliedIndex}`,
    `snapshot_index=${shard.snapshotIndex}`,
  ];
  return [`shard_${shard.number}`, parts.join(",")];
}

/**
 * Formats `member_2:voter=1,online=1,zone=a,host=b,lag_bytes=0,lag_ms=0,behind=0`. All parts after
 * the first two appear only if they are known.
 */
function memberField(member: NodeDetail): InfoField {
  const { id, isVoter, isOnline, zone, hostLabel, isReplica, lagBytes, lagMs, isBehind } = member;
  const parts = [`voter=${flag(isVoter)}`, `online=${flag(isOnline)}`];
  if (zone !== "") parts.push(`zone=${zone}`);
  if (isReplica) parts.push("replica=1");
  if (hostLabel !== "") parts.push(`host=${hostLabel}`);
  if (isBehind !== null) {
    parts.push(`lag_bytes=${lagBytes}`, `lag_ms=${lagMs}`, `behind=${flag(isBehind)}`);
  }
  return [`member_${id}`, parts.join(",")];
}

/**
 * Formats `certificate_0:use=clients,part=certificate,end=1900000000`. `end` is the expiration in
 * Unix seconds.
 */
function certificateField(view: CertificateView, index: number): InfoField {
  const { use, part, endsAtMs } = view;
  return [`certificate_${index}`, `use=${use},part=${part},end=${endsAtMs / 1000}`];
}

/** Formats `transfer_0:shard=1,from=1,to=4,phase=sends,bytes=...`. A value of -1 means unknown. */
function transferField(transfer: TransferReport, index: number): InfoField {
  const { shard, from, to, phase, bytes, totalBytes, bytesPerSecond, attempt } = transfer;
  const parts = [
    `shard=${shard}`,
    `from=${from}`,
    `to=${to}`,
    `phase=${phase}`,
    `bytes=${bytes}`,
    `total_bytes=${totalBytes}`,
    `bytes_per_second=${bytesPerSecond}`,
    `left_ms=${transfer.leftMs}`,
    `attempt=${attempt}`,
  ];
  return [`transfer_${index}`, parts.join(",")];
}

/** The sections between Memory and CPU. */
export const dataSections: readonly InfoSection[] = [
  { name: "persistence", title: "Persistence", fields: persistenceFields },
  summedSection("stats", "Stats", statsFields),
  { name: "replication", title: "Replication", fields: replicationFields },
];

/** The sections at the end of the reply. */
export const clusterSections: readonly InfoSection[] = [
  { name: "cluster", title: "Cluster", fields: clusterFields },
  { name: "keyspace", title: "Keyspace", fields: keyspaceFields },
  { name: "kvorum", title: "Kvorum", fields: kvorumFields },
];
