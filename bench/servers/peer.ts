// Runs the processes of a product other than Kvorum.
import { type Children, until } from "./children.ts";
import type { Contender, Deployment, Setup } from "./server.ts";
import { syncEnvironment } from "./slow-sync.ts";

export interface PeerNode {
  readonly port: number;
  readonly args: readonly string[];
}

/** @param findLeader Returns the leader's port. Until all nodes are ready, it throws or gives 0. */
export function startPeer(
  children: Children,
  { name, product, program }: Contender,
  { hasSlowSyncs }: Setup,
  nodes: readonly PeerNode[],
  findLeader: () => Promise<number>,
): Deployment {
  // etcd 3.4 refuses to start on ARM64 without this variable.
  const architecture = process.arch === "arm64" && { ETCD_UNSUPPORTED_ARCH: "arm64" };
  const environment = { ...architecture, ...syncEnvironment(children, hasSlowSyncs) };
  const processes = nodes.map(({ args }) => children.start(program, args, environment));
  return {
    product,
    ports: nodes.map(({ port }) => port),
    pids: () => processes.map(({ pid }) => pid),
    async leaderPort() {
      let port = 0;
      await until(`${name} is ready`, processes, async () => (port = await findLeader()) > 0);
      return port;
    },
    kill: (node) => children.kill(processes[node]!),
    launch(node) {
      processes[node] = children.start(program, nodes[node]!.args, environment);
    },
  };
}
