// A cluster of real processes with preloaded keys, for the scaling benchmarks. It has either a
// single shard or one shard per node.
import { SLOT_COUNT, slotOfKey } from "../../src/base/slot.ts";
import type { DistributionReport } from "../../src/server/report/types.ts";
import { keyOf, valueOf } from "../load/keys.ts";
import { cpuSeconds } from "../proc.ts";
import { type Children, until } from "../servers/children.ts";
import {
  type KvorumProcess,
  peerAddressOf,
  startKvorumGroup,
  startKvorumNode,
} from "../servers/kvorum.ts";
import { request, infoFields, withClient } from "../servers/resp-control.ts";
import { pipelinesOf, type Load, VALUE_BYTES } from "./load.ts";

const KEYS: readonly string[] = Array.from({ length: 30_000 }, (_, at) => keyOf(at));
const PRELOAD_BATCH = 500;
const WAIT_MS_MAX = 60 * 60_000;

/** A node that leads shards, and the preloaded keys in those shards. */
export interface Leader {
  readonly port: number;
  readonly keys: readonly string[];
}

export class Cluster {
  readonly #children: Children;
  readonly #nodes: KvorumProcess[];
  readonly #flags: readonly string[];

  private constructor(children: Children, nodes: KvorumProcess[], flags: readonly string[]) {
    this.#children = children;
    this.#nodes = nodes;
    this.#flags = flags;
  }

  /**
   * Bootstraps three nodes and adds the rest. An empty cluster shards only on request.
   */
  static async start(children: Children, count: number, isSharded: boolean): Promise<Cluster> {
    const cluster = await Cluster.bootstrap(children, []);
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

  /** Starts a three-node cluster without preloading it. */
  static async bootstrap(children: Children, flags: readonly string[]): Promise<Cluster> {
    const cluster = new Cluster(children, await startKvorumGroup(children, flags), flags);
    await cluster.#untilAllServe();
    return cluster;
  }

  /** Starts one server with the given number of worker processes. */
  static async single(children: Children, workers: number, flags: string[]): Promise<Cluster> {
    const all = [...flags, "--workers", `${workers}`];
    const node = await startKvorumNode({ children, standIn: null }, "always", all);
    const cluster = new Cluster(children, [node], all);
    await cluster.#untilAllServe();
    await cluster.untilBalanced(workers);
    await cluster.#fill();
    return cluster;
  }

  get ports(): readonly number[] {
    return this.#nodes.map(({ port }) => port);
  }

  get pids(): readonly number[] {
    return this.#nodes.map(({ child }) => child.pid);
  }

  /** Starts nodes until there are `count`. Does not wait for them to join. */
  async grow(count: number): Promise<void> {
    const joining = [...this.#flags, "--join", this.ports.map(peerAddressOf).join(",")];
    const context = { children: this.#children, standIn: null };
    while (this.#nodes.length < count) {
      this.#nodes.push(await startKvorumNode(context, "always", joining));
    }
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
    await Promise.all(this.#nodes.map((node) => node.kill()));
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

  #until(what: string, isDone: () => Promise<boolean>): Promise<void> {
    const processes = this.#nodes.map(({ child }) => child);
    return until(what, processes, isDone, { everyMs: 250, timeoutMs: WAIT_MS_MAX });
  }
}
