// What the leader of a shard tells nodes that have no vote in it: who leads, where its slots are,
// who has copies. They cannot see that for themselves.
import { invariant } from "../../base/invariant.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { isEmptyShard } from "../../commands/log/loan-book.ts";
import { DATABASE_COUNT } from "../../keyspace/keyspace.ts";
import { FIRST_SHARD, Ownership, type SlotOwnership } from "../../keyspace/ownership.ts";
import { membersOf } from "../../raft/conf-change.ts";
import type { ShardNews } from "../../transport/peer-message.ts";
import type { Shard } from "../shard.ts";
import type { KvorumNode } from "../node.ts";

/** The first version of the peer protocol that has this message. */
const PROTOCOL_VERSION_MIN = 6;
/** So often it is told again: a message may be lost. */
const AGAIN_MS = 1_000;

/** News as it is kept. */
export interface HeardNews {
  readonly leader: number;
  readonly term: number;
  readonly index: number;
  readonly ownership: SlotOwnership;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  readonly takers: readonly number[];
  readonly isEmpty: boolean;
  readonly keys: number;
  readonly bytes: number;
  /** Three numbers each: which, keys, those of them that expire. */
  readonly databases: readonly number[];
  readonly largeSlots: readonly number[];
  readonly addressedPermille: number;
  /** Monotonic. */
  readonly atMs: number;
}

/** Tells of the shards that this node leads. */
export class ShardNewsTeller {
  readonly #node: KvorumNode;
  /** By shard: what was told last, and when. */
  readonly #told = new Map<number, { readonly state: string; readonly atMs: number }>();
  /** By shard: who has had a vote since its members were last known to be settled. */
  readonly #voted = new Map<number, Set<number>>();

  constructor(node: KvorumNode) {
    this.#node = node;
  }

  /** With the node's tick: tells what has changed, and all of it now and then. */
  tick(): void {
    const { shards } = this.#node;
    if (shards.size === 1) return;
    for (const shard of shards.values()) this.look(shard);
  }

  /** Something has changed, perhaps. */
  look(shard: Shard): void {
    if (shard.id === FIRST_SHARD) return;
    const needed = this.#stillNeeded(shard);
    if (!shard.replica.serving) return;
    const { system, environment } = this.#node;
    const { raft, applier } = shard.replica;
    const { voters } = raft.conf;
    const others = [...membersOf(system.replica.raft.conf)].filter(
      (id) => !voters.includes(id) && !needed.includes(id),
    );
    if (others.length === 0) return;
    const { ownership } = applier.keyspace;
    const { term, conf } = raft;
    const { changes, epoch } = ownership;
    const state = [term, changes, epoch, others, voters, ...membersOf(conf)].join(" ");
    const nowMs = environment.clock.monotonicMs();
    const told = this.#told.get(shard.id);
    if (told?.state === state && nowMs - told.atMs < AGAIN_MS) return;
    this.#told.set(shard.id, { state, atMs: nowMs });
    this.#tell(shard, others);
  }

  /**
   * Voters that have left, and must not hear so yet: they would drop their copies. Should this
   * leader fail before the others know of the change, these need their votes for the next one.
   */
  #stillNeeded({ id, replica: { raft } }: Shard): readonly number[] {
    const { conf } = raft;
    const voted = this.#voted.get(id) ?? new Set();
    this.#voted.set(id, voted);
    if (raft.confSettled()) voted.clear();
    for (const voter of conf.voters) voted.add(voter);
    if (voted.size === conf.voters.length) return [];
    const members = membersOf(conf);
    return [...voted].filter((voter) => !members.has(voter));
  }

  /** A node is there again: what it was told may be lost. */
  onPeerUp(): void {
    this.#told.clear();
  }

  #tell(shard: Shard, others: readonly number[]): void {
    const reached = others.filter((id) => this.#node.versionOf(id) >= PROTOCOL_VERSION_MIN);
    if (reached.length === 0) return;
    invariant(shard.replica.serving, "only the leader of a shard tells of it");
    const news = newsOf(shard, this.#node.sharding.giverOf(shard).stuck);
    for (const id of reached) this.#node.send(id, news);
  }
}

/** What the leader of a shard tells of it. */
export function newsOf(
  { id, replica, memory }: Shard,
  largeSlots: readonly number[] = [],
): ShardNews {
  const { raft, applier } = replica;
  const { keyspace } = applier;
  const { ownership } = keyspace;
  let keys = 0;
  const databases: number[] = [];
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const size = keyspace.size(database);
    keys += size;
    if (size > 0) databases.push(database, size, keyspace.sizeWithExpiry(database));
  }
  return {
    kind: "shardNews",
    shard: id,
    term: raft.term,
    index: applier.appliedIndex,
    epoch: ownership.epoch,
    slots: ownership
      .runs()
      .flatMap(({ first, count, shard, moves }) => [first, count, shard, moves]),
    voters: [...new Set([...raft.conf.voters, ...raft.conf.votersOutgoing])],
    learners: [...membersOf(raft.conf)].filter((node) => !raft.conf.voters.includes(node)),
    takers: [...ownership.locks].map(({ to }) => to),
    isEmpty: isEmptyShard(keyspace),
    keys,
    bytes: Math.round(memory.storedBytes),
    databases,
    largeSlots,
    addressedPermille: memory.addressedPermille,
  };
}

/** News as it is kept; null when its slots are none. */
export function heardNews(leader: number, news: ShardNews, atMs: number): HeardNews | null {
  const { shard, slots, epoch } = news;
  const ownership = new Ownership(shard);
  const runs = [];
  let end = 0;
  for (let at = 0; at + 3 < slots.length; at += 4) {
    const [first, count, owner, moves] = slots.slice(at, at + 4) as [
      number,
      number,
      number,
      number,
    ];
    if (first < end || first + count > SLOT_COUNT) return null;
    end = first + count;
    runs.push({ first, count, shard: owner, moves, move: 0, to: 0 });
  }
  ownership.restore(runs);
  ownership.epoch = epoch;
  return { ...news, leader, ownership, atMs };
}
