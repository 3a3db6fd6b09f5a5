// The servers that `npm run bench:compare` measures: builds of Kvorum, and other products.
import { type Children, until } from "../servers/children.ts";
import { startKvorumCluster } from "../servers/kvorum.ts";
import { startKvrocks } from "../servers/kvrocks.ts";
import { RedisNode, redisProgram } from "../servers/redis.ts";
import { findLeaderPort, respondsToPing } from "../servers/resp-control.ts";

/** The configuration that a workload needs. */
export interface Setup {
  readonly fsync: "no" | "always";
  /** More than one node is possible only with Kvorum. */
  readonly nodes: number;
  /** The default is 1. Other products ignore it. */
  readonly shards?: number;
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
    async start(children, { fsync, nodes, shards = 1 }) {
      const cluster = await startKvorumCluster(children, {
        nodes,
        shards,
        fsync,
        command: command.at(-1)!,
        wrapper: () => command.slice(0, -1),
        // Automatic sharding would change the configuration during a measurement.
        flags: nodes > 1 || shards > 1 ? ["--balance", "off"] : [],
      });
      const { ports, pids } = cluster;
      const poll = (): Promise<number | null> => findLeaderPort(ports).catch(() => null);
      const leaderPort = await cluster.until(`${name} has a leader`, poll);
      const followerPorts = ports.filter((port) => port !== leaderPort);
      return { leaderPort, followerPorts, pids, kill: () => cluster.killAll() };
    },
  };
}
