// Clients wait for keys, keep copies of values and listen to events at nodes that have no copy of
// the keys' shard: there the node asks the shard's leader to tell it what changes.
import type { CommandObserver } from "../../commands/command.ts";
import { FIRST_SHARD } from "../../keyspace/ownership.ts";
import type { ChangeListener } from "../../replica/notifications/key-changes.ts";
import type { KeyEvents } from "../../replica/notifications/key-events.ts";
import type { KeyNews, ShardWatch } from "../../transport/peer-message.ts";
import { KeyTeller } from "./key-teller.ts";
import { ShardEvents } from "./shard-events.ts";
import type { KvorumNode } from "../node.ts";

/** A leader that says nothing for so long is asked anew: it says that there is nothing, else. */
const SILENT_TICKS_MAX = 30;
const NO_BYTES = new Uint8Array(0);

/** What is heard of one shard. */
interface Hearing {
  readonly leader: number;
  readonly term: number;
  readonly stream: number;
  /** Of the next message. */
  number: number;
  /** What was asked for. */
  wish: string;
  hearsEvents: boolean;
  silentTicks: number;
  /** Something was lost. */
  isBroken: boolean;
}

export class KeyRelay {
  readonly teller: KeyTeller;
  /** Who keeps copies of values here; null: nobody. */
  #listener: ChangeListener | null = null;
  /** What clients here hear of keys; null: nothing. */
  #heard: KeyEvents | null = null;
  readonly #node: KvorumNode;
  readonly #events = new Map<number, ShardEvents>();
  readonly #hearings = new Map<number, Hearing>();
  #streams = 0;
  /** Of all that wishes depend on, when they were last told. */
  #askedFor = "";

