// The graceful shutdown of a node, within the time that process managers allow.
import type { ClusterNode } from "../cluster/cluster-node.ts";
import type { HttpServer } from "../http/http-server.ts";
import { pause } from "../platform/system/node-scheduler.ts";
import { drain } from "../server/drain.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import type { SentinelServer } from "../server/sentinel/sentinel-server.ts";
import type { NodeLog } from "./node-log.ts";

/** How long a stopping leader waits for a leadership transfer. */
const LEADER_TRANSFER_MS = 2_000;
/** How long commands in progress may take before their connections are closed. */
const DRAIN_MS = 2_000;
/** How long to wait for the last spans to reach the trace collector. */
const TRACE_FLUSH_MS = 1_000;
/**
 * The time limit for the shutdown, after any delay and snapshot. Docker kills a process after 10 s,
 * and other managers later.
 */
const SHUTDOWN_MS_MAX = 8_000;

/** The components of a running node that must be shut down. */
export interface RunningNode {
  readonly cluster: ClusterNode;
  readonly server: RespServer;
  /** Null if HTTP is disabled. */
  readonly web: HttpServer | null;
  /** Null if the node has no Sentinel port. */
  readonly sentinel: SentinelServer | null;
  readonly logger: NodeLog;
}

/**
 * Shuts down a node and exits the process.
 *
 * @param save Whether to save a snapshot first.
 * @param delayMs How long to keep serving clients, so that load balancers can notice the shutdown.
 */
export async function shutDownNode(
  node: RunningNode,
  save: boolean,
  delayMs: number,
): Promise<never> {
  const { cluster, server, web, sentinel, logger } = node;
  logger.info({}, "stopping");
  cluster.node.isEnding = true;
  web?.announceShutdown();
  if (delayMs > 0) await pause(delayMs);
  if (save) await cluster.node.saveSnapshot();
  setTimeout(() => {
    logger.warn({}, "shutdown timed out: no acknowledged write is lost");
    process.exit(0);
  }, SHUTDOWN_MS_MAX);
  const isTransferred = await cluster.handOver(LEADER_TRANSFER_MS);
  if (!isTransferred) logger.info({}, "leadership not transferred before shutdown");
  // The Sentinel closes after the transfer, so that its subscribers learn of the new leader.
  await sentinel?.close();
  await web?.close(DRAIN_MS);
  await drain(server, DRAIN_MS);
  await Promise.race([server.services.tracing?.exporter?.flush(), pause(TRACE_FLUSH_MS)]);
  await server.close();
  await cluster.close();
  logger.info({}, "stopped");
  process.exit(0);
}
