// Runs Redis or Valkey for comparison: without persistence, or with a sync for every write.
import { type PeerNode, startPeer } from "./peer.ts";
import { freePort } from "./ports.ts";
import { infoFields, respondsToPing } from "./resp-control.ts";
import type { Contender } from "./server.ts";

/** The Redis executable. The REDIS_SERVER variable overrides the one on the PATH. */
export const redisProgram: string = process.env["REDIS_SERVER"] ?? "redis-server";

export const redis: Contender = {
  name: "Redis",
  product: "redis",
  program: redisProgram,
  async start(children, setup) {
    const log = setup.fsync === "no" ? ["no"] : ["yes", "--appendfsync", "always"];
    const nodes: PeerNode[] = [];
    while (nodes.length < (setup.nodes ?? 1)) {
      const [port, directory] = [await freePort(), children.lab.freshDirectory("redis")];
      const args = ["--port", `${port}`, "--bind", "127.0.0.1", "--dir", directory];
      args.push("--save", "", "--appendonly", ...log, "--repl-diskless-sync-delay", "0");
      if (nodes.length > 0) args.push("--replicaof", "127.0.0.1", `${nodes[0]!.port}`);
      nodes.push({ port, args });
    }
    const [primary, ...replicas] = nodes.map(({ port }) => port);
    return startPeer(children, this, setup, nodes, async () => {
      const infos = await Promise.all(replicas.map((port) => infoFields(port, "replication")));
      const areLinked = infos.every((info) => info.get("master_link_status") === "up");
      return areLinked && (await respondsToPing(primary!)) ? primary! : 0;
    });
  },
};

export const valkey: Contender = {
  ...redis,
  name: "Valkey",
  product: "valkey",
  program: "valkey-server",
};
