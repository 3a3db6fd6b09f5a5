// Throttles writes after hosts have joined a cluster whose memory is nearly full. Until the added
// hosts have taken their share of the data, writes are delayed so that they need not be rejected.
import { limits } from "../../../base/limits/limits.ts";
import { countHosts } from "../placement/failure-domains.ts";
import type { Heartbeats } from "../../heartbeats.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { ValueCache } from "../../maintenance/value-cache.ts";
import type { MemberDirectory } from "../../membership/member-directory.ts";
import type { ShardingPolicy } from "./sharding-policy.ts";

/**
 * The memory usage at which throttling starts, and at which it is strongest, in thousandths of
 * `maxmemory`.
 */
const PERMILLE_MIN = 850;
const PERMILLE_MAX = 970;

interface CapacityThrottleDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly cache: ValueCache | null;
  readonly heartbeats: Heartbeats;
  readonly policy: ShardingPolicy;
}

export class CapacityThrottle {
  readonly #deps: CapacityThrottleDeps;
  #conf: unknown = null;
  #hosts = Infinity;
  #movesLeft = 0;
  /** The last time at which a host joined, or at which data moved after that. */
  #progressMs = Number.NEGATIVE_INFINITY;
  #isOn = false;

  constructor(deps: CapacityThrottleDeps) {
    this.#deps = deps;
  }

  /**
   * Sets the throttle of each local shard. Called on every node tick.
   *
   * @param movesLeft The number of slots and replicas that have yet to move.
   * @param isRebalancing True if the balancer distributes data automatically.
   */
  tick(movesLeft: number, isRebalancing: boolean): void {
    const { environment, shards, cache, heartbeats } = this.#deps;
    // The disk engine has its own throttle, and applies backpressure when its cache is full.
    if (cache !== null) return;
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
    const { shards, members, policy } = this.#deps;
    const { replica } = shards.system;
    // Ignore the membership changes that are replayed from the Raft log at startup.
    if (replica.conf === this.#conf || replica.leader === 0) return false;
    this.#conf = replica.conf;
    const before = this.#hosts;
    const eligible = members.ids().filter((id) => !members.isReadReplica(id));
    this.#hosts = countHosts(eligible, members.failureDomainOf);
    return this.#hosts > Math.max(before, policy.replicationFactor ?? Infinity);
  }
}
