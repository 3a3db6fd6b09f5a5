// Puts together the reports that leave a node: the cluster, this node at work, and the figures of
// all nodes as one.
import type { NodeUsage } from "../../transport/generated/messages.ts";
import type { NodeView } from "../node-view.ts";
import { type ClusterReport, type StateReport, SUMMED, type Totals } from "./types.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { TrafficRates } from "../core/cron.ts";

/** Nodes and shards as this node knows them, without the details that stay in the server. */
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
      const { retriedWriteBytes: _a, leaseMs: _b, durable: _c, ...shard } = detail;
      return shard;
    }),
  };
}

/** Everything that the dashboard draws. */
export function stateReport(server: RespServer): StateReport {
  const { node, cron } = server;
  const [keyspace, log] = [node.keyspace(), node.log()];
  const [snapshots, process] = [node.snapshots(), node.process()];
  const { rates } = cron;
  return {
    atMs: server.nowMs(),
    cluster: clusterReport(node),
    totals: clusterTotals(server),
    uptimeSeconds: Math.floor((server.clock.monotonicMs() - server.startedMs) / 1000),
    keys: keyspace.databases.reduce((sum, { keys }) => sum + keys, 0),
    clients: server.sessions.counted,
    waitingClients: server.waiting.count,
    commandsPerSecond: rates.commandsPerSecond,
    inputBytesPerSecond: rates.inputBytesPerSecond,
    outputBytesPerSecond: rates.outputBytesPerSecond,
    loopBusyRatio: busyRatio(rates),
    writeRefusal: server.backend.writeRefusal(true),
    loopStallMs: process.eventLoopStallMsMax,
    memory: {
      residentBytes: process.rssBytes,
      heapBytes: process.heapUsedBytes,
      dataBytes: keyspace.liveBytes,
      maxBytes: node.settings.maxMemoryBytes,
      systemBytes: process.systemBytes,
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
    cpuSeconds: process.cpuUserSeconds + process.cpuSystemSeconds,
    hits: keyspace.hits,
    misses: keyspace.misses,
    expiredKeys: keyspace.expiredKeys,
    evictedKeys: keyspace.evictedKeys,
  };
}

/** What this node tells the others with its heartbeats. Peers take only whole numbers from 0 on. */
export function usageOf({ node, cron, sessions, waiting }: RespServer): NodeUsage {
  const { commandsPerSecond, inputBytesPerSecond, outputBytesPerSecond } = cron.rates;
  const { hits, misses, liveBytes } = node.keyspace();
  return {
    commandsPerSecond,
    inputBytesPerSecond,
    outputBytesPerSecond,
    clients: sessions.counted,
    waitingClients: waiting.count,
    hits,
    misses,
    residentBytes: node.process().rssBytes,
    // A difference of two counts: were it below 0, the whole heartbeat would be refused.
    dataBytes: Math.max(0, liveBytes),
    logBytes: node.log().bytes,
    busyPermille: Math.round(busyRatio(cron.rates) * 1000),
    maxBytes: node.settings.maxMemoryBytes,
  };
}

/** Part of the last second in which the event loop had work, 0 to 1. */
function busyRatio({ turnsPerSecond, usecPerTurn }: TrafficRates): number {
  return Math.min(1, (turnsPerSecond * usecPerTurn) / 1e6);
}

/** Of this node, and of all that are online and tell their figures. */
export function clusterTotals(server: RespServer): Totals {
  const { identity, report } = server.node;
  const usages = new Map([[identity.nodeId, usageOf(server)]]);
  for (const { id, isOnline, isSelf } of report.nodes()) {
    const usage = isOnline && !isSelf ? report.usageOf(id) : undefined;
    if (usage !== undefined) usages.set(id, usage);
  }
  return totalsOf(usages);
}

/** @param usages By node id; one at least. */
export function totalsOf(usages: ReadonlyMap<number, NodeUsage>): Totals {
  const all = [...usages].toSorted(([left], [right]) => left - right);
  const sums = SUMMED.map((name) => [name, all.reduce((sum, [, usage]) => sum + usage[name], 0)]);
  const [busiestNode, { busyPermille }] = all.reduce((most, each) =>
    each[1].busyPermille > most[1].busyPermille ? each : most,
  );
  const [fullest = null] = all
    .filter(([, { maxBytes }]) => maxBytes > 0)
    .map(([node, { dataBytes, maxBytes }]) => ({ node, ratio: dataBytes / maxBytes }))
    .toSorted((left, right) => right.ratio - left.ratio);
  return {
    nodes: all.map(([id]) => id),
    ...(Object.fromEntries(sums) as Pick<Totals, (typeof SUMMED)[number]>),
    loopBusyRatio: busyPermille / 1000,
    busiestNode,
    fullest,
  };
}
