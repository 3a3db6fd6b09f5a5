// At the leader of a shard: tells nodes without a copy which keys change there, and what events
// that makes, each as it has asked for it.
import type { CommandObserver, Writer } from "../../commands/command.ts";
import { type ChangeListener, KeyChanges } from "../../replica/notifications/key-changes.ts";
import type { ShardWatch } from "../../transport/peer-message.ts";
import type { EventPlace, ShardEvents } from "./shard-events.ts";
import type { KvorumNode } from "../node.ts";

/** More keys than so many at once, or bytes of them, are told as "perhaps all". */
const WRITES_MAX = 4_096;
const WRITE_BYTES_MAX = 1024 * 1024;
/** Bytes of events in one message. */
const EVENT_BYTES_MAX = 256 * 1024;
/** A node that is told nothing for so long hears that there was nothing. */
const QUIET_TICKS_MAX = 10;
/** Who cannot be told anything for so long asks anew. */
const GONE_TICKS = 50;

/** What one node wants to hear of one shard, and has not been told yet. */
interface Watcher {
  readonly stream: number;
  /** Of the next message. */
  number: number;
  slots: ReadonlySet<number>;
  isTracked: boolean;
  hearsEvents: boolean;
  readonly signalled: Set<number>;
  writes: { readonly key: Uint8Array; readonly session: number }[];
  writeBytes: number;
  isAll: boolean;
  place: EventPlace;
  quietTicks: number;
}

/** Those who want to hear of one shard that is led here. */
class Watched implements ChangeListener {
  readonly changes: KeyChanges = new KeyChanges(this);
  /** By node. */
  readonly watchers = new Map<number, Watcher>();

  changed(key: Uint8Array, { session }: Writer): void {
    for (const watcher of this.watchers.values()) {
      if (!watcher.isTracked || watcher.isAll) continue;
      watcher.writes.push({ key: Uint8Array.from(key), session });
      watcher.writeBytes += key.length;
      if (watcher.writes.length > WRITES_MAX || watcher.writeBytes > WRITE_BYTES_MAX) {
        doubtAll(watcher);
      }
    }
  }

  changedAll(): void {
    for (const watcher of this.watchers.values()) if (watcher.isTracked) doubtAll(watcher);
  }
}

export class KeyTeller {
  readonly #node: KvorumNode;
  readonly #eventsOf: (shard: number) => ShardEvents | undefined;
  readonly #watched = new Map<number, Watched>();

  constructor(node: KvorumNode, eventsOf: (shard: number) => ShardEvents | undefined) {
    this.#node = node;
    this.#eventsOf = eventsOf;
  }

  /** Who sees the commands of a shard, given who else does. */
  observerBeside(shard: number, other: CommandObserver | null): CommandObserver | null {
    const watched = this.#watched.get(shard);
    if (watched === undefined) return other;
    watched.changes.other = other;
    return watched.changes;
  }

  onWatch(from: number, wish: ShardWatch): void {
    const { shard, slots, isTracked, hearsEvents, stream } = wish;
    const isLed = this.#node.shards.get(shard)?.replica.isLeader === true;
    const watched = this.#watched.get(shard) ?? new Watched();
    const known = watched.watchers.get(from);
    const watcher = known?.stream === stream ? known : this.#begin(wish);
    this.#forget(watched, from);
    if (isLed && (slots.length > 0 || isTracked || hearsEvents)) {
      // What changed before it was asked for is not known.
      for (const slot of slots) if (!watcher.slots.has(slot)) watcher.signalled.add(slot);
      if (isTracked && !watcher.isTracked) doubtAll(watcher);
      if (hearsEvents && !watcher.hearsEvents) watcher.place = this.#placeOf(wish);
      watcher.slots = new Set(slots);
      watcher.isTracked = isTracked;
      watcher.hearsEvents = hearsEvents;
      watched.watchers.set(from, watcher);
      for (const slot of slots) this.#node.signals.watch(slot);
    }
    this.#keep(shard, watched);
  }

