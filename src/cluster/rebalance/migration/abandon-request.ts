// Validates an operator's request to abandon a shard that has lost its quorum, using this node's
// view of the cluster, and describes what would be lost. See docs/internals/abandoning-shards.md.
import { unlessCorrupt } from "../../../storage/disk/value-log.ts";
import { limitText } from "../../../base/limits/limit.ts";
import { limits } from "../../../base/limits/limits.ts";
import { RUNBOOK } from "../../../base/runbook.ts";
import { isAbandoned, isSplitOff } from "../../../commands/internal/txn-records.ts";
import { DATABASE_COUNT } from "../../../storage/keyspace.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { slotExportBytesOf } from "../../../replica/apply/slot-export.ts";
import type { QuorumChecks } from "../../membership/quorum-checks.ts";
import { withAbandoned, withoutSource } from "./recovery-plan.ts";
import {
  pendingSplitsOf,
  type PlannedShard,
  type ShardPlan,
  plannedSlotCount,
} from "../shard-plan.ts";
import type { Identity } from "../../data-dir/identity.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { HybridClock } from "../../../replica/hybrid-clock.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { MemberDirectory } from "../../membership/member-directory.ts";
import type { RemoteShards } from "../../routing/remote-shards.ts";

const RESTORE = `restore from copies of the data directories (see ${RUNBOOK})`;

/** An operator's request to abandon the shard `id`. */
export interface AbandonRequest {
  readonly id: number;
  /** True to recover the slots from this node's replica, false to recover them empty. */
  readonly keepsLocal: boolean;
}

/** A request that can be carried out. */
export interface AcceptedRequest {
  readonly plan: ShardPlan;
  /** A description of the consequences, for the operator to confirm. */
  readonly effect: string;
}

interface AbandonRequestsDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly hlc: HybridClock;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly remoteShards: RemoteShards;
  readonly quorum: QuorumChecks;
}

/** Checks an operator's request to abandon a shard. */
export class AbandonRequests {
  readonly #deps: AbandonRequestsDeps;

  constructor(deps: AbandonRequestsDeps) {
    this.#deps = deps;
  }

