// Starts one node with its client, peer and HTTP ports, and runs it until a signal or SHUTDOWN.
import { join } from "node:path";
import type { NodeOptions } from "../cluster/node-environment.ts";
import {
  hostPlatformOf,
  openCluster,
  openServer,
  type NodeLogReporter,
} from "../bootstrap/node-assembly.ts";
import { applyConfiguration, prepareStart } from "../bootstrap/startup-parameters.ts";
import { HttpPort } from "../http/http-port.ts";
import type { HttpOptions, HttpServer } from "../http/http-server.ts";
import { reserveDescriptors } from "../platform/system/descriptors.ts";
import { provedName } from "../platform/system/node-network.ts";
import { pause } from "../platform/system/node-scheduler.ts";
import { STAYS_ALONE } from "../server/loopback.ts";
import { openLog, reportTo } from "./node-log.ts";
import { setV8Options } from "./config/v8-options.ts";
import type { ServerConfig } from "./config/server-config.ts";
import { openClientPorts } from "./client-ports.ts";
import { startDiskWatchdog } from "./disk-watchdog.ts";
import { shutDownNode } from "./shutdown.ts";
import { type NodeNetworks, openNetworks } from "./node-networks.ts";
import { openSentinel } from "./open-sentinel.ts";
import { openTracer } from "./open-tracer.ts";
import { StartProgress } from "./start-progress.ts";
import { ShutdownRequest } from "./signals.ts";
import { loadBeforeStart, loadRest } from "./load-code.ts";
import { joinWorkers } from "./workers/worker-queries.ts";
import { announceReady, checkMemory, notifyParent, reportAccess } from "./startup-messages.ts";

/** The exit code of a node that stopped because it could not continue safely. */
const EXIT_FATAL = 70;
/**
 * The exit code that requests a restart. It is nonzero, because service managers restart on
 * failure.
 */
const EXIT_RESTART = 75;
/** The dashboard's directory. The path works both from this file and from the bundle. */
const DASHBOARD_DIRECTORY = join(import.meta.dirname, "..", "dashboard");

/** The source of each explicitly set setting, by its CONFIG name. */
type SourcesByParameter = ReadonlyMap<string, string>;

/** Opens the data directory, serves clients, and exits the process when the node has stopped. */
export async function runServer(given: ServerConfig, sources: SourcesByParameter): Promise<void> {
  setV8Options();
  const logger = openLog(given, given.worker);
  const onFatal = (error: Error): void => {
    logger.fatal({ err: error }, "fatal error: the node is stopping");
    process.exit(EXIT_FATAL);
  };
  process.on("uncaughtException", onFatal);
  process.on("unhandledRejection", (reason) => {
    onFatal(reason instanceof Error ? reason : new Error(String(reason)));
  });
  const stop = new ShutdownRequest(given.stopWithStdin);
  const report = reportTo(logger);
  const httpDelayMs = await loadBeforeStart(given);
  const networks = openNetworks(given, report, onFatal);
  const host = { ...hostPlatformOf(report), nodeOptions: nodeOptionsOf(given) };
  const progress = new StartProgress(given.data);
  let isStopping = false;
  const state = (): string => (isStopping ? "stopping" : progress.toString());
  const http = given.servesHttp ? await openHttp(given, networks, state) : null;
  const [startupPort, ports] = await openClientPorts(given, networks.clients, progress, report);
  const sentinel = await openSentinel(given, host, networks.clients);
  const config = { ...given, ...ports, httpPort: http?.port ?? 0 };
  const start = prepareStart(host.disk, config.data, new Set(sources.keys()));
  const cluster = await openCluster(host, config, networks.peers, report, onFatal);
  notifyParent({ kind: "member" });
  const { removal } = cluster.membership;
  removal.onMarkerWritten = () => exitForRejoin(report);
  const server = openServer(host, cluster, config, networks.clients, report, {
    shutdown: (save) => stop.request(save),
    certificates: networks.certificates,
    setLogLevel: (level) => {
      logger.level = level;
    },
  });
  if (config.peerBind !== undefined) cluster.membership.joinRejection = () => STAYS_ALONE;
  openTracer(server, config, report);
  const isMember = cluster.membership.whenReady();
  const isConfigured = applyConfiguration(server, config, start, cluster);
  checkMemory(cluster, config, report);
  cluster.start();
  startDiskWatchdog(cluster, config, report);
  if (config.worker !== 0) await joinWorkers(server);
  startupPort.handOver(server);
  sentinel?.attach(cluster);
  const isReady = Promise.all([isMember.then(() => server.level.whenRaised()), isConfigured]);
  stop.enableGraceful();
  const firstRequest = isReady.then(() => {
    // A node that is removed while it serves was removed on purpose, so it must not rejoin on its
    // own.
    removal.onMarkerWritten = () => {};
    const held = isStopping ? undefined : http?.holdRequests();
    if (config.worker <= 1) reportAccess(config, server.users.isOpen, report);
    announceReady(cluster, config, ports.port);
    return held;
  });
  // Loading HTTP takes a third of the startup time, so a single node is ready before that.
  await Promise.race([firstRequest, stop.requested, pause(httpDelayMs)]);
  const parts = { server, cluster, network: networks.peers };
  const web = http === null ? null : await openWeb(http, parts, { ...config, sources }, report);
  await Promise.race([isReady, stop.requested]);
  await loadRest();
  const save = await stop.requested;
  isStopping = true;
  await shutDownNode({ cluster, server, web, sentinel, logger }, save, config.shutdownDelayMs);
}

function nodeOptionsOf({ segmentBytes, worker }: ServerConfig): Partial<NodeOptions> {
  if (worker !== 1) return { segmentBytes };
  return { segmentBytes, onLocked: () => notifyParent({ kind: "locked" }) };
}

function exitForRejoin(report: NodeLogReporter): void {
  report("warn", "this node was removed from its cluster: exiting to rejoin at the next start", {});
  process.exit(EXIT_RESTART);
}

/** Opens the HTTP port early, so that health probes are answered while the node starts. */
function openHttp(
  config: ServerConfig,
  { credentials }: NodeNetworks,
  progress: () => string,
): Promise<HttpPort> {
  return HttpPort.open({
    bind: config.bind,
    ipv6Only: config.ipv6Only,
    port: config.httpPort,
    credentials,
    isMutual: config.tls?.authClients === true,
    progress,
    spareDescriptors: (server) => reserveDescriptors(server, 1),
  });
}

async function openWeb(
  port: HttpPort,
  parts: Pick<HttpOptions, "server" | "cluster" | "network">,
  config: ServerConfig & { readonly sources: SourcesByParameter },
  report: NodeLogReporter,
): Promise<HttpServer> {
  const { HttpServer } = await import("../http/http-server.ts");
  return HttpServer.open({
    ...parts,
    port,
    certificateNameOf: config.tls?.namesUsers === true ? provedName : undefined,
    metricsOpen: config.metricsOpen,
    pages: DASHBOARD_DIRECTORY,
    sources: config.sources,
    report,
  });
}
