// Produces Redis-compatible keyspace notifications while commands are applied. The server delivers
// them to subscribers. They never affect the data.
import type { CommandContext, CommandObserver, DataCommand } from "../../commands/command.ts";
import { eventRanks } from "../../commands/internal/event-ranks.ts";
import { readTxnHeader, type TxnId } from "../../commands/internal/txn-format.ts";
import { lockOfPart, rankedPartsOf, runPartCommand } from "../../commands/internal/txn-part.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { Scheduler } from "../../platform/clock.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { bitOf, type EventClass, FIELD_CHANNELS } from "./event-classes.ts";
import { eventRules } from "./event-rules.ts";
import { markersOf, MigrationOrder } from "./migration-order.ts";
import { NO_FIELDS, ObservedFields } from "./observed-fields.ts";
import type { ObservedKey } from "./observed-key.ts";
import { PART_END, rankMarker, TxnOrder } from "./txn-order.ts";

const REPLACEMENT_CLASSES: number = bitOf("o") | bitOf("c");

/** One keyspace notification. */
export interface KeyEvent {
  readonly name: string;
  readonly database: number;
  readonly key: Uint8Array;
  /** The affected fields of a hash, if notifications with fields are enabled. */
  readonly fields: readonly Uint8Array[];
  /** The event comes from a read, which runs on only this node, so no other node produces it. */
  readonly isLocal: boolean;
}

/** Stores events by their Raft log entry, so that they can be relayed to other nodes. */
export interface EventStore {
  /**
   * Stores an event. Returns false if it must not be delivered here, because this node's clients
   * have already received it or will receive it in another way.
   */
  keep(event: KeyEvent): boolean;
}

/** Observes commands, and buffers their events until the server takes them. */
export class KeyEvents implements CommandObserver {
  /** The bit mask of the enabled event classes. */
  classes = 0;
  /** The event store of the shard whose command is running, or null if it has none. */
  store: EventStore | null = null;
  readonly #onFirst: () => void;
  readonly order: MigrationOrder;
  readonly txnOrder: TxnOrder;
  /** The running part, if it has ranks, with the rank of its last marker. */
  #part: { readonly txn: TxnId; readonly partCount: number; rank: number | null } | null = null;
  /** The shard whose command is running. */
  #shard = 0;
  #events: KeyEvent[] = [];
  /** The fields of the running command. Null if notifications with fields are disabled. */
  #fields: ObservedFields | null = null;

