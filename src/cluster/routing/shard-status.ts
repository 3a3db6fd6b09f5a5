// Status updates (`ShardUpdate` in the peer schema), which a shard's leader sends to the nodes that
// do not vote in the shard or have no replica of it. They contain the leader, the slots, the
// members, statistics and the epoch, which increases when slots leave the shard.
import { invariant } from "../../base/invariant.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { isEmptyShard } from "../../commands/internal/txn-records.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { SYSTEM_SHARD, type MigratedSlots } from "../../storage/ownership.ts";
import { membersOf } from "../../raft/conf-change.ts";
import type { ConfState } from "../../raft/types.ts";
import type { ShardUpdate } from "../../transport/peer-message.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaSet } from "../../replica/replica-set.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { LocalShard, LocalShards } from "../local-shards.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { MigrationSources } from "../rebalance/migration/migration-sources.ts";

/** The interval at which a status update is resent to nodes that may not have it. */
const RESEND_MS = 1_000;
/**
 * A voter that has acknowledged nothing for this long may have no replica, because its disk is
 * full.
 */
const NO_ACK_MS_MAX = 2_000;
/**
 * A node gets fresh statistics for at most this many shards per second. With more shards, each
 * reports less often.
 */
const STATS_PER_SECOND = 256;

/**
 * A status update as its receiver stores it. `targetShards` lists the shards for which slots are
 * locked, and `largeSlots` the slots too large to migrate.
 */
export interface ReceivedShardStatus extends Omit<ShardUpdate, "kind" | "shard"> {
  readonly leader: number;
  /** Three numbers per nonempty database: its number, its keys, and its keys with an expiration. */
  readonly databases: readonly number[];
  /** The monotonic time at which the status update was received or last confirmed. */
  readonly atMs: number;
}

/** The state whose change triggers a status update immediately, unlike a change of statistics. */
interface RoutingState {
  readonly term: number;
  readonly epoch: number;
  readonly moved: MigratedSlots;
  readonly conf: ConfState;
  /** The Raft configuration of the system shard, which contains all members of the cluster. */
  readonly members: ConfState;
  /** The result of `#removedVotersStillNeeded`, joined for comparison. */
  readonly needed: string;
  /** The result of `votersWithoutReplica`, joined for comparison. */
  readonly lacking: string;
}

/** The latest status update of a shard that this node leads, and the state of its delivery. */
interface SentStatus {
  readonly routingState: RoutingState;
  readonly status: ShardUpdate;
  /** The nodes that should receive it. */
  readonly recipients: readonly number[];
  /**
   * The recipients that were sent the update and store it, so that they need no resend. A node is
   * removed if the message may be lost.
   */
  readonly keptBy: Set<number>;
  /** The time of this leader's first status update for the shard. */
  readonly sinceMs: number;
  /**
   * When the statistics were last refreshed, and when the update was last sent to nodes that lack
   * it.
   */
  checkedMs: number;
  sentMs: number;
}

interface ShardStatusSenderDeps {
  readonly environment: NodeEnvironment;
  readonly transport: PeerTransport;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly migrationSources: MigrationSources;
}

/** Sends status updates for the shards that this node leads. */
export class ShardStatusSender {
  readonly #deps: ShardStatusSenderDeps;
  /** The latest status update of each shard. */
  readonly #sent = new Map<number, SentStatus>();
  /** For each shard, the nodes that have been voters since its configuration was last settled. */
  readonly #recentVoters = new Map<number, Set<number>>();

  constructor(deps: ShardStatusSenderDeps) {
    this.#deps = deps;
  }

  /** Sends the status updates that are due. Called on every node tick. */
  tick(): void {
    const { replicas, shards } = this.#deps;
    for (const id of this.#sent.keys()) if (!shards.has(id)) this.#sent.delete(id);
    if (shards.size === 1) return;
    for (const shard of shards.values()) {
      if (!replicas.ticker.isPostponed(shard.replica)) this.update(shard);
    }
  }

  /** Sends a shard's status update if its state has changed or a resend is due. */
  update(shard: LocalShard): void {
    const { environment, shards } = this.#deps;
    if (shard.id === SYSTEM_SHARD) return;
    const needed = this.#removedVotersStillNeeded(shard);
    if (!shard.replica.serving) {
      this.#sent.delete(shard.id);
      return;
    }
    const { term, conf } = shard.replica;
    const { epoch, migratedSlots } = shard.replica.keyspace.ownership;
    const members = shards.system.replica.conf;
    const nowMs = environment.clock.monotonicMs();
    let sent = this.#sent.get(shard.id);
    const lacking =
      nowMs - (sent?.sinceMs ?? nowMs) < NO_ACK_MS_MAX ? [] : votersWithoutReplica(shard);
    const routingState = {
      term,
      epoch,
      moved: migratedSlots,
      conf,
      members,
      needed: needed.join(),
      lacking: lacking.join(),
    };
    if (sent === undefined || !isSameRoutingState(sent.routingState, routingState)) {
      const recipients = [...membersOf(members)].filter(
        (id) => lacking.includes(id) || (!conf.voters.includes(id) && !needed.includes(id)),
      );
      sent = this.#renew(shard, routingState, recipients, nowMs);
    } else if (sent.recipients.length > 0 && nowMs - sent.checkedMs >= this.#statsIntervalMs) {
      sent = this.#renew(shard, routingState, sent.recipients, nowMs);
    }
    if (nowMs - sent.sentMs >= RESEND_MS) this.#send(sent, nowMs);
  }

  get #statsIntervalMs(): number {
    return Math.max(1, this.#deps.shards.plan.shards.length / STATS_PER_SECOND) * RESEND_MS;
  }

  #renew(
    shard: LocalShard,
    routingState: RoutingState,
    recipients: readonly number[],
    nowMs: number,
  ): SentStatus {
    invariant(shard.replica.serving, "only the leader of a shard sends its status updates");
    const before = this.#sent.get(shard.id);
    const status = shardStatusOf(
      shard,
      this.#deps.migrationSources.of(shard.replica).oversizedSlots,
    );
    const isSame = before !== undefined && JSON.stringify(before.status) === JSON.stringify(status);
    const keptBy = new Set(isSame ? recipients.filter((id) => before.keptBy.has(id)) : []);
    const sentMs = Number.NEGATIVE_INFINITY;
    const sinceMs = before?.sinceMs ?? nowMs;
    const sent = { routingState, status, recipients, keptBy, sinceMs, checkedMs: nowMs, sentMs };
    this.#sent.set(shard.id, sent);
    return sent;
  }

