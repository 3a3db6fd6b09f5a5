// The shards that this node reaches only through their leaders, and all that is on its way to
// leaders of any shard: it stays when a copy is made here, or dropped.
import { FIRST_SHARD } from "../../keyspace/ownership.ts";
import { Forwarder } from "../../replica/forwarding/forwarder.ts";
import { type ForwardAnswer, RequestNumbers } from "../../replica/forwarding/leaders.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ShardNews } from "../../transport/peer-message.ts";
import type { Shard } from "../shard.ts";
import { FarShard } from "./far-shard.ts";
import { type HeardNews, heardNews } from "./shard-news.ts";
import type { KvorumNode } from "../node.ts";

/** Who leads a shard tells others of it more often. */
const NEWS_MS_MAX = 5_000;

export class FarShards {
  readonly byId: Map<number, FarShard> = new Map();
  readonly #node: KvorumNode;
  readonly #forwarders = new Map<number, Forwarder>();
  readonly numbers: RequestNumbers;

  constructor(node: KvorumNode) {
    this.#node = node;
    this.numbers = new RequestNumbers(node.countsFrom);
  }

  /** Of all shards to which this node has sent anything. */
  get forwarders(): ReadonlyMap<number, Forwarder> {
    return this.#forwarders;
  }

  /** What is on its way to the leader of a shard. */
  forwarderOf(id: number): Forwarder {
    const known = this.#forwarders.get(id);
    if (known !== undefined) return known;
    const { environment, peers } = this.#node;
    const made = new Forwarder(
      {
        forward: (to, term, operation) => peers.sendForward(id, to, term, operation),
        leave: (to, requests) => peers.tellLeft(id, to, requests),
        tellsUndeclaredInText: (node) => !peers.takesParts(node),
        refusesInText: (node) => !peers.knowsOutcomes(node),
      },
      () => environment.clock.monotonicMs(),
      this.numbers,
      (batch) => {
        this.byId.get(id)?.onMoved(batch.epoch);
        this.#node.router.takeBack(batch);
      },
    );
    this.#forwarders.set(id, made);
    return made;
  }

  // ---- what others tell

  /** The leader of a shard tells of it. */
  onNews(from: number, message: ShardNews): void {
    const { environment, shards, shardSet } = this.#node;
    const { shard: id, term, index } = message;
    // The first shard is everywhere; others may have left the cluster meanwhile.
    if (id === FIRST_SHARD || shardSet.plan.shards.every((shard) => shard.id !== id)) return;
    const known = this.byId.get(id)?.news;
    if (known && (known.term > term || (known.term === term && known.index > index))) return;
    const news = heardNews(from, message, environment.clock.monotonicMs());
    if (news === null) return;
    const shard = shards.get(id);
    if (shard !== undefined && !this.byId.has(id)) {
      const isNeeded = needsLeader(shard.replica, news, news.atMs);
      if (!isNeeded || !mayGo(shard.replica)) return;
    }
    const changes = known?.ownership;
    const far = this.#farOf(id);
    far.hear(news);
    if (shard !== undefined) this.#empty(shard.replica, far);
    if (changes === undefined || !isSame(changes, news.ownership)) this.#node.onNews();
  }

  /** A request of this node was answered; returns the shard, 0 for none. */
  onAnswer(from: number, request: number, answer: ForwardAnswer): number {
    for (const [id, forwarder] of this.#forwarders) {
      if (forwarder.onAnswer(from, request, answer)) return id;
    }
    return 0;
  }

  /** The leader of a shard has operations of these sessions: they take long. */
  onHeld(shard: number, from: number, sessions: readonly number[]): void {
    this.#forwarders.get(shard)?.onHeld(from, sessions);
  }

