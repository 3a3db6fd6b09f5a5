// A cluster of real processes with preloaded keys, for the scaling benchmarks. It has either a
// single shard or one shard per node.
import { SLOT_COUNT, slotOfKey } from "../../src/base/slot.ts";
import type { DistributionReport } from "../../src/server/report/types.ts";
import type { Lab } from "../../test/support/lab.ts";
import { type ClusterOptions, ProcessCluster } from "../../test/support/process-cluster.ts";
import { keyOf, valueOf } from "../load/keys.ts";
import { cpuSeconds } from "../proc.ts";
import { BENCHMARK_CLUSTER } from "../servers/kvorum.ts";
import { request, infoFields, withClient } from "../servers/resp-control.ts";
import { pipelinesOf, type Load, VALUE_BYTES } from "./load.ts";

const KEYS: readonly string[] = Array.from({ length: 30_000 }, (_, at) => keyOf(at));
const PRELOAD_BATCH = 500;
const POLL_MS = 250;
const WAIT_MS_MAX = 60 * 60_000;

/** A node that leads shards, and the preloaded keys in those shards. */
export interface Leader {
  readonly port: number;
  readonly keys: readonly string[];
}

export class LoadedCluster {
  readonly #servers: ProcessCluster;

  private constructor(servers: ProcessCluster) {
    this.#servers = servers;
  }

  /**
   * Bootstraps three nodes and adds the rest. An empty cluster shards only on request.
   */
  static async start(lab: Lab, count: number, isSharded: boolean): Promise<LoadedCluster> {
    const cluster = await LoadedCluster.bootstrap(lab);
    await cluster.grow(count);
    if (isSharded && count === 3) await request(cluster.ports[0]!, "KV.SHARD", "SPREAD", "3");
    if (isSharded && count > 3) {
      await cluster.#until(
        "all nodes report their capacity",
        async () => (await cluster.rebalanceStatus()).capacities.length === count,
      );
      await request(cluster.ports[0]!, "KV.SHARD", "COPIES", "3");
    }
    if (isSharded) await cluster.untilBalanced(count);
    await cluster.#fill();
    return cluster;
  }

  /** Starts a cluster without preloading it. */
  static async bootstrap(lab: Lab, options: ClusterOptions = {}): Promise<LoadedCluster> {
    const cluster = new LoadedCluster(
      await ProcessCluster.start(lab, { ...BENCHMARK_CLUSTER, ...options }),
    );
    await cluster.#untilAllServe();
    return cluster;
  }

  /** Starts one server with the given number of worker processes. */
  static async single(lab: Lab, workers: number, flags: string[]): Promise<LoadedCluster> {
    const cluster = await LoadedCluster.bootstrap(lab, { nodes: 1, workers, flags });
    await cluster.untilBalanced(workers);
    await cluster.#fill();
    return cluster;
  }

  get ports(): readonly number[] {
    return this.#servers.ports;
  }

  get pids(): readonly number[] {
    return this.#servers.pids;
  }

  /** Starts nodes until there are `count`. Does not wait for them to join. */
  async grow(count: number): Promise<void> {
    while (this.ports.length < count) await this.#servers.add();
  }

  /** Returns the first node's report of the slots and replicas that are still being moved. */
  async rebalanceStatus(): Promise<DistributionReport> {
    const report = (await infoFields(this.ports[0]!, "report")).get("report")!;
    return (JSON.parse(report) as { sharing: DistributionReport }).sharing;
  }

  /** Waits until no slot or replica is being moved, and at least `leaders` nodes lead slots. */
  async untilBalanced(leaders: number): Promise<void> {
    await this.#until("slots, copies and leaders spread", async () => {
      const rebalanceStatus = await this.rebalanceStatus();
      if (rebalanceStatus.comingSlots + rebalanceStatus.comingCopies > 0) return false;
      return new Set(await this.#leaderBySlot()).size >= leaders;
    });
  }

  /**
   * Returns a load of cluster-aware clients: `clients` per leader, each using only that leader's
   * keys.
   */
  async clusterAwareLoad(mix: "get" | "set", clients: number): Promise<Load> {
    const groups = (await this.leaders()).map(({ port, keys }) => {
      return { port, clients, bursts: pipelinesOf(mix, keys, 1, port) };
    });
    return { groups, pipeline: 1, meters: this.#meters };
  }

  /**
   * Returns a load of clients that are not cluster-aware: `clients` per port, each using all keys.
   */
  plainLoad(mix: "get" | "set", ports: readonly number[], clients: number, pipeline: number): Load {
    const groups = ports.map((port) => {
      return { port, clients, bursts: pipelinesOf(mix, KEYS, pipeline, port) };
    });
    return { groups, pipeline, meters: this.#meters };
  }

  async #leaderBySlot(): Promise<Uint16Array> {
    const ranges = await request(this.ports[0]!, "CLUSTER", "SLOTS");
    const bySlot = new Uint16Array(SLOT_COUNT);
    for (const [first, last, [, port]] of ranges as [number, number, [string, number]][]) {
      bySlot.fill(port, first, last + 1);
    }
    return bySlot;
  }

  async leaders(): Promise<Leader[]> {
    const bySlot = await this.#leaderBySlot();
    const portOf = (key: string): number => bySlot[slotOfKey(Buffer.from(key))]!;
    return [...new Set(bySlot)].map((port) => {
      return { port, keys: KEYS.filter((key) => portOf(key) === port) };
    });
  }

  async stop(): Promise<void> {
    await this.#servers.killAll();
  }

  get #meters(): Load["meters"] {
    return this.pids.map((pid) => () => cpuSeconds([pid]));
  }

  #untilAllServe(): Promise<void> {
    return this.#until("all nodes serve", async () => {
      await Promise.all(this.ports.map((port) => request(port, "SET", KEYS[0]!, "")));
      return true;
    });
  }

  /** Turns off rebalancing, so that the shards stay fixed, and preloads the keys. */
  async #fill(): Promise<void> {
    await request(this.ports[0]!, "CONFIG", "SET", "balance", "off");
    const value = valueOf(VALUE_BYTES, 0);
    for (const { port, keys } of await this.leaders()) {
      await withClient(port, async (client) => {
        for (let from = 0; from < keys.length; from += PRELOAD_BATCH) {
          const some = keys.slice(from, from + PRELOAD_BATCH);
          await Promise.all(some.map((key) => client.request("SET", key, value)));
        }
      });
    }
  }

  /** Polls `isDone`. An error counts as false while all servers are running. */
  async #until(what: string, isDone: () => Promise<boolean>): Promise<void> {
    const poll = async (): Promise<boolean> => {
      this.#servers.expectNoExits();
      return isDone().catch(() => false);
    };
    await this.#servers.until(what, poll, WAIT_MS_MAX, POLL_MS);
  }
}
