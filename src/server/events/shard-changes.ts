// Detects the events of shards: splits, merges, slot migrations, leader changes and replica moves.
import type { ShardPlan } from "../../cluster/rebalance/shard-plan.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import type { Observation, ObservedShard } from "./observation.ts";
import type { ObservedChange } from "./types.ts";

type Cause = Pick<ObservedChange, "cause" | "reason">;

const STARTUP: Cause = { cause: "startup", reason: "First seen after this node started" };
const SPLIT: Cause = { cause: "split", reason: "A split created the shard" };
const CREATED: Cause = { cause: "created", reason: "The shard is new" };
const UNKNOWN: Cause = { cause: "unknown", reason: "No cause has been reported to this node" };

interface KnownShard {
  /** The cause of the shard's first leader. */
  readonly origin: Cause;
  last: ObservedShard;
  /** The last observation with a leader. Without one, the list of replicas may be only a plan. */
  led: ObservedShard | null;
  isAbandoned: boolean;
}

/** Remembers each shard across the periods in which it has no leader. */
export class ShardChanges {
  readonly #known = new Map<number, KnownShard>();
  /** Shards up to this number existed before this node started. */
  #lastOldId = Infinity;

  *detect({ shards, plan, isCurrent }: Observation): Generator<ObservedChange> {
    if (isCurrent && this.#lastOldId === Infinity) this.#lastOldId = plan.lastId;
    for (const shard of shards) {
      const known = this.#known.get(shard.number) ?? (yield* this.#add(shard, plan));
      yield* leaderChanges(known, shard);
      if (known.led !== null || known.origin === CREATED) yield* slotChanges(known.last, shard);
      known.last = shard;
      if (shard.leader === null) continue;
      if (known.led !== null) yield* replicaChanges(known.led, shard, plan);
      known.led = shard;
    }
    const present = new Set([
      ...shards.map(({ number }) => number),
      ...plan.shards.map(({ id }) => id),
    ]);
    for (const [id, known] of this.#known) {
      if (!known.isAbandoned && plan.recovery?.some(({ shard }) => shard === id)) {
        known.isAbandoned = true;
        yield { kind: "repair", level: "warn", text: `An operator abandoned shard ${id}` };
      }
      if (present.has(id) || id > plan.lastId) continue;
      this.#known.delete(id);
      const text = `Shard ${id} was merged into the remaining shards`;
      if (!known.isAbandoned) yield shardChange(text, "shards were merged");
    }
  }

  *#add(shard: ObservedShard, plan: ShardPlan): Generator<ObservedChange, KnownShard> {
    const { number } = shard;
    const source = plan.shards.find(({ id }) => id === number)?.splitFrom;
    let origin = STARTUP;
    if (number > this.#lastOldId) {
      origin = source === undefined ? CREATED : SPLIT;
      yield source === undefined
        ? shardChange(`Shard ${number} was created`, "shards were created")
        : shardChange(
            `Shard ${number} was split off from shard ${source}`,
            "shards were split off",
          );
    }
    const known = { origin, last: shard, led: null, isAbandoned: false };
    this.#known.set(number, known);
    return known;
  }
}

function shardChange(text: string, plural: string): ObservedChange {
  return { kind: "shard", level: "info", text, plural };
}

function* leaderChanges(
  { last, led, origin }: KnownShard,
  { number: shard, leader, term }: ObservedShard,
): Generator<ObservedChange> {
  const kind = "leader";
  if (leader === null) {
    const text = `Shard ${shard} has no leader`;
    if (last.leader !== null) yield { kind, level: "warn", text, plural: "losses of a leader" };
    return;
  }
  if (led?.term === term && last.leader === leader) return;
  const text = `Node ${leader} leads shard ${shard}`;
  const change = { kind, level: "info", text, plural: "leader changes" } as const;
  if (led === null) yield { ...change, ...origin, plural: "shards have a leader" };
  else if (led.term === term) {
    const reason = "This node had lost contact with the leader";
    yield { ...change, cause: "reconnected", reason, plural: "shards are reachable again" };
  } else {
    // A term that this node did not observe may have had another leader.
    const previous = term === led.term + 1 ? led.leader! : 0;
    yield { ...change, ...UNKNOWN, election: { shard, term, previous } };
  }
}

function slotCountOf({ slots }: ObservedShard): number {
  return slots.reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

function* slotChanges(before: ObservedShard, now: ObservedShard): Generator<ObservedChange> {
  const count = slotCountOf(now) - slotCountOf(before);
  if (count <= 0) return;
  const text = `Shard ${now.number} received ${count} hash ${count === 1 ? "slot" : "slots"}`;
  yield shardChange(text, "slot migrations");
}

function* replicaChanges(
  before: ObservedShard,
  { number, nodes }: ObservedShard,
  plan: ShardPlan,
): Generator<ObservedChange> {
  // The replicas of the system shard are the members, which have their own events.
  if (number === SYSTEM_SHARD) return;
  const change = (text: string, replaced: readonly number[]): ObservedChange => {
    const common = { kind: "replica", level: "info", text, plural: "replica changes" } as const;
    const lost = replaced.find((id) => plan.lost?.includes(id));
    if (lost !== undefined)
      return { ...common, kind: "repair", cause: "lost", reason: `Node ${lost} counts as lost` };
    const drained = replaced.find((id) => plan.drained?.includes(id));
    if (drained === undefined) return common;
    return { ...common, cause: "drain", reason: `Node ${drained} was being drained` };
  };
  for (const id of nodes.filter((each) => !before.nodes.includes(each))) {
    const wanted = plan.shards.find((shard) => shard.id === number)?.nodes;
    const replaced = before.nodes.filter((each) => wanted?.includes(each) === false);
    yield change(`A replica of shard ${number} was added on node ${id}`, replaced);
  }
  for (const id of before.nodes.filter((each) => !nodes.includes(each)))
    yield change(`The replica of shard ${number} on node ${id} was removed`, [id]);
}
