// Compares one cluster with independent three-node clusters that have as many nodes in total. They
// scale perfectly by definition, and suffer equally from sharing this machine's cores.
import { slotOfKey } from "../../src/base/slot.ts";
import type { DistributionReport } from "../../src/server/report/types.ts";
import { ProcessCluster } from "../../test/support/process-cluster.ts";
import { keyOf } from "../load/keys.ts";
import { type Call, closedLoop } from "../load/loops.ts";
import { cycle, PipelineConnection, pipelineOf } from "../load/pipelines.ts";
import { type Driver, interleave, type Target } from "../measure.ts";
import { CURRENT } from "../report/results.ts";
import { allFinished, type Run, type Scenario } from "../run.ts";
import { until } from "../servers/children.ts";
import { BENCHMARK_CLUSTER } from "../servers/kvorum.ts";
import { infoFields, request, slotLeaders } from "../servers/resp-control.ts";
import { SET } from "./commands.ts";

const REPLICAS = 3;
const CLIENTS_PER_NODE = 60;
const KEYS_PER_NODE = 5_000;
const WARM_UP_MS_PER_NODE = 3_000;
const TURN_MS = 500;
const BALANCING = { timeoutMs: 180_000, everyMs: 500 };

async function distributionOf(port: number): Promise<DistributionReport> {
  const report = (await infoFields(port, "report")).get("report")!;
  return (JSON.parse(report) as { sharing: DistributionReport }).sharing;
}

function leadersOf({ ports }: ProcessCluster): Promise<Uint16Array> {
  return slotLeaders(ports[0]!);
}

/** Starts a cluster, waits until every node leads slots, and turns the balancer off. */
async function startBalanced(run: Run, nodes: number): Promise<ProcessCluster> {
  const shards = nodes === REPLICAS ? REPLICAS : 1;
  const cluster = await ProcessCluster.start(run.children.lab, { ...BENCHMARK_CLUSTER, shards });
  const port = cluster.ports[0]!;
  if (nodes > REPLICAS) {
    while (cluster.ports.length < nodes) await cluster.add();
    const haveJoined = async (): Promise<boolean> =>
      (await distributionOf(port)).capacities.length === nodes;
    await until("all nodes report their capacity", [], haveJoined, BALANCING);
    // An empty cluster shards only on request.
    await request(port, "KV.SHARD", "COPIES", `${REPLICAS}`);
  }
  const isBalanced = async (): Promise<boolean> => {
    const { comingSlots, comingCopies } = await distributionOf(port);
    const leaders = new Set(await leadersOf(cluster));
    return comingSlots + comingCopies === 0 && cluster.ports.every((each) => leaders.has(each));
  };
  await until(`${nodes} nodes are balanced`, [], isBalanced, BALANCING);
  await request(port, "CONFIG", "SET", "balance", "off");
  return cluster;
}

/** Connects clients that send each key to its leader, in proportion to each leader's keys. */
function clusterClients(clusters: readonly ProcessCluster[]): Driver {
  const connections: PipelineConnection[] = [];
  const calls: Call[] = [];
  let layout = "";
  const close = (): void => connections.splice(0).forEach((each) => each.close());
  const connect = async ({ ports }: ProcessCluster, leaders: Uint16Array): Promise<void> => {
    const keys = Array.from({ length: KEYS_PER_NODE * ports.length }, (_, key) => key);
    const owners = keys.map((key) => leaders[slotOfKey(Buffer.from(keyOf(key)))]);
    for (const port of ports) {
      const own = keys.filter((key) => owners[key] === port);
      const next = cycle(own.map((key) => pipelineOf(SET.operation(key, key))));
      const clients = Math.round((CLIENTS_PER_NODE * own.length) / KEYS_PER_NODE);
      const opened = await PipelineConnection.open(port, clients);
      connections.push(...opened);
      calls.push(...opened.map((each) => () => each.send(next())));
    }
  };
  return {
    // Like cluster clients, these follow a change of leader.
    async prepare() {
      const leaders = await Promise.all(clusters.map(leadersOf));
      if (leaders.join() === layout) return;
      if (layout !== "") process.stderr.write("A leader has changed.\n");
      layout = leaders.join();
      close();
      calls.length = 0;
      await Promise.all(clusters.map((cluster, at) => connect(cluster, leaders[at]!)));
    },
    run: (ms, latencies) => closedLoop(calls, ms, latencies),
    close,
  };
}

function scaling(name: string, title: string, nodes: number): Scenario {
  const targetOf = (side: string, clusters: readonly ProcessCluster[]): Target => ({
    name: side,
    pids: clusters.flatMap(({ pids }) => pids),
    driver: clusterClients(clusters),
    warmUpMs: WARM_UP_MS_PER_NODE * nodes,
  });
  return {
    name,
    title,
    async measure(run) {
      await run.stopAll();
      const sizes = [nodes, ...new Array<number>(nodes / REPLICAS).fill(REPLICAS)];
      const [large, ...small] = await allFinished(sizes.map((size) => startBalanced(run, size)));
      return interleave(run, [targetOf("control", small), targetOf(CURRENT, [large!])], TURN_MS);
    },
  };
}

export const scalingScenarios: readonly Scenario[] = [
  scaling("six-nodes", "Six nodes, against two clusters", 6),
  scaling("nine-nodes", "Nine nodes, against three clusters", 9),
];
