// How one node takes part in the division of its cluster: the leaders of the shards give slots to
// where the plan wants them, and the first shard's leader lets go of shards that are empty.
import { FIRST_SHARD } from "../../keyspace/ownership.ts";
import { failpoints } from "../../base/failpoints.ts";
import { isEmptyShard } from "../../commands/log/end-shard.ts";
import { readSystemValue, systemSetCommand } from "../../commands/log/system.ts";
import { SYSTEM_DATABASE } from "../../keyspace/keyspace.ts";
import type { Clock } from "../../platform/clock.ts";
import type { ReplicaSet } from "../../replica/replica-set.ts";
import { membersOf } from "../../raft/conf-change.ts";
import type { ConfState } from "../../raft/types.ts";
import { argsOf } from "../../resp/argument-words.ts";
import type { Heartbeats } from "../heartbeats.ts";
import type { Shard } from "../shard.ts";
import type { FarShards } from "../placement/far-shards.ts";
import { placeCopies } from "../placement/place-copies.ts";
import { countHosts, type SiteOf } from "../placement/sites.ts";
import type { SlotMap } from "../routing/slot-map.ts";
import type { ShardSet } from "../shard-set.ts";
import { isAnswer, type LogPort } from "../transactions/log-port.ts";
import {
  decodePlan,
  encodePlan,
  isPlannedAt,
  PLAN_NAME,
  type PlannedShard,
  plannedOwners,
  type ShardPlan,
} from "./shard-plan.ts";
import { endShard } from "./shard-ends.ts";
import { SlotGiver } from "./slot-giver.ts";

/** The node around it. */
export interface ShardingHome {
  readonly shardSet: ShardSet;
  readonly shards: ReadonlyMap<number, Shard>;
  readonly system: Shard;
  readonly farShards: FarShards;
  readonly transactions: { readonly logs: LogPort };
  readonly heartbeats: Pick<Heartbeats, "silentMs">;
  /** For how long a member is not there; -1: never heard from. */
  awayMs(id: number): number;
  readonly router: { readonly map: SlotMap };
  readonly replicas: Pick<ReplicaSet, "isTicked" | "tickAll">;
  readonly environment: { readonly clock: Clock; readonly onFatal: (error: Error) => void };
  readonly siteOf: SiteOf;
}

/** Makes another plan out of the present one, or says why not. */
export type PlanChange = (plan: ShardPlan) => ShardPlan | string;

/** See above. */
export class Sharding {
  /** Slots may go: all members know how, and all that must go with them is known. */
  mayMove = false;
  /** When that begins, in Unix ms; the server knows. */
  movesFromMs: number = Infinity;
  /** Shards need not be at all members: these know that. */
  mayPlace = false;
  /** False while slots move and some members do not know how a shard ends. */
  mayEnd = true;
  /** A member that is silent for so long is lost; its copies are made elsewhere. */
  downAfterMs: number = Infinity;
  readonly #home: ShardingHome;
  readonly #givers = new Map<Shard, SlotGiver>();
  #plan: ShardPlan | null = null;
  #owners: Uint32Array = new Uint32Array(0);
  /** What the shards were told last: null, or by slot who shall have it. */
  #told: Uint32Array | null = null;
  #isChanging = false;
  /** Members with their sites, and a plan that is right for them. */
  #placed: { readonly conf: ConfState; readonly plan: ShardPlan; readonly siteOf: SiteOf } | null =
    null;
  /** Changes that are made and not applied here yet. */
  #behind: { readonly index: number; readonly resolve: () => void }[] = [];
  #hopelessSinceMs = 0;
  /** Since when this node leads the first shard. */
  #servesSinceMs = 0;
  /** No shard is asked to end before. */
  #endsFromMs = 0;

  constructor(home: ShardingHome) {
    this.#home = home;
  }

  /** Slots may go now, or as soon as there is a plan for them. */
  get isOpen(): boolean {
    return this.mayMove || this.#home.environment.clock.wallMs() >= this.movesFromMs;
  }

  /** Slots that a shard here has given away since the start, and what is too large to go. */
  giverOf(shard: Shard): SlotGiver {
    const { transactions, shardSet, router } = this.#home;
    let giver = this.#givers.get(shard);
    if (giver === undefined) {
      const places = {
        // Slots on their way to a shard that cannot take them would stand still.
        has: (id: number) => this.#leaderOf(id) !== 0,
        isGone: (id: number) => shardSet.isGone(id),
        ownerOf: (slot: number) => router.map.ownerOf(slot),
      };
      giver = new SlotGiver(shard.id, shard.replica, transactions.logs, places);
      this.#givers.set(shard, giver);
    }
    return giver;
  }

