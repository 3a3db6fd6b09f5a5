// Relays key changes to nodes that have no replica of the keys' shard, for blocked clients,
// client-side caching and keyspace notifications. `KeyRelay` subscribes at the shard's leader,
// where `KeyPublisher` sends the updates (`KeyUpdate` in the peer schema).
import type { CommandObserver } from "../../commands/command.ts";
import { maySplitOff } from "../../commands/internal/split-shard.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import type { ChangeListener } from "../../replica/notifications/key-change-observer.ts";
import { bitOf } from "../../replica/notifications/event-classes.ts";
import type { KeyEvents } from "../../replica/notifications/key-events.ts";
import { splitMarker } from "../../replica/notifications/migration-order.ts";
import type { KeyUpdate } from "../../transport/peer-message.ts";
import { KeyPublisher } from "./key-publisher.ts";
import { ShardEvents } from "./shard-events.ts";
import type { KeySignals } from "../../storage/key-signals.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { LocalShards } from "../local-shards.ts";
import type { RemoteShards } from "../routing/remote-shards.ts";
import type { SlotMap } from "../routing/slot-map.ts";

/**
 * A subscription is renewed after this many ticks without a message. An idle leader sends empty
 * ones.
 */
const SILENT_TICKS_MAX = 30;
const NO_BYTES = new Uint8Array(0);

/**
 * This node's subscription to one shard. `stream` is its ID. `needsEvents` is true if it includes
 * keyspace events.
 */
interface ShardSubscription {
  readonly leader: number;
  readonly term: number;
  readonly stream: number;
  /** The sequence number of the next expected message. */
  number: number;
  /** A fingerprint of the last request, to detect whether it has changed. */
  fingerprint: string;
  needsEvents: boolean;
  silentTicks: number;
  /** Whether a message may have been lost, so that the subscription must be renewed. */
  isBroken: boolean;
}

interface KeyRelayDeps {
  readonly identity: Identity;
  readonly counterBase: number;
  readonly signals: KeySignals;
  readonly transport: PeerTransport;
  readonly shards: LocalShards;
  readonly remoteShards: RemoteShards;
  readonly slotMap: SlotMap;
  /** Called when the observers of the replicas must be wrapped again. */
  readonly onWatchersChanged: () => void;
}

export class KeyRelay {
  readonly publisher: KeyPublisher;
  readonly #deps: KeyRelayDeps;
  /** The listener for client-side caching, or null if no local client uses it. */
  #listener: ChangeListener | null = null;
  /** The sink for keyspace notifications, or null if no local client subscribes to them. */
  #eventSink: KeyEvents | null = null;
  readonly #events = new Map<number, ShardEvents>();
  readonly #subscriptions = new Map<number, ShardSubscription>();
  /** The shards that existed when notifications were enabled, or that have been followed since. */
  #knownShards = new Set<number>();
  #streams = 0;
  /** A fingerprint of everything that the subscriptions depend on, as of their last update. */
  #fingerprint = "";

  constructor(deps: KeyRelayDeps) {
    this.#deps = deps;
    const { signals, transport, shards, onWatchersChanged } = deps;
    this.publisher = new KeyPublisher({ signals, transport, shards, onWatchersChanged }, (shard) =>
      this.#events.get(shard),
    );
  }

  /** Whether keyspace notifications are enabled. */
  get hasEvents(): boolean {
    return this.#eventSink !== null;
  }

