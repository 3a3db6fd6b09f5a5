// Runs etcd for comparison, with its default settings, which sync every write.
import { EtcdClient } from "../load/etcd-client.ts";
import { startPeer } from "./peer.ts";
import { freePort } from "./ports.ts";
import type { Contender } from "./server.ts";

/** Runs `use` with a temporary connection to `port`. */
export async function withEtcd<T>(
  port: number,
  use: (client: EtcdClient) => Promise<T>,
): Promise<T> {
  const client = await EtcdClient.open(port);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}

export const etcd: Contender = {
  name: "etcd",
  product: "etcd",
  program: "etcd",
  async start(children, setup) {
    const ports: number[] = [];
    while (ports.length < (setup.nodes ?? 1)) ports.push(await freePort([0, 1]));
    const url = (port: number): string => `http://127.0.0.1:${port}`;
    const members = ports.map((port, node) => `n${node}=${url(port + 1)}`).join(",");
    const nodes = ports.map((port, node) => {
      const args = [
        "--name",
        `n${node}`,
        "--data-dir",
        `${children.lab.freshDirectory("etcd")}/data`,
      ];
      args.push("--listen-client-urls", url(port), "--advertise-client-urls", url(port));
      args.push(
        "--listen-peer-urls",
        url(port + 1),
        "--initial-advertise-peer-urls",
        url(port + 1),
      );
      args.push("--initial-cluster", members, "--initial-cluster-state", "new");
      return { port, args };
    });
    return startPeer(children, this, setup, nodes, async () => {
      const all = await Promise.all(ports.map((port) => withEtcd(port, (each) => each.status())));
      const isLeader = (id: bigint): boolean => all.every(({ leaderId }) => leaderId === id);
      return ports[all.findIndex(({ memberId }) => isLeader(memberId))] ?? 0;
    });
  },
};