  constructor(node: KvorumNode) {
    this.#node = node;
    this.teller = new KeyTeller(node, (shard) => this.#events.get(shard));
  }

  /**
   * @param listener Hears of changes in shards that have no copy here.
   * @param heard Takes events, which the commands that are applied here add to, too.
   */
  listen(listener: ChangeListener | null, heard: KeyEvents | null): void {
    this.#listener = listener;
    if (heard === this.#heard) return;
    this.#heard = heard;
    this.#events.clear();
  }

  /** Who sees the commands of a shard, given who else does. */
  observerBeside(shard: number, other: CommandObserver | null): CommandObserver | null {
    const events = this.#heard === null ? undefined : this.#eventsOf(shard, this.#heard);
    if (events === undefined) return this.teller.observerBeside(shard, other);
    events.other = other;
    events.begin(this.#node.shards.get(shard)!.replica.applier.appliedIndex);
    return this.teller.observerBeside(shard, events);
  }

  /** The first shard is everywhere. */
  #eventsOf(shard: number, heard: KeyEvents): ShardEvents | undefined {
    if (shard === FIRST_SHARD || !this.#node.shardSet.isDivided) return undefined;
    const known = this.#events.get(shard) ?? new ShardEvents(heard);
    this.#events.set(shard, known);
    return known;
  }

  // ---- where there is no copy

  onNews(from: number, { shard, stream, number, ...news }: KeyNews): void {
    const hearing = this.#hearings.get(shard);
    if (hearing === undefined || hearing.leader !== from || hearing.stream !== stream) return;
    if (hearing.number !== number) {
      this.#breakOff(hearing);
      return;
    }
    hearing.number++;
    hearing.silentTicks = 0;
    const { signals } = this.#node;
    for (const slot of news.slots) signals.signal(slot);
    if (news.isAll) this.#listener?.changedAll();
    for (const { key, session } of news.writes) {
      this.#listener?.changed(key ?? NO_BYTES, { session, sequence: null });
    }
    // The bytes are good only during the call.
    const events = news.events.map(({ name, database, key = NO_BYTES }) => {
      return { name, database, key: Uint8Array.from(key), isOurs: false };
    });
    this.#events.get(shard)?.hear(events, { index: news.index, count: news.count });
    this.#events.get(shard)?.takeOver(false);
    this.#node.onKeyNews();
  }

  /** What comes next says what is missing, or that all is in doubt. */
  #breakOff(hearing: Hearing): void {
    hearing.isBroken = true;
    this.#askedFor = "";
  }

  /** Shards of which clients here hear by their leaders, with who leads them. */
  #far(): Map<number, readonly [leader: number, term: number]> {
    const far = new Map<number, readonly [number, number]>();
    for (const [id, events] of this.#events) {
      const raft = this.#node.shards.get(id)?.replica.raft;
      if (events.isBehind && raft !== undefined) far.set(id, [raft.leader, raft.term]);
    }
    for (const { id, leader, news } of this.#node.farShards.byId.values()) {
      far.set(id, [leader, news?.term ?? 0]);
    }
    return far;
  }

  #ask(): void {
    const { signals, farShards } = this.#node;
    if (farShards.byId.size + this.#hearings.size + this.#events.size === 0) return;
    const far = this.#far();
    const who = `${[...far].join()} ${[...far.keys()].map((id) => this.#hearsEvents(id)).join()}`;
    const what = `${signals.changes} ${this.#listener !== null} ${this.#heard !== null}`;
    const askedFor = `${what} ${who}`;
    if (askedFor === this.#askedFor) return;
    const watched = signals.watchedSlots();
    let areAsked = true;
    for (const [id, [leader, term]] of far) {
      const slots = watched.filter((slot) => this.#node.router.map.ownerOf(slot) === id);
      areAsked = this.#askOne(id, leader, term, slots) && areAsked;
    }
    for (const [id, hearing] of this.#hearings) if (!far.has(id)) this.#end(id, hearing);
    if (areAsked) this.#askedFor = askedFor;
  }

  /** Clients listen, and what is applied here is not what they hear. */
  #hearsEvents(shard: number): boolean {
    return this.#heard !== null && this.#events.get(shard)?.isBehind !== false;
  }

  #askOne(shard: number, leader: number, term: number, slots: readonly number[]): boolean {
    if (leader === 0 || leader === this.#node.identity.nodeId) return true;
    const events = this.#heard === null ? undefined : this.#eventsOf(shard, this.#heard);
    const hearsEvents = this.#hearsEvents(shard);
    const isTracked = this.#listener !== null;
    const wish = `${isTracked} ${hearsEvents} ${slots.join(" ")}`;
    let hearing = this.#hearings.get(shard);
    if (!isTracked && !hearsEvents && slots.length === 0) {
      if (hearing !== undefined) this.#end(shard, hearing);
      return true;
    }
    const isOver = hearing?.leader !== leader || hearing.term !== term || hearing.isBroken;
    // What is on its way for an earlier wish would come twice.
    if (hearing === undefined || isOver || (hearsEvents && !hearing.hearsEvents)) {
      const stream = this.#node.countsFrom + ++this.#streams;
      const begun = { number: 0, wish: "", hearsEvents, silentTicks: 0, isBroken: false };
      hearing = { leader, term, stream, ...begun };
    } else if (hearing.wish === wish) return true;
    const { stream } = hearing;
    const place = events?.place ?? { index: 0, count: 0 };
    const message = { shard, slots, isTracked, stream, hearsEvents, ...place };
    if (!this.#node.send(leader, { kind: "shardWatch", ...message })) return false;
    this.#hearings.set(shard, { ...hearing, wish, hearsEvents });
    return true;
  }

  /** What is applied here is enough, or nobody wants to hear more. */
  #end(shard: number, { leader, stream }: Hearing): void {
    const nothing = { slots: [], isTracked: false, hearsEvents: false, index: 0, count: 0 };
    this.#node.send(leader, { kind: "shardWatch", shard, stream, ...nothing });
    this.#hearings.delete(shard);
  }

  // ---- what happens around it

  onPeerDown(id: number): void {
    for (const hearing of this.#hearings.values())
      if (hearing.leader === id) this.#breakOff(hearing);
  }

  /** A node without a copy wants to hear of a shard that is led here. */
  onWatch(from: number, wish: ShardWatch): void {
    this.teller.onWatch(from, wish);
  }

  /** At the end of each turn: tells and asks what is new. */
  flush(): void {
    this.teller.flush();
    for (const [id, events] of this.#events) events.trim(this.teller.leastTold(id));
    this.#ask();
  }

  /** With the node's tick. */
  tick(): void {
    this.teller.tick();
    const { shards, farShards } = this.#node;
    for (const [id, events] of this.#events) {
      const replica = shards.get(id)?.replica;
      if (replica !== undefined) events.takeOver(replica.isLeader);
      else if (!farShards.byId.has(id)) this.#events.delete(id);
    }
    for (const hearing of this.#hearings.values()) {
      if (++hearing.silentTicks > SILENT_TICKS_MAX) this.#breakOff(hearing);
    }
    this.flush();
  }
}
