// Opens a node inside the application's process, with or without a listening port.
import { resolve } from "node:path";
import { DbError } from "../base/errors.ts";
import { RetryPolicy } from "../client/link.ts";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import type { NodeOptions } from "../cluster/node-environment.ts";
import { loadSearch } from "../cluster/search/loaded-engine.ts";
import { MemoryDisk } from "../platform/system/memory-disk.ts";
import { embeddedClock } from "../platform/system/node-clock.ts";
import { NodeNetwork } from "../platform/system/node-network.ts";
import { nodeRandom } from "../platform/system/node-random.ts";
import { keepAlive } from "../platform/system/process-hold.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { EmbeddedBackups } from "./embedded-backups.ts";
import { requireOptions } from "./check-options.ts";
import { type EmbeddedDatabase, NodeDatabase } from "./embedded-database.ts";
import {
  type HostPlatform,
  hostPlatformOf,
  openCluster,
  openServer,
} from "../bootstrap/node-assembly.ts";
import type { NodeConfig } from "../bootstrap/node-config.ts";
import { applyConfiguration, prepareStart } from "../bootstrap/startup-parameters.ts";
import { HeldPort } from "./held-port.ts";
import {
  closeNode,
  configOf,
  MEMORY_FILES,
  removeExpired,
  WAIT_MS,
  whenConfigured,
  whenServing,
} from "./node-lifecycle.ts";
import { NodeLink } from "./node-link.ts";
import type { OpenOptions } from "./open.ts";
import { settle, VirtualTime } from "./virtual-time.ts";
import { aName, checked } from "../client/input/checks.ts";

/** The path that selects a database without files. */
const IN_MEMORY = ":memory:";
/** A key name that no application is expected to use. */
const NO_KEY = "\0no key";
/** The cluster-wide parameters whose options compete with stored values. */
const SETTABLE = ["maxmemory"];

/** An embedded database with its underlying node and server. */
export interface OpenedNode {
  readonly database: EmbeddedDatabase;
  readonly cluster: ClusterNode;
  readonly server: RespServer;
}

/** Implements `open`, and also returns the node and its server. */
export async function openNode(
  path: string,
  options: OpenOptions,
  nodeOptions: Partial<NodeOptions> = {},
): Promise<OpenedNode> {
  checked("the path of open", path, aName);
  if (/^[a-z]{2,}:\/\//i.test(path))
    throw new DbError("BAD_CALL", "open takes a directory, not a URL. Use connect for a server");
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
  if (isInMemory && (options.compression ?? "no") !== "no") {
    throw new DbError("BAD_OPTION", 'compression needs the disk engine, not ":memory:"');
  }
  const realPlatform = {
    ...hostPlatformOf(options.report ?? (() => {}), true),
    clock: embeddedClock,
  };
  const { clock, scheduler } = time ?? realPlatform;
  const platform: HostPlatform = isInMemory
    ? { ...realPlatform, clock, scheduler, disk: new MemoryDisk(), nodeOptions: MEMORY_FILES }
    : { ...realPlatform, nodeOptions };
  const config = configOf(isInMemory ? "/memory" : resolve(path), options);
  if (config.port !== 0) return keepAlive(openOn(platform, config, options, time, null));
  const held = await HeldPort.open(new NodeNetwork(), config.announce, 0);
  try {
    return await keepAlive(openOn(platform, { ...config, port: held.port }, options, time, held));
  } catch (error) {
    await held.close();
    throw error;
  }
}

async function openOn(
  platform: HostPlatform,
  config: NodeConfig,
  options: OpenOptions,
  time: VirtualTime | null,
  held: HeldPort | null,
): Promise<OpenedNode> {
  const { report = () => {}, waitMs = WAIT_MS, changefeedRetention: retention } = options;
  const names = new Set(options.maxMemory === undefined ? [] : SETTABLE);
  const { disk } = platform;
  const start =
    disk instanceof MemoryDisk ? null : prepareStart(disk, config.data, names, SETTABLE);
  let link: NodeLink | null = null;
  const onFatal = (error: Error): void => {
    report("error", "fatal error: the node is stopping", { error: error.message });
    if (link === null) throw error;
    link.fail(error);
  };
  // A node that listens may have peers, which must learn whether its indexes are built.
  if (config.bind.length > 0) await loadSearch();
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
  const isConfigured = start && applyConfiguration(server, config, start, cluster);
  // A failure may come before it is awaited below.
  isConfigured?.catch(() => {});
  cluster.start();
  try {
    await whenServing(cluster, waitMs);
    await server.level.whenRaised();
    if (isConfigured !== null) await whenConfigured(isConfigured, waitMs);
    if (retention !== undefined) await setChangefeedRetention(nodeLink, retention);
    // Listen last, so that an open port implies that the database is ready.
    if (held === null) for (const host of config.bind) await server.listen(host, config.port);
    else server.adopt([held.passTo(server)]);
  } catch (error) {
    await nodeLink.close();
    throw error;
  }
  const port = config.bind.length === 0 ? null : config.port;
  const advance = time && ((ms: number) => advanceNode(cluster, nodeLink, time, ms));
  const database = new NodeDatabase(nodeLink, port, advance, (target, given) =>
    backups.write(target, given),
  );
  return { database, cluster, server };
}

/** Implements `EmbeddedDatabase.advance`. */
async function advanceNode(
  cluster: ClusterNode,
  link: NodeLink,
  time: VirtualTime,
  ms: number,
): Promise<void> {
  await settle(time.scheduler, () => link.isQuiet);
  await time.advance(ms);
  // Reads use the shard clock, which only log entries advance, so write an entry that has no
  // effect.
  await link.call(["DEL", NO_KEY], RetryPolicy.idempotent, false);
  await removeExpired(cluster);
}

/**
 * Sets the change feed retention. Writes it only if it differs, so that a database on a full disk
 * still opens.
 */
async function setChangefeedRetention(link: NodeLink, retention: string): Promise<void> {
  const config = (...words: string[]): Promise<unknown> =>
    link.call(["CONFIG", ...words], RetryPolicy.idempotent, false);
  const [, present] = (await config("GET", "changefeed-retention")) as string[];
  if (present !== retention.toLowerCase()) await config("SET", "changefeed-retention", retention);
}