  /** Whether `keymiss` notifications are enabled. */
  get hasMissEvents(): boolean {
    return ((this.#eventSink?.classes ?? 0) & bitOf("m")) !== 0;
  }

  /**
   * Sets the local consumers of key changes.
   *
   * @param listener Receives the changes of shards that have no local replica.
   * @param eventSink Receives keyspace events, both relayed ones and those of locally applied
   * commands.
   */
  listen(listener: ChangeListener | null, eventSink: KeyEvents | null): void {
    this.#listener = listener;
    if (eventSink === this.#eventSink) return;
    this.#eventSink = eventSink;
    this.#events.clear();
    const existing = [...this.#deps.shards.planned.values()].filter((it) => it.isPending !== true);
    this.#knownShards = new Set(existing.map(({ id }) => id));
  }

  /**
   * Returns the observer for a shard's commands: `other`, wrapped in the observers that the relay
   * needs.
   */
  wrapObserver(shard: number, other: CommandObserver | null): CommandObserver | null {
    const events = this.#eventSink === null ? undefined : this.#eventsOf(shard, this.#eventSink);
    if (events === undefined) return this.publisher.wrapObserver(shard, other);
    events.other = other;
    events.begin(this.#deps.shards.get(shard)!.replica.appliedIndex);
    return this.publisher.wrapObserver(shard, events);
  }

  /** The system shard needs no relay, because every node has a replica of it. */
  #eventsOf(shard: number, eventSink: KeyEvents): ShardEvents | undefined {
    const { shards } = this.#deps;
    if (shard === SYSTEM_SHARD || !shards.isSharded) return undefined;
    const known = this.#events.getOrInsertComputed(shard, () => new ShardEvents(shard, eventSink));
    if (this.#knownShards.has(shard)) return known;
    this.#knownShards.add(shard);
    const source = (shards.planned.get(shard) ?? shards.get(shard)?.origin)?.splitFrom;
    if (source === undefined) return known;
    eventSink.order.awaitSplit(shard, source);
    // The shard has served writes before this node has found its leader.
    if (!shards.has(shard)) known.relayFromStart();
    return known;
  }

  /** Ends the waits for markers that a local replica has skipped, or whose shard is gone. */
  #markSkippedSplits({ order }: KeyEvents): void {
    const { shards } = this.#deps;
    for (const [target, source] of order.awaitedSplits) {
      const keyspace = shards.get(source)?.replica.keyspace;
      const hasPassed =
        keyspace === undefined
          ? !shards.planned.has(source)
          : this.#events.get(source)?.needsRelay !== true && !maySplitOff(keyspace, target);
      if (hasPassed) order.add(splitMarker(target), source);
    }
  }

  // ---- Subscribing to shard leaders

  onUpdate(from: number, { shard, stream, number, ...update }: KeyUpdate): void {
    const { signals, shards } = this.#deps;
    const subscription = this.#subscriptions.get(shard);
    if (
      subscription === undefined ||
      subscription.leader !== from ||
      subscription.stream !== stream
    )
      return;
    if (subscription.number !== number) {
      this.#invalidate(subscription);
      return;
    }
    subscription.number++;
    subscription.silentTicks = 0;
    for (const slot of update.slots) signals.signal(slot);
    if (update.isAll) this.#listener?.changedAll();
    for (const { key, session } of update.writes) {
      this.#listener?.changed(key ?? NO_BYTES, { session, sequence: null });
    }
    // Copy the bytes, because they are valid only during this call.
    const events = update.events.map(({ name, database, key = NO_BYTES, fields }) => {
      const copies = fields.map((field) => Uint8Array.from(field));
      return { name, database, key: Uint8Array.from(key), fields: copies, isLocal: false };
    });
    this.#events.get(shard)?.onRelayed(events, { index: update.index, count: update.count });
    this.#events.get(shard)?.takeOver(false);
    shards.system.replica.onAnswered();
  }

  /**
   * Forces a new subscription. The leader then sends the missed events, and reports that all keys
   * may have changed.
   */
  #invalidate(subscription: ShardSubscription): void {
    subscription.isBroken = true;
    this.#fingerprint = "";
  }

  /**
   * Returns the shards whose updates must come from their leaders, with each leader and its term.
   */
  #remoteShards(): Map<number, readonly [leader: number, term: number]> {
    const remote = new Map<number, readonly [number, number]>();
    for (const [id, events] of this.#events) {
      const replica = this.#deps.shards.get(id)?.replica;
      if (events.needsRelay && replica !== undefined)
        remote.set(id, [replica.leader, replica.term]);
    }
    for (const { id, leader, status } of this.#deps.remoteShards.byId.values()) {
      remote.set(id, [leader, status?.term ?? 0]);
    }
    return remote;
  }

  #updateSubscriptions(): void {
    const { signals, remoteShards, shards, slotMap } = this.#deps;
    const isWanted = signals.watchCount > 0 || this.#listener !== null || this.#eventSink !== null;
    if (!isWanted && this.#subscriptions.size === 0) {
      this.#fingerprint = "";
      return;
    }
    // This runs in every event loop iteration. There may be many remote shards, so the fingerprint
    // uses their change counter instead of listing their leaders.
    let leaders = `${remoteShards.changes}`;
    for (const { id, replica } of shards.values()) {
      const isBehind = this.#events.get(id)?.needsRelay;
      leaders +=
        isBehind === true ? ` ${id}:${replica.leader}:${replica.term}` : ` ${id}:${isBehind}`;
    }
    const what = `${signals.changes} ${this.#listener !== null} ${this.#eventSink !== null}`;
    const fingerprint = `${what} ${leaders}`;
    if (fingerprint === this.#fingerprint) return;
    const remote = this.#remoteShards();
    const watched = signals.watchedSlots();
    let areAllSent = true;
    for (const [id, [leader, term]] of remote) {
      const slots = watched.filter((slot) => slotMap.ownerOf(slot) === id);
      areAllSent = this.#subscribe(id, leader, term, slots) && areAllSent;
    }
    for (const [id, subscription] of this.#subscriptions)
      if (!remote.has(id)) this.#unsubscribe(id, subscription);
    if (areAllSent) this.#fingerprint = fingerprint;
  }

  /** Whether local clients want keyspace events that no local replica can provide. */
  #needsEvents(shard: number): boolean {
    return this.#eventSink !== null && this.#events.get(shard)?.needsRelay !== false;
  }

  #subscribe(shard: number, leader: number, term: number, slots: readonly number[]): boolean {
    if (leader === 0 || leader === this.#deps.identity.nodeId) return true;
    const events = this.#eventSink === null ? undefined : this.#eventsOf(shard, this.#eventSink);
    const needsEvents = this.#needsEvents(shard);
    const isTracked = this.#listener !== null;
    const request = `${isTracked} ${needsEvents} ${slots.join(" ")}`;
    let subscription = this.#subscriptions.get(shard);
    if (!isTracked && !needsEvents && slots.length === 0) {
      if (subscription !== undefined) this.#unsubscribe(shard, subscription);
      return true;
    }
    const isOver =
      subscription?.leader !== leader || subscription.term !== term || subscription.isBroken;
    // Start a new stream when events are added to a subscription, because events that are in flight
    // for an earlier request would be duplicated.
    if (subscription === undefined || isOver || (needsEvents && !subscription.needsEvents)) {
      const stream = this.#deps.counterBase + ++this.#streams;
      const begun = { number: 0, fingerprint: "", needsEvents, silentTicks: 0, isBroken: false };
      subscription = { leader, term, stream, ...begun };
    } else if (subscription.fingerprint === request) return true;
    const { stream } = subscription;
    const place = events?.position ?? { index: 0, count: 0 };
    const message = { shard, slots, isTracked, stream, needsEvents, ...place };
    if (!this.#deps.transport.send(leader, { kind: "shardWatch", ...message })) return false;
    this.#subscriptions.set(shard, { ...subscription, fingerprint: request, needsEvents });
    return true;
  }

  /**
   * Unsubscribes, because the local replica is sufficient or no client needs the updates any more.
   */
  #unsubscribe(shard: number, { leader, stream }: ShardSubscription): void {
    const nothing = { slots: [], isTracked: false, needsEvents: false, index: 0, count: 0 };
    this.#deps.transport.send(leader, { kind: "shardWatch", shard, stream, ...nothing });
    this.#subscriptions.delete(shard);
  }

  // ---- Events of the node

  onPeerDown(id: number): void {
    for (const subscription of this.#subscriptions.values())
      if (subscription.leader === id) this.#invalidate(subscription);
  }

  /**
   * Sends pending updates and subscription changes. Called at the end of each event loop iteration.
   */
  flush(): void {
    this.publisher.flush();
    if (this.#deps.remoteShards.byId.size + this.#subscriptions.size + this.#events.size === 0)
      return;
    for (const [id, events] of this.#events) events.trim(this.publisher.slowestPosition(id));
    this.#updateSubscriptions();
  }

  /** Called on every tick of the node. */
  tick(): void {
    const { shards, remoteShards } = this.#deps;
    this.publisher.tick();
    for (const [id, events] of this.#events) {
      const replica = shards.get(id)?.replica;
      if (replica !== undefined) events.takeOver(replica.isLeader);
      else if (!remoteShards.byId.has(id)) this.#events.delete(id);
    }
    if (this.#eventSink !== null) this.#markSkippedSplits(this.#eventSink);
    for (const subscription of this.#subscriptions.values()) {
      if (++subscription.silentTicks > SILENT_TICKS_MAX) this.#invalidate(subscription);
    }
    this.flush();
  }
}
