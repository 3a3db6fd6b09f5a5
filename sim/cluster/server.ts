// Starts a server on a simulated machine. It assembles the production code as `kvorum server` does.
import type { Compression } from "../../src/base/compression.ts";
import { COMMAND_WORK_MAX } from "../../src/commands/work.ts";
import { evictionDefaults, type EvictionPolicy } from "../../src/replica/expiry/eviction-policy.ts";
import { type ClusterEnvironment, ClusterNode } from "../../src/cluster/cluster-node.ts";
import { loadSearch } from "../../src/cluster/search/loaded-engine.ts";
import type { Scheduler } from "../../src/platform/clock.ts";
import { nodeAuthenticator } from "../../src/platform/system/node-authenticator.ts";
import type { SimHost } from "../../src/platform/simulated/sim-host.ts";
import type { SimProcess } from "../../src/platform/simulated/sim-process.ts";
import { nodeName } from "../../src/cluster/names.ts";
import type { NodeIdentity, ProcessView } from "../../src/server/node-view.ts";
import { drain } from "../../src/server/drain.ts";
import type { RespServer } from "../../src/server/core/resp-server.ts";
import { StartupPort } from "../../src/server/startup-port.ts";
import { serveNode } from "../../src/server/serve-node.ts";
import { defaultServerOptions, type ServerReport } from "../../src/server/core/server-options.ts";
import type { PeerHandler } from "../../src/transport/peer-handler.ts";
import type { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import type { WalSync } from "../../src/wal/wal-types.ts";
import { connectToPrimary } from "./primary-connection.ts";
import { simulatedScriptThreads } from "./script-threads.ts";

// As a server does before it opens its ports.
await loadSearch();

/** The client port of every simulated machine. */
export const CLIENT_PORT = 7_000;
const PEER_PORT = 17_000;
/** The data directory of every simulated machine. */
export const DATA_DIRECTORY = "/data";
const RELEASE = "0.0.0";
const LEADER_TRANSFER_MS = 2_000;
const DRAIN_MS = 500;

/** The server settings that vary between runs. All machines of a run have the same settings. */
export interface ServerKnobs {
  readonly sync: WalSync;
  /** The size of one write-ahead log segment. */
  readonly segmentBytes: number;
  readonly snapshotLogBytes: number;
  readonly electionTicks: number;
  readonly entryBytesPerMessageMax: number;
  readonly inflightMessagesMax: number;
  readonly cachedLogBytes: number;
  /**
   * The machines that use the disk engine, and offload each value as soon as it is not in use.
   * `"half"` means those with an odd number.
   */
  readonly onDisk: "none" | "half" | "all";
  /** The cache size of the machines with the disk engine. If absent, they cache nothing. */
  readonly smallCacheBytes?: number;
  readonly compression?: Compression;
  readonly downAfterMs: number;
  /** The data size at which eviction starts, or 0 for no limit. */
  readonly maxMemoryBytes: number;
  readonly maxMemoryPolicy: EvictionPolicy;
  /** The duration of one event loop iteration. Input is handled between iterations. */
  readonly iterationMs: number;
  /** Whether slow scripts move to a thread. Otherwise they are aborted, as endless ones must be. */
  readonly hasScriptThreads?: boolean;
}

/** Callbacks through which a server reports events to the simulator. */
export interface ServerEvents {
  onLine(level: string, message: string, fields: Readonly<Record<string, unknown>>): void;
  /** Called when a connection to another server opens or closes. */
  onLink(): void;
  /** Called when a member of any cluster asks for this server's status. */
  onPoll?(): void;
  /** Called when the server cannot continue safely. Its process must exit immediately. */
  onFatal(error: Error): void;
}

/** The modules from which a server is assembled. Each release has its own. */
export interface ServerCode {
  readonly ClusterNode: typeof ClusterNode;
  readonly serveNode: typeof serveNode;
  readonly defaultServerOptions: typeof defaultServerOptions;
  readonly drain: typeof drain;
}

/** The modules of the current source. */
export const CURRENT_CODE: ServerCode = { ClusterNode, serveNode, defaultServerOptions, drain };

/** Describes how a server becomes a cluster member. */
export interface JoinOptions {
  readonly join: readonly string[];
  readonly bootstrapExpect: number;
  readonly discoveryMs?: number | undefined;
  /** The value of `--zone`, or empty for no zone. */
  readonly zone: string;
  readonly isReadReplica?: boolean;
}

/** The components of a running server. */
export interface RunningServer {
  readonly cluster: ClusterNode;
  readonly resp: RespServer;
  readonly code: ServerCode;
}

/**
 * Opens the machine's data directory, joins or creates a cluster, and starts serving clients.
 *
 * @param joinOptions With an empty `join` list, the server starts as a single node.
 * @throws DbError if the data is corrupt or the cluster rejects the node.
 */
export async function openServer(
  host: SimHost,
  process: SimProcess,
  joinOptions: JoinOptions,
  knobs: ServerKnobs,
  messages: MessageFaults,
  events: ServerEvents,
  code: ServerCode = CURRENT_CODE,
): Promise<RunningServer> {
  const environment = environmentOf(host, process, knobs, messages, events);
  const isOnDisk =
    knobs.onDisk === "all" || (knobs.onDisk === "half" && /[13579]$/.test(host.name));
  const progress = { startedAtMs: 0, totalBytes: 1, loadedBytes: 0 };
  // The server of an earlier release listens by itself, when it has started.
  const startupPort =
    code.ClusterNode === ClusterNode
      ? new StartupPort(
          process.network,
          () => progress,
          () => 0,
        )
      : null;
  await startupPort?.listen(host.name, CLIENT_PORT);
  const cluster = await code.ClusterNode.open(environment, {
    node: {
      directory: DATA_DIRECTORY,
      sync: knobs.sync,
      segmentBytes: knobs.segmentBytes,
      snapshotLogBytes: knobs.snapshotLogBytes,
      electionTicks: knobs.electionTicks,
      entryBytesPerMessageMax: knobs.entryBytesPerMessageMax,
      inflightMessagesMax: knobs.inflightMessagesMax,
      cachedLogBytes: knobs.cachedLogBytes,
      acceptLoss: false,
      engine: isOnDisk ? "disk" : "memory",
      compression: (isOnDisk && knobs.compression) || "no",
      cacheBytes: knobs.smallCacheBytes ?? 1,
    },
    bind: [host.name],
    address: {
      host: host.name,
      peerPort: PEER_PORT,
      clientPort: CLIENT_PORT,
      clusterPort: 0,
      httpPort: 0,
      ...(joinOptions.zone && { zone: joinOptions.zone }),
      ...(joinOptions.isReadReplica === true && { isReplica: true }),
    },
    secret: Buffer.from("secret"),
    join: joinOptions.join.map((name) => ({ host: name, port: PEER_PORT })),
    bootstrapExpect: joinOptions.bootstrapExpect,
    discoveryMs: joinOptions.discoveryMs,
    downAfterMs: knobs.downAfterMs,
    release: RELEASE,
  });
  const resp = respServerOf(host, process, cluster, environment, knobs, code);
  cluster.start();
  if (startupPort === null) await resp.listen(host.name, CLIENT_PORT);
  else startupPort.handOver(resp);
  return { cluster, resp, code };
}

/** Shuts a server down gracefully, as SIGTERM does. */
export async function closeServer({ cluster, resp, code }: RunningServer): Promise<void> {
  cluster.node.isEnding = true;
  await cluster.handOver(LEADER_TRANSFER_MS);
  await code.drain(resp, DRAIN_MS);
  await resp.close();
  await cluster.close();
}

function environmentOf(
  host: SimHost,
  process: SimProcess,
  knobs: ServerKnobs,
  messages: MessageFaults,
  events: ServerEvents,
): ClusterEnvironment {
  const { clock, random, disk, network } = process;
  const scheduler: Scheduler = {
    after: (delayMs, run) => process.scheduler.after(delayMs, run),
    soon: (run) => void process.schedule(knobs.iterationMs, run),
  };
  return {
    clock,
    scheduler,
    random,
    disk,
    network,
    threads: knobs.hasScriptThreads === true ? simulatedScriptThreads(process) : null,
    bootId: host.bootId,
    authenticator: nodeAuthenticator,
    findPeers: async (address) => [address],
    bytesRead: () => host.storage.readBytes,
    interceptPeers: (handler) => withLinkEvents(messages.intercept(process, handler), events),
    report: (level, message, fields) => events.onLine(level, message, fields),
    onFatal: (error) => events.onFatal(error),
  };
}

function withLinkEvents(handler: PeerHandler, events: ServerEvents): PeerHandler {
  return {
    ...handler,
    onCall(origin, request, reply) {
      if (request.kind === "statusRequest" && origin.nodeId !== 0) events.onPoll?.();
      handler.onCall(origin, request, reply);
    },
    onPeerUp(id, incarnation) {
      events.onLink();
      handler.onPeerUp(id, incarnation);
    },
    onPeerDown(id) {
      events.onLink();
      handler.onPeerDown(id);
    },
  };
}

function respServerOf(
  host: SimHost,
  process: SimProcess,
  cluster: ClusterNode,
  environment: ClusterEnvironment,
  { maxMemoryBytes, maxMemoryPolicy, sync }: ServerKnobs,
  code: ServerCode,
): RespServer {
  const report: ServerReport = (level, message, fields) =>
    environment.report(level, message, fields);
  const { clock, network } = process;
  // Releases up to 0.5.0 do not take the clock from the node.
  const legacy = { clock };
  return code.serveNode(
    cluster,
    {
      ...legacy,
      network,
      scheduler: environment.scheduler,
      random: environment.random,
      report,
      connect: (to) => connectToPrimary(process, to),
    },
    {
      identity: identityOf(host, cluster),
      settings: {
        ...evictionDefaults,
        commandWorkMax: COMMAND_WORK_MAX,
        maxMemoryBytes,
        maxMemoryPolicy,
        fsync: sync,
        redirect: "auto",
        logLevel: "info",
      },
      process: () => NO_PROCESS,
      resetProcessStats() {},
      takeLoopStallMs: () => 0,
      shutdown() {},
      sleep() {},
      setLogLevel() {},
    },
    code.defaultServerOptions,
  );
}

function identityOf(host: SimHost, cluster: ClusterNode): NodeIdentity {
  const { clusterId, nodeId } = cluster.node.identity;
  const name = nodeName(clusterId, 0);
  return {
    version: RELEASE,
    nodeId,
    name: nodeName(name, nodeId),
    runId: nodeName(name, cluster.node.replicas.incarnation),
    clusterId: name,
    processId: 1,
    os: "simulated",
    runtime: "simulated",
    executable: "",
    configFile: "",
    ioThreads: 0,
    dataDirectory: DATA_DIRECTORY,
    engine: "memory",
    bind: [host.name],
    port: CLIENT_PORT,
    clusterPort: 0,
    peerPort: PEER_PORT,
    httpPort: 0,
    loopbackOnly: true,
    announcesCluster: false,
    isStandalone: false,
    clientsUseTls: false,
    tlsSettings: {},
    debugAllowed: false,
  };
}

const NO_PROCESS: ProcessView = {
  rssBytes: 0,
  rssPeakBytes: 0,
  heapUsedBytes: 0,
  heapTotalBytes: 0,
  externalBytes: 0,
  systemBytes: 0,
  cpuUserSeconds: 0,
  cpuSystemSeconds: 0,
  threadUserSeconds: 0,
  threadSystemSeconds: 0,
  eventLoopStallMsMax: 0,
  loopTurns: 0,
  loopBusyMs: 0,
};
