// Opens a node inside the application's process, with or without a listening port.
import { resolve } from "node:path";
import { setTimeout } from "node:timers";
import { DbError } from "../base/errors.ts";
import { RetryPolicy } from "../client/link.ts";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import { unsplitTargetsOf } from "../cluster/rebalance/shard-plan.ts";
import type { Shard } from "../cluster/shard.ts";
import { MemoryDisk } from "../platform/system/memory-disk.ts";
import { embeddedClock } from "../platform/system/node-clock.ts";
import { NodeNetwork } from "../platform/system/node-network.ts";
import { nodeRandom } from "../platform/system/node-random.ts";
import { keepAlive } from "../platform/system/process-hold.ts";
import { drain } from "../server/drain.ts";
import { isLoopback } from "../server/loopback.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { EmbeddedBackups } from "./embedded-backups.ts";
import { memoryMaxOf, requireOptions } from "./check-options.ts";
import { type EmbeddedDatabase, NodeDatabase } from "./embedded-database.ts";
import {
  type HostPlatform,
  hostPlatformOf,
  openCluster,
  openServer,
  withPort,
} from "../bootstrap/node-assembly.ts";
import {
  derivedPort,
  type NodeConfig,
  PEER_PORT_OFFSET,
  PORT_MAX,
} from "../bootstrap/node-config.ts";
import { NodeLink } from "./node-link.ts";
import type { OpenOptions } from "./open.ts";
import { defaultCacheBytes } from "../bootstrap/process-meter.ts";
import { VirtualTime } from "./virtual-time.ts";

/** The path that selects a database without files. */
const IN_MEMORY = ":memory:";
/** A key name that no application is expected to use. */
const NO_KEY = "\0no key";
/**
 * An in-memory database keeps its files in RAM, so it uses small WAL segments and snapshots early.
 */
const MEMORY_FILES = { segmentBytes: 4 * 1024 * 1024, snapshotLogBytes: 32 * 1024 * 1024 };
/**
 * The default time to wait for a quorum when opening. The next two limits apply when closing: to
 * the leadership transfer, and to draining clients.
 */
const WAIT_MS = 30_000;
const LEADER_TRANSFER_MS = 2_000;
const DRAIN_MS = 2_000;

/** An embedded database with its underlying node and server. */
export interface OpenedNode {
  readonly database: EmbeddedDatabase;
  readonly cluster: ClusterNode;
  readonly server: RespServer;
}

/** Implements `open`, and also returns the node and its server. */
export async function openNode(path: string, options: OpenOptions): Promise<OpenedNode> {
  requireOptions(options);
  const isInMemory = path === IN_MEMORY;
  const time = options.clock === "virtual" ? new VirtualTime(Date.now()) : null;
  if (time !== null && (!isInMemory || options.listen !== undefined)) {
    throw new DbError(
      "BAD_OPTION",
      'clock: "virtual" requires ":memory:" and cannot be combined with listen',
    );
  }
  if (isInMemory && options.engine === "disk") {
    throw new DbError("BAD_OPTION", 'engine: "disk" needs a directory, not ":memory:"');
  }
  const realPlatform = {
    ...hostPlatformOf(options.report ?? (() => {}), true),
    clock: embeddedClock,
  };
  const { clock, scheduler } = time ?? realPlatform;
  const platform: HostPlatform = isInMemory
    ? { ...realPlatform, clock, scheduler, disk: new MemoryDisk(), nodeOptions: MEMORY_FILES }
    : realPlatform;
  const config = await withPort(configOf(isInMemory ? "/memory" : resolve(path), options));
  return keepAlive(openOn(platform, config, options, time));
}

async function openOn(
  platform: HostPlatform,
  config: NodeConfig,
  { report = () => {}, waitMs = WAIT_MS, changefeedRetention, logKeep }: OpenOptions,
  time: VirtualTime | null,
): Promise<OpenedNode> {
  let link: NodeLink | null = null;
  const onFatal = (error: Error): void => {
    report("error", "fatal error: the node is stopping", { error: error.message });
    if (link === null) throw error;
    link.fail(error);
  };
  const network = new NodeNetwork();
  const cluster = await openCluster(platform, config, network, report, onFatal);
  const server = openServer(platform, cluster, config, network, report, {
    shutdown: () => void link?.close(),
    setLogLevel: () => {},
  });
  const sessionId = cluster.node.replicas.identities.allocate("embeddedProgram");
  const backups = new EmbeddedBackups(cluster, server, (problem) =>
    report("warn", "problem during a backup to a bucket", { problem }),
  );
  const close = (): Promise<void> => {
    const closed = backups.end().then(() => closeNode(cluster, server));
    return time?.advanceUntil(closed) ?? closed;
  };
  const nodeLink = new NodeLink(server, nodeRandom, sessionId, close);
  link = nodeLink;
  // A jump of the virtual clock could look like a stall.
  if (time === null) nodeLink.watchStalls();
  cluster.start();
  try {
    await whenServing(cluster, waitMs);
    await server.level.whenRaised();
    const retention = changefeedRetention ?? logKeep;
    if (retention !== undefined) await setChangefeedRetention(nodeLink, retention);
    // Listen last, so that an open port implies that the database is ready.
    for (const host of config.bind) await server.listen(host, config.port);
  } catch (error) {
    await nodeLink.close();
    throw error;
  }
  const port = config.bind.length === 0 ? null : config.port;
  const advance = time && ((ms: number) => advanceNode(cluster, nodeLink, time, ms));
  const database = new NodeDatabase(nodeLink, port, advance, (target, options) =>
    backups.write(target, options),
  );
  return { database, cluster, server };
}

/** Implements `EmbeddedDatabase.advance`. */
async function advanceNode(
  { node }: ClusterNode,
  link: NodeLink,
  time: VirtualTime,
  ms: number,
): Promise<void> {
  await time.settle(() => link.isQuiet);
  await time.advance(ms);
  // Reads use the shard clock, which only log entries advance, so write an entry that has no
  // effect.
  await link.call(["DEL", NO_KEY], RetryPolicy.idempotent, false);
  // Watchers and subscribers learn of an expiration when a tick removes the key, but no tick comes
  // while the clock is not advancing.
  await time.settle(() => {
    const shards = [...node.shards.values()];
    for (const { expirer } of shards) expirer.run();
    return shards.every(({ expirer }) => !expirer.isBusy);
  });
}

/**
 * Sets the change feed retention. Writes it only if it differs, so that a database on a full disk
 * still opens.
 */
async function setChangefeedRetention(link: NodeLink, retention: string): Promise<void> {
  const present = await link.call(["CONFIG", "GET", "log-keep"], RetryPolicy.idempotent, false);
  if ((present as readonly string[])[1] === retention.toLowerCase()) return;
  await link.call(["CONFIG", "SET", "log-keep", retention], RetryPolicy.idempotent, false);
}

/**
 * Waits until the node can serve commands. A single node needs only a few event loop iterations,
 * and a node with peers waits until each shard has a leader.
 */
async function whenServing({ node, membership }: ClusterNode, waitMs: number): Promise<void> {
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
    await new Promise((done) => {
      setTimeout(done, 1);
    });
  }
}

async function closeNode(cluster: ClusterNode, server: RespServer): Promise<void> {
  cluster.node.isEnding = true;
  if (cluster.node.system.replica.conf.voters.length > 1)
    await cluster.handOver(LEADER_TRANSFER_MS);
  await drain(server, DRAIN_MS);
  await server.close();
  await cluster.close();
}

function configOf(data: string, options: OpenOptions): NodeConfig {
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
