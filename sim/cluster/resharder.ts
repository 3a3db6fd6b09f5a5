// Adds and merges shards by slot migration under load, as an operator would, but far more often.
import { type ShardPlan, reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { Fleet } from "./fleet.ts";

const SHARDS_MAX = 4;
/**
 * The probability that a resharding uses the replication factor. Otherwise it puts replicas on all
 * nodes, so that replicas are repeatedly created and removed.
 */
const PLACED_CHANCE = 0.75;
const EVERY_MS: readonly [number, number] = [200, 4_000];

/**
 * Ignores the result of a resharding. A failure is not a finding, because the next leader completes
 * the remaining work.
 */
function ignore(): void {}

export class Resharder {
  readonly #fleet: Fleet;
  readonly #random: SimRandom;
  readonly #replicationFactor: number;
  readonly #onAction: (text: string) => void;
  #isRunning = false;

  /** @param copies The usual replication factor, or 0 to always have replicas on all nodes. */
  constructor(fleet: Fleet, seed: number, copies: number, onAction: (text: string) => void) {
    this.#replicationFactor = copies;
    this.#fleet = fleet;
    this.#random = new SimRandom(seed ^ 0x73706c74);
    this.#onAction = onAction;
  }

  start(): void {
    this.#isRunning = true;
    this.#reshard();
  }

  /** Stops requesting changes. Migrations in progress continue. */
  stop(): void {
    this.#isRunning = false;
  }

  /** Allows slot migration immediately. A cluster with data from an earlier release would wait. */
  settle(): void {
    for (const { server } of this.#fleet.serving) server!.cluster.node.policy.mayMigrate = true;
  }

  #reshard(): void {
    if (!this.#isRunning) return;
    const count = this.#random.between(1, SHARDS_MAX);
    this.settle();
    const node = this.#fleet.leader?.server?.cluster.node;
    if (node !== undefined) {
      const { voters } = internalsOf(node.system.replica).raft.conf;
      const isPlaced = this.#replicationFactor > 0 && this.#random.chance(PLACED_CHANCE);
      const copies = isPlaced ? this.#replicationFactor : voters.length + SHARDS_MAX;
      const where =
        this.#replicationFactor === 0 ? "" : ` ${isPlaced ? `at ${copies} nodes` : "everywhere"}`;
      this.#onAction(`${count} shards${where} from now on`);
      const change = (plan: ShardPlan): ShardPlan => {
        const spread = reshardedPlan(plan, count, voters);
        return this.#replicationFactor === 0 ? spread : { ...spread, copies };
      };
      node.sharding.change(change).then(ignore, ignore);
    }
    this.#fleet.world.schedule(this.#random.between(...EVERY_MS), () => this.#reshard());
  }
}
