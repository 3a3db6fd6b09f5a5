// Transfers the slots of abandoned shards to their successors, the new shards that replace them.
// Every step is idempotent, so the work continues after any crash. See
// docs/internals/abandoning-shards.md.
import { DbError } from "../../../base/errors.ts";
import { failpoints } from "../../../base/failpoints.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { RevokedLock } from "../../../commands/locks/held-locks.ts";
import {
  abandonArguments,
  abandonShardsCommand,
  readKnownOwners,
} from "../../../commands/internal/end-shard.ts";
import { exportTokens, queryTokenPageOf } from "../../../commands/internal/slot-tokens.ts";
import {
  adoptArguments,
  type SlotDelivery,
  importSlotsCommand,
} from "../../../commands/internal/migration-steps.ts";
import { versionAbove } from "../../../storage/ownership.ts";
import { bytesOf, numberOf } from "../../transactions/log-port.ts";
import { withOrphans, withRecovered } from "./recovery-plan.ts";
import { type Orphans, type ShardPlan, type ShardRecovery, slotsIn } from "../shard-plan.ts";
import { copyQueryTokens } from "./query-tokens.ts";
import { SurvivingReplica } from "./surviving-replica.ts";
import type { Identity } from "../../data-dir/identity.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { ShardLogs } from "../../transactions/shard-logs.ts";
import type { HybridClock } from "../../../replica/hybrid-clock.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { MemberDirectory } from "../../membership/member-directory.ts";
import type { SlotMap } from "../../routing/slot-map.ts";
import type { ShardSet } from "../../shard-set.ts";
import type { PlanWriter } from "../plan-writer.ts";

/** The pause before a step that made no progress is tried again. */
const RETRY_MS = 250;
/** The maximum number of dropped client locks that one line of the server log lists. */
const LOGGED_LOCKS_MAX = 1_000;

interface ShardRecoveriesDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly hlc: HybridClock;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly slotMap: SlotMap;
  readonly logs: ShardLogs;
  readonly planWriter: PlanWriter;
  readonly shardSet: ShardSet;
}

/**
 * Runs this node's steps of each recovery, as the system shard's leader or as the source of the
 * data.
 */
export class ShardRecoveries {
  readonly #deps: ShardRecoveriesDeps;
  /** The surviving replica of each abandoned shard, or null if the replica cannot be used. */
  readonly #survivors = new Map<number, SurvivingReplica | null>();
  /**
   * The slots whose adoption this node has seen succeed, by successor. Its slot map is updated only
   * later.
   */
  readonly #adopted = new Map<number, Set<number>>();
  #nextMs = 0;

  constructor(deps: ShardRecoveriesDeps) {
    this.#deps = deps;
  }

  /** Advances the recoveries in the placement plan. Called on every node tick. */
  tick(): void {
    const { environment, shards } = this.#deps;
    const { clock, onFatal } = environment;
    if (shards.plan.recovery === undefined) {
      this.#survivors.clear();
      this.#adopted.clear();
    } else if (clock.monotonicMs() >= this.#nextMs) {
      this.#nextMs = Infinity;
      this.#advance(shards.plan)
        .finally(() => {
          this.#nextMs = clock.monotonicMs() + RETRY_MS;
        })
        .catch(onFatal);
    }
  }

  async #advance(plan: ShardPlan): Promise<void> {
    const { environment, identity, hlc, shards, planWriter, members } = this.#deps;
    const { recovery = [] } = plan;
    const leads = shards.system.replica.serving;
    if (leads && recovery.some(({ orphans }) => orphans === undefined)) {
      await this.#findOrphans(plan);
    }
    for (const each of recovery) {
      const { shard, successor, source = 0, orphans } = each;
      if (orphans === undefined) continue;
      if (source === identity.nodeId) await this.#adoptFromReplica(each, orphans);
      else if (leads && !members.ids().includes(source)) await this.#adoptEmpty(each, orphans);
      if (!leads || this.#unadoptedSlots(each, orphans).length > 0) continue;
      failpoints.reached?.("recovery.slots.complete");
      const rejection = await planWriter.change((present) => {
        if (!isSame(present.recovery, recovery)) return "the placement plan has changed";
        // Readers of the change feed may already be past the millisecond of the last entry.
        hlc.advance();
        return withRecovered(present, shard, hlc.next());
      });
      if (rejection === null) environment.report("warn", "shard abandoned", { shard, successor });
    }
  }

