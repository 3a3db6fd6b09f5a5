// Builds the reports that a node sends to clients and peers: the cluster layout, this node's status
// and current activity, and the totals of all nodes.
import type { KvorumNode } from "../../cluster/node.ts";
import type { NodeUsage } from "../../transport/generated/messages.ts";
import type { NodeView, KeyspaceView } from "../node-view.ts";
import {
  type ClusterReport,
  type DistributionReport,
  type NodeStatus,
  type StateReport,
  SUMMED_STATS,
  type ClusterTotals,
  type StageBuckets,
  type StatusReport,
} from "./types.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { TrafficRates } from "../core/cron.ts";
import { peerTlsOf } from "../join-command.ts";
import { backupReports } from "./backup-report.ts";
import type { NodeDetail } from "./cluster-report.ts";
import type { Session } from "../core/session.ts";
import { mayReadAllBy } from "../core/admission.ts";
import { reportWithoutKey } from "./hidden-keys.ts";
import { INDEX_FAILURES, type Problem } from "./health/problem.ts";
import { clusterHealthOf, nodeHealthOf } from "./health/server-health.ts";
import { migratingSlotCount, splittingShardsOf } from "./pending-splits.ts";
import { slotCount } from "./shard-sums.ts";
import { STAGES } from "../../replica/operations/stage-histograms.ts";
import { LatencyHistogram } from "../../telemetry/latency-histogram.ts";
import { bucketsOf } from "../../telemetry/metrics-text.ts";

/** Returns this node's view of the nodes and shards, without the server's internal fields. */
export function clusterReport({ identity, report }: NodeView): ClusterReport {
  return {
    id: identity.clusterId,
    self: identity.nodeId,
    version: identity.version,
    nodes: report.nodes().map((detail) => {
      const { announcedPort: _a, isLeader: _b, silentMs: _c, linkedAtMs: _d, ...node } = detail;
      return node;
    }),
    shards: report.shards().map((detail) => {
      const { retriedWriteBytes: _a, leaseMs: _b, durable: _c, voterCount: _d, ...shard } = detail;
      return shard;
    }),
  };
}

/**
 * Returns this node's status and the problems of the cluster, for `kvorum status`.
 *
 * @param viewer If given, the problems name keys that this session may read.
 */
export function statusReport(server: RespServer, viewer?: Session): StatusReport {
  const status = nodeStatus(server);
  const withKey = (problem: Problem): Problem => {
    if (problem.code !== INDEX_FAILURES || viewer === undefined) return problem;
    const example = server.services.indexHealth?.exampleFor(viewer, problem.shards);
    return example ? { ...problem, summary: `${problem.summary}, such as ${example}` } : problem;
  };
  const report = { ...status, problems: clusterHealthOf(server, status).problems.map(withKey) };
  return viewer && !mayReadAllBy(viewer, ["INFO"]) ? reportWithoutKey(report) : report;
}

/** Returns this node's status without the problems. */
export function nodeStatus(server: RespServer): NodeStatus {
  const { node, backend } = server;
  const { identity, report } = node;
  const [nodes, shards, certificates] = [report.nodes(), report.shards(), node.certificates()];
  const { term, lastIndex, commitIndex, appliedIndex, snapshotIndex } = report.progress();
  const room = node.diskSpace();
  const expirations = certificates.map(({ endsAtMs }) => endsAtMs);
  const values = node.values();
  return {
    nodeId: identity.nodeId,
    role: report.role(),
    ...memberCounts(nodes),
    ...{ term, lastIndex, commitIndex, appliedIndex, snapshotIndex },
    clusterId: identity.clusterId,
    version: identity.version,
    usedBytes: allocatedBytes(node),
    residentBytes: node.process().rssBytes,
    ...(room !== null && { room }),
    sharing: distributionReport(node),
    diskBytes: values?.diskBytes ?? null,
    ...(values !== null && { scrub: values.scrub }),
    ...(values !== null && values.busy.count > 0 && { busyValues: values.busy }),
    keys: keyCount(node.keyspace()),
    localKeys: report.localKeyCount(),
    writeRefusal: backend.writeRejection(true) ?? "",
    ...(server.removalError !== null && { isRemoved: true }),
    isLogFull: !node.log().healthy,
    transfers: report.transfers(),
    certificateEndMs: expirations.length === 0 ? null : Math.min(...expirations),
    peerTls: peerTlsOf(certificates),
    joinSettings: identity.joinSettings ?? {},
    ...(identity.isAlone === true && { isAlone: true }),
    backups: backupReports(server),
    ...(server.standby !== null && { following: server.standby.report() }),
    nodes: nodes.map(({ id, isOnline, isVoter, zone, lagBytes, lagMs, isBehind, ...rest }) => {
      const { version, diskLatencyUsec, freeBytes, downMs } = rest;
      return {
        id,
        isOnline,
        isVoter,
        zone,
        lagBytes,
        lagMs,
        isBehind,
        version,
        diskLatencyUsec,
        freeBytes,
        downMs,
      };
    }),
    shards: (shards.length === 1 ? [] : shards).map((shard) => {
      return { id: shard.number, slots: slotCount(shard), leader: shard.leader ?? 0 };
    }),
  };
}