  /** With the node's tick. */
  tick(): void {
    const { shards, shardSet, environment, system, replicas } = this.#home;
    if (this.#behind.length > 0) this.#tellReached();
    if (!shardSet.isDivided && this.#givers.size === 0) return;
    this.mayMove ||= this.isOpen;
    if (this.#plan !== shardSet.plan) {
      this.#plan = shardSet.plan;
      this.#owners = plannedOwners(shardSet.plan);
    }
    for (const shard of this.#givers.keys()) {
      if (shards.get(shard.id) !== shard) this.#givers.delete(shard);
    }
    const owners = this.mayMove ? this.#owners : null;
    if (owners !== this.#told) replicas.tickAll();
    this.#told = owners;
    for (const shard of shards.values()) {
      if (replicas.isTicked(shard.replica)) this.giverOf(shard).run(owners, environment.onFatal);
    }
    if (!system.replica.serving) this.#servesSinceMs = environment.clock.monotonicMs();
    if (!system.replica.serving || this.#isChanging) return;
    this.#endEmpty();
    this.#replaceStillborn();
    this.#noteLost();
    this.#followMembers();
  }

  /** 0: none is known. */
  #leaderOf(id: number): number {
    const { shards, farShards } = this.#home;
    return farShards.byId.get(id)?.leader ?? shards.get(id)?.replica.raft.leader ?? 0;
  }

  /** A shard has no slots to give. */
  isIdle(shard: Shard): boolean {
    return this.giverOf(shard).isIdle;
  }

  /**
   * Changes the plan, which all nodes then follow. Resolves when this node knows it.
   *
   * @returns Null, or why not.
   */
  async change(update: PlanChange): Promise<string | null> {
    for (;;) {
      const { applier } = this.#home.system.replica;
      const before = readSystemValue(applier.keyspace, PLAN_NAME) ?? "";
      const present = decodePlan(before);
      const plan = update(present);
      if (typeof plan === "string") return plan;
      const text = encodePlan(this.#place(plan, present));
      if (text === before) return null;
      const args = argsOf(["", PLAN_NAME, text, before]);
      const { logs } = this.#home.transactions;
      const reply = await logs.run(FIRST_SHARD, systemSetCommand, args, SYSTEM_DATABASE);
      if (!isAnswer(reply)) return Buffer.from(reply.subarray(1)).toString("latin1").trim();
      const index = Number(Buffer.from(reply.subarray(1)).toString("latin1"));
      await this.#reach(Math.abs(index));
      // A negative number: somebody else was quicker.
      if (index > 0) return null;
    }
  }

  #place(plan: ShardPlan, { lastId }: ShardPlan): ShardPlan {
    const { conf } = this.#home.system.replica.raft;
    return this.mayPlace
      ? placeCopies(plan, [...membersOf(conf)], lastId, this.#home.siteOf)
      : plan;
  }

  /** Notes who is silent for long, and who is back: then the copies are placed anew. */
  #noteLost(): void {
    const { system, shardSet, heartbeats, environment, siteOf } = this.#home;
    const { copies, lost: noted = [] } = shardSet.plan;
    if (!this.mayPlace || this.#isChanging) return;
    const members = [...membersOf(system.replica.raft.conf)];
    // Else all have copies, and nobody could take over those of another.
    if (copies === undefined && countHosts(members, siteOf) === members.length) return;
    const leaderMs = environment.clock.monotonicMs() - this.#servesSinceMs;
    const lost = members.filter((id) => {
      if (id === system.replica.raft.id) return false;
      const isNoted = noted.includes(id);
      // Who was lost is back when it serves, not when it starts.
      const silentMs = isNoted ? heartbeats.silentMs(id) : this.#home.awayMs(id);
      // A leader that has just begun may not have heard of anybody yet.
      if (silentMs === -1 || leaderMs < this.downAfterMs) return isNoted;
      // Never more than what makes it lost: else it would be lost and back by turns.
      const backMs = Math.min(BACK_MS, this.downAfterMs);
      return silentMs > (isNoted ? backMs : this.downAfterMs);
    });
    if (lost.join() === noted.join()) return;
    failpoints.reached?.("shard.copies.lost");
    this.#change((plan) => ({ ...plan, lost }));
  }

  /** Who has joined gets its share of the copies, who has left is replaced. */
  #followMembers(): void {
    const { system, shardSet, siteOf } = this.#home;
    const { conf } = system.replica.raft;
    const { plan } = shardSet;
    if (!this.mayPlace || this.#isChanging) return;
    const placed = this.#placed;
    if (placed?.conf === conf && placed.plan === plan && placed.siteOf === siteOf) return;
    if (encodePlan(this.#place(plan, plan)) === encodePlan(plan)) {
      this.#placed = { conf, plan, siteOf };
    } else this.#change((present) => present);
  }

  /**
   * A shard that never had a leader, and most of whose first voters have left the cluster, or shall
   * have no copy any more, will never have one. It has nothing either: another one takes its place.
   */
  #replaceStillborn(): void {
    const { system, shardSet, environment } = this.#home;
    const { conf } = system.replica.raft;
    const members = membersOf(conf);
    const isHopeless = (shard: PlannedShard): boolean => {
      const { id, voters } = shard;
      const coming = voters.filter((voter) => members.has(voter) && isPlannedAt(shard, voter));
      const mayLead = coming.length * 2 > voters.length;
      return id !== FIRST_SHARD && !mayLead && this.#leaderOf(id) === 0 && this.#isUntouched(id);
    };
    const nowMs = environment.clock.monotonicMs();
    const hopeless = shardSet.plan.shards.filter(isHopeless).map(({ id }) => id);
    if (hopeless.length === 0) this.#hopelessSinceMs = nowMs;
    if (nowMs - this.#hopelessSinceMs < HOPELESS_MS) return;
    failpoints.reached?.("shard.stillborn");
    this.#hopelessSinceMs = nowMs;
    this.#change((plan) => {
      let { lastId } = plan;
      const shards = plan.shards.map((shard) =>
        hopeless.includes(shard.id) ? { ...shard, id: ++lastId, voters: conf.voters } : shard,
      );
      return { ...plan, lastId, shards: shards.toSorted((left, right) => left.id - right.id) };
    });
  }

  /** No slot was ever on its way to a shard, as far as all others know. */
  #isUntouched(id: number): boolean {
    const { shards, farShards, router } = this.#home;
    if ((shards.get(id)?.replica.raft.lastIndex ?? 0) > 0 || router.map.owners.includes(id)) {
      return false;
    }
    const isTaker = [...shards.values()].some(({ replica }) =>
      [...replica.applier.keyspace.ownership.locks].some(({ to }) => to === id),
    );
    return !isTaker && [...farShards.byId.values()].every(({ news }) => !news?.takers.includes(id));
  }

  #change(update: PlanChange): void {
    this.#isChanging = true;
    this.change(update)
      .finally(() => {
        this.#isChanging = false;
      })
      .catch(this.#home.environment.onFatal);
  }

  /** Resolves when this node has applied an entry of the first shard. */
  #reach(index: number): Promise<void> {
    return new Promise((resolve) => {
      this.#behind.push({ index, resolve });
      this.#tellReached();
    });
  }

  #tellReached(): void {
    const { appliedIndex } = this.#home.system.replica.applier;
    for (const { index, resolve } of this.#behind) if (index <= appliedIndex) resolve();
    this.#behind = this.#behind.filter(({ index }) => index > appliedIndex);
  }

  /** Shards that shall go, and seem to have nothing any more, are asked to end. */
  #endEmpty(): void {
    const { shardSet, transactions, environment } = this.#home;
    const nowMs = environment.clock.monotonicMs();
    if (!this.mayMove || !this.mayEnd || nowMs < this.#endsFromMs) return;
    const { plan } = shardSet;
    const empty = plan.shards.filter(({ id, leaves }) => leaves === true && this.#seemsEmpty(id));
    if (empty.length === 0) return;
    this.#endsFromMs = Infinity;
    const endings = empty.map(async ({ id }) => {
      const without = await endShard(transactions.logs, id, plan);
      if (without !== null) await this.change(without);
    });
    Promise.all(endings)
      .finally(() => {
        this.#endsFromMs = environment.clock.monotonicMs() + END_AGAIN_MS;
      })
      .catch(environment.onFatal);
  }

  #seemsEmpty(id: number): boolean {
    const { shards, farShards } = this.#home;
    const far = farShards.byId.get(id);
    if (far !== undefined) return far.news?.isEmpty === true;
    const copy = shards.get(id)?.replica;
    return copy !== undefined && copy.raft.leader !== 0 && isEmptyShard(copy.applier.keyspace);
  }
}

/** Who was lost and is heard from again is back. */
const BACK_MS = 5_000;
/** So long nobody leads a shard before it is given up. */
const HOPELESS_MS = 30_000;
/** A shard that could not end is asked again after so long. */
const END_AGAIN_MS = 1_000;
