// Makes nodes that join wait for the split that gives them their share. Otherwise, they would
// receive data that they delete moments later, and would need room for it. See decision 0046.
import { limits } from "../../../base/limits/limits.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { SnapshotOutcome } from "../../../transport/generated/messages.ts";
import { emptyStatus } from "../../catch-up/snapshot-sender.ts";
import type { QuorumChecks } from "../../membership/quorum-checks.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import { chooseAcrossDomains, countHosts } from "../placement/failure-domains.ts";
import { pendingSplitsOf } from "../shard-plan.ts";
import type { PeerTransport } from "../../../transport/peer-transport.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { MemberDirectory } from "../../membership/member-directory.ts";
import type { LoadStats } from "./load-stats.ts";
import { JOIN_SETTLE_MS, type ShardingPolicy } from "./sharding-policy.ts";

const NOTIFY_INTERVAL_MS = 1_000;
const WAIT_REASON =
  "the cluster is about to split its data, so that this node receives only its share";

interface JoiningNodesDeps {
  readonly environment: NodeEnvironment;
  readonly transport: PeerTransport;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly loadStats: LoadStats;
  readonly quorum: QuorumChecks;
  readonly policy: ShardingPolicy;
}

export class JoiningNodes {
  readonly #deps: JoiningNodesDeps;
  /** The learners that are waiting, with the times at which they began and were last notified. */
  readonly #waiting = new Map<number, { readonly sinceMs: number; notifiedMs: number }>();

  constructor(deps: JoiningNodesDeps) {
    this.#deps = deps;
    deps.shards.system.replica.catchUp.withholdState((id) => this.#withholds(id));
  }

  /**
   * Whether replicas should not move to new nodes yet. More nodes may be about to join, and smaller
   * shards may fit them better, so a replica that moved now might have to move again.
   */
  get defersMoves(): boolean {
    const { environment, shards, loadStats, policy } = this.#deps;
    const waitedMs = environment.clock.monotonicMs() - policy.joinedMs;
    if (
      waitedMs >= (policy.isAboutToGrow ? limits.joinWaitMsMax : JOIN_SETTLE_MS * policy.waitFactor)
    )
      return false;
    const bytes = shards.plan.shards.reduce((sum, { id }) => sum + loadStats.sizeOf(id).bytes, 0);
    return bytes > limits.joinCopyBytesMax && policy.distributesData;
  }

  /** Whether a new node is waiting for the balancer. */
  get areWaiting(): boolean {
    return this.#waiting.size > 0 || this.defersMoves;
  }

  /** Called on every tick of the node. */
  tick(): void {
    const { replica } = this.#deps.shards.system;
    for (const id of this.#waiting.keys()) {
      if (!replica.isLeader || replica.progressOf(id)?.match !== 0) this.#waiting.delete(id);
    }
    // A learner gets a snapshot instead of the log as soon as the first entry is compacted.
    if (replica.isLeader && this.#hasOnlyLongLog) replica.log.compact(1);
  }

  /** Whether the system shard has no slots, but would send their history to a new learner. */
  get #hasOnlyLongLog(): boolean {
    const { log, keyspace } = this.#deps.shards.system.replica;
    const isLong = log.firstIndex === 1 && log.logBytes > limits.joinCopyBytesMax;
    return isLong && keyspace.ownership.count === 0;
  }

  /** Decides on the system shard's leader whether a member with an empty log must keep waiting. */
  #withholds(id: number): boolean {
    const { environment, transport } = this.#deps;
    if (!this.#shouldWait(id)) return false;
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
      transport.send(id, { ...emptyStatus, shard: SYSTEM_SHARD, outcome, detail: WAIT_REASON });
    }
    return true;
  }

  #shouldWait(id: number): boolean {
    const { shards, members, loadStats, policy } = this.#deps;
    const { keyspace } = shards.system.replica;
    if (!shards.system.replica.conf.learners.includes(id) || members.isReadReplica(id))
      return false;
    const { plan } = shards;
    const isSplitting = pendingSplitsOf(plan).some(({ splitFrom }) => splitFrom === SYSTEM_SHARD);
    if (keyspace.ownership.count === 0) {
      // Snapshots and membership changes would delay the first elections of the new shards.
      const isEarly = isSplitting && this.#waiting.has(id) && !this.#neededLearners().includes(id);
      return isEarly || this.#hasOnlyLongLog;
    }
    if (loadStats.sizeOf(SYSTEM_SHARD).bytes <= limits.joinCopyBytesMax) return false;
    const isBeingEmptied =
      plan.shards[0]!.slots.length === 0 ? isSplitting : policy.distributesData;
    return isBeingEmptied && !this.#neededLearners().includes(id);
  }

  /** Returns the learners that need all data now, because too few voters are up to keep it safe. */
  #neededLearners(): number[] {
    const { shards, members, policy, quorum } = this.#deps;
    const { voters, learners } = shards.system.replica.conf;
    const liveness = quorum.liveness();
    const isUsable = (id: number): boolean =>
      liveness.isResponsive(id) && !members.isReadReplica(id);
    const up = voters.filter(isUsable);
    const missing =
      (policy.replicationFactor ?? Infinity) - countHosts(up, members.failureDomainOf);
    return chooseAcrossDomains(learners.filter(isUsable), up, missing, members.failureDomainOf);
  }
}
