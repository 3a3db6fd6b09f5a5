// Leaders of shards spread over the nodes: who leads more shards than another by two or more hands
// one over, and who is emptied all of them. All nodes see who leads what, so they need not agree on
// anything first.
import { invariant } from "../../base/invariant.ts";
import { FIRST_SHARD } from "../../keyspace/ownership.ts";
import { membersOf } from "../../raft/conf-change.ts";
import { lacksTooMuch } from "../membership/member-lags.ts";
import { hasCaughtUp } from "../membership/membership-rules.ts";
import type { Shard } from "../shard.ts";
import type { KvorumNode } from "../node.ts";

const LOOK_MS = 250;
/** Leaders must have been the same for so long: after a failure they change several times. */
const STEADY_MS = 3_000;
/** Who leads fewer waits longer, so that one node after the other acts. */
const TURN_MS = 1_000;
/** After a hand-over that came to nothing. */
const FAILED_MS = 60_000;

/** A shard that this node leads, and who can take it over at once. */
export interface Offer<S> {
  readonly shard: S;
  readonly heirs: readonly number[];
}

/**
 * The hand-over that evens out most; null: none would.
 *
 * @param counts By node how many shards it leads.
 */
export function chooseHandOver<S>(
  self: number,
  counts: ReadonlyMap<number, number>,
  offers: Iterable<Offer<S>>,
): { readonly shard: S; readonly heir: number } | null {
  let best = null;
  // With a difference of one the two would only change places.
  let least = (counts.get(self) ?? 0) - 1;
  for (const { shard, heirs } of offers) {
    for (const heir of heirs) {
      const count = counts.get(heir) ?? 0;
      if (count >= least) continue;
      least = count;
      best = { shard, heir };
    }
  }
  return best;
}

export class LeaderSpread {
  readonly #node: KvorumNode;
  #lookedMs = Number.NEGATIVE_INFINITY;
  #leaders = "";
  #steadySinceMs = Number.NEGATIVE_INFINITY;
  /** What was handed over last, to be seen when leaders change. */
  #triedMs = Number.NEGATIVE_INFINITY;

  constructor(node: KvorumNode) {
    this.#node = node;
  }

  /** With the node's tick. */
  run(): void {
    const { shards, farShards, environment } = this.#node;
    if (shards.size + farShards.byId.size === 1 && !this.#isDrained) return;
    const nowMs = environment.clock.monotonicMs();
    if (nowMs - this.#lookedMs < LOOK_MS) return;
    this.#lookedMs = nowMs;
    const leaders = this.#leadersNow();
    const text = leaders.join(" ");
    if (text !== this.#leaders) {
      this.#leaders = text;
      this.#steadySinceMs = nowMs;
      this.#triedMs = Number.NEGATIVE_INFINITY;
    }
    if (leaders.includes(0) || nowMs - this.#triedMs < FAILED_MS) return;
    const counts = this.#countsOf(leaders);
    if (nowMs - this.#steadySinceMs < STEADY_MS + this.#turnIn(counts) * TURN_MS) return;
    const next = chooseHandOver(this.#node.identity.nodeId, counts, this.#offers());
    if (next === null) return;
    const { replica, id } = next.shard;
    this.#triedMs = nowMs;
    invariant(next.heir !== replica.raft.id, "a shard is handed to another node");
    invariant(replica.raft.conf.voters.includes(next.heir), "only a voter is asked to lead");
    replica.raft.transferLeadership(next.heir);
    const facts = { shard: id, to: next.heir };
    const why = this.#isDrained ? "is emptied" : "leads more shards than others";
    environment.report("info", `this node ${why}: one goes`, facts);
    this.#node.wantTurn(replica);
  }

  /** By shard, in the order of their numbers; 0: nobody is known to lead it. */
  #leadersNow(): number[] {
    const { shards, farShards } = this.#node;
    const ids = new Set([...shards.keys(), ...farShards.byId.keys()]);
    return [...ids]
      .toSorted((left, right) => left - right)
      .map((id) => farShards.byId.get(id)?.leader ?? shards.get(id)!.replica.raft.leader);
  }

  #countsOf(leaders: readonly number[]): ReadonlyMap<number, number> {
    const { conf } = this.#node.system.replica.raft;
    const counts = new Map([...membersOf(conf)].map((id) => [id, 0]));
    for (const id of leaders) counts.set(id, (counts.get(id) ?? 0) + 1);
    // Nobody hands anything to these, and they hand over all they have.
    for (const id of this.#node.shardSet.plan.drained ?? []) counts.set(id, Infinity);
    return counts;
  }

  get #isDrained(): boolean {
    const { shardSet, identity } = this.#node;
    return shardSet.plan.drained?.includes(identity.nodeId) === true;
  }

  /** How many nodes lead more; of equal ones the lower number goes first. */
  #turnIn(counts: ReadonlyMap<number, number>): number {
    const { nodeId } = this.#node.identity;
    const own = counts.get(nodeId) ?? 0;
    let before = 0;
    for (const [id, count] of counts) if (count > own || (count === own && id < nodeId)) before++;
    return before;
  }

  /** The first shard stays where it can: its leader has work for all of them. */
  *#offers(): Generator<Offer<Shard>> {
    const { shards, sharding, heartbeats } = this.#node;
    for (const shard of shards.values()) {
      const { replica, lags, id } = shard;
      const { raft } = replica;
      if ((id === FIRST_SHARD && !this.#isDrained) || !replica.serving || raft.transferee !== 0)
        continue;
      if (raft.conf.votersOutgoing.length > 0 || !sharding.isIdle(shard)) continue;
      // Who needs a state goes on soonest with this leader's log.
      if (shard.transfers.isSending && !this.#isDrained) continue;
      const late = new Set(
        lags
          .list()
          .filter(lacksTooMuch)
          .map(({ nodeId }) => nodeId),
      );
      const heirs = raft.conf.voters.filter((node) => {
        const progress = node === raft.id ? null : raft.progress(node);
        if (!progress || late.has(node) || !hasCaughtUp(progress, raft.lastIndex)) return false;
        return heartbeats.mayLead(node);
      });
      yield { shard, heirs };
    }
  }
}
