// A simulated cluster of many nodes in three zones, with a replication factor of 3. Provides
// topology changes and a balance check. It has no RESP servers, workloads or random faults, which
// would cost too much.
import { invariant } from "../../src/base/invariant.ts";
import type { KvorumNode } from "../../src/cluster/node.ts";
import type { Shard } from "../../src/cluster/shard.ts";
import {
  plannedOwners,
  type ShardPlan,
  reshardedPlan,
} from "../../src/cluster/rebalance/shard-plan.ts";
import { SimCluster } from "../../src/cluster/testing/sim-cluster.ts";
import { SYSTEM_SHARD } from "../../src/storage/ownership.ts";
import {
  crowdedZone,
  pendingShardWorkOf,
  replicaImbalance,
  leaderImbalance,
} from "../invariants/idle.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";

export const ZONES = 3;
const REPLICATION_FACTOR = 3;
/** The time within which the cluster must become balanced. */
const BALANCED_MS_MAX = 600_000;
const POLL_MS = 1_000;
/** The number of keys that are written at the start and read after each change. */
const KEYS = 300;
const NO_SLOTS: ReadonlySet<number> = new Set();

/** An event that unbalances the cluster. */
export interface TopologyChange {
  readonly name: string;
  readonly apply: () => Promise<void>;
}

export class LargeCluster extends SimCluster {
  /** Called at each poll with a description of what is not yet balanced. */
  onPoll: (left: string) => void = () => {};
  /** The numbers of the running machines. */
  readonly #up = new Set<number>();
  #lastMachine = 0;

  constructor(seed: number) {
    super(seed);
    // Splitting packets costs 10% of the run time, and other simulations already cover it.
    this.world.fabric.splitChance = 0;
  }

  /** The nodes that are running and have opened their data directories. */
  get nodes(): KvorumNode[] {
    return [...this.#up].flatMap((number) => this.machine(number).node?.node ?? []);
  }

  /** Starts machines until `count` are running, and waits until all are members. */
  async growTo(count: number): Promise<void> {
    while (this.#up.size < count) await this.#join();
  }

  /**
   * Reshards in two steps, because one shard migrates slots to only about ten others per second.
   */
  async reshard(shards: number): Promise<void> {
    const { voters } = internalsOf(this.#systemLeader.system.replica).raft.conf;
    const spread = (count: number): Promise<void> =>
      this.#change((plan) => ({
        ...reshardedPlan(plan, count, voters),
        copies: REPLICATION_FACTOR,
      }));
    await spread(Math.ceil(Math.sqrt(shards)));
    await this.untilBalanced();
    await spread(shards);
  }

