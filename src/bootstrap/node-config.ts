// The configuration of a node, whether the CLI starts it or an application embeds it.
import type { Compression } from "../base/compression.ts";
import type { ClusterOptions } from "../cluster/cluster-node.ts";
import type { Engine } from "../cluster/node-environment.ts";
import { DISCOVERY_MS } from "../cluster/membership/discovery-times.ts";
import type { PeerAddress } from "../transport/dialer.ts";
import type { EvictionPolicy } from "../replica/expiry/eviction-policy.ts";
import type { MappedPorts } from "../server/node-view.ts";
import type { WalSync } from "../wal/wal-types.ts";

/** The validated configuration of one node. */
export interface NodeConfig {
  /** The client port. */
  readonly port: number;
  /** The addresses to listen on for clients and peers. If empty, no sockets are opened. */
  readonly bind: readonly string[];
  /** The addresses of the peer port, if they differ from `bind`. */
  readonly peerBind?: readonly string[];
  readonly peerPort: number;
  /** A separate port for cluster clients, or 0 for none. */
  readonly clusterPort: number;
  /** See `NodeIdentity.isClusterPortOptional`. */
  readonly isClusterPortOptional?: boolean;
  /** True if the main port presents the node as a Redis Cluster. */
  readonly announcesCluster: boolean;
  /** True with `cluster-enabled no`: the main port rejects the commands of Redis Cluster. */
  readonly isStandalone: boolean;
  /** True if the client ports accept only TLS. */
  readonly clientsUseTls: boolean;
  /** The `tls-*` settings that the node was started with, by name. */
  readonly tlsSettings: Readonly<Record<string, string>>;
  /** The settings that a new node should share with this one. See `server/join-command.ts`. */
  readonly joinSettings?: Readonly<Record<string, string>>;
  /** 0 disables HTTP. */
  readonly httpPort: number;
  readonly redirect: "auto" | "always" | "never";
  /** The address at which clients and peers reach this node. */
  readonly announce: string;
  readonly mappedPorts: MappedPorts;
  /** The zone of the node's host, used for replica placement. Empty if none is configured. */
  readonly zone: string;
  /** Nodes with the same label share a host. Empty if the node has its own host. */
  readonly hostLabel: string;
  /** True for a read replica, which never votes. */
  readonly isReplica: boolean;
  readonly loopbackOnly: boolean;
  /** True if Redis clients of other hosts are served even without a password. */
  readonly isUnprotected?: boolean;
  /** True for a node that other hosts can reach, but that lacks the secrets of a cluster. */
  readonly isAlone?: boolean;
  readonly data: string;
  /** Null selects the engine of the existing data, or the memory engine for an empty directory. */
  readonly engine: Engine | null;
  readonly compression: Compression;
  readonly fsync: WalSync;
  readonly acceptLoss: boolean;
  readonly maxMemoryBytes: number;
  /** The cache size of the disk engine if no memory limit is set. */
  readonly cacheBytes: number;
  readonly maxMemoryPolicy: EvictionPolicy;
  readonly join: readonly PeerAddress[];
  readonly bootstrapExpect: number;
  readonly downAfterMs: number;
  /** See `ClusterOptions` for this field and the next. */
  readonly replaceAfterMs?: number;
  readonly rejoins?: boolean;
  readonly secret: Uint8Array;
  readonly password: string;
  readonly clientsMax: number;
  /** The number of worker processes on this host that share its client port. */
  readonly workers: number;
  /**
   * This worker's number, starting at 1, or 0 if the node does not run as one of several
   * `--workers`.
   */
  readonly worker: number;
  readonly logLevel: "debug" | "info" | "warn" | "error";
  readonly debugCommands: boolean;
  /** The path of the configuration file, or empty if there is none. */
  readonly configFile: string;
  /** The number of I/O threads, or 0 if the main thread handles the sockets. */
  readonly ioThreads: number;
}

export const PORT_MAX = 65_535;
/** The default distance between the main port and the peer port. */
export const PEER_PORT_OFFSET = 10_000;
/** The default distance between the main port and the HTTP port. */
export const HTTP_PORT_OFFSET = 2_000;

/**
 * Derives a port from the main port by adding `offset`, or by subtracting it if the sum is too
 * high.
 */
export function derivedPort(port: number, offset: number): number {
  if (port === 0) return 0;
  return port + offset <= PORT_MAX ? port + offset : port - offset;
}

/**
 * Members on a loopback address dial a stopped one this often, which is cheap there. A new node
 * therefore notices them while it creates its files, and need not wait for their polls.
 */
const LOOPBACK_RETRY_MS = 20;

/** Returns how members and a new node find each other, if any member can know its address. */
export function discoveryOf(
  config: NodeConfig,
): Pick<ClusterOptions, "discoveryMs" | "transportLimits"> {
  const { bind, peerPort, isAlone, loopbackOnly } = config;
  const transportLimits = loopbackOnly ? { unreachableRetryMaxMs: LOOPBACK_RETRY_MS } : {};
  if (bind.length === 0 || peerPort === 0 || isAlone === true) return { transportLimits };
  return { transportLimits, discoveryMs: loopbackOnly ? 2 * LOOPBACK_RETRY_MS : DISCOVERY_MS };
}
