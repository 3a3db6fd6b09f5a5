// Compares the CPU time of a fresh node's first writes, during which V8 is still compiling the
// code, with that of later writes.
import type { Lab } from "../../test/support/lab.ts";
import { ProcessCluster } from "../../test/support/process-cluster.ts";
import { keyOf } from "../load/keys.ts";
import { cpuSeconds } from "../proc.ts";
import { pause } from "../servers/children.ts";
import { BENCHMARK_CLUSTER } from "../servers/kvorum.ts";
import { median } from "../stats.ts";
import { pipelinesOf, costOf } from "./load.ts";

const IDLE_MS = 3_000;
const WRITES = 20_000;
const CLIENTS = 50;
/** The number of measurements, of `WRITES` writes each. The second half counts as warm. */
const PARTS = 10;

/** Starts a fresh node for each round. */
export async function measureFirstSeconds(lab: Lab, rounds: number): Promise<string[]> {
  const keys = Array.from({ length: WRITES }, (_, at) => keyOf(at));
  const bursts = pipelinesOf("set", keys, 1, 1);
  const [ratios, firsts, extraSeconds]: number[][] = [[], [], []];
  for (let round = 0; round < rounds; round++) {
    const server = await ProcessCluster.start(lab, { ...BENCHMARK_CLUSTER, nodes: 1 });
    await pause(IDLE_MS);
    const groups = [{ port: server.ports[0]!, clients: CLIENTS, bursts }];
    const load = { groups, pipeline: 1, meters: [(): number => cpuSeconds(server.pids)] };
    const costs: number[] = [];
    while (costs.length < PARTS) costs.push(...(await costOf(load, { operations: WRITES })));
    await server.killAll();
    const [cold, warm] = [costs.slice(0, PARTS / 2), median(costs.slice(PARTS / 2))];
    firsts!.push(cold[0]!);
    ratios!.push(cold[0]! / warm);
    extraSeconds!.push(cold.reduce((sum, usec) => sum + ((usec - warm) * WRITES) / 1e6, 0));
  }
  const [ratio, first, extra] = [ratios!, firsts!, extraSeconds!].map(median);
  return [
    `first ${WRITES} writes, of warm ones: ${ratio!.toFixed(2)} (${first!.toFixed(0)} us each)`,
    `    until it is warm a node takes ${extra!.toFixed(2)} s of processor time more`,
  ];
}