  /**
   * Returns the removed voters that must not get a status update yet, because they would delete
   * their replicas. If this leader fails before the remaining voters know that the change is
   * committed, they need the removed voters to elect the next leader.
   */
  #removedVotersStillNeeded({ id, replica }: LocalShard): readonly number[] {
    const { conf } = replica;
    const voted = this.#recentVoters.getOrInsert(id, new Set());
    if (replica.log.confSettled()) voted.clear();
    for (const voter of conf.voters) voted.add(voter);
    if (voted.size === conf.voters.length) return [];
    const members = membersOf(conf);
    return [...voted].filter((voter) => !members.has(voter));
  }

  /** Schedules all status updates for `node` to be resent, because it may have missed some. */
  resendTo(node: number): void {
    for (const sent of this.#sent.values()) {
      sent.keptBy.delete(node);
      sent.sentMs = Number.NEGATIVE_INFINITY;
    }
  }

  /**
   * Returns the shard, term and index of each status update that `node` has and that is still
   * valid. A heartbeat carries this list.
   */
  validStatusesFor(node: number): number[] {
    const valid: number[] = [];
    for (const [id, { status, keptBy, routingState }] of this.#sent) {
      const replica = this.#deps.shards.get(id)?.replica;
      const isValid = replica?.serving === true && replica.conf === routingState.conf;
      if (isValid && keptBy.has(node)) valid.push(id, status.term, status.index);
    }
    return valid;
  }

  #send(sent: SentStatus, nowMs: number): void {
    sent.sentMs = nowMs;
    for (const id of sent.recipients) {
      if (!sent.keptBy.has(id) && this.#deps.transport.send(id, sent.status)) sent.keptBy.add(id);
    }
  }
}

/**
 * Returns the voters that have acknowledged nothing to this leader, and so may be unaware of it.
 */
function votersWithoutReplica({ replica }: LocalShard): readonly number[] {
  return replica.conf.voters.filter(
    (id) => id !== replica.nodeId && replica.progressOf(id)?.match === 0,
  );
}

function isSameRoutingState(left: RoutingState, right: RoutingState): boolean {
  if (left.term !== right.term || left.epoch !== right.epoch || left.moved !== right.moved)
    return false;
  if (left.needed !== right.needed || left.lacking !== right.lacking) return false;
  return left.conf === right.conf && left.members === right.members;
}

/** Builds the status update of a shard that this node leads. */
export function shardStatusOf(
  { id, replica, memory }: LocalShard,
  largeSlots: readonly number[] = [],
): ShardUpdate {
  const { state } = replica;
  const { keyspace } = state;
  const { ownership } = keyspace;
  let keys = 0;
  const databases: number[] = [];
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const size = keyspace.size(database);
    keys += size;
    if (size > 0) databases.push(database, size, keyspace.sizeWithExpiry(database));
  }
  return {
    kind: "shardUpdate",
    shard: id,
    term: replica.term,
    index: state.appliedIndex,
    epoch: ownership.epoch,
    slots: [...ownership.migratedSlots],
    voters: [...new Set([...replica.conf.voters, ...replica.conf.votersOutgoing])],
    learners: [...replica.members()].filter((node) => !replica.conf.voters.includes(node)),
    targetShards: [...ownership.locks].map(({ to }) => to),
    isEmpty: isEmptyShard(keyspace),
    keys,
    bytes: Math.round(memory.storedBytes),
    databases,
    largeSlots,
    addressedPermille: memory.addressedPermille,
    isSplitting: isSplitting(replica),
  };
}

/**
 * Returns whether a split is still moving data to or from a replica. Until it is done, that data
 * counts toward the size of the source instead of the target.
 */
export function isSplitting({ keyspace }: Replica): boolean {
  const { adoption, detached } = keyspace.split;
  return adoption !== null || detached !== null;
}

/**
 * Converts a received status update to its stored form. Returns null if its slot ranges are
 * invalid.
 */
export function receivedStatusOf(
  leader: number,
  status: ShardUpdate,
  atMs: number,
): ReceivedShardStatus | null {
  const { slots } = status;
  if (slots.length % 4 !== 0) return null;
  for (let at = 0, end = 0; at < slots.length; at += 4) {
    if (slots[at]! < end) return null;
    end = slots[at]! + slots[at + 1]!;
    if (end > SLOT_COUNT) return null;
  }
  return { ...status, leader, atMs };
}