  /**
   * Yields the changes in order. The failing zone includes machine 1, the system shard's leader.
   */
  *changes(): Generator<TopologyChange> {
    yield { name: "a node joins", apply: () => this.#join() };
    yield { name: "a node is drained", apply: () => this.#drain(2) };
    yield { name: "a node fails permanently", apply: async () => this.#stop([3]) };
    const zone = [...this.#up].filter((number) => number % ZONES === 1);
    yield { name: "a zone fails", apply: async () => this.#stop(zone) };
    yield { name: "the zone recovers", apply: () => this.#start(zone) };
  }

  async writeKeys(): Promise<void> {
    await this.#sendForEachKey(
      (key) => ["set", key, key],
      () => "+OK\r\n",
    );
  }

  /** @throws Error if a key does not have the value that was written. */
  async readKeys(): Promise<void> {
    await this.#sendForEachKey(
      (key) => ["get", key],
      (key) => `$${key.length}\r\n${key}\r\n`,
    );
  }

  /** @throws Error if the cluster does not become balanced in time, or a node fails. */
  async untilBalanced(): Promise<void> {
    const endMs = this.world.nowMs + BALANCED_MS_MAX;
    for (let left = this.describeImbalance(); left !== null; left = this.describeImbalance()) {
      if (this.world.nowMs > endMs)
        throw new Error(`not balanced within ${BALANCED_MS_MAX} ms: ${left}`);
      this.onPoll(left);
      await this.world.advance(POLL_MS);
      for (const number of this.#up) {
        const { fatal, lines } = this.machine(number);
        if (fatal !== null) throw fatal;
        // Retained log lines would be measured as memory of the nodes.
        lines.length = 0;
      }
    }
  }

  /**
   * Describes what is not yet balanced. Returns null if replicas and leaders are balanced over the
   * running nodes that are not drained, and all nodes have current routing information.
   */
  describeImbalance(): string | null {
    if (this.leader() === 0) return "the system shard has no leader";
    const { nodes } = this;
    const { plan } = this.#systemLeader.shardSet;
    const ids = nodes.map(({ identity }) => identity.nodeId);
    const eligibleIds = ids.filter((id) => plan.drained?.includes(id) !== true);
    const zoneOf = new Map(
      eligibleIds.map((id) => [id, this.#systemLeader.memberDirectory.failureDomainOf(id).zone]),
    );
    const led = new Map<number, Shard>();
    for (const { shards } of nodes) {
      for (const shard of shards.values()) if (shard.replica.serving) led.set(shard.id, shard);
    }
    const texts = plan.shards.flatMap((planned) => {
      if (planned.id === SYSTEM_SHARD) return [];
      const text = pendingShardWorkOf(
        planned,
        led.get(planned.id),
        REPLICATION_FACTOR,
        zoneOf,
        NO_SLOTS,
      );
      return text === null ? [] : [`shard ${planned.id} ${text}`];
    });
    if (texts.length > 0) return `${texts[0]}; ${texts.length} shards are not done`;
    const { voters, votersOutgoing } = internalsOf(this.#systemLeader.system.replica).raft.conf;
    const zones = new Map(
      ids.map((id) => [id, this.#systemLeader.memberDirectory.failureDomainOf(id).zone]),
    );
    const isSafe = voters.every((id) => zones.has(id)) && crowdedZone(voters, zones) === null;
    if (!isSafe || votersOutgoing.length > 0)
      return `the first shard has voters ${voters.join(" ")}`;
    return (
      replicaImbalance(plan, zoneOf) ??
      leaderImbalance(led, ids) ??
      describeOutdatedNode(nodes, plan, led)
    );
  }

  get #systemLeader(): KvorumNode {
    return this.machine(this.leader()).node!.node;
  }

  /** Adds a machine, and resolves when it is a member. */
  async #join(): Promise<void> {
    await this.#start([++this.#lastMachine]);
  }

  async #drain(number: number): Promise<void> {
    const { nodeId } = this.machine(number).node!.node.identity;
    await this.#change((plan) => ({ ...plan, drained: [...(plan.drained ?? []), nodeId] }));
  }

  /** Cuts the power of machines, so that their peers get no notification. */
  #stop(numbers: readonly number[]): void {
    for (const number of numbers) {
      this.powerCut(number);
      this.#up.delete(number);
    }
  }

  async #start(numbers: readonly number[]): Promise<void> {
    const join = [...this.#up].slice(0, ZONES);
    for (const number of numbers) {
      this.boot(number, { join, zone: `zone-${number % ZONES}` });
      this.#up.add(number);
    }
    for (const number of numbers) {
      const machine = this.machine(number);
      await this.until(`${machine.name} is up`, () => machine.node !== null);
      // Enable slot migration, as a server does once it has loaded the settings.
      const { policy } = machine.node!.node;
      policy.mayMigrate = true;
      policy.mode = "off";
    }
  }

  async #change(update: (plan: ShardPlan) => ShardPlan): Promise<void> {
    await this.untilLeader();
    const rejection = await this.world.settle(this.#systemLeader.sharding.change(update));
    invariant(rejection === null, "the change of the placement plan is accepted");
  }

  /** Sends one command per key, round-robin over the nodes, and checks the replies. */
  async #sendForEachKey(
    argsOf: (key: string) => string[],
    replyOf: (key: string) => string,
  ): Promise<void> {
    const machines = [...this.#up];
    const requests = Array.from({ length: KEYS }, async (_, at) => {
      const [key, number] = [`key-${at}`, machines[at % machines.length]!];
      const reply = await this.client(number).run(...argsOf(key));
      if (reply !== replyOf(key)) throw new Error(`machine ${number} returns for ${key}: ${reply}`);
    });
    await this.world.settle(Promise.all(requests));
  }
}

/**
 * Describes a node with outdated slot owners or leaders, or with an obsolete replica. Null if none.
 */
function describeOutdatedNode(
  nodes: readonly KvorumNode[],
  plan: ShardPlan,
  led: ReadonlyMap<number, Shard>,
): string | null {
  const owners = plannedOwners(plan);
  for (const { identity, router, shards, remoteShards } of nodes) {
    const name = `node ${identity.nodeId}`;
    if (router.map.table.some((owner, slot) => owner !== owners[slot])) {
      return `${name} does not know where all slots are`;
    }
    for (const [id, { replica }] of led) {
      const [remote, local] = [remoteShards.byId.get(id), shards.get(id)];
      if (remote !== undefined && local !== undefined)
        return `${name} has an unused replica of shard ${id}`;
      const leader = remote?.leader ?? internalsOf(local?.replica)?.raft.leader;
      if (leader !== internalsOf(replica).raft.id)
        return `${name} does not know who leads shard ${id}`;
    }
  }
  return null;
}
