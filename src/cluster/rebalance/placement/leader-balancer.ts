// Balances shard leaders across nodes. A node that leads at least two more shards than another
// transfers one, through other nodes if necessary, and a drained node transfers all. Every node
// sees all leaders, so the nodes need no coordination.
import { invariant } from "../../../base/invariant.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { membersOf } from "../../../raft/conf-change.ts";
import { hasCaughtUp } from "../../membership/membership-rules.ts";
import type { Identity } from "../../data-dir/identity.ts";
import type { Heartbeats } from "../../heartbeats.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { LocalShard, LocalShards } from "../../local-shards.ts";
import type { RemoteShards } from "../../routing/remote-shards.ts";
import type { SicknessWatch } from "../../sickness/sickness-watch.ts";
import type { Sharding } from "../migration/sharding.ts";

const CHECK_MS = 250;
/**
 * How long the leader counts of a node and its transfer target must have been stable, because
 * leaders change several times after a failure. Other pairs of nodes can act during that time.
 */
const STEADY_MS = 3_000;
/** The extra wait for each node that ranks ahead of this one, so that nodes act one at a time. */
const STAGGER_MS = 1_000;
/**
 * The limit on the sum of the `STAGGER_MS` waits. With many nodes, each wait is shorter, but few of
 * the nodes compete for the same transfer target.
 */
const STAGGER_TOTAL_MS_MAX = 5_000;
/**
 * While a node leads at least this many more shards than its transfer target, it transfers several
 * at once, up to this number.
 */
const BULK_TRANSFER_GAP = 8;
/** The delay before another attempt after a transfer that changed no leader. */
const RETRY_MS = 60_000;
/**
 * A leader that builds a search index hands over after this time, in which its peers would have
 * reported a build of the same new index. It also separates the attempts.
 */
const INDEXING_MS = 3_000;

/** A shard that this node leads, with the voters that could take over immediately. */
export interface TransferCandidate<S> {
  readonly shard: S;
  readonly transferTargets: readonly number[];
}

/**
 * Returns the leadership transfer that improves the balance most, or null if none improves it.
 *
 * @param counts The number of shards that each node leads.
 */
export function chooseLeaderTransfer<S>(
  self: number,
  counts: ReadonlyMap<number, number>,
  candidates: Iterable<TransferCandidate<S>>,
): { readonly shard: S; readonly transferTarget: number } | null {
  let best = null;
  // With a difference of one, a transfer would only swap the counts of the two nodes.
  let least = (counts.get(self) ?? 0) - 1;
  for (const { shard, transferTargets } of candidates) {
    for (const transferTarget of transferTargets) {
      const count = counts.get(transferTarget) ?? 0;
      if (count >= least) continue;
      least = count;
      best = { shard, transferTarget };
    }
  }
  return best;
}

/**
 * Returns a transfer to a node that leads one shard less than this one, and is nearer to a node
 * that leads at least two less. Repeating this evens out nodes that share no shard. Returns null if
 * there is no such transfer.
 *
 * @param groups The leader and the voters of each shard whose leadership can be transferred.
 */
export function chooseIndirectTransfer<S>(
  self: number,
  counts: ReadonlyMap<number, number>,
  candidates: Iterable<TransferCandidate<S>>,
  groups: readonly { readonly leader: number; readonly voters: readonly number[] }[],
): { readonly shard: S; readonly transferTarget: number } | null {
  const own = counts.get(self) ?? 0;
  const reached = new Set([...counts].filter(([, count]) => count <= own - 2).map(([id]) => id));
  // Search backward from the nodes that lead too few, until one of this node's shards is reached.
  for (let nearest = new Set(reached); nearest.size > 0;) {
    const leaders = groups
      .filter(({ voters }) => voters.some((id) => nearest.has(id)))
      .map(({ leader }) => leader);
    if (leaders.includes(self)) {
      for (const { shard, transferTargets } of candidates) {
        const transferTarget = transferTargets.find((id) => nearest.has(id));
        if (transferTarget !== undefined) return { shard, transferTarget };
      }
      return null;
    }
    nearest = new Set(leaders.filter((id) => !reached.has(id) && counts.get(id) === own - 1));
    for (const id of nearest) reached.add(id);
  }
  return null;
}

