// Carries out the placement plan on one node. Each shard's leader imports the slots that the plan
// assigns to it. The system shard's leader also maintains the plan: it removes empty shards,
// records lost nodes, and places replicas when the members change.
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { failpoints } from "../../../base/failpoints.ts";
import { isEmptyShard } from "../../../commands/internal/txn-records.ts";
import { readSystemValue, systemSetCommand } from "../../../commands/internal/system.ts";
import { SYSTEM_DATABASE } from "../../../storage/keyspace.ts";
import { membersOf } from "../../../raft/conf-change.ts";
import type { ConfState } from "../../../raft/types.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { type PlacementBudget, placeReplicas } from "../placement/place-replicas.ts";
import { countHosts, type FailureDomainOf } from "../placement/failure-domains.ts";
import { numberOf } from "../../transactions/log-port.ts";
import {
  checkPlanChange,
  decodePlan,
  encodePlan,
  isPlannedAt,
  isSuccessor,
  pendingSplitsOf,
  PLAN_NAME,
  plannedOwners,
  type PlannedShard,
  type ShardPlan,
  slotVersionOf,
} from "../shard-plan.ts";
import { SplitProposals, type SplitProposalsOwner } from "../split/split-proposals.ts";
import { endShard } from "./end-shard.ts";
import { RestartFence } from "./restart-fence.ts";
import { ShardRecoveries, type ShardRecoveriesOwner } from "./shard-recoveries.ts";
import { MigrationSource } from "./migration-source.ts";
import { type SlotPlan, MigrationTarget } from "./migration-target.ts";
import { invariant } from "../../../base/invariant.ts";
import type { SlotRequest } from "../../../commands/internal/leader-requests.ts";
import type { Replica } from "../../../replica/replica.ts";
import type { RemoteShard } from "../../routing/remote-shard.ts";
import type { TxnCoordinator } from "../../transactions/txn-coordinator.ts";
import type { ShardLogs } from "../../transactions/shard-logs.ts";
import type { FeatureSupport } from "../../feature-level.ts";

/** Returns a changed plan, or the reason why the change is rejected. */
export type PlanChange = (plan: ShardPlan) => ShardPlan | string;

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

/** What the execution of the placement plan needs from the node. */
export interface ShardingOwner
  extends ShardRecoveriesOwner, Omit<SplitProposalsOwner, "environment"> {
  readonly balancer: {
    readonly joining: { readonly defersMoves: boolean };
    readonly guard: {
      budgetFor(plan: ShardPlan): PlacementBudget;
      mayImport(target: number, source: number): boolean;
    };
  };
  readonly level: FeatureSupport<
    "colocation" | "leaderCoordination" | "replicaPlacement" | "replicationFactor"
  >;
  readonly remoteShards: { readonly byId: ReadonlyMap<number, RemoteShard> };
  readonly heartbeats: { silentMs(id: number): number };
  readonly router: {
    readonly map: {
      readonly owners: readonly number[];
      versionOf(slot: number): number;
      ownerOf(slot: number): number;
    };
    writeRejection(
      growsMemory: boolean,
      bytesTaken?: () => number,
      isFlush?: boolean,
    ): string | null;
  };
  readonly sharding: Sharding;
  readonly shards: ReadonlyMap<number, ShardingShard>;
  readonly shardSet: {
    readonly byId: ReadonlyMap<number, ShardingShard>;
    readonly isChanging: boolean;
    readonly isSharded: boolean;
    readonly plan: ShardPlan;
    isRemoved(id: number): boolean;
    retiredReplica(id: number): Replica | null;
  };
  readonly failureDomainOf: FailureDomainOf;
  readonly transactions: {
    readonly logs: ShardLogs;
    coordinatorOf(replica: Replica): TxnCoordinator | null;
  };
  downtimeMs(id: number): number;
}

/** What the execution of the placement plan needs from a shard. */
export interface ShardingShard {
  readonly replica: Replica;
  readonly transfers: { readonly sender: { readonly isReading: boolean } };
  readonly values: { readonly isClosed: boolean } | null;
}

export class Sharding {
  /**
   * True if slots may migrate: all members support it, and every stored idempotency token and reply
   * has a recorded slot, so that it can migrate too.
   */
  mayMigrate = false;
  /** The Unix time in milliseconds at which `mayMigrate` becomes true. The server sets it. */
  migratesFromMs: number = Infinity;
  /**
   * The setting `replication-factor`. `Infinity` means all hosts. Null if it is not set, in which
   * case the value in the plan applies.
   */
  replicationFactor: number | null = null;
  /** A member that is unresponsive for this long is lost, and its replicas move to other nodes. */
  downAfterMs: number = Infinity;
  readonly #node: ShardingOwner;
  readonly #fence: RestartFence;
  readonly #recoveries: ShardRecoveries;
  readonly #splitProposals: SplitProposals;
  readonly #migrationRoles = new Map<
    Replica,
    { readonly source: MigrationSource; readonly target: MigrationTarget }
  >();
  #planned: (SlotPlan & { readonly plan: ShardPlan }) | null = null;
  /** The plan that sources and targets of migrations follow. Null while no slots may migrate. */
  #activePlan: SlotPlan | null = null;
  #isChanging = false;
  /** The inputs for which the plan's placement was last found to be up to date. */
  #placed: PlacementInputs | null = null;
  /** The callers that wait for this node to apply an entry of the system shard. */
  #applyWaiters: { readonly index: number; readonly resolve: () => void }[] = [];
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

