// Opens the ports for Redis clients. The cluster port is open by default, because only a port tells
// a node that a connection belongs to a cluster client, which adds up what all masters report.
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import { derivedPort } from "../bootstrap/node-config.ts";
import type { Network } from "../platform/network.ts";
import { StartupPort } from "../server/startup-port.ts";
import type { ServerConfig } from "./config/server-config.ts";
import type { StartProgress } from "./start-progress.ts";

const CLUSTER_PORT_OFFSET = 5_000;

/** Opens the main port and the cluster port, which report the progress until the server starts. */
export async function openClientPorts(
  config: ServerConfig,
  network: Network,
  progress: StartProgress,
  report: NodeLogReporter,
): Promise<[StartupPort, { port: number; clusterPort: number }]> {
  const startupPort = new StartupPort(network, () => progress.read(), Date.now);
  startupPort.isStandalone = config.isStandalone;
  let port = config.port;
  for (const host of config.bind) port = await startupPort.listen(host, port);
  return [startupPort, { port, clusterPort: await openClusterPort(startupPort, config, report) }];
}

/** Returns the default cluster port, or 0 if clients could not use it. */
function defaultClusterPortOf(config: ServerConfig): number {
  const { port, peerPort, mappedPorts, isStandalone, redirect } = config;
  if (!config.wantsDefaultClusterPort || isStandalone || redirect === "never") return 0;
  // Such a node never announces the port, and a firewall for the main port may be its only guard.
  if (config.isAlone) return 0;
  const isMapped = (mappedPorts.client || port) !== port;
  const chosen = isMapped && mappedPorts.cluster === 0 ? 0 : derivedPort(port, CLUSTER_PORT_OFFSET);
  // These ports are opened later.
  return chosen === peerPort || chosen === config.sentinel?.port ? 0 : chosen;
}

/** Returns the port, or 0 if there is none. A node also starts without the default port. */
export async function openClusterPort(
  startupPort: StartupPort,
  config: ServerConfig,
  report: NodeLogReporter,
): Promise<number> {
  const port = config.clusterPort || defaultClusterPortOf(config);
  try {
    for (const host of port === 0 ? [] : config.bind) await startupPort.listen(host, port, true);
    return port;
  } catch (error) {
    if (config.clusterPort !== 0) throw error;
    report("info", "default cluster port is not available", { port, error: String(error) });
    return 0;
  }
}
