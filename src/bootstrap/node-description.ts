// Derives the node identity and initial settings that INFO, CLUSTER and CONFIG report, from the
// configuration, the stored identity and the process.
import { arch, release as osRelease, type } from "node:os";
import type { Random } from "../platform/random.ts";
import { clusterName, nodeName } from "../cluster/names.ts";
import type { KvorumNode } from "../cluster/node.ts";
import { COMMAND_WORK_MAX } from "../commands/work.ts";
import { evictionDefaults } from "../replica/expiry/eviction-policy.ts";
import type { ViewOptions } from "../server/cluster-view.ts";
import type { NodeIdentity } from "../server/node-view.ts";
import { release } from "../base/release.ts";
import type { NodeConfig } from "./node-config.ts";
import { runtimeName } from "../platform/system/runtime.ts";

/** Returns the properties of a node that do not change while it runs. */
export function describeNode(
  config: NodeConfig,
  { identity, options }: Pick<KvorumNode, "identity" | "options">,
  random: Random,
): NodeIdentity {
  const { clusterId, nodeId } = identity;
  const cluster = clusterName(clusterId);
  return {
    version: release,
    nodeId,
    name: nodeName(cluster, nodeId),
    runId: nodeName(`${random.uint32()}`, random.uint32()),
    clusterId: cluster,
    processId: process.pid,
    os: `${type()} ${osRelease()} ${arch()}`,
    runtime: runtimeName,
    executable: process.argv[1] ?? "",
    configFile: config.configFile,
    ioThreads: config.ioThreads,
    dataDirectory: config.data,
    engine: options.engine,
    bind: config.bind,
    port: config.port,
    clusterPort: config.clusterPort,
    isClusterPortOptional: config.isClusterPortOptional === true,
    peerPort: config.peerPort,
    httpPort: config.httpPort,
    announced: { host: config.announce, ...config.mappedPorts },
    loopbackOnly: config.loopbackOnly,
    isUnprotected: config.isUnprotected === true,
    isAlone: config.isAlone === true,
    announcesCluster: config.announcesCluster,
    isStandalone: config.isStandalone,
    clientsUseTls: config.clientsUseTls,
    tlsSettings: config.tlsSettings,
    joinSettings: config.joinSettings ?? {},
    debugAllowed: config.debugCommands,
  };
}

/** Returns the settings that the node starts with. */
export function settingsOf(config: NodeConfig): ViewOptions["settings"] {
  return {
    ...evictionDefaults,
    commandWorkMax: COMMAND_WORK_MAX,
    maxMemoryBytes: config.maxMemoryBytes,
    maxMemoryPolicy: config.maxMemoryPolicy,
    fsync: config.fsync,
    redirect: config.redirect,
    logLevel: config.logLevel,
  };
}
