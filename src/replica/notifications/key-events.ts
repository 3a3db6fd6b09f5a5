// Collects the keyspace notifications of commands while they are applied. The server delivers them
// to subscribers. They never affect the data.
import type { CommandContext, CommandObserver, DataCommand } from "../../commands/command.ts";
import { eventRanks } from "../../commands/internal/event-ranks.ts";
import { readTxnHeader, type TxnId } from "../../commands/internal/txn-format.ts";
import { lockOfPart, rankedPartsOf, runPartCommand } from "../../commands/internal/txn-part.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { Scheduler } from "../../platform/clock.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { bitOf, type EventClass } from "./event-classes.ts";
import { NO_FIELDS } from "./expired-fields.ts";
import { markersOf, MigrationOrder } from "./migration-order.ts";
import { PART_END, rankMarker, TxnOrder } from "./txn-order.ts";
import { WriteEvents } from "./write-events.ts";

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
    // The scratch keyspace has no state, and belongs to the shard of the enclosing commit.
    if (context.state) this.#shard = context.keyspace.ownership.shard;
    const isDuePart = command === runPartCommand && lockOfPart(context.keyspace, args) !== null;
    const partCount = isDuePart ? rankedPartsOf(args) : 0;
    if (partCount > 0) {
      this.runPart(readTxnHeader(args, 8), partCount, () => command.apply(context, args, reply));
    } else if (typeof command.events === "object" && context.database < DATABASE_COUNT) {
      new WriteEvents(this, command, context, args).run(reply);
    } else {
      command.apply(context, args, reply);
      for (const marker of markersOf(command, context, args)) this.#addApplied(marker);
    }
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
    this.emit("m", "keymiss", context.database, key, NO_FIELDS, context.index === 0);
    eventRanks.advance();
  }

  /** Installing a snapshot produces no events, because the commands that led to it are unknown. */
  onReplaced(): void {}

  /** Emits an event, if its class is enabled. */
  emit(
    eventClass: EventClass,
    name: string,
    database: number,
    key: Uint8Array,
    fields: readonly Uint8Array[],
    isLocal = false,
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
