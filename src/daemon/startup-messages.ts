// The startup notifications that a server sends over IPC to its parent, which is `kvorum dev` or
// the supervisor of `--workers`. The printed `ready` line is meant for people.
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import { memoryShortageOf } from "../bootstrap/process-meter.ts";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import { clusterName } from "../cluster/names.ts";
import { release } from "../base/release.ts";
import { PROTECTED_MODE } from "../server/loopback.ts";
import type { ServerConfig } from "./config/server-config.ts";

/**
 * `locked` means that worker 1 has locked the data directory, `member` that the node has its ID,
 * and `ready` that all its ports accept requests.
 */
export type StartupMessage =
  | { readonly kind: "locked" }
  | { readonly kind: "member" }
  | { readonly kind: "ready"; readonly nodeId: number; readonly cluster: string };

/** Sends a message to the parent process. Does nothing if there is no IPC channel. */
export function notifyParent(message: StartupMessage): void {
  // Ignore errors. Sending fails if the parent has exited, and then the message is not needed.
  process.send?.(message, () => {});
}

/** Lists the addresses of the client port for the `ready` line. */
function describeBind(bind: readonly string[], port: number): string {
  return bind.map((host) => `${host.includes(":") ? `[${host}]` : host}:${port}`).join(", ");
}

/** Describes the HTTP port and any Sentinel port for the `ready` line. */
export function describeOptionalPorts({ servesHttp, httpPort, sentinel }: ServerConfig): string {
  const http = servesHttp ? `HTTP on ${httpPort}` : "no HTTP";
  return sentinel === null ? http : `${http}, Sentinel on ${sentinel.port}`;
}

/** Notifies the parent that the node is serving, and prints the `ready` line. */
export function announceReady(cluster: ClusterNode, config: ServerConfig, port: number): void {
  const { nodeId, clusterId } = cluster.node.identity;
  const name = clusterName(clusterId).slice(0, 8);
  notifyParent({ kind: "ready", nodeId, cluster: name });
  // With `--workers`, the supervisor prints one line for all workers.
  if (config.worker !== 0) return;
  const peerPort = config.peerPort || cluster.membership.self.peerPort;
  const ports = `peers on ${peerPort}, ${describeOptionalPorts(config)}`;
  const identity = `node ${nodeId} of cluster ${name}, ${ports}`;
  printReady({ ...config, port }, identity);
}

/** Prints the `ready` line, and as `redis-server` also the one for which test launchers wait. */
export function printReady(
  { bind, port, tls, isRedisServer }: ServerConfig,
  identity: string,
): void {
  process.stdout.write(`kvorum ${release} ready on ${describeBind(bind, port)} (${identity})\n`);
  if (isRedisServer !== true) return;
  const now = new Date();
  const time = now.toUTCString().slice(5, 25) + now.toISOString().slice(19, 23);
  const stamp = `${process.pid}:M ${time}`;
  process.stdout.write(`${stamp} * Ready to accept connections ${tls === null ? "tcp" : "tls"}\n`);
}

/**
 * Warns if the disk engine's cache may not fit into memory. This is not an error, because the
 * estimate is for the worst case.
 */
export function checkMemory(
  { node }: ClusterNode,
  config: ServerConfig,
  report: NodeLogReporter,
): void {
  const { cache } = node;
  const shortage =
    cache === null || config.worker !== 0
      ? null
      : memoryShortageOf(cache.limitBytes, config.workers);
  if (shortage === null) return;
  report("warn", "cache may not fit into memory: lower --maxmemory or add memory", shortage);
}

/** Warns if other hosts can connect to a node that has no password. */
export function reportAccess(
  { isAlone, isUnprotected }: ServerConfig,
  isPasswordless: boolean,
  report: NodeLogReporter,
): void {
  if (!isAlone || !isPasswordless) return;
  const open = "everyone who can reach the client port can read and change all data";
  const detail = isUnprotected === true ? `${open} (see --requirepass)` : PROTECTED_MODE;
  report("warn", "check the configuration", { detail });
}

/** Reports the ignored Redis directives in one line, and the resulting differences in another. */
export function reportRedisConfig(redis: ServerConfig["redis"], report: NodeLogReporter): void {
  const directives = redis?.ignored.join(", ") ?? "";
  const differences = redis?.differences.join("; ") ?? "";
  if (directives !== "") report("info", "Redis directives ignored", { directives });
  if (differences !== "") report("warn", "behavior differs from Redis", { differences });
}