/**
 * Returns whether a shard counts toward its leader's load. A system shard without slots does not,
 * or its leader would be the only node that serves no keys.
 */
export function countsAsLoad({ id, replica }: LocalShard): boolean {
  const isEmpty = id === SYSTEM_SHARD && replica.keyspace.ownership.count === 0;
  return !isEmpty || replica.leader === 0;
}

interface LeaderBalancerDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly shards: LocalShards;
  readonly heartbeats: Heartbeats;
  readonly sickness: SicknessWatch;
  readonly remoteShards: RemoteShards;
  readonly sharding: Sharding;
}

export class LeaderBalancer {
  readonly #deps: LeaderBalancerDeps;
  #checkedMs = Number.NEGATIVE_INFINITY;
  /** A fingerprint of the leaders from which {@link #leaderCounts} was counted. */
  #fingerprint = "";
  /** The number of shards that each node leads. Key 0 counts the shards without a known leader. */
  #leaderCounts: ReadonlyMap<number, number> = new Map();
  /** For each node, the time since which its count has not changed. */
  readonly #steadySinceMs = new Map<number, number>();
  /** The time of the last transfer. It is reset when any leader changes. */
  #triedMs = Number.NEGATIVE_INFINITY;
  /** The last time at which all local indexes were built, or this node handed over for them. */
  #builtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: LeaderBalancerDeps) {
    this.#deps = deps;
  }

  /** Transfers leadership if that improves the balance. Called on every node tick. */
  tick(): void {
    const { environment, shards, remoteShards, identity } = this.#deps;
    const nowMs = environment.clock.monotonicMs();
    if (nowMs - this.#checkedMs < CHECK_MS) return;
    this.#checkedMs = nowMs;
    if ([...shards.values()].every(({ indexes }) => indexes.isBuilt)) this.#builtMs = nowMs;
    else if (nowMs - this.#builtMs >= INDEXING_MS && !this.#isDrained) this.#handOverBuilds(nowMs);
    if (shards.size + remoteShards.byId.size === 1 && !this.#isDrained) return;
    this.#recount(nowMs);
    if (this.#leaderCounts.has(0) || nowMs - this.#triedMs < RETRY_MS) return;
    const { nodeId } = identity;
    const counts = this.#counts();
    const waitMs =
      STEADY_MS + this.#rankIn(counts) * Math.min(STAGGER_MS, STAGGER_TOTAL_MS_MAX / counts.size);
    const isSteady = (id: number): boolean =>
      nowMs - (this.#steadySinceMs.get(id) ?? -Infinity) >= waitMs;
    if (!isSteady(nodeId)) return;
    for (let done = 0; done < BULK_TRANSFER_GAP; done++) {
      const next =
        chooseLeaderTransfer(nodeId, counts, this.#candidates()) ?? this.#indirectTransfer(counts);
      if (next === null || !isSteady(next.transferTarget)) return;
      const [own, targetCount] = [counts.get(nodeId) ?? 0, counts.get(next.transferTarget) ?? 0];
      if (done > 0 && own - targetCount < BULK_TRANSFER_GAP) return;
      this.#triedMs = nowMs;
      this.#transfer(next.shard, next.transferTarget);
      counts.set(nodeId, own - 1).set(next.transferTarget, targetCount + 1);
    }
  }

  /** Transfers the shards whose indexes are being built here to voters that have them. */
  #handOverBuilds(nowMs: number): void {
    const { shards, environment } = this.#deps;
    for (const { shard, transferTargets } of this.#candidates(true)) {
      const targets = transferTargets.filter((id) => shards.plan.drained?.includes(id) !== true);
      const to = targets[shard.id % targets.length];
      if (to === undefined || shard.indexes.isBuilt) continue;
      this.#builtMs = nowMs;
      shard.replica.transferLeadership(to, "indexing");
      const fields = { shard: shard.id, to };
      environment.report("info", "transferring leadership while search indexes are built", fields);
    }
  }

  #indirectTransfer(
    counts: ReadonlyMap<number, number>,
  ): { readonly shard: LocalShard; readonly transferTarget: number } | null {
    const { identity, shards, sickness, remoteShards } = this.#deps;
    const { nodeId } = identity;
    if ((counts.get(nodeId) ?? 0) - Math.min(...counts.values()) < 2) return null;
    const local = [...shards.values()]
      .filter(({ id }) => id !== SYSTEM_SHARD && !remoteShards.byId.has(id))
      .map(({ replica }) => ({ leader: replica.leader, voters: replica.conf.voters }));
    const remote = [...remoteShards.byId.values()].flatMap(({ status }) => status ?? []);
    const able = new Map([...counts].filter(([id]) => id === nodeId || sickness.canLead(id)));
    return chooseIndirectTransfer(nodeId, able, this.#candidates(), [...local, ...remote]);
  }

  #transfer({ replica, id }: LocalShard, transferTarget: number): void {
    invariant(transferTarget !== replica.nodeId, "leadership is transferred to another node");
    invariant(
      replica.conf.voters.includes(transferTarget),
      "leadership is transferred only to a voter",
    );
    replica.transferLeadership(transferTarget, this.#isDrained ? "drain" : "balance");
    const message = this.#isDrained
      ? "transferring leadership to drain this node"
      : "transferring leadership to balance leaders";
    this.#deps.environment.report("info", message, { shard: id, to: transferTarget });
  }

  /** Counts the leaders again if any of them may have changed. */
  #recount(nowMs: number): void {
    const { shards, remoteShards } = this.#deps;
    const here = [...shards.values()].filter(
      (shard) => !remoteShards.byId.has(shard.id) && countsAsLoad(shard),
    );
    const leaders = here.map(({ replica }) => replica.leader);
    const text = `${remoteShards.changes} ${leaders.join(" ")}`;
    if (text === this.#fingerprint) return;
    this.#fingerprint = text;
    this.#triedMs = Number.NEGATIVE_INFINITY;
    for (const { leader } of remoteShards.byId.values()) leaders.push(leader);
    const led = new Map<number, number>();
    for (const id of leaders) led.set(id, (led.get(id) ?? 0) + 1);
    for (const id of [...led.keys(), ...this.#leaderCounts.keys()]) {
      if (led.get(id) !== this.#leaderCounts.get(id)) this.#steadySinceMs.set(id, nowMs);
    }
    this.#leaderCounts = led;
  }

  #counts(): Map<number, number> {
    const { conf } = this.#deps.shards.system.replica;
    const counts = new Map([...membersOf(conf)].map((id) => [id, 0]));
    for (const [id, count] of this.#leaderCounts) counts.set(id, count);
    // An infinite count makes a drained node transfer all its shards and receive none.
    for (const id of this.#deps.shards.plan.drained ?? []) counts.set(id, Infinity);
    return counts;
  }

  get #isDrained(): boolean {
    const { identity, shards } = this.#deps;
    return shards.plan.drained?.includes(identity.nodeId) === true;
  }

  /**
   * Returns how many nodes act before this one: those that lead more, with ties going to lower IDs.
   */
  #rankIn(counts: ReadonlyMap<number, number>): number {
    const { nodeId } = this.#deps.identity;
    const own = counts.get(nodeId) ?? 0;
    const ahead = [...counts].filter(
      ([id, count]) => count > own || (count === own && id < nodeId),
    );
    return ahead.length;
  }

  /**
   * Yields the shards that can be transferred now. The system shard normally stays,
   * because its leader does work for all shards.
   */
  *#candidates(takesSystemShard = this.#isDrained): Generator<TransferCandidate<LocalShard>> {
    const { shards, heartbeats, sickness, sharding } = this.#deps;
    for (const shard of shards.values()) {
      const { replica, lags, id } = shard;
      if (
        (id === SYSTEM_SHARD && !takesSystemShard) ||
        !replica.serving ||
        replica.elections.transferee !== 0
      )
        continue;
      if (replica.conf.votersOutgoing.length > 0 || sharding.isMigrating(shard)) continue;
      // A follower that is receiving a snapshot catches up soonest from this leader's log. A
      // transfer that is only queued here starts sooner on another leader.
      if (shard.transfers.isSending && !this.#isDrained) continue;
      const late = lags.lagging();
      const transferTargets = replica.conf.voters.filter((node) => {
        const progress = node === replica.nodeId ? null : replica.progressOf(node);
        if (!progress || late.has(node) || !hasCaughtUp(progress, replica.lastIndex)) return false;
        return sickness.canLead(node) && (this.#isDrained || !heartbeats.lacksIndexes(node));
      });
      yield { shard, transferTargets };
    }
  }
}