  #begin(wish: ShardWatch): Watcher {
    return {
      stream: wish.stream,
      number: 0,
      slots: new Set(),
      isTracked: false,
      hearsEvents: false,
      signalled: new Set(),
      writes: [],
      writeBytes: 0,
      isAll: false,
      place: this.#placeOf(wish),
      quietTicks: QUIET_TICKS_MAX,
    };
  }

  #placeOf({ shard, index, count }: ShardWatch): EventPlace {
    const place = { index, count };
    return index === 0 ? (this.#eventsOf(shard)?.from(place, 0).place ?? place) : place;
  }

  #forget(watched: Watched, node: number): void {
    for (const slot of watched.watchers.get(node)?.slots ?? []) this.#node.signals.unwatch(slot);
    watched.watchers.delete(node);
  }

  #keep(shard: number, watched: Watched): void {
    const isNeeded = watched.watchers.size > 0;
    if (isNeeded === this.#watched.has(shard)) return;
    if (isNeeded) this.#watched.set(shard, watched);
    else this.#watched.delete(shard);
    this.#node.signals.relay = this.#watched.size === 0 ? null : (slot) => this.#signal(slot);
    this.#node.router.observeAll();
  }

  /** Something happened in a slot. */
  #signal(slot: number): void {
    for (const { watchers } of this.#watched.values()) {
      for (const { slots, signalled } of watchers.values())
        if (slots.has(slot)) signalled.add(slot);
    }
  }

  /** At the end of each turn: tells what is new. */
  flush(): void {
    for (const [shard, { watchers }] of this.#watched) {
      const events = this.#eventsOf(shard);
      for (const [node, watcher] of watchers) {
        while (this.#tell(shard, node, watcher, events));
      }
    }
  }

  /** Returns whether there is more to tell. */
  #tell(shard: number, node: number, watcher: Watcher, kept: ShardEvents | undefined): boolean {
    const { stream, number, signalled, writes, isAll, hearsEvents, quietTicks } = watcher;
    const news = hearsEvents ? kept?.from(watcher.place, EVENT_BYTES_MAX) : undefined;
    const { events = [], place = watcher.place } = news ?? {};
    const isNothing = signalled.size + writes.length + events.length === 0 && !isAll;
    if (isNothing && quietTicks < QUIET_TICKS_MAX) return false;
    const told = events.map(({ name, database, key }) => ({ name, database, key }));
    const slots = [...signalled];
    const message = { shard, slots, isAll, writes, stream, number, events: told, ...place };
    if (!this.#node.send(node, { kind: "keyNews", ...message })) return false;
    signalled.clear();
    watcher.number++;
    watcher.writes = [];
    watcher.writeBytes = 0;
    watcher.isAll = false;
    watcher.place = place;
    watcher.quietTicks = 0;
    return events.length > 0;
  }

  /** With the node's tick: who does not lead any more tells nothing. */
  tick(): void {
    for (const [shard, watched] of this.#watched) {
      const isLed = this.#node.shards.get(shard)?.replica.isLeader === true;
      for (const [node, watcher] of watched.watchers) {
        if (!isLed || watcher.quietTicks++ > GONE_TICKS) this.#forget(watched, node);
      }
      this.#keep(shard, watched);
    }
  }

  /** What the node that has heard least of a shard knows; null: nobody listens. */
  leastTold(shard: number): EventPlace | null {
    let least: EventPlace | null = null;
    for (const { place, hearsEvents } of this.#watched.get(shard)?.watchers.values() ?? []) {
      if (hearsEvents && (least === null || place.index < least.index)) least = place;
    }
    return least;
  }
}

function doubtAll(watcher: Watcher): void {
  watcher.isAll = true;
  watcher.writes = [];
  watcher.writeBytes = 0;
}
