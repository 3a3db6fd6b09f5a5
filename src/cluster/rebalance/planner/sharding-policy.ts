// The settings of sharding and balancing, and what follows from them: whether slots may migrate,
// and whether the cluster spreads its data over its nodes.
import { isUnsharded, reasonToStayUnsharded } from "./growth-policy.ts";
import { backoffReason } from "./undo-splits.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { ConfState } from "../../../raft/types.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { MemberDirectory } from "../../membership/member-directory.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { ShardLogs } from "../../transactions/shard-logs.ts";
import { countHosts } from "../placement/failure-domains.ts";
import type { ShardPlan } from "../shard-plan.ts";
import { CrossSlotHistory, type CrossSlotKind } from "./cross-slot-history.ts";
import type { LoadStats } from "./load-stats.ts";
import { type SizeView, hasSpareHosts, isAutomatic } from "./size-recommendations.ts";

/** How long after the last join the balancer splits, if nodes are waiting for that. */
export const JOIN_SETTLE_MS = 10_000;

/** Whether the balancer applies its recommendations, only logs them, or does nothing. */
export type BalanceMode = "on" | "advise" | "off";

interface ShardingPolicyDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly logs: ShardLogs;
  readonly loadStats: LoadStats;
}

export class ShardingPolicy {
  /** True once `migratesFromMs` has passed. */
  mayMigrate = false;
  /**
   * The Unix time in milliseconds from which slots may migrate. The server sets it when it has
   * loaded the cluster's settings and migrated those of an older release.
   */
  migratesFromMs: number = Infinity;
  /**
   * The setting `replication-factor`. `Infinity` means all hosts. Null if it is not set, in which
   * case the value in the plan applies.
   */
  replicationFactor: number | null = null;
  mode: BalanceMode = "on";
  /** The setting `shard-split-size`. */
  splitBytes: number = limits.shardBytesMax;
  /** A factor for all waiting times. The simulator changes it. */
  waitFactor = 1;
  /** The simulator turns this off in some runs, because its workloads always span slots. */
  mayDeferFirstSplit = true;
  readonly crossSlotUse: Readonly<Record<CrossSlotKind, CrossSlotHistory>>;
  /** Whether the balancer was waiting to distribute the data when it last checked. */
  isAboutToGrow = false;
  readonly #deps: ShardingPolicyDeps;
  #conf: ConfState | null = null;
  #newestId = 0;
  #joinedMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ShardingPolicyDeps) {
    this.#deps = deps;
    this.crossSlotUse = {
      related: new CrossSlotHistory(deps, "related"),
      bulk: new CrossSlotHistory(deps, "bulk"),
    };
  }

  /** Whether slots may migrate, regardless of whether the plan requires any to. */
  get isMigrationEnabled(): boolean {
    return this.mayMigrate || this.#deps.environment.clock.wallMs() >= this.migratesFromMs;
  }

  /** Null until the settings are final, so that this node's default removes no replica. */
  get appliedReplicationFactor(): number | null {
    return this.mayMigrate || this.migratesFromMs < Infinity ? this.replicationFactor : null;
  }

  /**
   * Returns the plan with the configured replication factor. A plan that has none is left unchanged
   * as long as there are no more hosts than that factor.
   */
  withReplicationFactor(
    plan: ShardPlan,
    replicationFactor: number | null = this.appliedReplicationFactor,
  ): ShardPlan {
    const { members } = this.#deps;
    if (replicationFactor === null || replicationFactor === (plan.copies ?? Infinity)) return plan;
    const { copies: before, ...rest } = plan;
    if (replicationFactor === Infinity) return rest;
    const voting = members.ids().filter((id) => !members.isReadReplica(id));
    return before === undefined && countHosts(voting, members.failureDomainOf) <= replicationFactor
      ? plan
      : { ...plan, copies: replicationFactor };
  }

  /** The time at which this node saw the newest member join. */
  get joinedMs(): number {
    const { environment, shards, members } = this.#deps;
    if (shards.system.replica.conf === this.#conf) return this.#joinedMs;
    this.#conf = shards.system.replica.conf;
    // Node IDs are sequential and never reused.
    const newestId = Math.max(this.#newestId, ...members.ids());
    if (newestId > this.#newestId) this.#joinedMs = environment.clock.monotonicMs();
    this.#newestId = newestId;
    return this.#joinedMs;
  }

  /**
   * Whether the balancer splits shards to distribute the data over the members. A member that has
   * just joined counts before it is connected.
   */
  get distributesData(): boolean {
    const { environment, shards, loadStats } = this.#deps;
    const { replicationFactor, isMigrationEnabled } = this;
    const { plan } = shards;
    if (this.mode !== "on" || !isMigrationEnabled) return false;
    if (replicationFactor === null || !isAutomatic(plan)) return false;
    const isRecent = environment.clock.monotonicMs() - this.joinedMs < JOIN_SETTLE_MS;
    const members = this.#deps.members.ids();
    const newest = isRecent ? [Math.max(...members)] : [];
    const nodes = [...loadStats.nodes().map(({ id }) => id), ...newest].filter(
      (id) => !this.#deps.members.isReadReplica(id) && plan.drained?.includes(id) !== true,
    );
    if (countHosts(nodes, this.#deps.members.failureDomainOf) <= replicationFactor) return false;
    return !this.decidesFirstSplit || this.#reasonToStay(this.sizeView(plan)) === null;
  }

  /** Why the data stays in one shard despite spare hosts, and how to override that, or null. */
  get unshardedReason(): string | null {
    if (!this.decidesFirstSplit) return null;
    const view = this.sizeView(this.withReplicationFactor(this.#deps.shards.plan));
    const reason = hasSpareHosts(view) ? this.#reasonToStay(view) : null;
    if (reason === null) return null;
    return (
      `the data stays in one shard on every host, because ${reason}. The data is spread ` +
      "when the workload changes or a node nears its capacity. To spread it now, run " +
      `kvorum cluster replication-factor ${view.plan.copies}`
    );
  }

  get decidesFirstSplit(): boolean {
    const { shards } = this.#deps;
    if (!isUnsharded(shards.plan)) return false;
    if (shards.plan.undone !== undefined) return true;
    return this.mayDeferFirstSplit && this.replicationFactor !== null;
  }

  /** Whether one shard has all slots, so that {@link crossSlotUse} matters. */
  get isUnsharded(): boolean {
    return isUnsharded(this.#deps.shards.plan);
  }

  get backoffReason(): string | null {
    return backoffReason(this.#deps.shards.plan, this.#deps.environment.clock.wallMs());
  }

  #reasonToStay(view: SizeView): string | null {
    const { related, bulk } = this.crossSlotUse;
    const nodes = this.#deps.loadStats.nodes();
    return reasonToStayUnsharded(view, {
      commandsPerSecond: nodes.reduce((sum, { commands }) => sum + commands, 0),
      crossSlotCommand: related.command ?? bulk.command,
      backoffReason: this.backoffReason,
    });
  }

  /**
   * Returns the inputs of a recommendation by size.
   *
   * @param plan The current plan, with the configured replication factor.
   */
  sizeView(plan: ShardPlan): SizeView {
    const { members, loadStats } = this.#deps;
    const eligible = loadStats
      .nodes()
      .filter(({ id }) => !members.isReadReplica(id) && plan.drained?.includes(id) !== true);
    return {
      plan,
      members: members.ids(),
      splitBytes: this.splitBytes,
      failureDomainOf: members.failureDomainOf,
      capacities: new Map(eligible.map(({ id }) => [id, loadStats.capacityOf(id)])),
      sizeOf: (id) => loadStats.sizeOf(id),
    };
  }

  updateHistory(elapsedMs: number): void {
    if (!this.decidesFirstSplit) return;
    const commands = (this.#deps.loadStats.loads.commands * elapsedMs) / 1000;
    for (const history of Object.values(this.crossSlotUse)) history.tick(commands);
  }

  /** The latest command that used related keys of several slots, if it is recent. */
  get relatedCommand(): string | null {
    return this.crossSlotUse.related.command;
  }
}
