// With `cluster-enabled no`, the main port presents the whole cluster as one standalone Redis. Some
// clients choose their mode by whether CLUSTER fails, and ignore what INFO and HELLO report.
import type { Session } from "./session.ts";
import { isKvorumLibrary } from "./session-state.ts";
import { areUsersLoaded } from "./users.ts";

/** The reply of standalone Redis to cluster commands. Clients compare its text. */
export const CLUSTER_DISABLED = "ERR This instance has cluster support disabled";

/** Whether the session is on the main port of a node with `cluster-enabled no`. */
export function isStandalone({ server, state }: Session): boolean {
  return state.onMainPort && server.node.identity.isStandalone;
}

/** Returns the mode that INFO and HELLO report. */
export function modeOf(session: Session): "cluster" | "standalone" {
  const { announcesCluster } = session.server.node.identity;
  return announcesCluster && !isStandalone(session) ? "cluster" : "standalone";
}

/** Kvorum's library and CLI need the topology in either mode. */
export function isKvorumClient({ state }: Session): boolean {
  return isKvorumLibrary(state) || state.hasRequestedReport;
}

/** Whether CLUSTER, READONLY, READWRITE and ASKING fail with {@link CLUSTER_DISABLED}. */
export function rejectsClusterCommands(session: Session): boolean {
  const { identity } = session.server.node;
  // A script does not know the port of its client, which may be the cluster port.
  if (session.state.isScript) return identity.isStandalone && !identity.announcesCluster;
  return isStandalone(session) && !isKvorumClient(session);
}

/**
 * Call it when answering a command by which clients detect a cluster. If the node reports that it
 * is standalone, the operator may not expect that, so the first such command is logged.
 */
export function noteModeProbe(session: Session): void {
  const { server, state } = session;
  if (server.hasLoggedModeProbe || !state.onMainPort || isKvorumClient(session)) return;
  // Before the users are loaded, the client may be unauthorized.
  if (!areUsersLoaded(server) || modeOf(session) === "cluster") return;
  server.hasLoggedModeProbe = true;
  server.report("info", "client may have chosen cluster mode", {
    client: session.connection.remote,
    library: state.libraryName,
    advice: "if it should see a standalone Redis, start the node with --cluster-enabled no",
  });
}
