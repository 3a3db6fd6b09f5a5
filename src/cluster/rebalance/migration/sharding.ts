// Carries out the placement plan on one node. Each shard's leader imports the slots that the plan
// assigns to it. The system shard's leader also maintains the plan: it removes empty shards,
// records lost nodes, and places replicas when the members change.
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { failpoints } from "../../../base/failpoints.ts";
import { isEmptyShard } from "../../../commands/internal/txn-records.ts";
import { membersOf } from "../../../raft/conf-change.ts";
import type { ConfState } from "../../../raft/types.ts";
import { countHosts, type FailureDomainOf } from "../placement/failure-domains.ts";
import {
  encodePlan,
  isPlannedAt,
  isSuccessor,
  pendingSplitsOf,
  plannedOwners,
  type PlannedShard,
  type ShardPlan,
  slotVersionOf,
} from "../shard-plan.ts";
import type { SplitProposals } from "../split/split-proposals.ts";
import { endShard } from "./end-shard.ts";
import type { RestartFence } from "./restart-fence.ts";
import type { ShardRecoveries } from "./shard-recoveries.ts";
import { type SlotPlan, MigrationTarget } from "./migration-target.ts";
import type { Replica } from "../../../replica/replica.ts";
import type { ShardLogs } from "../../transactions/shard-logs.ts";
import type { HybridClock } from "../../../replica/hybrid-clock.ts";
import type { ReplicaSet } from "../../../replica/replica-set.ts";
import type { Heartbeats } from "../../heartbeats.ts";
import type { LocalShard, LocalShards } from "../../local-shards.ts";
import type { MemberDirectory } from "../../membership/member-directory.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { RemoteShards } from "../../routing/remote-shards.ts";
import type { ShardEndpoints } from "../../routing/shard-endpoints.ts";
import type { SlotMap } from "../../routing/slot-map.ts";
import type { WriteRejections } from "../../routing/write-rejections.ts";
import type { Transactions } from "../../transactions/transactions.ts";
import type { CapacityGuard } from "../placement/capacity-guard.ts";
import type { PlanChange, PlanWriter } from "../plan-writer.ts";
import type { JoiningNodes } from "../planner/joining-nodes.ts";
import type { ShardingPolicy } from "../planner/sharding-policy.ts";
import type { MigrationSources } from "./migration-sources.ts";

/** The inputs of the last replica placement, kept to avoid computing it again. */
interface PlacementInputs {
  readonly conf: ConfState;
  readonly plan: ShardPlan;
  readonly failureDomainOf: FailureDomainOf;
  readonly replicationFactor: number | null;
  readonly defersMoves: boolean;
  /** When to try again, because a node may accept a replica by then. */
  readonly retryMs: number;
}

interface ShardingDeps {
  readonly environment: NodeEnvironment;
  readonly hlc: HybridClock;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly heartbeats: Heartbeats;
  readonly remoteShards: RemoteShards;
  readonly endpoints: ShardEndpoints;
  readonly slotMap: SlotMap;
  readonly rejections: WriteRejections;
  readonly logs: ShardLogs;
  readonly migrationSources: MigrationSources;
  readonly transactions: Transactions;
  readonly policy: ShardingPolicy;
  readonly guard: CapacityGuard;
  readonly joining: JoiningNodes;
  readonly planWriter: PlanWriter;
  readonly fence: RestartFence;
  readonly recoveries: ShardRecoveries;
  readonly splitProposals: SplitProposals;
}

export class Sharding {
  /** A member that is unresponsive for this long is lost, and its replicas move to other nodes. */
  downAfterMs: number;
  readonly #deps: ShardingDeps;
  readonly #targets = new WeakMap<Replica, MigrationTarget>();
  #planned: (SlotPlan & { readonly plan: ShardPlan }) | null = null;
  /** The plan that sources and targets of migrations follow. Null while no slots may migrate. */
  #activePlan: SlotPlan | null = null;
  #isChanging = false;
  /** The inputs for which the plan's placement was last found to be up to date. */
  #placed: PlacementInputs | null = null;
  #unelectableSinceMs = 0;
  /** The time since which this node has been serving as the system shard's leader. */
  #servesSinceMs = 0;
  /**
   * The earliest time for the next attempt to end empty shards (see `endShard`). `Infinity` during
   * an attempt.
   */
  #endsFromMs = 0;
  /** The last time at which no shard appeared ready to end. */
  #neededMs = 0;