  /** Returns the changed plan, or the error reply. */
  plan(plan: ShardPlan, { id, keepsLocal }: AbandonRequest): AcceptedRequest | string {
    const { members, identity, shards, hlc, quorum } = this.#deps;
    if (id === SYSTEM_SHARD) {
      return `ERR the system shard cannot be abandoned: ${RESTORE}`;
    }
    if (plan.recovery?.some(({ shard }) => shard === id) === true) {
      if (keepsLocal) return `ERR shard ${id} is already abandoned, and its source cannot change`;
      const effect = `the slots of shard ${id} that have not been recovered yet will be empty`;
      return { plan: withoutSource(plan, id), effect };
    }
    const lost = plan.shards.find((shard) => shard.id === id);
    if (lost === undefined) {
      // The plan no longer lists a finished recovery, but the system shard keeps a record of it.
      const wasAbandoned = isAbandoned(shards.system.replica.keyspace, id);
      return wasAbandoned ? `ERR shard ${id} is already abandoned` : `ERR there is no shard ${id}`;
    }
    const liveness = quorum.liveness();
    const isResponsive = (member: number): boolean => liveness.isResponsive(member);
    const isUp = (member: number): boolean => isResponsive(member) || members.isStarting(member);
    const targets = keepsLocal ? this.#unsplitTargetsOf(plan, id) : [];
    const rejection =
      this.#quorumRejection(id, isUp) ??
      this.#pendingRejection(plan, lost, keepsLocal, isUp) ??
      (keepsLocal ? this.#sourceRejection(id) : null);
    if (rejection !== null) return rejection;
    const active = targets.find((target) => this.#quorumRejection(target, isUp) !== null);
    if (active !== undefined) {
      return `TRYAGAIN shard ${active} is being split off shard ${id}. Retry in a few seconds`;
    }
    const changed = withAbandoned(plan, {
      shard: id,
      source: keepsLocal ? identity.nodeId : undefined,
      targets,
      voters: shards.system.replica.conf.voters.filter(isResponsive),
      hlcMs: hlc.next(),
    });
    // The shard that replaces the abandoned one must get no replica on a node that is down.
    const down = members.ids().filter((member) => !isResponsive(member));
    const count = plannedSlotCount(changed.shards.at(-1)!);
    const canceled = targets.length === 0 ? "" : "its pending split is canceled, and ";
    const slots = `${canceled}its ${count} slots go to the new shard ${changed.lastId}`;
    const name = members.nameOf(identity.nodeId);
    const data = keepsLocal
      ? `with the ${this.#localKeyCount(id)} keys that ${name} has; ` +
        "held locks and later writes are lost"
      : "without any keys; all of its data is lost";
    return {
      plan: plan.copies === undefined ? changed : { ...changed, lost: down },
      effect:
        `abandoning shard ${id} cannot be undone: ${slots} ${data}. Cross-shard transactions may ` +
        "remain partly applied. The nodes that are down must be stopped, not merely unreachable",
    };
  }

  /**
   * Returns the targets of a shard's pending splits whose data this node has only in that shard.
   */
  #unsplitTargetsOf(plan: ShardPlan, source: number): number[] {
    const { shards } = this.#deps;
    const sources = [source];
    const keyspace = shards.get(source)?.replica.keyspace;
    // A target has a higher number than its source, which may be pending itself.
    for (const { id, splitFrom } of pendingSplitsOf(plan)) {
      const hasLog = (shards.get(id)?.replica.lastIndex ?? 0) > 0;
      const hasLeft = keyspace === undefined || isSplitOff(keyspace, id);
      if (sources.includes(splitFrom!) && !hasLog && !hasLeft) sources.push(id);
    }
    return sources.slice(1);
  }

  /** Rejects a request for the target of a pending split, whose data may still be in its source. */
  #pendingRejection(
    { shards }: ShardPlan,
    { id, splitFrom, isPending }: PlannedShard,
    keepsLocal: boolean,
    isUp: (member: number) => boolean,
  ): string | null {
    const source = shards.find((shard) => shard.id === splitFrom);
    if (isPending !== true || source === undefined) return null;
    if (keepsLocal && (this.#deps.shards.get(id)?.replica.lastIndex ?? 0) > 0) return null;
    const state = `shard ${id} is still being split off shard ${source.id}`;
    return this.#quorumRejection(source.id, isUp) === null
      ? `ERR ${state}, which may have its data: abandon shard ${source.id} first`
      : `ERR ${state}, which has a quorum, so it is not lost`;
  }

  #quorumRejection(id: number, isUp: (member: number) => boolean): string | null {
    const { environment, shards, remoteShards } = this.#deps;
    const remote = remoteShards.byId.get(id);
    const shard = shards.get(id);
    const replica = shard?.replica;
    const leader = remote?.leaderAt(environment.clock.monotonicMs()) || (replica?.leader ?? 0);
    // A replica without entries has only the shard's initial voters, which may be outdated.
    const own = replica === undefined || replica.lastIndex === 0 ? [] : replica.conf.voters;
    const voters = remote?.status?.voters ?? own;
    const hasQuorum = voters.filter(isUp).length * 2 > voters.length;
    if (!hasQuorum && (leader === 0 || !isUp(leader))) return null;
    const advice = `To remove it without losing data, use kvorum shard remove ${id}`;
    return `ERR shard ${id} is not lost: a quorum of its voters is up. ${advice}`;
  }

  #sourceRejection(id: number): string | null {
    const { identity, shards, members } = this.#deps;
    const name = members.nameOf(identity.nodeId);
    const replica = shards.get(id)?.replica;
    if (replica === undefined || replica.lastIndex === 0 || replica.isStateLost) {
      return `ERR ${name} has no usable replica of shard ${id}`;
    }
    const { state } = replica;
    // Measuring reads every key. Announce the delay, so that other nodes do not start elections.
    state.context.onLongWork?.();
    const isLarge = (slot: number): boolean => slotExportBytesOf(state, slot) > limits.slotBytesMax;
    const large = unlessCorrupt(() => state.keyspace.ownership.slots.find(isLarge));
    if (large === null) return `ERR the replica of shard ${id} on ${name} is corrupt: ${RESTORE}`;
    if (large === undefined) return null;
    const size = `slot ${large} holds more than ${limitText(limits.slotBytesMax)}`;
    return `ERR ${size}, which cannot be recovered online: ${RESTORE}`;
  }

  #localKeyCount(id: number): number {
    const { keyspace } = this.#deps.shards.get(id)!.replica;
    let keys = 0;
    for (let database = 0; database < DATABASE_COUNT; database++) keys += keyspace.size(database);
    return keys;
  }
}