  /**
   * @param onFirst Called when the buffer becomes non-empty. It must not take the events
   *   synchronously.
   */
  constructor(scheduler: Scheduler, onFirst: () => void) {
    this.txnOrder = new TxnOrder(scheduler, (event) => this.#buffer(event));
    this.order = new MigrationOrder(scheduler, (event, shard) => this.txnOrder.add(event, shard));
    this.#onFirst = onFirst;
  }

  /** Removes and returns all buffered events, in order. */
  take(): readonly KeyEvent[] {
    const events = this.#events;
    if (events.length > 0) this.#events = [];
    return events;
  }

  /** Buffers all events that wait for those of another shard. */
  releaseHeld(): void {
    this.order.releaseAll();
    this.txnOrder.releaseAll();
  }

  run(command: DataCommand, context: CommandContext, args: Args, reply: ReplyWriter): void {
    const rule = eventRules.get(command.id);
    // The scratch keyspace has no state, and belongs to the shard of the enclosing commit.
    if (context.state) this.#shard = context.keyspace.ownership.shard;
    const isDuePart = command === runPartCommand && lockOfPart(context.keyspace, args) !== null;
    const partCount = isDuePart ? rankedPartsOf(args) : 0;
    if (partCount > 0) {
      this.runPart(readTxnHeader(args, 8), partCount, () => command.apply(context, args, reply));
      return;
    }
    if (rule === undefined || context.database >= DATABASE_COUNT) {
      command.apply(context, args, reply);
      for (const marker of markersOf(command, context, args)) this.#addApplied(marker);
      return;
    }
    const { keyspace } = context;
    const keys = rule.keys(context, args);
    const { writes } = keyspace;
    const wantsFields = (this.classes & FIELD_CHANNELS) !== 0 && (this.classes & bitOf("h")) !== 0;
    this.#fields = wantsFields ? new ObservedFields(keys, rule.fields) : null;
    if (this.#fields === null) command.apply(context, args, reply);
    else this.#fields.run(command, context, args, reply);
    rule.emit(this, keys, keyspace.writes !== writes, args);
    this.#fields = null;
  }

  /** Marks the events of `apply` as one part of a transaction. */
  runPart(txn: TxnId, partCount: number, apply: () => void): void {
    this.#part = { txn, partCount, rank: null };
    try {
      apply();
    } finally {
      this.#markRank(PART_END);
      this.#part = null;
    }
  }

  #markRank(rank: number): void {
    const part = this.#part!;
    if (rank !== part.rank) this.#addApplied(rankMarker(part.txn, part.partCount, rank));
    part.rank = rank;
  }

  onMiss(context: CommandContext, view: DataView, offset: number, length: number): void {
    if (context.database >= DATABASE_COUNT) return;
    const key = new Uint8Array(view.buffer, view.byteOffset + offset, length);
    this.#add("m", "keymiss", context.database, key, NO_FIELDS, context.index === 0);
    eventRanks.advance();
  }

  /** Installing a snapshot produces no events, because the commands that led to it are unknown. */
  onReplaced(): void {}

  /**
   * Emits the event of a write, preceded by `new` if it created the key, and followed by `del` if
   * it removed the last element.
   */
  emitWrite(key: ObservedKey, eventClass: EventClass, name: string): void {
    const { isLive } = key;
    this.emitIfSwept(key);
    if (isLive) this.emitIfNew(key);
    this.emit(key, eventClass, name);
    if (!isLive) this.emitRemoval(key);
  }

  /**
   * Emits an event if expired elements were removed, by active expiration or by a write that hit
   * them.
   */
  emitIfSwept(key: ObservedKey): void {
    if (key.takeSwept() || this.#fields?.hasSwept(key) === true) this.emitElementsExpired(key);
  }

  /** Emits the event for the expired fields or members of a key. */
  emitElementsExpired(key: ObservedKey): void {
    const { letter, database, name } = key;
    for (const fields of this.#fields?.takeExpired(key) ?? [NO_FIELDS]) {
      this.#add(letter, `${letter}expired`, database, name, fields, false);
    }
  }

  /**
   * Emits `overwritten` if the key was live and got a whole new value, and `type_changed` if its
   * type changed too.
   */
  emitOverwrite(key: ObservedKey, was: ObservedKey["was"] = key.was): void {
    if ((this.classes & REPLACEMENT_CLASSES) === 0) return;
    const { type } = key;
    key.type = key.typeNow;
    if (was !== "live") return;
    this.emit(key, "o", "overwritten");
    if (key.type !== type) this.emit(key, "c", "type_changed");
  }

  /**
   * Emits `new` if the key was not live, preceded by the expiration of its old value. It does so
   * once.
   */
  emitIfNew(key: ObservedKey): void {
    if (key.was === "live") return;
    this.#emitIfExpired(key);
    this.emit(key, "n", "new");
    key.was = "live";
  }

  /** Emits the removal of a key that was live, or the expiration of one that had expired. */
  emitRemoval(key: ObservedKey, eventClass: EventClass = "g", name = "del"): void {
    if (key.was === "live") this.emit(key, eventClass, name);
    else if (key.isGone) this.#emitIfExpired(key);
    key.was = "missing";
  }

  /** Emits exactly the given event, if its class is enabled. */
  emit({ args, index, database }: ObservedKey, eventClass: EventClass, name: string): void {
    const fields = eventClass === "h" ? this.#fields?.touched : null;
    this.#add(eventClass, name, database, args.bytesAt(index), fields ?? NO_FIELDS, false);
  }

  #emitIfExpired(key: ObservedKey): void {
    if (key.was === "expired") this.emit(key, "x", "expired");
    if (key.was !== "fieldsExpired") return;
    this.emitElementsExpired(key);
    this.emit(key, "g", "del");
  }

  #add(
    eventClass: EventClass,
    name: string,
    database: number,
    key: Uint8Array,
    fields: readonly Uint8Array[],
    isLocal: boolean,
  ): void {
    if ((this.classes & bitOf(eventClass)) === 0) return;
    const event = { name, database, key: Uint8Array.from(key), fields, isLocal };
    if (this.#part !== null) this.#markRank(eventRanks.current);
    if (isLocal) this.txnOrder.addLocal(event);
    else this.#addApplied(event);
  }

  #addApplied(event: KeyEvent): void {
    if (this.store?.keep(event) !== false) this.add(event, this.#shard);
  }

  /** Buffers an event, from this node or another, for this node's subscribers. */
  add(event: KeyEvent, shard: number): void {
    this.order.add(event, shard);
  }

  #buffer(event: KeyEvent): void {
    this.#events.push(event);
    if (this.#events.length === 1) this.#onFirst();
  }
}
