// Joins a node of a cluster and its server: the one assembly for the product, the simulator and
// the benchmarks.
import type { ClusterNode } from "../cluster/cluster-node.ts";
import { ClusterView, type ViewOptions } from "./cluster-view.ts";
import { tellRemoval } from "./core/admission.ts";
import { RespServer, type ServerEnvironment } from "./core/resp-server.ts";
import type { RespServerOptions } from "./core/server-options.ts";
import { ServerScripts } from "./features/scripts/server-scripts.ts";
import { serverCommands } from "./server.ts";

/** Without a secret whoever reaches the peer port could join, and read what clients may not. */
const NEEDS_SECRET =
  "this cluster asks its clients for passwords, so its nodes need a secret as well: start all of " +
  "them again with the same --cluster-secret-file (or KVORUM_CLUSTER_SECRET), the new one too";

/** What the machine gives to the server of a node. */
export type ServerMachine = Pick<
  ServerEnvironment,
  "clock" | "scheduler" | "network" | "random" | "report"
>;

/** Makes the server of a node that is open and not started; it listens nowhere yet. */
export function serveNode(
  cluster: ClusterNode,
  machine: ServerMachine,
  view: ViewOptions,
  options: RespServerOptions,
): RespServer {
  const { node, membership } = cluster;
  const { clock, scheduler, network, random, report } = machine;
  const server = new RespServer(
    {
      clock,
      scheduler,
      network,
      random,
      report,
      channels: node.peers.channels,
      backend: node.router,
      node: new ClusterView(cluster, view),
      identities: node.replicas.identities,
    },
    options,
    serverCommands,
  );
  if (!cluster.hasSecret) {
    membership.newcomersRefused = () => (server.access.isOpen ? null : NEEDS_SECRET);
  }
  membership.removal.onChange = () => tellRemoval(server, node.router.refusals.removal);
  membership.removal.onChange();
  node.shardSet.serveScripts(new ServerScripts(server));
  node.wakeClients = () => server.onApplied();
  node.flushReplies = () => server.replies.flush();
  return server;
}
