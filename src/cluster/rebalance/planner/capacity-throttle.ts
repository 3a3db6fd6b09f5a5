// Throttles writes after hosts have joined a cluster whose memory is nearly full. Until the added
// hosts have taken their share of the data, writes are delayed so that they need not be rejected.
import { limits } from "../../../base/limits/limits.ts";
import { countHosts, type FailureDomainOf } from "../placement/failure-domains.ts";
import type { Replica } from "../../../replica/replica.ts";
import type { Heartbeats } from "../../heartbeats.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { MemorySettings } from "../../resources/memory-limit.ts";

/**
 * The memory usage at which throttling starts, and at which it is strongest, in thousandths of
 * `maxmemory`.
 */
const PERMILLE_MIN = 850;
const PERMILLE_MAX = 970;

/** What the write throttle needs from the node. */
export interface CapacityThrottleOwner {
  readonly environment: NodeEnvironment;
  readonly heartbeats: Heartbeats;
  readonly sharding: { readonly replicationFactor: number | null };
  readonly shards: ReadonlyMap<number, CapacityThrottleShard>;
  readonly shardSet: { readonly cache: object | null };
  readonly failureDomainOf: FailureDomainOf;
  readonly system: { readonly replica: Replica };
  members(): readonly number[];
}

/** What the write throttle needs from a shard. */
export interface CapacityThrottleShard {
  readonly id: number;
  readonly memory: { readonly pressurePermille: number; readonly settings: MemorySettings };
  readonly replica: Replica;
}

export class CapacityThrottle {
  readonly #node: CapacityThrottleOwner;
  #conf: unknown = null;
  #hosts = Infinity;
  #movesLeft = 0;
  /** The last time at which a host joined, or at which data moved after that. */
  #progressMs = Number.NEGATIVE_INFINITY;
  #isOn = false;

  constructor(node: CapacityThrottleOwner) {
    this.#node = node;
  }

  /**
   * Sets the throttle of each local shard. Called on every node tick.
   *
   * @param movesLeft The number of slots and replicas that have yet to move.
   * @param isRebalancing True if the balancer distributes data automatically.
   */
  tick(movesLeft: number, isRebalancing: boolean): void {
    const { environment, heartbeats, shards, shardSet } = this.#node;
    // The disk engine has its own throttle, and applies backpressure when its cache is full.
    if (shardSet.cache !== null) return;
    const nowMs = environment.clock.monotonicMs();
    const isWaiting = nowMs - this.#progressMs < limits.capacityWaitMsMax;
    if (this.#hasGrown() || (isWaiting && movesLeft < this.#movesLeft)) this.#progressMs = nowMs;
    this.#movesLeft = movesLeft;
    const isOn = isRebalancing && isWaiting;
    if (!isOn && !this.#isOn) return;
    this.#isOn = isOn;
    for (const { id, memory, replica } of shards.values()) {
      // With an eviction policy, memory is always near its limit, and no write is rejected.
      const isThrottled =
        isOn && replica.isLeader && memory.settings.maxMemoryPolicy === "noeviction";
      const used = isThrottled
        ? [memory.pressurePermille, heartbeats.fullest(id)?.permille ?? 0]
        : [0];
      replica.throttle.set((Math.max(...used) - PERMILLE_MIN) / (PERMILLE_MAX - PERMILLE_MIN));
    }
  }

  /**
   * Returns whether the number of hosts has grown since the last call and exceeds the replication
   * factor.
   */
  #hasGrown(): boolean {
    const { sharding, failureDomainOf, system } = this.#node;
    const { replica } = system;
    // Ignore the membership changes that are replayed from the Raft log at startup.
    if (replica.conf === this.#conf || replica.leader === 0) return false;
    this.#conf = replica.conf;
    const before = this.#hosts;
    const eligible = this.#node.members().filter((id) => failureDomainOf(id).isReplica !== true);
    this.#hosts = countHosts(eligible, failureDomainOf);
    return this.#hosts > Math.max(before, sharding.replicationFactor ?? Infinity);
  }
}