  /** Requests to this node, or its answers, may be lost with a connection. */
  askAgain(id: number): void {
    for (const forwarder of this.#forwarders.values()) forwarder.askAgain(id);
  }

  onWritable(id: number): void {
    for (const far of this.byId.values()) this.forwarderOf(far.id).onRoom(id);
  }

  // ---- what happens here

  /** The plan has changed: what it does not name has left the cluster. */
  follow(): void {
    const { shards, shardSet } = this.#node;
    const planned = new Set(shardSet.plan.shards.map(({ id }) => id));
    for (const id of planned) if (!shards.has(id)) this.#farOf(id);
    for (const id of this.byId.keys()) if (!planned.has(id)) this.forget(id);
    this.#node.onNews();
  }

  /** A shard has left the cluster: what waits for it goes where its slots are. */
  forget(id: number): void {
    const forwarder = this.forwarderOf(id);
    this.byId.get(id)?.flush();
    this.byId.delete(id);
    this.#forwarders.delete(id);
    for (const batch of forwarder.comeBack()) this.#node.router.takeBack(batch);
  }

  /** Whether the leader of a shard has said that this node has no part in it any more. */
  isOut(shard: Shard): boolean {
    const { raft } = shard.replica;
    const news = this.byId.get(shard.id)?.news;
    if (!news || isIn(raft.id, news) || !mayGo(shard.replica)) return false;
    // Not by old news: this node may have been taken in again since.
    const lastTerm = raft.termAt(raft.lastIndex);
    return news.term > lastTerm || (news.term === lastTerm && news.index >= raft.lastIndex);
  }

  /** A copy is dropped: what waits there goes to the leader. */
  take({ id, replica }: Shard): void {
    const far = this.#farOf(id);
    this.#empty(replica, far);
  }

  /** A copy that leads, or knows who does, needs no stand-in. */
  settle(): void {
    if (this.byId.size === 0) return;
    const nowMs = this.#node.environment.clock.monotonicMs();
    for (const [id, far] of this.byId) {
      const replica = this.#node.shards.get(id)?.replica;
      if (replica === undefined || needsLeader(replica, far.news, nowMs)) continue;
      far.flush();
      this.byId.delete(id);
      if (replica.serving)
        for (const batch of this.forwarderOf(id).comeBack()) this.#node.router.takeBack(batch);
      this.#node.onNews();
    }
  }

  /** Sends what has come since the last time. */
  flush(): void {
    for (const far of this.byId.values()) far.flush();
  }

  /** With the node's tick. Returns whether replies were written. */
  tick(): boolean {
    if (this.byId.size === 0) return false;
    this.settle();
    const nowMs = this.#node.environment.clock.monotonicMs();
    const { isAlone } = this.#node.system.replica.raft;
    let answered = false;
    for (const far of this.byId.values()) answered = far.tick(nowMs, isAlone) || answered;
    return answered;
  }

  /** Bytes that are on their way, to shards that have no copy here. */
  get pendingBytes(): number {
    let bytes = 0;
    for (const far of this.byId.values()) {
      if (this.#node.shards.has(far.id)) continue;
      bytes += far.openBytes + this.forwarderOf(far.id).pendingBytes;
    }
    return bytes;
  }

  #farOf(id: number): FarShard {
    let far = this.byId.get(id);
    if (far === undefined) {
      const wantFlush = (): void => this.#node.wantTurn(this.#node.system.replica);
      far = new FarShard(id, this.forwarderOf(id), wantFlush);
      this.byId.set(id, far);
    }
    return far;
  }

  /** What waits at a copy goes to the leader, in its order. */
  #empty({ operations, options }: Replica, { leader, term }: FarShard): void {
    const forwarder = this.forwarderOf(options.shard);
    const reads = operations.takeReads();
    if (reads !== null) forwarder.forward(reads, leader, term);
    while (operations.open.count > 0) forwarder.forward(operations.takeOpen(), leader, term);
  }
}

/** Whether a copy cannot tell where operations go, or what the shard has. */
function needsLeader(
  { isLeader, raft, applier }: Replica,
  news: HeardNews | null,
  nowMs: number,
): boolean {
  if (isLeader) return false;
  if (raft.leader === 0) return true;
  if (news === null) return false;
  if (applier.keyspace.ownership.epoch < news.ownership.epoch) return true;
  // This news may be older than this node's membership. Leaders send members no newer news, so it
  // expires by time.
  const isOld = raft.term > news.term || applier.appliedIndex > news.index;
  return !isIn(raft.id, news) && !(isOld && nowMs - news.atMs > NEWS_MS_MAX);
}

function isIn(node: number, { voters, learners }: HeardNews): boolean {
  return voters.includes(node) || learners.includes(node);
}

/** Nothing that this copy has proposed may still happen by its hand. */
function mayGo({ isLeader, operations }: Replica): boolean {
  return !isLeader && operations.proposed.first === null;
}

function isSame(left: SlotsKnown, right: SlotsKnown): boolean {
  return left.epoch === right.epoch && left.changes === right.changes;
}

interface SlotsKnown {
  readonly epoch: number;
  readonly changes: number;
}
