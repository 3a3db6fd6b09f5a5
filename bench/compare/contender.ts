// The servers that `npm run bench:compare` measures: builds of Kvorum, and other products.
import { join } from "node:path";
import { type Children, until } from "../servers/children.ts";
import { KvorumProcess, peerAddressOf } from "../servers/kvorum.ts";
import { startKvrocks } from "../servers/kvrocks.ts";
import { freePort } from "../servers/ports.ts";
import { RedisNode, redisProgram } from "../servers/redis.ts";
import { findLeaderPort, respondsToPing } from "../servers/resp-control.ts";

/** The offsets of a node's client port, HTTP port and peer port. */
const PORT_OFFSETS = [0, 2_000, 10_000];

/** The configuration that a workload needs. */
export interface Setup {
  readonly fsync: "no" | "always";
  /** More than one node is possible only with Kvorum. */
  readonly nodes: number;
}

/** A server or cluster that serves requests. */
export interface Deployment {
  readonly leaderPort: number;
  readonly followerPorts: readonly number[];
  readonly pids: readonly number[];
  kill(): Promise<void>;
}

/** A product or build that can be started. */
export interface Contender {
  readonly name: string;
  readonly nodesMax: number;
  start(children: Children, setup: Setup): Promise<Deployment>;
}

/** @param program The executable of Redis or Valkey. */
function redisLike(name: string, program: string): Contender {
  return {
    name,
    nodesMax: 1,
    async start(children, { fsync }) {
      const log = fsync === "no" ? ["no"] : ["yes", "--appendfsync", fsync];
      const node = await RedisNode.start(children, ["--save", "", "--appendonly", ...log], program);
      await until(`${name} starts`, [node.child], () => respondsToPing(node.port));
      const kill = (): Promise<void> => node.kill();
      return { leaderPort: node.port, followerPorts: [], pids: node.roots, kill };
    },
  };
}

/** Kvrocks gets enough memory to cache all data of a workload. */
const KVROCKS_MB = 512;

/** The other products, by the names that `--peers` accepts. */
export const peers: readonly Contender[] = [
  redisLike("redis", redisProgram),
  redisLike("valkey", "valkey-server"),
  {
    name: "kvrocks",
    nodesMax: 1,
    async start(children, { fsync }) {
      const sync = `rocksdb.write_options.sync ${fsync === "always" ? "yes" : "no"}`;
      const node = await startKvrocks(children, KVROCKS_MB, { moreSettings: [sync] });
      const kill = (): Promise<void> => node.kill();
      return { leaderPort: node.port, followerPorts: [], pids: node.roots, kill };
    },
  },
];

/** @param command The launcher of a build, optionally preceded by Node.js and its options. */
export function kvorumBuild(name: string, command: readonly string[]): Contender {
  return {
    name,
    nodesMax: Infinity,
    async start(children, { fsync, nodes: count }) {
      const ports: number[] = [];
      while (ports.length < count) ports.push(await freePort(PORT_OFFSETS));
      const group = ["--join", ports.map(peerAddressOf).join(), "--bootstrap-expect", `${count}`];
      const nodes = ports.map((port) => {
        const directory = join(children.directory, `kvorum-${port}`);
        const flags = ["--port", `${port}`, "--data", directory, "--fsync", fsync];
        // Automatic sharding would change the configuration during a measurement.
        if (count > 1) flags.push(...group, "--balance", "off");
        return new KvorumProcess(children, port, directory, [...command, "server", ...flags]);
      });
      for (const node of nodes) node.start();
      const processes = nodes.map(({ child }) => child);
      let leaderPort = 0;
      await until(`${name} starts`, processes, async () => {
        if (!processes.every((child) => /\bready\b/.test(child.log()))) return false;
        leaderPort = await findLeaderPort(ports);
        return true;
      });
      return {
        leaderPort,
        followerPorts: ports.filter((port) => port !== leaderPort),
        pids: processes.map(({ pid }) => pid),
        kill: async () => void (await Promise.all(nodes.map((node) => node.kill()))),
      };
    },
  };
}