  constructor(deps: ShardingDeps) {
    this.#deps = deps;
    this.downAfterMs = deps.members.options.downAfterMs;
  }

  /** Lets the replicas that were found on disk start elections, if their shards still exist. */
  checkRecovered(): void {
    this.#deps.fence.check().catch(this.#deps.environment.onFatal);
  }

  /** Changes the placement plan. See {@link PlanWriter.change}. */
  change(update: PlanChange): Promise<string | null> {
    return this.#deps.planWriter.change(update);
  }

  #targetOf(replica: Replica): MigrationTarget {
    const { slotMap, rejections, logs, transactions, guard, shards, heartbeats } = this.#deps;
    const known = this.#targets.get(replica);
    if (known !== undefined) return known;
    const { shard } = replica.options;
    const target = new MigrationTarget(shard, replica, logs, {
      ownerOf: (slot) => slotMap.ownerOf(slot),
      // An import cannot be rejected once it is logged, and a replica that cannot apply it exits.
      mayImport: (from: number) =>
        shards.get(shard)?.memory.isAddressSpaceFull === false &&
        !heartbeats.hasFullReplica(shard) &&
        guard.mayImport(shard, from),
      plan: () => this.#activePlan,
      coordinator: () =>
        rejections.ofLargeStep === null ? transactions.coordinatorOf(replica) : null,
    });
    this.#targets.set(replica, target);
    return target;
  }

  /** Drives migrations and maintains the plan. Called on every node tick. */
  tick(): void {
    const { environment, replicas, shards, migrationSources, policy } = this.#deps;
    this.#deps.planWriter.tick();
    if (!shards.isSharded && migrationSources.isEmpty) return;
    this.checkRecovered();
    this.#deps.recoveries.tick();
    policy.mayMigrate ||= policy.isMigrationEnabled;
    const { plan } = shards;
    if (this.#planned?.plan !== plan) {
      this.#planned = { plan, owners: plannedOwners(plan), version: slotVersionOf(plan) };
    }
    migrationSources.prune();
    const activePlan = policy.mayMigrate ? this.#planned : null;
    if (activePlan !== this.#activePlan) replicas.ticker.tickAll();
    this.#activePlan = activePlan;
    if (activePlan !== null) this.#deps.splitProposals.tick();
    for (const { replica } of shards.values()) {
      if (!replicas.ticker.isTicked(replica)) continue;
      const [source, target] = [migrationSources.of(replica), this.#targetOf(replica)];
      source.tick(activePlan?.owners ?? null, environment.onFatal);
      if (replica.serving) target.tick(environment.onFatal);
    }
    if (!shards.system.replica.serving) this.#servesSinceMs = environment.clock.monotonicMs();
    if (!shards.system.replica.serving || this.#isChanging) return;
    this.#endEmptyShards();
    this.#replaceUnelectable();
    this.#confirmSplits();
    this.#updateLostNodes();
    this.#updatePlacement();
  }

  /** Returns whether a shard has no slots to export or import. */
  isIdle({ replica }: Pick<LocalShard, "replica">): boolean {
    const [source, target] = [this.#deps.migrationSources.of(replica), this.#targetOf(replica)];
    return source.isIdle && target.isIdle;
  }

  /** Returns whether slots are entering or leaving a shard. A stalled migration does not count. */
  isMigrating({ replica }: Pick<LocalShard, "replica">): boolean {
    const [source, target] = [this.#deps.migrationSources.of(replica), this.#targetOf(replica)];
    return !(source.isIdle || source.isStalled) || !(target.isIdle || target.isStalled);
  }

  /** Updates the plan's list of lost nodes. Changing the plan also places the replicas again. */
  #updateLostNodes(): void {
    const { environment, shards, heartbeats } = this.#deps;
    const { copies: replicationFactor, lost: noted = [] } = shards.plan;
    if (this.#isChanging) return;
    const members = [...shards.system.replica.members()];
    // Every node has a replica of every shard, so no node could take over a lost node's replicas.
    if (
      replicationFactor === undefined &&
      countHosts(members, this.#deps.members.failureDomainOf) === members.length
    )
      return;
    const leaderMs = environment.clock.monotonicMs() - this.#servesSinceMs;
    const lost = members.filter((id) => {
      if (id === shards.system.replica.nodeId) return false;
      const isNoted = noted.includes(id);
      // A lost node counts as back when it serves again, not when it begins to start.
      const silentMs = isNoted ? heartbeats.silentMs(id) : heartbeats.downtimeMs(id);
      // A recently elected leader may not have received a heartbeat from every node yet.
      if (silentMs === -1 || leaderMs < this.downAfterMs) return isNoted;
      // With a threshold above `downAfterMs`, a node would alternate between lost and back.
      const backMs = Math.min(RECOVERED_SILENCE_MS_MAX, this.downAfterMs);
      return silentMs > (isNoted ? backMs : this.downAfterMs);
    });
    if (lost.join() === noted.join()) return;
    failpoints.reached?.("shard.replicas.lost");
    this.#change((plan) => ({ ...plan, lost }));
  }

  /**
   * Places the replicas again, so that added nodes get their share and removed ones are replaced.
   */
  #updatePlacement(): void {
    const { shards, members, policy, environment, guard, joining } = this.#deps;
    const { conf } = shards.system.replica;
    const { plan } = shards;
    if (this.#isChanging) return;
    const [placed, replicationFactor] = [this.#placed, policy.appliedReplicationFactor];
    const { defersMoves } = joining;
    const { failureDomainOf } = members;
    const nowMs = environment.clock.monotonicMs();
    const isSame =
      placed?.defersMoves === defersMoves &&
      nowMs < placed.retryMs &&
      placed.conf === conf &&
      placed.plan === plan &&
      placed.failureDomainOf === failureDomainOf;
    if (isSame && placed.replicationFactor === replicationFactor) return;
    const budget = guard.budgetFor(plan);
    const wanted = this.#deps.planWriter.place(policy.withReplicationFactor(plan), plan, budget);
    if (encodePlan(wanted) === encodePlan(plan)) {
      const retryMs = budget.wasExceeded ? nowMs + PLACEMENT_RETRY_MS : Infinity;
      this.#placed = { conf, plan, failureDomainOf, replicationFactor, defersMoves, retryMs };
    } else this.#change((present) => present);
  }

  /**
   * Replaces shards that can never elect their first leader, because most of their initial voters
   * have left the cluster or are no longer planned to have a replica. Such a shard has no data, so
   * a shard with a new number can take its place.
   */
  #replaceUnelectable(): void {
    const { environment, endpoints } = this.#deps;
    const { conf } = this.#deps.shards.system.replica;
    const members = membersOf(conf);
    const isUnelectable = (shard: PlannedShard): boolean => {
      const { id, voters } = shard;
      const coming = voters.filter((voter) => members.has(voter) && isPlannedAt(shard, voter));
      // A shard that replaces an abandoned one is replaced only by an operator, because the
      // recovery record refers to its number.
      const mayLead = coming.length * 2 > voters.length || isSuccessor(this.#deps.shards.plan, id);
      const startsEmpty = id !== SYSTEM_SHARD && shard.splitFrom === undefined;
      return startsEmpty && !mayLead && endpoints.leaderOf(id) === 0 && this.#neverGotSlots(id);
    };
    const nowMs = environment.clock.monotonicMs();
    const unelectable = this.#deps.shards.plan.shards.filter(isUnelectable).map(({ id }) => id);
    if (unelectable.length === 0) this.#unelectableSinceMs = nowMs;
    if (nowMs - this.#unelectableSinceMs < UNELECTABLE_MS) return;
    failpoints.reached?.("shard.unelectable");
    this.#unelectableSinceMs = nowMs;
    this.#change((plan) => {
      let { lastId } = plan;
      const shards = plan.shards.map((shard) =>
        unelectable.includes(shard.id) ? { ...shard, id: ++lastId, voters: conf.voters } : shard,
      );
      return { ...plan, lastId, shards: shards.toSorted((left, right) => left.id - right.id) };
    });
  }

  /** Records in the plan that splits have taken effect, as soon as their targets have leaders. */
  #confirmSplits(): void {
    const pending = pendingSplitsOf(this.#deps.shards.plan);
    const done = new Set(
      pending.map(({ id }) => id).filter((id) => this.#deps.endpoints.leaderOf(id) !== 0),
    );
    if (done.size === 0 || this.#isChanging) return;
    this.#change((plan) => ({
      ...plan,
      shards: plan.shards.map((shard) =>
        done.has(shard.id) ? { ...shard, isPending: false } : shard,
      ),
    }));
  }

  /**
   * Returns whether no slot has ever started to migrate to a shard, as far as this node can see.
   */
  #neverGotSlots(id: number): boolean {
    const { shards, remoteShards, slotMap } = this.#deps;
    if ((shards.get(id)?.replica.lastIndex ?? 0) > 0 || slotMap.owners.includes(id)) {
      return false;
    }
    const isTarget = [...shards.values()].some(({ replica }) =>
      [...replica.keyspace.ownership.locks].some(({ to }) => to === id),
    );
    return (
      !isTarget &&
      [...remoteShards.byId.values()].every(({ status }) => !status?.targetShards.includes(id))
    );
  }

  #change(update: PlanChange): void {
    this.#isChanging = true;
    this.change(update)
      .finally(() => {
        this.#isChanging = false;
      })
      .catch(this.#deps.environment.onFatal);
  }

  /** Tries to end the shards that are marked for removal and appear to be empty. */
  #endEmptyShards(): void {
    const { environment, shards, logs, hlc } = this.#deps;
    const nowMs = environment.clock.monotonicMs();
    if (this.#activePlan === null || nowMs < this.#endsFromMs) return;
    const { plan } = shards;
    const empty = plan.shards.filter(({ id, leaves }) => leaves === true && this.#seemsEmpty(id));
    if (empty.length === 0) {
      this.#neededMs = nowMs;
      return;
    }
    if (nowMs - this.#neededMs < END_AFTER_MS) return;
    this.#endsFromMs = Infinity;
    const endings = empty.map(async ({ id }) => {
      const without = await endShard(logs, hlc, id, plan);
      if (without !== null) await this.change(without);
    });
    Promise.all(endings)
      .finally(() => {
        this.#endsFromMs = environment.clock.monotonicMs() + END_RETRY_MS;
      })
      .catch(environment.onFatal);
  }

  #seemsEmpty(id: number): boolean {
    const { shards, remoteShards } = this.#deps;
    const isSplitting = pendingSplitsOf(shards.plan).some(({ splitFrom }) => splitFrom === id);
    if (isSuccessor(shards.plan, id) || isSplitting) return false;
    const remote = remoteShards.byId.get(id);
    if (remote !== undefined) return remote.status?.isEmpty === true;
    const local = shards.get(id)?.replica;
    return local !== undefined && local.leader !== 0 && isEmptyShard(local.keyspace);
  }
}

/** A lost node counts as back if its last heartbeat is no older than this. */
const RECOVERED_SILENCE_MS_MAX = 5_000;
/** The delay before replicas are placed again if a node could not accept one. */
const PLACEMENT_RETRY_MS = 2_000;
/** How long a shard must be unable to elect its first leader before it is replaced. */
const UNELECTABLE_MS = 30_000;
/** The delay before another attempt to end a shard. */
const END_RETRY_MS = 1_000;
/**
 * How long a shard must be empty before it is ended. This lets nodes receive their outstanding
 * replies from it, which would otherwise become `UNCERTAIN`.
 */
const END_AFTER_MS = 2_000;