/** Returns the leader, and the numbers of voters, members and hosts that can vote. */
export function memberCounts(
  nodes: readonly NodeDetail[],
): Pick<NodeStatus, "leaderId" | "voters" | "members" | "hosts"> {
  const mayVote = nodes.filter(({ isReplica }) => !isReplica);
  return {
    leaderId: nodes.find(({ isLeader }) => isLeader)?.id ?? 0,
    voters: nodes.filter(({ isVoter }) => isVoter).length,
    members: nodes.length,
    hosts: new Set(mayVote.map(({ id, hostLabel }) => hostLabel || id)).size,
  };
}

function distributionReport({ sharding }: NodeView): DistributionReport {
  const { movesFromMs: _a, drained: _b, shards, ...rest } = sharding.state();
  const { unshardedReason, crossShard } = sharding;
  const used = shards.length === 1 ? [] : shards.filter((shard) => shard.slotCount > 0);
  const voterSets = [...new Map(used.map(({ voterIds }) => [voterIds.join(), voterIds])).values()];
  return {
    ...rest,
    balance: sharding.balance,
    ...(unshardedReason !== null && { unshardedReason }),
    ...(crossShard !== null && { crossShard }),
    comingSlots: migratingSlotCount(shards),
    splittingShards: splittingShardsOf(shards),
    largeSlots: shards.flatMap(({ largeSlots }) => largeSlots),
    voterSets,
    voterSetShards: voterSets.map((set) =>
      used.filter(({ voterIds }) => voterIds.join() === set.join()).map(({ id }) => id),
    ),
  };
}

/**
 * Returns all memory that the process has allocated: the V8 heap and all buffers, including those
 * of the keyspace. Excludes the untouched ends of keyspace segments, which use no physical memory
 * yet.
 */
export function allocatedBytes(node: NodeView, keyspace: KeyspaceView = node.keyspace()): number {
  const { heapTotalBytes, externalBytes } = node.process();
  return heapTotalBytes + externalBytes - keyspace.untouchedBytes;
}

function keyCount({ databases }: KeyspaceView): number {
  return databases.reduce((sum, { keys }) => sum + keys, 0);
}

/**
 * Returns the stage latencies of the writes that this node led, over all shards and command
 * families.
 */
export function stageBuckets({ report }: NodeView): StageBuckets {
  const timed = report
    .replicaStats()
    .flatMap(({ stages }) => stages.filter((each) => each !== null));
  const stages = STAGES.map((stage, at) => {
    const sum = new LatencyHistogram();
    for (const histograms of timed) sum.addAll(histograms[at]!);
    return [stage, bucketsOf(sum)] as const;
  });
  return Object.fromEntries(stages);
}

