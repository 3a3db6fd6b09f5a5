// Builds the command line that adds a node to a cluster, for `kvorum node add` and the dashboard.
import { shellQuote } from "../base/shell-quote.ts";
import { isLoopback } from "./loopback.ts";
import type { CertificateView } from "./node-view.ts";
import type { JoinSettings, PeerTls } from "./report/types.ts";

/**
 * The cluster-wide settings that do not depend on the host. A node that joins without them inherits
 * them, but the printed command shows them, so that all nodes are configured alike.
 */
export const CLUSTER_SETTINGS: readonly string[] = [
  "acl-offline-grace",
  "balance",
  "busy-reply-threshold",
  "changefeed-retention",
  "command-work-max",
  "connection-order",
  "lfu-decay-time",
  "lfu-log-factor",
  "maxmemory-policy",
  "maxmemory-samples",
  "notify-keyspace-events",
  "replication-factor",
  "search-default-dialect",
  "shard-split-size",
  "stream-delay-release",
  "transfer-rate-max",
];

/**
 * The settings that should be the same on all nodes. The others are secret or specific to a host,
 * or they weaken the node, as `fsync` does.
 */
export const JOIN_SETTINGS: readonly string[] = [
  "tls-auth-clients",
  "tls-auth-clients-user",
  "http",
  "compression",
  "redirect",
  "cluster-enabled",
  "down-after",
  "replace-after",
  "rejoin",
  ...CLUSTER_SETTINGS,
];

const TLS_FLAGS: Readonly<Record<PeerTls, readonly string[]>> = {
  none: [],
  shared: ["--tls-cert-file NODE.pem --tls-key-file NODE.key --tls-ca-cert-file CA.pem"],
  own: [
    "--tls-cert-file NODE.pem --tls-key-file NODE.key",
    "--tls-peer-cert-file NODE-PEER.pem --tls-peer-key-file NODE-PEER.key",
    "--tls-peer-ca-cert-file PEER-CA.pem",
  ],
};

/** Derives from a node's certificates how the connections between nodes use TLS. */
export function peerTlsOf(certificates: readonly CertificateView[]): PeerTls {
  const [clients, nodes] = (["clients", "nodes"] as const).map(
    (use) => certificates.find((each) => each.use === use && each.part === "certificate")?.file,
  );
  if (nodes === undefined) return clients === undefined ? "none" : "shared";
  return nodes === clients ? "shared" : "own";
}

/** Returns the flags of `kvorum server` for a member's settings. */
export function joinFlags(settings: JoinSettings): string[] {
  const names = JOIN_SETTINGS.filter((name) => name in settings);
  return names.map((name) => `--${name} ${shellQuote(settings[name]!)}`);
}

/**
 * Returns the command line that starts a joining node. It omits the password and the cluster
 * secret, which are better passed in the environment.
 *
 * @param peers The `HOST:PORT` addresses of the existing nodes, with their peer ports.
 * @param isOnDisk Whether the cluster uses the disk engine, so that its data may not fit in memory.
 */
export function joinCommand(
  peers: readonly string[],
  tls: PeerTls,
  isOnDisk: boolean,
  settings: JoinSettings = {},
): string {
  const isLocalCluster = peers.every((peer) => isLoopback(peer.slice(0, peer.lastIndexOf(":"))));
  const bind = peers.some((peer) => /:.*:/.test(peer)) ? "::" : "0.0.0.0";
  const addressFlags = isLocalCluster ? [] : [`--bind ${bind} --announce NODE-ADDRESS`];
  const engineFlags = isOnDisk ? ["--engine disk"] : [];
  const parts = ["kvorum server --data ./data", ...engineFlags, ...addressFlags, ...TLS_FLAGS[tls]];
  if (tls === "own" && "tls-auth-clients" in settings) parts.push("--tls-ca-cert-file CA.pem");
  const seeds = peers.map((peer) => peer.replace(/^([^[]*:.*)(:\d+)$/, "[$1]$2"));
  return [...parts, ...joinFlags(settings), `--join ${shellQuote(seeds.join(","))}`].join(" ");
}
