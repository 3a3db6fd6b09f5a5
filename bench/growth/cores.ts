// Measures the CPU time per operation of each thread on a multi-core host, with I/O threads and
// with worker processes. The busiest thread bounds the throughput if each thread has its own core.
import type { Lab } from "../../test/support/lab.ts";
import { cpuSeconds, runningPids, mainThreadSeconds } from "../proc.ts";
import { median } from "../stats.ts";
import { LoadedCluster } from "./loaded-cluster.ts";
import { costOf, type Load } from "./load.ts";

const WORKERS = 4;
const CLIENTS = 120;

/** The number of rounds, and the durations of a round and of the warm-up. */
export interface RoundTiming {
  readonly rounds: number;
  readonly roundMs: number;
  readonly warmMs: number;
}

/** Returns one line of results for each server configuration and workload. */
export async function compareCores(lab: Lab, times: RoundTiming): Promise<string[]> {
  const singleThreaded = await LoadedCluster.single(lab, 1, ["--io-threads", "0"]);
  const threaded = await LoadedCluster.single(lab, 1, ["--io-threads", "1"]);
  const workers = await LoadedCluster.single(lab, WORKERS, ["--io-threads", "0"]);
  const threadMeters = ([pid]: readonly number[]): Load["meters"] => [
    () => mainThreadSeconds(pid!),
    () => cpuSeconds([pid!]) - mainThreadSeconds(pid!),
  ];
  const workerMeters = runningPids(workers.pids)
    .filter((pid) => pid !== workers.pids[0])
    .map((pid) => () => mainThreadSeconds(pid));
  const lines: string[] = [];
  for (const mix of ["get", "set"] as const) {
    const plain = (cluster: LoadedCluster): Load =>
      cluster.plainLoad(mix, cluster.ports, CLIENTS, 1);
    const setups: readonly [string, Load, Load["meters"]][] = [
      ["no threads (main, others)", plain(singleThreaded), threadMeters(singleThreaded.pids)],
      ["a thread for sockets (main, others)", plain(threaded), threadMeters(threaded.pids)],
      [`${WORKERS} workers, plain clients`, plain(workers), workerMeters],
      [
        `${WORKERS} workers, cluster clients`,
        await workers.clusterAwareLoad(mix, CLIENTS / WORKERS),
        workerMeters,
      ],
    ];
    const costs = setups.map((): number[][] => []);
    for (const [, load] of setups) await costOf(load, { ms: times.warmMs });
    for (let round = 0; round < times.rounds; round++) {
      for (const [at, [, load, meters]] of setups.entries()) {
        costs[at]!.push(await costOf({ ...load, meters }, { ms: times.roundMs }));
      }
    }
    for (const [at, [name, , meters]] of setups.entries()) {
      const each = meters.map((_, meter) => median(costs[at]!.map((cost) => cost[meter]!)));
      lines.push(`${mix}, ${name}: ${each.map((usec) => usec.toFixed(1)).join(" ")} us`);
    }
  }
  await Promise.all([singleThreaded, threaded, workers].map((cluster) => cluster.stop()));
  return lines;
}
