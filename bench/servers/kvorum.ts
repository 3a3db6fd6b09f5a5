// Runs Kvorum for the benchmarks through its command line, as a user would.
import { SLOT_COUNT } from "../../src/base/slot.ts";
import { type ClusterOptions, ProcessCluster } from "../../test/support/process-cluster.ts";
import { filesOpenedSynced, runningPids } from "../proc.ts";
import { until } from "./children.ts";
import { request, slotLeaders } from "./resp-control.ts";
import type { Contender } from "./server.ts";
import { syncEnvironment } from "./slow-sync.ts";

/** The options with which benchmarks start a `ProcessCluster`: Kvorum's own defaults. */
export const BENCHMARK_CLUSTER: ClusterOptions = {
  asInstalled: true,
  http: true,
  hasClusterPort: false,
  shards: 1,
};

async function leaderPortOf(cluster: ProcessCluster): Promise<number> {
  const { ports } = cluster;
  cluster.expectNoExits();
  await until("all nodes serve reads", [], async () => {
    await Promise.all(ports.map((port) => request(port, "EXISTS", "none")));
    return true;
  });
  const followers = ports.length === 1 ? [] : await cluster.followerPorts();
  return ports.find((port) => !followers.includes(port))!;
}

/** Checks that the WAL is synced, without trusting the server's own report. */
function expectSyncedLogs({ nodes }: ProcessCluster): void {
  if (nodes.some(({ program, data }) => filesOpenedSynced([program.pid], data).length === 0)) {
    throw new Error("a node has no file open with O_DSYNC");
  }
}

/** Waits until the balancer has given each worker an equal share of the slots, and turns it off. */
async function spreadSlots(cluster: ProcessCluster): Promise<void> {
  const [port, workers] = [cluster.ports[0]!, cluster.members()];
  await until("the workers share the slots", [], async () => {
    const leaders = await slotLeaders(port);
    const share = Math.floor(SLOT_COUNT / workers.length);
    return workers.every(
      (worker) => leaders.filter((each) => each === worker.port).length >= share,
    );
  });
  await request(port, "CONFIG", "SET", "balance", "off");
}

/** @param command The launcher of a build, optionally preceded by Node.js and its options. */
export function kvorumBuild(name: string, command: readonly string[]): Contender {
  const program = command.at(-1)!;
  return {
    name,
    product: "kvorum",
    program,
    async start(children, setup) {
      const {
        fsync,
        hasSlowSyncs,
        nodes = 1,
        shards = 1,
        workers = 1,
        cacheMb,
        flags = [],
      } = setup;
      const variables = Object.entries(syncEnvironment(children, hasSlowSyncs));
      const engine =
        cacheMb === undefined ? [] : ["--engine", "disk", "--maxmemory", `${cacheMb}mb`];
      const cluster = await ProcessCluster.start(children.lab, {
        ...BENCHMARK_CLUSTER,
        nodes,
        shards,
        workers,
        fsync,
        command: program,
        wrapper: () => ["env", ...variables.map((pair) => pair.join("=")), ...command.slice(0, -1)],
        // Automatic sharding would change the configuration during a measurement.
        flags: [...(workers > 1 ? [] : ["--balance", "off"]), ...engine, ...flags],
      });
      if (workers > 1) await spreadSlots(cluster);
      if (fsync === "always") expectSyncedLogs(cluster);
      return {
        product: "kvorum",
        ports: cluster.ports,
        cluster,
        pids: () => (workers > 1 ? runningPids(cluster.pids) : cluster.pids),
        leaderPort: () => leaderPortOf(cluster),
        kill: (node) => cluster.kill(node),
        launch: (node) => void cluster.launch(node),
      };
    },
  };
}
