// Runs the invariant monitor of every shard, and checks the invariant that spans shards: no slot
// has two owners.
import { SLOT_COUNT } from "../../src/base/slot.ts";
import { SYSTEM_SHARD } from "../../src/storage/ownership.ts";
import type { Fleet, ClusterChangeListener } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { InvariantName } from "./names.ts";
import { type OnViolation, ShardMonitor } from "./shard-monitor.ts";
import { TrueTimeMonitor } from "./true-time.ts";

const SAME_REPLIES: InvariantName = "transaction parts have their evaluated replies";
const ONE_OWNER: InvariantName = "each slot has one owner";

export class ClusterMonitor {
  readonly #fleet: Fleet;
  readonly #onViolation: OnViolation;
  readonly #systemShard: ShardMonitor;
  readonly #others = new Map<number, ShardMonitor>();
  readonly #trueTime: TrueTimeMonitor;
  #ownerCheckCount = 0;

  /** @param onChange Called when the leader or the voters of the system shard change. */
  constructor(fleet: Fleet, onViolation: OnViolation, onChange: ClusterChangeListener) {
    this.#fleet = fleet;
    this.#trueTime = new TrueTimeMonitor(fleet);
    this.#onViolation = onViolation;
    this.#systemShard = new ShardMonitor(
      SYSTEM_SHARD,
      fleet,
      onViolation,
      onChange,
      this.#trueTime,
    );
  }

  /** How often each rule was checked. A rule that was never checked proves nothing. */
  get checkCounts(): Map<InvariantName, number> {
    const checkCounts = new Map(this.#systemShard.checkCounts);
    for (const monitor of this.#others.values()) {
      for (const [rule, times] of monitor.checkCounts)
        checkCounts.set(rule, checkCounts.get(rule)! + times);
    }
    checkCounts.set(ONE_OWNER, this.#ownerCheckCount);
    checkCounts.set(SAME_REPLIES, this.#ownerCheckCount);
    return checkCounts;
  }

  /** Runs the checks that follow every event. */
  check(): void {
    this.#trueTime.measureClocks();
    this.#systemShard.check();
    const host = this.#fleet.world.running?.host;
    for (const machine of this.#fleet.machines) {
      if (host !== undefined && machine.host !== host) continue;
      this.#addMonitors(machine);
      const diverged = machine.server?.cluster.node.transactions.commands.counts.divergedParts ?? 0;
      if (diverged > 0) this.#onViolation(SAME_REPLIES, `${diverged} parts had other replies`);
    }
    for (const monitor of this.#others.values()) monitor.check();
  }

  /** Runs the expensive checks. It is called periodically, not after every event. */
  checkDeep(): void {
    this.#systemShard.checkDeep();
    if (!this.#isSharded) return;
    for (const monitor of this.#others.values()) monitor.checkDeep();
    this.#checkSlotOwners();
  }

  /** See {@link ShardMonitor.onExiting}. */
  onExiting(machine: Machine): void {
    for (const monitor of this.#all()) monitor.onExiting(machine);
  }

  /** See {@link ShardMonitor.onCorrupted}. */
  onCorrupted(machine: Machine): void {
    for (const monitor of this.#all()) monitor.onCorrupted(machine);
  }

  get #isSharded(): boolean {
    return this.#fleet.serving.some(({ server }) => server!.cluster.node.shards.size > 1);
  }

  /** Returns a monitor for each shard that any host has had, creating the missing ones. */
  #all(): Iterable<ShardMonitor> {
    for (const machine of this.#fleet.machines) this.#addMonitors(machine);
    return [this.#systemShard, ...this.#others.values()];
  }

  #addMonitors({ server }: Machine): void {
    if (server === null) return;
    for (const id of server.cluster.node.shards.keys()) {
      if (id === SYSTEM_SHARD || this.#others.has(id)) continue;
      this.#others.set(
        id,
        new ShardMonitor(id, this.#fleet, this.#onViolation, () => {}, this.#trueTime),
      );
    }
  }

  /**
   * Checks only leaders that hold a lease, because other replicas may not have applied a slot
   * migration yet.
   */
  #checkSlotOwners(): void {
    this.#ownerCheckCount++;
    const owners = new Map<number, number>();
    for (const { server, host } of this.#fleet.serving) {
      if (host.time.asleep) continue;
      const nowMs = host.process!.clock.monotonicMs();
      for (const { id, replica } of server!.cluster.node.shards.values()) {
        if (!replica.serving || !internalsOf(replica).lease.isValid(nowMs)) continue;
        const { ownership } = internalsOf(replica).applier.keyspace;
        for (let slot = 0; slot < SLOT_COUNT; slot++) {
          if (!ownership.has(slot) || ownership.isLocked(slot)) continue;
          const other = owners.get(slot);
          owners.set(slot, id);
          if (other === undefined || other === id) continue;
          this.#onViolation(ONE_OWNER, `shards ${other} and ${id} have slot ${slot}`);
          return;
        }
      }
    }
  }
}