  /**
   * Records in the plan which slots no surviving shard owns. This needs a reply from every shard of
   * the plan, so it makes no progress until all lost shards are abandoned.
   */
  async #findOrphans(plan: ShardPlan): Promise<void> {
    const { logs, planWriter } = this.#deps;
    const args = abandonArguments(
      plan.recovery!.flatMap(({ shard, targets = [] }) => [shard].concat(targets)),
    );
    const outcomes = await Promise.all(
      plan.shards.map(({ id }) => logs.run(id, abandonShardsCommand, args)),
    );
    const replies = outcomes.map(bytesOf).filter((reply) => reply !== null);
    if (replies.length < outcomes.length) return;
    failpoints.reached?.("recovery.orphans.found");
    const recovery = withOrphans(plan, replies.map(readKnownOwners));
    await planWriter.change((present) =>
      isSame(present.recovery, plan.recovery) ? { ...present, recovery } : present,
    );
  }

  #unadoptedSlots({ successor }: ShardRecovery, { slots, version }: Orphans): number[] {
    const map = this.#deps.slotMap;
    const adopted = this.#adopted.get(successor);
    return slotsIn(slots).filter((slot) => map.versionOf(slot) < version && !adopted?.has(slot));
  }

  /** Sends the data of this node's replica. Slots that the replica lacks are then adopted empty. */
  async #adoptFromReplica(recovery: ShardRecovery, orphans: Orphans): Promise<void> {
    const { environment, logs, shards, shardSet } = this.#deps;
    const { shard, successor, targets = [] } = recovery;
    // Wait until the replica has been taken out of service.
    if ([shard, ...targets].some((id) => shards.has(id)) || shardSet.isChanging) return;
    let revoked: RevokedLock[] = [];
    try {
      const survivor = this.#survivorOf(recovery);
      if (survivor === null) return;
      revoked = survivor.revokedLocks;
      if (this.#unadoptedSlots(recovery, orphans).length === 0) return;
      for (const keyspace of survivor.keyspaces) {
        const pageAt = (cursor: number): Uint8Array | null =>
          shardSet.retiredReplica(shard) === null ? null : queryTokenPageOf(keyspace, cursor);
        if (!(await copyQueryTokens(logs, successor, pageAt))) return;
      }
      const send = (delivery: SlotDelivery): Promise<boolean> =>
        this.#adopt(successor, orphans, delivery);
      for (;;) {
        if (shardSet.retiredReplica(shard) === null) return;
        const slots = this.#unadoptedSlots(recovery, orphans).filter((slot) => survivor.has(slot));
        if (slots.length === 0) break;
        if (!(await survivor.deliver(slots, successor, send))) return;
      }
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      this.#survivors.set(shard, null);
      const fields = { shard, error: error.message };
      environment.report("error", "the surviving replica of a shard cannot be used", fields);
      return;
    } finally {
      this.#reportLocks(shard, revoked.splice(0));
    }
    await this.#adoptEmpty(recovery, orphans);
  }

  /** Logs the revoked locks in one line, because the server log suppresses repeated messages. */
  #reportLocks(shard: number, locks: readonly RevokedLock[]): void {
    if (locks.length === 0) return;
    const names = locks.slice(0, LOGGED_LOCKS_MAX).map(({ database, key }) => {
      const name = JSON.stringify(key.toString());
      return database === 0 ? name : `${name} in database ${database}`;
    });
    const fields = { shard, count: locks.length, keys: names.join(", ") };
    this.#deps.environment.report("warn", "held locks are not recovered", fields);
  }

  #survivorOf({ shard, targets = [] }: ShardRecovery): SurvivingReplica | null {
    const { environment, identity, shardSet } = this.#deps;
    const known = this.#survivors.get(shard);
    if (known !== undefined) return known;
    const replica = shardSet.retiredReplica(shard);
    if (replica === null) throw new DbError("REFUSED", "this node no longer has the replica");
    // The replica may have applied its split after the operator's request.
    const created = targets.flatMap((id) => shardSet.retiredReplica(id) ?? []);
    const survivor = new SurvivingReplica(
      [replica, ...created],
      environment.clock,
      identity.hashSeed,
    );
    this.#survivors.set(shard, survivor);
    const fields = { shard, lastIndex: replica.lastIndex, unfinished: survivor.unfinished };
    environment.report("warn", "recovering a shard from its surviving replica", fields);
    return survivor;
  }

  /** Has the successor adopt the remaining slots without keys. */
  async #adoptEmpty(recovery: ShardRecovery, orphans: Orphans): Promise<void> {
    for (;;) {
      const slots = this.#unadoptedSlots(recovery, orphans).slice(0, limits.slotGroupSlotsMax);
      if (slots.length === 0) return;
      // The system shard owns none of these slots, so exporting them yields no keys.
      const { keyspace, sessions } = this.#deps.shards.system.replica.state;
      const delivery = {
        version: 0,
        timeMs: 0,
        arrivals: slots.map((slot) => ({ slot, ownerVersion: 0 })),
        keys: keyspace.slotMigrator.read(slots),
        tokens: exportTokens(keyspace, []),
        replies: sessions.encode(new Set())[0]!,
      };
      if (!(await this.#adopt(recovery.successor, orphans, delivery))) return;
    }
  }

  async #adopt(successor: number, orphans: Orphans, delivery: SlotDelivery): Promise<boolean> {
    const { environment, logs } = this.#deps;
    const nowMs = environment.clock.wallMs();
    const args = adoptArguments({
      ...delivery,
      // Clients may have seen key versions of lost writes. New versions must be higher, so that
      // none of those ever identifies another value.
      version: Math.max(delivery.version, versionAbove(nowMs)),
      timeMs: Math.max(delivery.timeMs, Math.floor(nowMs)),
      arrivals: delivery.arrivals.map(({ slot }) => ({ slot, ownerVersion: orphans.version })),
    });
    const outcome = await logs.run(successor, importSlotsCommand, args);
    if (numberOf(outcome) !== 1) return false;
    failpoints.reached?.("recovery.slots.adopted");
    const adopted = this.#adopted.getOrInsert(successor, new Set());
    for (const { slot } of delivery.arrivals) adopted.add(slot);
    return true;
  }
}

function isSame(left: ShardPlan["recovery"], right: ShardPlan["recovery"]): boolean {
  return JSON.stringify(left) === JSON.stringify(right);
}
