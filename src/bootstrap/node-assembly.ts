// Assembles a node and its server on the real platform, for the CLI and for embedded databases.
import { DbError } from "../base/errors.ts";
import { ClusterNode } from "../cluster/cluster-node.ts";
import { checkCacheSize } from "../cluster/maintenance/value-cache.ts";
import {
  defaultNodeOptions,
  type NodeOptions,
  DEFAULT_REPLICATION_FACTOR,
  type NodeEnvironment,
} from "../cluster/node-environment.ts";
import type { Clock, Scheduler } from "../platform/clock.ts";
import type { Disk } from "../platform/disk.ts";
import type { Network } from "../platform/network.ts";
import { countPossibleClients } from "../platform/system/descriptors.ts";
import { findPeers } from "../platform/system/find-peers.ts";
import { nodeAuthenticator } from "../platform/system/node-authenticator.ts";
import { readBootId } from "../platform/system/node-boot-id.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { bytesRead, NodeDisk } from "../platform/system/node-disk.ts";
import { nodeRandom } from "../platform/system/node-random.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import type { ViewOptions } from "../server/cluster-view.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { reportInHeartbeats } from "../server/report/state-report.ts";
import { serveNode } from "../server/serve-node.ts";
import {
  defaultServerOptions,
  type RespServerOptions,
  type PrimaryAddress,
  type PrimaryConnection,
} from "../server/core/server-options.ts";
import { discoveryOf, type NodeConfig } from "./node-config.ts";
import { describeNode, settingsOf } from "./node-description.ts";
import { heapLimitBytes, processCpuMs, ProcessMeter, usableResources } from "./process-meter.ts";
import { release } from "../base/release.ts";
import { scriptThreads } from "./script-threads.ts";

/**
 * Connects a standby to its primary cluster. The client is loaded lazily, because few nodes need
 * it.
 */
async function connect(address: PrimaryAddress): Promise<PrimaryConnection> {
  const { RespClient } = await import("../client/resp-client.ts");
  return RespClient.connect({ ...address, user: "", password: "" });
}

/** The platform services and limits that a node runs with. */
export interface HostPlatform {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly disk: Disk;
  /** Identifies the current boot of the host. Empty if unknown. */
  readonly bootId: string;
  /**
   * The number of connections that the file descriptor limit allows, after subtracting the
   * descriptors that were open before the node started.
   */
  readonly clientsPossible: number;
  /** Overrides for the node's storage options. */
  readonly nodeOptions?: Partial<NodeOptions>;
}

/** Receives the node's log messages. */
export type NodeLogReporter = NodeEnvironment["report"];

/** Returns the platform services of the host that this process runs on. */
export function hostPlatformOf(report: NodeLogReporter, isEmbedded = false): HostPlatform {
  const onWait = (): void => report("error", "out of file descriptors: raise `ulimit -n`", {});
  return {
    clock: nodeClock,
    scheduler: nodeScheduler,
    disk: new NodeDisk(onWait, { isEmbedded, report }),
    bootId: readBootId(),
    clientsPossible: countPossibleClients(),
  };
}

/**
 * Opens the data directory and the peer port, and becomes a member of a cluster.
 *
 * @param onFatal Called when the node cannot continue safely.
 * @throws DbError as `ClusterNode.open` does.
 */
