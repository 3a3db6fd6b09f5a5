// The single check for whether an address is a loopback address, reachable only from this host.
import { BlockList, isIP } from "node:net";

/** The reason for rejecting a request to remove the password. */
export const MUST_HAVE_PASSWORD =
  "a server that listens on a non-loopback address must have a password";

/** Tells clients and the operator what protected mode does, and how to leave it. */
export const PROTECTED_MODE: string =
  "Kvorum is running in protected mode: it has no password, so it serves only clients on the " +
  "loopback address. To serve other hosts and containers, restart it with --requirepass PASSWORD " +
  "(or KVORUM_REQUIREPASS). If everyone who can reach the port may read and change all data, " +
  "restart it with --protected-mode no (or KVORUM_PROTECTED_MODE=no) instead";

/** Why a node whose peer port is closed to other hosts rejects a request to join. */
export const STAYS_ALONE: string =
  "this node accepts no other nodes, because it lacks a password or a cluster secret. To form a " +
  "cluster, restart it with KVORUM_REQUIREPASS and KVORUM_CLUSTER_SECRET, and give all nodes the " +
  "same values";

const loopback = new BlockList();
loopback.addSubnet("127.0.0.0", 8, "ipv4");
loopback.addAddress("::1", "ipv6");

/**
 * Returns true for `localhost` and for a loopback address in any notation. Any other name could
 * resolve to any address, even if it resembles a loopback address.
 *
 * @param host A host without a port. An IPv6 address may be in brackets.
 */
export function isLoopback(host: string): boolean {
  const name = host.replace(/^\[(.*)\]$/, "$1");
  const version = isIP(name);
  if (version === 0) return name.toLowerCase() === "localhost";
  return loopback.check(name, version === 6 ? "ipv6" : "ipv4");
}