  constructor(node: ShardingOwner) {
    this.#node = node;
    const { replicas, transactions } = node;
    this.#fence = new RestartFence(replicas.all, transactions.logs, (it) =>
      replicas.scheduleIteration(it),
    );
    this.#recoveries = new ShardRecoveries(node);
    this.#splitProposals = new SplitProposals(node);
  }

  /** Keeps a replica from starting elections until its shard is found in the current plan. */
  fence(replica: Replica): void {
    this.#fence.add(replica);
  }

  /** Lets the replicas that were found on disk start elections, if their shards still exist. */
  checkRecovered(): void {
    this.#fence.check().catch(this.#node.environment.onFatal);
  }

  /** Whether slots may migrate, regardless of whether the plan requires any to. */
  get isMigrationEnabled(): boolean {
    return this.mayMigrate || this.#node.environment.clock.wallMs() >= this.migratesFromMs;
  }

  /**
   * Returns the source side of a shard's migrations, which lists the slots too large to migrate.
   */
  migrationSourceOf({ replica }: Pick<ShardingShard, "replica">): MigrationSource {
    return this.#migrationRolesOf(replica).source;
  }

  /**
   * Handles a target shard's request for slots on the source's leader. See {@link
   * MigrationSource.exportSlots}.
   */
  exportSlots(replica: Replica, wanted: SlotRequest): Promise<Uint8Array | null> {
    return this.#migrationRolesOf(replica).source.exportSlots(wanted);
  }

  #migrationRolesOf(replica: Replica): {
    readonly source: MigrationSource;
    readonly target: MigrationTarget;
  } {
    const known = this.#migrationRoles.get(replica);
    if (known !== undefined) return known;
    const { transactions, shardSet, shards, router } = this.#node;
    const { shard } = replica.options;
    const host = {
      isSendingSnapshot: () => shards.get(shard)?.transfers.sender.isReading === true,
      isClosed: () => {
        const local = shards.get(shard);
        return local?.replica !== replica || local.values?.isClosed === true;
      },
      isResponsive: (id: number) => this.#leaderOf(id) !== 0 || shardSet.isRemoved(id),
      ownerOf: (slot: number) => router.map.ownerOf(slot),
      mayImport: (from: number) => this.#node.balancer.guard.mayImport(shard, from),
      plan: () => this.#activePlan,
      coordinator: () =>
        router.writeRejection(false) === null ? transactions.coordinatorOf(replica) : null,
    };
    const source = new MigrationSource(shard, replica, transactions.logs, host);
    const made = { source, target: new MigrationTarget(shard, replica, transactions.logs, host) };
    this.#migrationRoles.set(replica, made);
    return made;
  }

  /** Drives migrations and maintains the plan. Called on every node tick. */
  tick(): void {
    const { shards, shardSet, environment, system, replicas } = this.#node;
    if (this.#applyWaiters.length > 0) this.#resolveApplyWaiters();
    if (!shardSet.isSharded && this.#migrationRoles.size === 0) return;
    this.checkRecovered();
    this.#recoveries.tick();
    this.mayMigrate ||= this.isMigrationEnabled;
    const { plan } = shardSet;
    if (this.#planned?.plan !== plan) {
      this.#planned = { plan, owners: plannedOwners(plan), version: slotVersionOf(plan) };
    }
    for (const replica of this.#migrationRoles.keys()) {
      if (shards.get(replica.options.shard)?.replica !== replica)
        this.#migrationRoles.delete(replica);
    }
    // Migrations wait for feature level 8, because earlier releases do not support their
    // operations.
    const activePlan =
      this.mayMigrate && this.#node.level.supports("leaderCoordination") ? this.#planned : null;
    if (activePlan !== this.#activePlan) replicas.tickAll();
    this.#activePlan = activePlan;
    if (activePlan !== null) this.#splitProposals.tick();
    for (const { replica } of shards.values()) {
      if (!replicas.isTicked(replica)) continue;
      const { source, target } = this.#migrationRolesOf(replica);
      source.tick(activePlan?.owners ?? null, environment.onFatal);
      if (replica.serving) target.tick(environment.onFatal);
    }
    if (!system.replica.serving) this.#servesSinceMs = environment.clock.monotonicMs();
    if (!system.replica.serving || this.#isChanging) return;
    this.#endEmptyShards();
    this.#replaceUnelectable();
    this.#confirmSplits();
    this.#updateLostNodes();
    this.#updatePlacement();
  }

  /** Returns the ID of a shard's leader, or 0 if none is known. */
  #leaderOf(id: number): number {
    const { shards, remoteShards } = this.#node;
    return remoteShards.byId.get(id)?.leader ?? shards.get(id)?.replica.leader ?? 0;
  }

  /** Returns whether a shard has no slots to export or import. */
  isIdle({ replica }: Pick<ShardingShard, "replica">): boolean {
    const { source, target } = this.#migrationRolesOf(replica);
    return source.isIdle && target.isIdle;
  }

  /** Returns whether slots are entering or leaving a shard. A stalled migration does not count. */
  isMigrating({ replica }: Pick<ShardingShard, "replica">): boolean {
    const { source, target } = this.#migrationRolesOf(replica);
    return !(source.isIdle || source.isStalled) || !(target.isIdle || target.isStalled);
  }

  /**
   * Returns the plan with the configured replication factor. A plan that has none is left unchanged
   * as long as there are no more hosts than that factor.
   */
  withReplicationFactor(
    plan: ShardPlan,
    replicationFactor: number | null = this.#node.level.supports("replicationFactor")
      ? this.replicationFactor
      : null,
  ): ShardPlan {
    if (replicationFactor === null || replicationFactor === (plan.copies ?? Infinity)) return plan;
    const { copies: before, ...rest } = plan;
    if (replicationFactor === Infinity) return rest;
    const { failureDomainOf } = this.#node;
    const voting = this.#node.members().filter((id) => failureDomainOf(id).isReplica !== true);
    return before === undefined && countHosts(voting, failureDomainOf) <= replicationFactor
      ? plan
      : { ...plan, copies: replicationFactor };
  }

  /**
   * Changes the plan with a compare-and-set in the system shard, and calls `update` again after a
   * conflict. Resolves when this node has applied the change.
   *
   * @returns Null on success, or the reason for the failure.
   */
  async change(update: PlanChange): Promise<string | null> {
    for (;;) {
      const { state } = this.#node.system.replica;
      const before = readSystemValue(state.keyspace, PLAN_NAME) ?? "";
      const present = decodePlan(before);
      const plan = update(this.withReplicationFactor(present));
      if (typeof plan === "string") return plan;
      const { version = 0 } = present;
      const placed = this.#place(this.#withOrigin(plan, present), present);
      if (encodePlan({ ...placed, version }) === encodePlan({ ...present, version })) return null;
      checkPlanChange(present, placed);
      const text = encodePlan({ ...placed, version: version + 1 });
      const args = argsOf(["", PLAN_NAME, text, before]);
      const { logs } = this.#node.transactions;
      const outcome = await logs.run(SYSTEM_SHARD, systemSetCommand, args, SYSTEM_DATABASE);
      if (outcome.outcome !== "done") return outcome.error;
      const index = numberOf(outcome);
      invariant(index !== null, "a write to the shared data replies with its log index");
      await this.#waitForApplied(Math.abs(index));
      // A negative index means a conflict, possibly with an earlier attempt of this same change.
      const { keyspace } = this.#node.system.replica;
      if (index > 0 || readSystemValue(keyspace, PLAN_NAME) === text) return null;
    }
  }

  #withOrigin(plan: ShardPlan, present: ShardPlan): ShardPlan {
    const isFirstSplit = !hasSeveralOwners(present) && hasSeveralOwners(plan);
    const isOriginKnown = isFirstSplit && this.#node.level.supports("colocation");
    return isOriginKnown ? { ...plan, isOriginKnown } : plan;
  }

  #place(
    plan: ShardPlan,
    { lastId }: ShardPlan,
    budget = this.#node.balancer.guard.budgetFor(plan),
  ): ShardPlan {
    const { system, level, balancer, failureDomainOf } = this.#node;
    if (!level.supports("replicaPlacement")) return plan;
    const members = [...system.replica.members()];
    const evensOut = plan.lastId > lastId || !balancer.joining.defersMoves;
    return placeReplicas(plan, members, lastId, failureDomainOf, evensOut, budget);
  }

  /** Updates the plan's list of lost nodes. Changing the plan also places the replicas again. */
  #updateLostNodes(): void {
    const { system, shardSet, heartbeats, environment, failureDomainOf } = this.#node;
    const { copies: replicationFactor, lost: noted = [] } = shardSet.plan;
    if (!this.#node.level.supports("replicaPlacement") || this.#isChanging) return;
    const members = [...system.replica.members()];
    // Every node has a replica of every shard, so no node could take over a lost node's replicas.
    if (replicationFactor === undefined && countHosts(members, failureDomainOf) === members.length)
      return;
    const leaderMs = environment.clock.monotonicMs() - this.#servesSinceMs;
    const lost = members.filter((id) => {
      if (id === system.replica.nodeId) return false;
      const isNoted = noted.includes(id);
      // A lost node counts as back when it serves again, not when it begins to start.
      const silentMs = isNoted ? heartbeats.silentMs(id) : this.#node.downtimeMs(id);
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
    const { system, shardSet, failureDomainOf } = this.#node;
    const { conf } = system.replica;
    const { plan } = shardSet;
    if (!this.#node.level.supports("replicaPlacement") || this.#isChanging) return;
    const [placed, replicationFactor] = [
      this.#placed,
      this.#node.level.supports("replicationFactor") ? this.replicationFactor : null,
    ];
    const { defersMoves } = this.#node.balancer.joining;
    const nowMs = this.#node.environment.clock.monotonicMs();
    const isSame =
      placed?.defersMoves === defersMoves &&
      nowMs < placed.retryMs &&
      placed.conf === conf &&
      placed.plan === plan &&
      placed.failureDomainOf === failureDomainOf;
    if (isSame && placed.replicationFactor === replicationFactor) return;
    const budget = this.#node.balancer.guard.budgetFor(plan);
    const wanted = this.#place(this.withReplicationFactor(plan), plan, budget);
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
    const { system, shardSet, environment } = this.#node;
    const { conf } = system.replica;
    const members = membersOf(conf);
    const isUnelectable = (shard: PlannedShard): boolean => {
      const { id, voters } = shard;
      const coming = voters.filter((voter) => members.has(voter) && isPlannedAt(shard, voter));
      // A shard that replaces an abandoned one is replaced only by an operator, because the
      // recovery record refers to its number.
      const mayLead = coming.length * 2 > voters.length || isSuccessor(shardSet.plan, id);
      const startsEmpty = id !== SYSTEM_SHARD && shard.splitFrom === undefined;
      return startsEmpty && !mayLead && this.#leaderOf(id) === 0 && this.#neverGotSlots(id);
    };
    const nowMs = environment.clock.monotonicMs();
    const unelectable = shardSet.plan.shards.filter(isUnelectable).map(({ id }) => id);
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
    const pending = pendingSplitsOf(this.#node.shardSet.plan);
    const done = new Set(pending.map(({ id }) => id).filter((id) => this.#leaderOf(id) !== 0));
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
    const { shards, remoteShards, router } = this.#node;
    if ((shards.get(id)?.replica.lastIndex ?? 0) > 0 || router.map.owners.includes(id)) {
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
      .catch(this.#node.environment.onFatal);
  }

  /** Resolves when this node has applied the system shard's entry at `index`. */
  #waitForApplied(index: number): Promise<void> {
    return new Promise((resolve) => {
      this.#applyWaiters.push({ index, resolve });
      this.#resolveApplyWaiters();
    });
  }

  #resolveApplyWaiters(): void {
    const { appliedIndex } = this.#node.system.replica;
    for (const { index, resolve } of this.#applyWaiters) if (index <= appliedIndex) resolve();
    this.#applyWaiters = this.#applyWaiters.filter(({ index }) => index > appliedIndex);
  }

  /** Tries to end the shards that are marked for removal and appear to be empty. */
  #endEmptyShards(): void {
    const { shardSet, transactions, environment } = this.#node;
    const nowMs = environment.clock.monotonicMs();
    if (this.#activePlan === null || nowMs < this.#endsFromMs) return;
    const { plan } = shardSet;
    const empty = plan.shards.filter(({ id, leaves }) => leaves === true && this.#seemsEmpty(id));
    if (empty.length === 0) {
      this.#neededMs = nowMs;
      return;
    }
    if (nowMs - this.#neededMs < END_AFTER_MS) return;
    this.#endsFromMs = Infinity;
    const endings = empty.map(async ({ id }) => {
      const without = await endShard(transactions.logs, this.#node.replicas.hlc, id, plan);
      if (without !== null) await this.change(without);
    });
    Promise.all(endings)
      .finally(() => {
        this.#endsFromMs = environment.clock.monotonicMs() + END_RETRY_MS;
      })
      .catch(environment.onFatal);
  }

  #seemsEmpty(id: number): boolean {
    const { shards, remoteShards, shardSet } = this.#node;
    const isSplitting = pendingSplitsOf(shardSet.plan).some(({ splitFrom }) => splitFrom === id);
    if (isSuccessor(shardSet.plan, id) || isSplitting) return false;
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

function hasSeveralOwners({ shards }: ShardPlan): boolean {
  return shards.filter(({ slots }) => slots.length > 0).length > 1;
}