export async function openCluster(
  platform: HostPlatform,
  config: NodeConfig,
  network: Network,
  report: NodeLogReporter,
  onFatal: (error: Error) => void,
): Promise<ClusterNode> {
  const { bind, announce, peerPort, port, clusterPort, httpPort, secret, join } = config;
  const { bootstrapExpect, data: directory, fsync: sync, zone, hostLabel } = config;
  const { acceptLoss, engine, compression, cacheBytes } = config;
  // Some writes need it, and a replica that cannot apply an entry has to stop.
  if (!("WebAssembly" in globalThis))
    throw new DbError("BAD_OPTION", "Kvorum needs WebAssembly: start Node.js without --jitless");
  await checkCacheSize(platform.disk, directory, engine, config.maxMemoryBytes);
  if (sync === "always" && platform.disk instanceof NodeDisk) platform.disk.requireFullSync();
  const own = {
    directory,
    sync,
    acceptLoss,
    engine,
    compression,
    cacheBytes,
    askedCacheBytes: config.maxMemoryBytes,
  };
  const mapped = config.mappedPorts;
  const ports = {
    peerPort: mapped.peer || peerPort,
    clientPort: mapped.client || port,
    clusterPort: clusterPort && (mapped.cluster || clusterPort),
    httpPort: httpPort && (mapped.http || httpPort),
  };
  const isReplica = config.isReplica && { isReplica: true };
  const failureDomain = { ...(zone && { zone }), ...(hostLabel && { hostLabel }), ...isReplica };
  return ClusterNode.open(
    {
      clock: platform.clock,
      scheduler: platform.scheduler,
      random: nodeRandom,
      disk: platform.disk,
      bootId: platform.bootId,
      heapBytes: heapLimitBytes(),
      threads: scriptThreads,
      network,
      authenticator: nodeAuthenticator,
      report,
      onFatal,
      findPeers,
      bytesRead,
    },
    {
      node: { ...defaultNodeOptions, ...platform.nodeOptions, ...own },
      bind: config.peerBind ?? bind,
      listenPort: peerPort,
      address: { host: announce, ...ports, ...failureDomain },
      secret,
      join,
      bootstrapExpect,
      // A virtual clock does not advance during the startup.
      ...(platform.clock === nodeClock && discoveryOf(config)),
      downAfterMs: config.downAfterMs,
      replaceAfterMs: config.replaceAfterMs,
      rejoins: config.rejoins,
      lacksPassword: config.password === "",
      release,
    },
  );
}

/** Creates the server for a node that is open but not started. The server is not listening yet. */
export function openServer(
  platform: HostPlatform,
  cluster: ClusterNode,
  config: NodeConfig,
  network: Network,
  report: NodeLogReporter,
  hooks: Pick<ViewOptions, "shutdown" | "setLogLevel" | "certificates">,
): RespServer {
  const meter = new ProcessMeter();
  meter.start();
  cluster.node.onRest = (isResting) => (isResting ? meter.pause() : meter.resume());
  const { diskSpace, capacity, policy } = cluster.node;
  cluster.node.sickness.vitals.cpuMs = processCpuMs;
  diskSpace.isWatched = true;
  capacity.host = { ...usableResources(), nodes: config.workers };
  policy.replicationFactor = DEFAULT_REPLICATION_FACTOR;
  const server = serveNode(
    cluster,
    {
      scheduler: platform.scheduler,
      network,
      random: nodeRandom,
      report,
      connect,
    },
    {
      ...hooks,
      identity: describeNode(config, cluster.node, nodeRandom),
      settings: settingsOf(config),
      process: () => meter.read(),
      resetProcessStats: () => meter.reset(),
      takeLoopStallMs: () => meter.takeStallMs(),
      sleep: (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms),
    },
    {
      ...defaultServerOptions,
      password: config.password,
      clientIds: { first: config.worker || 1, step: config.workers },
      ...clientLimits(platform, config, report),
    },
  );
  reportInHeartbeats(cluster.node, server);
  return server;
}

/** Returns the configured client limit, lowered if necessary to fit the file descriptor limit. */
function clientLimits(
  { clientsPossible }: HostPlatform,
  { bind, clientsMax }: NodeConfig,
  report: NodeLogReporter,
): Pick<RespServerOptions, "clientsMax" | "clientsPossible"> {
  if (bind.length === 0 || clientsMax <= clientsPossible) return { clientsMax, clientsPossible };
  if (clientsPossible < 1) {
    const why = "the file descriptor limit of this process is too low to accept clients";
    throw new DbError(
      "BAD_CONFIG",
      `${why}: raise \`ulimit -n\`, or LimitNOFILE in the systemd unit`,
    );
  }
  const fields = { asked: clientsMax, maxclients: clientsPossible };
  report("warn", "maxclients lowered to fit `ulimit -n` (LimitNOFILE)", fields);
  return { clientsMax: clientsPossible, clientsPossible };
}
