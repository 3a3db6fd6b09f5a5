// Measures the delay that a run's own settings explain: small log files, small messages, a small
// replication window and slow links. With the default settings, it is always zero.
import type { Raft } from "../../src/raft/raft-core.ts";
import { Role } from "../../src/raft/types.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";
import { LagBudget, ReplicationCost, type ReplicationSettings } from "./replication-cost.ts";

const SAMPLE_EVERY_MS = 20;

/** The log of a shard, as its newest leader has it. */
interface ShardLog {
  term: number;
  /** For each index, the cost of all entries up to it. */
  readonly totalsMs: number[];
}

/** The state of one machine. */
interface Follower {
  readonly budget: LagBudget;
  /** For each shard, the last index whose cost was added to the budget. */
  readonly granted: Map<number, number>;
}

/**
 * Time is explained while a slow link is transmitting, or while a node lags and has not used up
 * the cost of the entries that it was given. The cost depends only on the entries and the settings,
 * so a server cannot gain time by repeating its disk accesses, or by doing nothing.
 */
export class BacklogMonitor {
  readonly #fleet: Fleet;
  readonly #cost: ReplicationCost;
  readonly #hasSlowLinks: boolean;
  readonly #hasFault: () => boolean;
  readonly #logs = new Map<number, ShardLog>();
  readonly #followers = new Map<Machine, Follower>();
  /** The explained periods, oldest first. */
  readonly #periods: { readonly endMs: number; readonly ms: number }[] = [];
  #sampledMs = 0;

  constructor(
    plan: ReplicationSettings & { readonly bytesPerMs: number | null },
    fleet: Fleet,
    hasFault: () => boolean,
  ) {
    this.#fleet = fleet;
    this.#cost = new ReplicationCost(plan);
    this.#hasSlowLinks = plan.bytesPerMs !== null;
    this.#hasFault = hasFault;
  }

  /** Returns the explained part of the last `ms` milliseconds. */
  explainedWithin(ms: number): number {
    const sinceMs = this.#fleet.world.nowMs - ms;
    const first = this.#periods.findLastIndex(({ endMs }) => endMs <= sinceMs) + 1;
    const periods = this.#periods.slice(first);
    return periods.reduce((sum, each) => sum + Math.min(each.ms, each.endMs - sinceMs), 0);
  }

  /** Must be called after every event, because a small cache drops entries soon. */
  observe(): void {
    const { machines, world } = this.#fleet;
    const host = world.running?.host;
    for (const machine of machines) {
      if (machine.server === null || (host !== undefined && machine.host !== host)) continue;
      for (const { replica } of machine.server.cluster.node.shards.values())
        this.#recordEntries(replica.options.shard, internalsOf(replica).raft);
    }
    const elapsedMs = world.nowMs - this.#sampledMs;
    if (elapsedMs < SAMPLE_EVERY_MS) return;
    this.#sampledMs = world.nowMs;
    let ms = this.#hasSlowLinks && world.fabric.backlogMs > 0 ? elapsedMs : 0;
    // A node cannot be expected to catch up during a fault.
    const spentMs = this.#hasFault() ? 0 : elapsedMs;
    for (const machine of this.#fleet.serving) ms = Math.max(ms, this.#sample(machine, spentMs));
    if (ms > 0) this.#periods.push({ endMs: world.nowMs, ms });
  }

  #recordEntries(shard: number, raft: Raft): void {
    if (raft.role !== Role.leader) return;
    if (!this.#logs.has(shard)) this.#logs.set(shard, { term: 0, totalsMs: [0] });
    const log = this.#logs.get(shard)!;
    if (raft.term < log.term) return;
    log.term = raft.term;
    const { totalsMs } = log;
    if (totalsMs.length > raft.lastIndex + 1) totalsMs.length = raft.lastIndex + 1;
    for (let index = totalsMs.length; index <= raft.lastIndex; index++) {
      const bytes = raft.entryAt(index)?.data.length ?? 0;
      totalsMs.push(totalsMs[index - 1]! + this.#cost.entryMs(bytes));
    }
  }

  /** Returns the part of `elapsedMs` that the machine's lag explains. */
  #sample(machine: Machine, elapsedMs: number): number {
    if (!this.#followers.has(machine))
      this.#followers.set(machine, { budget: new LagBudget(), granted: new Map() });
    const { budget, granted } = this.#followers.get(machine)!;
    let missingMs = 0;
    for (const { replica } of machine.server!.cluster.node.shards.values()) {
      const { shard } = replica.options;
      const totalsMs = this.#logs.get(shard)?.totalsMs ?? [0];
      const last = totalsMs.length - 1;
      const costAfter = (index: number): number =>
        totalsMs[last]! - totalsMs[Math.min(index, last)]!;
      const { persistedIndex } = internalsOf(replica).raft;
      budget.grant(costAfter(granted.get(shard) ?? persistedIndex));
      granted.set(shard, last);
      missingMs += costAfter(persistedIndex);
    }
    // One round trip of entries is in flight with any settings.
    return budget.spend(elapsedMs, missingMs > this.#cost.roundTripMs);
  }
}
