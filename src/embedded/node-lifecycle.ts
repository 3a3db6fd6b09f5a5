// Configures, awaits and closes a node inside the application's process, for `open` and for test
// servers.
import { DbError } from "../base/errors.ts";
import {
  derivedPort,
  type NodeConfig,
  PEER_PORT_OFFSET,
  PORT_MAX,
} from "../bootstrap/node-config.ts";
import { defaultCacheBytes } from "../bootstrap/process-meter.ts";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import type { NodeOptions } from "../cluster/node-environment.ts";
import { unsplitTargetsOf } from "../cluster/rebalance/shard-plan.ts";
import type { Shard } from "../cluster/shard.ts";
import { nodeScheduler, pause } from "../platform/system/node-scheduler.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { drain } from "../server/drain.ts";
import { isLoopback } from "../server/loopback.ts";
import { memoryMaxOf } from "./check-options.ts";
import type { OpenOptions } from "./open.ts";
import { settle } from "./virtual-time.ts";

/**
 * An in-memory database keeps its files in RAM, so it uses small WAL segments and snapshots early.
 */
export const MEMORY_FILES: Partial<NodeOptions> = {
  segmentBytes: 4 * 1024 * 1024,
  snapshotLogBytes: 32 * 1024 * 1024,
};
/**
 * The default time to wait for a quorum when opening. The next two limits apply when closing: to
 * the leadership transfer, and to draining clients.
 */
export const WAIT_MS = 30_000;
const LEADER_TRANSFER_MS = 2_000;
const DRAIN_MS = 2_000;

/**
 * Removes the keys that have expired, without waiting for a tick. Only then do watchers and
 * subscribers learn of an expiration.
 */
export function removeExpired({ node }: ClusterNode): Promise<void> {
  return settle(node.environment.scheduler, () => {
    const shards = [...node.shards.values()];
    for (const { expirer } of shards) expirer.run();
    return shards.every(({ expirer }) => !expirer.isBusy);
  });
}

/**
 * Waits until the node can serve commands. A single node needs only a few event loop iterations,
 * and a node with peers waits until each shard has a leader.
 */
export async function whenServing(
  { node, membership }: ClusterNode,
  waitMs: number,
): Promise<void> {
  const voters = node.system.replica.conf.voters.length;
  const shards = (): Shard[] => {
    const unsplit = unsplitTargetsOf(node.shardSet.plan, node.router.map.owners);
    return [...node.shards.values()].filter(({ id }) => !unsplit.has(id));
  };
  if (voters > 1) {
    const hasLeader = ({ replica }: Shard): boolean =>
      replica.serving || (!replica.isLeader && replica.leader !== 0);
    if (await membership.waitUntil(() => shards().every(hasLeader), waitMs)) return;
    const text = `no quorum of this database's ${voters} voters was available`;
    throw new DbError(
      "NO_LEADER",
      `${text} within ${waitMs} ms. Start the other nodes, or increase waitMs`,
      { voters },
    );
  }
  while (!shards().every(({ replica }) => replica.serving)) {
    await pause(1);
  }
}

/** Waits until the changed options are in effect. A short `waitMs` limits only the election. */
export function whenConfigured(isConfigured: Promise<unknown>, waitMs: number): Promise<unknown> {
  const ms = Math.max(waitMs, WAIT_MS);
  return new Promise((resolve, reject) => {
    const timer = nodeScheduler.after(ms, () => {
      const text = `the changed options were not stored within ${ms} ms`;
      reject(new DbError("NO_LEADER", `${text}. Start the other nodes, or free disk space`));
    });
    isConfigured.finally(() => timer.cancel()).then(resolve, reject);
  });
}

/** Hands over the leadership, drains the clients, and closes the server and the node. */
export async function closeNode(cluster: ClusterNode, server: RespServer): Promise<void> {
  cluster.node.isEnding = true;
  if (cluster.node.system.replica.conf.voters.length > 1)
    await cluster.handOver(LEADER_TRANSFER_MS);
  await drain(server, DRAIN_MS);
  await server.close();
  await cluster.close();
}

/** Returns the configuration for validated options. */
export function configOf(data: string, options: OpenOptions): NodeConfig {
  const { listen, fsync = "always", engine = null, compression = "no" } = options;
  const { port = 0, host = "127.0.0.1", password = "", clusterSecret = "" } = listen ?? {};
  const loopbackOnly = isLoopback(host);
  if (!loopbackOnly && (password === "" || clusterSecret === "")) {
    throw new DbError(
      "UNSAFE_BIND",
      `other hosts can connect to ${host}, so listen requires a password and a clusterSecret`,
    );
  }
  return {
    port: listen === undefined ? PORT_MAX : port,
    bind: listen === undefined ? [] : [host],
    peerPort: listen?.peerPort ?? derivedPort(port, PEER_PORT_OFFSET),
    clusterPort: 0,
    isClusterPortOptional: true,
    announcesCluster: false,
    isStandalone: listen?.standalone === true,
    clientsUseTls: false,
    tlsSettings: {},
    workers: 1,
    worker: 0,
    httpPort: 0,
    redirect: "auto",
    announce: host,
    mappedPorts: { client: 0, peer: 0, http: 0, cluster: 0 },
    zone: "",
    hostLabel: "",
    isReplica: false,
    loopbackOnly,
    data,
    engine,
    compression,
    fsync,
    acceptLoss: false,
    maxMemoryBytes: memoryMaxOf(options),
    cacheBytes: defaultCacheBytes(1),
    maxMemoryPolicy: "noeviction",
    join: [],
    bootstrapExpect: 0,
    downAfterMs: 60_000,
    secret: Buffer.from(clusterSecret),
    password,
    clientsMax: 10_000,
    logLevel: "info",
    debugCommands: false,
    configFile: "",
    ioThreads: 0,
  };
}