/** Returns everything that the dashboard displays. */
export function stateReport(server: RespServer): StateReport {
  const { node, cron } = server;
  const [keyspace, log] = [node.keyspace(), node.log()];
  const [snapshots, process] = [node.snapshots(), node.process()];
  const { rates } = cron;
  return {
    atMs: server.clock.wallMs(),
    cluster: clusterReport(node),
    totals: clusterTotals(server),
    ...clusterHealthOf(server, nodeStatus(server)),
    uptimeSeconds: Math.floor((server.clock.monotonicMs() - server.startedMs) / 1000),
    keys: keyCount(keyspace),
    clients: server.sessions.counted,
    waitingClients: server.services.blockedClients?.blockedCount ?? 0,
    commandsPerSecond: rates.commandsPerSecond,
    inputBytesPerSecond: rates.inputBytesPerSecond,
    outputBytesPerSecond: rates.outputBytesPerSecond,
    loopBusyRatio: busyRatio(rates),
    writeRefusal: server.backend.writeRejection(true),
    loopStallMs: process.eventLoopStallMsMax,
    memory: {
      residentBytes: process.rssBytes,
      heapBytes: process.heapUsedBytes,
      dataBytes: keyspace.liveBytes,
      maxBytes: node.settings.maxMemoryBytes,
      systemBytes: process.systemBytes,
      isCache: node.values() !== null,
    },
    log: {
      bytes: log.bytes,
      segments: log.segments,
      writes: log.writes,
      writtenBytes: log.writtenBytes,
      isHealthy: log.healthy,
    },
    transfers: node.report.transfers(),
    snapshot: {
      isRunning: snapshots.running,
      lastAtMs: snapshots.lastAtMs,
      lastBytes: snapshots.lastBytes,
      isLastOk: snapshots.lastOk,
    },
    backups: backupReports(server),
    feed: server.services.feed?.report() ?? { logKeep: null, keptBytes: 0, readers: 0 },
    redisReplicas: server.services.redisReplicas?.report() ?? [],
    following: server.standby?.report() ?? null,
    cpuSeconds: process.cpuUserSeconds + process.cpuSystemSeconds,
    hits: keyspace.hits,
    misses: keyspace.misses,
    expiredKeys: keyspace.expiredKeys,
    evictedKeys: keyspace.evictedKeys,
  };
}

/** Makes a node's heartbeats carry the usage and the health of its server. */
export function reportInHeartbeats({ heartbeats, peers }: KvorumNode, server: RespServer): void {
  heartbeats.usage = () => usageOf(server);
  peers.health.measure = () => nodeHealthOf(server);
}

/**
 * Returns the usage that this node sends in heartbeats. Peers accept only non-negative integers.
 */
export function usageOf(server: RespServer): NodeUsage {
  const { node, cron, sessions } = server;
  const { commandsPerSecond, inputBytesPerSecond, outputBytesPerSecond } = cron.rates;
  const { hits, misses, liveBytes } = node.keyspace();
  return {
    commandsPerSecond,
    inputBytesPerSecond,
    outputBytesPerSecond,
    clients: sessions.counted,
    waitingClients: server.services.blockedClients?.blockedCount ?? 0,
    hits,
    misses,
    residentBytes: node.process().rssBytes,
    // `liveBytes` is the difference of two counters, and a negative value would invalidate the
    // heartbeat.
    dataBytes: Math.max(0, liveBytes),
    logBytes: node.log().bytes,
    logUsedBytes: node.log().usedBytes,
    traffic: cron.traffic.recent,
    busyPermille: Math.round(busyRatio(cron.rates) * 1000),
    maxBytes: node.settings.maxMemoryBytes,
  };
}

/** Returns the fraction of the last second in which the event loop was busy, from 0 to 1. */
function busyRatio({ iterationsPerSecond, usecPerIteration }: TrafficRates): number {
  return Math.min(1, (iterationsPerSecond * usecPerIteration) / 1e6);
}

/** Returns the totals of this node and of all online nodes that report their usage. */
export function clusterTotals(server: RespServer): ClusterTotals {
  const { identity, report } = server.node;
  const usages = new Map([[identity.nodeId, usageOf(server)]]);
  for (const { id, isOnline, isSelf } of report.nodes()) {
    const usage = isOnline && !isSelf ? report.usageOf(id) : undefined;
    if (usage !== undefined) usages.set(id, usage);
  }
  return totalsOf(usages);
}

/**
 * Aggregates the usage of several nodes.
 *
 * @param usages The usage by node ID. Must have at least one entry.
 */
export function totalsOf(usages: ReadonlyMap<number, NodeUsage>): ClusterTotals {
  const all = [...usages].toSorted(([left], [right]) => left - right);
  const sums = SUMMED_STATS.map((name) => [
    name,
    all.reduce((sum, [, usage]) => sum + usage[name], 0),
  ]);
  const [busiestNode, { busyPermille }] = all.reduce((most, each) =>
    each[1].busyPermille > most[1].busyPermille ? each : most,
  );
  const [fullest = null] = all
    .filter(([, { maxBytes }]) => maxBytes > 0)
    .map(([node, { dataBytes, maxBytes }]) => ({ node, ratio: dataBytes / maxBytes }))
    .toSorted((left, right) => right.ratio - left.ratio);
  return {
    nodes: all.map(([id]) => id),
    ...(Object.fromEntries(sums) as Pick<ClusterTotals, (typeof SUMMED_STATS)[number]>),
    loopBusyRatio: busyPermille / 1000,
    busiestNode,
    fullest,
  };
}
