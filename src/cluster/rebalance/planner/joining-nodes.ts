// Makes nodes that join wait for the split that gives them their share. Otherwise, they would
// receive data that they delete moments later, and would need room for it. See decision 0046.
import { limits } from "../../../base/limits/limits.ts";
import type { ConfState } from "../../../raft/types.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { SnapshotOutcome } from "../../../transport/generated/messages.ts";
import type { MemberMessage } from "../../../transport/peer-handler.ts";
import { emptyStatus } from "../../catch-up/snapshot-sender.ts";
import { livenessAt, type LivenessOwner } from "../../membership/quorum-checks.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import { chooseAcrossDomains, countHosts } from "../placement/failure-domains.ts";
import { pendingSplitsOf, type ShardPlan } from "../shard-plan.ts";

/** How long after the last join the balancer splits, if nodes are waiting for that. */
export const JOIN_SETTLE_MS = 10_000;
const NOTIFY_INTERVAL_MS = 1_000;
const WAIT_REASON =
  "the cluster is about to split its data, so that this node receives only its share";

/** What the handling of joining nodes needs from the node. */
export interface JoiningNodesOwner extends LivenessOwner {
  readonly environment: NodeEnvironment;
  readonly loadStats: { sizeOf(id: number): { readonly bytes: number } };
  readonly sharding: { readonly replicationFactor: number | null };
  readonly shardSet: { readonly plan: ShardPlan };
  send(to: number, message: MemberMessage): boolean;
}

/** What the handling of joining nodes needs from the balancer. */
export interface GrowthForecast {
  readonly waitFactor: number;
  /** Whether the balancer splits shards to distribute the data over the members. */
  readonly distributesData: boolean;
  /** Whether it was waiting to apply such a change when it last checked. */
  readonly isAboutToGrow: boolean;
}

export class JoiningNodes {
  readonly #node: JoiningNodesOwner;
  readonly #balancer: GrowthForecast;
  #conf: ConfState | null = null;
  #newestId = 0;
  #joinedMs = Number.NEGATIVE_INFINITY;
  /** The learners that are waiting, with the times at which they began and were last notified. */
  readonly #waiting = new Map<number, { readonly sinceMs: number; notifiedMs: number }>();

  constructor(node: JoiningNodesOwner, balancer: GrowthForecast) {
    this.#node = node;
    this.#balancer = balancer;
    node.system.replica.catchUp.withholdState((id) => this.#withholds(id));
  }

  /** The time at which this node saw the newest member join. */
  get joinedMs(): number {
    const { system, environment } = this.#node;
    if (system.replica.conf === this.#conf) return this.#joinedMs;
    this.#conf = system.replica.conf;
    // Node IDs are sequential and never reused.
    const newestId = Math.max(this.#newestId, ...this.#node.members());
    if (newestId > this.#newestId) this.#joinedMs = environment.clock.monotonicMs();
    this.#newestId = newestId;
    return this.#joinedMs;
  }

  /**
   * Whether replicas should not move to new nodes yet. More nodes may be about to join, and smaller
   * shards may fit them better, so a replica that moved now might have to move again.
   */
  get defersMoves(): boolean {
    const { environment, loadStats, shardSet } = this.#node;
    const { isAboutToGrow, waitFactor } = this.#balancer;
    const waitedMs = environment.clock.monotonicMs() - this.joinedMs;
    if (waitedMs >= (isAboutToGrow ? limits.joinWaitMsMax : JOIN_SETTLE_MS * waitFactor))
      return false;
    const bytes = shardSet.plan.shards.reduce((sum, { id }) => sum + loadStats.sizeOf(id).bytes, 0);
    return bytes > limits.joinCopyBytesMax && this.#balancer.distributesData;
  }

  /** Whether a new node is waiting for the balancer. */
  get areWaiting(): boolean {
    return this.#waiting.size > 0 || this.defersMoves;
  }

  /** Called on every tick of the node. */
  tick(): void {
    const { replica } = this.#node.system;
    for (const id of this.#waiting.keys()) {
      if (!replica.isLeader || replica.progressOf(id)?.match !== 0) this.#waiting.delete(id);
    }
    // A learner gets a snapshot instead of the log as soon as the first entry is compacted.
    if (replica.isLeader && this.#hasOnlyLongLog) replica.log.compact(1);
  }

  /** Whether the system shard has no slots, but would send their history to a new learner. */
  get #hasOnlyLongLog(): boolean {
    const { log, keyspace } = this.#node.system.replica;
    const isLong = log.firstIndex === 1 && log.logBytes > limits.joinCopyBytesMax;
    return isLong && keyspace.ownership.count === 0;
  }

  /** Decides on the system shard's leader whether a member with an empty log must keep waiting. */
  #withholds(id: number): boolean {
    if (!this.#shouldWait(id)) return false;
    const { environment } = this.#node;
    const nowMs = environment.clock.monotonicMs();
    let wait = this.#waiting.get(id);
    if (wait === undefined) {
      wait = { sinceMs: nowMs, notifiedMs: Number.NEGATIVE_INFINITY };
      this.#waiting.set(id, wait);
      environment.report("info", "new node waits for its share of the data", { node: id });
    }
    if (nowMs - wait.sinceMs >= limits.joinWaitMsMax) return false;
    if (nowMs - wait.notifiedMs >= NOTIFY_INTERVAL_MS) {
      wait.notifiedMs = nowMs;
      const { waiting: outcome } = SnapshotOutcome;
      this.#node.send(id, { ...emptyStatus, shard: SYSTEM_SHARD, outcome, detail: WAIT_REASON });
    }
    return true;
  }

  #shouldWait(id: number): boolean {
    const { system, shardSet, loadStats, failureDomainOf } = this.#node;
    const { keyspace } = system.replica;
    if (!system.replica.conf.learners.includes(id) || failureDomainOf(id).isReplica === true)
      return false;
    const { plan } = shardSet;
    const isSplitting = pendingSplitsOf(plan).some(({ splitFrom }) => splitFrom === SYSTEM_SHARD);
    if (keyspace.ownership.count === 0) {
      // Snapshots and membership changes would delay the first elections of the new shards.
      const isEarly = isSplitting && this.#waiting.has(id) && !this.#neededLearners().includes(id);
      return isEarly || this.#hasOnlyLongLog;
    }
    if (loadStats.sizeOf(SYSTEM_SHARD).bytes <= limits.joinCopyBytesMax) return false;
    const isBeingEmptied =
      plan.shards[0]!.slots.length === 0 ? isSplitting : this.#balancer.distributesData;
    return isBeingEmptied && !this.#neededLearners().includes(id);
  }

  /** Returns the learners that need all data now, because too few voters are up to keep it safe. */
  #neededLearners(): number[] {
    const { system, sharding, failureDomainOf } = this.#node;
    const { voters, learners } = system.replica.conf;
    const liveness = livenessAt(this.#node);
    const isUsable = (id: number): boolean =>
      liveness.isResponsive(id) && failureDomainOf(id).isReplica !== true;
    const up = voters.filter(isUsable);
    const missing = (sharding.replicationFactor ?? Infinity) - countHosts(up, failureDomainOf);
    return chooseAcrossDomains(learners.filter(isUsable), up, missing, failureDomainOf);
  }
}
