// The interface between client sessions and the replicated database. The router of the cluster
// layer implements it.
import type {
  CommandContext,
  CommandObserver,
  DataCommand,
  KeyRequirements,
  ReadTime,
} from "../../commands/command.ts";
import type { SearchGateway } from "../../cluster/search/search-gateway.ts";
import type { KeyPrefetch } from "../../storage/key-prefetch.ts";
import type { KeySignals } from "../../storage/key-signals.ts";
import type { Batch } from "../../replica/operations/batch.ts";
import type { BatchObserver } from "../../replica/operations/stage-histograms.ts";
import {
  type ChangeListener,
  KeyChangeObserver,
} from "../../replica/notifications/key-change-observer.ts";
import type { KeyEvents } from "../../replica/notifications/key-events.ts";
import type { Failure } from "../../replica/outcome.ts";
import type { ReadConsistency } from "../../replica/reads/read-consistency.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RespWriter } from "../../resp/writer.ts";

/**
 * Runs the data commands of sessions. An *input batch* is the input of one session that is
 * processed without yielding. An operation is *open* from its submission until its reply.
 */
export interface Backend {
  /**
   * Returns the time for linearizable reads that run locally, or null unless this node is the
   * leader and holds a leader lease. Call it once per input batch, after the input has arrived. The
   * result is valid for that batch.
   */
  leaseReadTime(): ReadTime | null;
  /** Returns the time for stale reads, which need no lease. It is valid for one input batch. */
  localReadTime(): ReadTime;
  /** Whether the keys are spread over several shards, each with its own leader. */
  readonly isSharded: boolean;
  /**
   * Accepts hints about the keys of upcoming reads. Use it only while reads may run locally. Null
   * if the keys may be in any shard.
   */
  readonly prefetch: KeyPrefetch | null;
  /**
   * Returns the context for a read that runs immediately, or null if this read must be submitted.
   *
   * @param time The time of the input batch. In a sharded cluster, the lease and the time of the
   *   read's own shard are used instead.
   */
  readContext(
    time: ReadTime,
    database: number,
    command: DataCommand,
    args: Args,
  ): CommandContext | null;
  /** Whether some keys or values of this node are cold, which means that they are only on disk. */
  readonly hasColdValues: boolean;
  /**
   * Loads the data that a command needs into memory. Call it only while reads may run locally.
   *
   * @returns Null if the data is already in memory. Otherwise, a promise that resolves when the
   *   data has been loaded or has turned out to be unreadable.
   * @throws DbError `VALUE_CORRUPT` if a value is known to be corrupt.
   */
  fetch(need: KeyRequirements, database: number, args: Args): Promise<unknown> | null;
  /** Whether the value cache is full, so that a caller must wait for space before it fetches. */
  readonly isCacheFull: boolean;
  /**
   * Returns null if the cache has space for what {@link fetch} would load. Otherwise, returns a
   * promise that resolves when it has.
   */
  waitForCacheSpace(need: KeyRequirements, database: number, args: Args): Promise<void> | null;
  /** Whether reads leave the access statistics of keys unchanged (`CLIENT NO-TOUCH`). */
  readonly isNoTouch: boolean;
  setNoTouch(isNoTouch: boolean): void;
  /**
   * Sets the observers of key changes. Pass null for each one that is not needed.
   *
   * @param observer Observes the effects of commands on keys as they are applied on this node.
   * @param listener Is notified of changed keys in shards that have no replica on this node.
   * @param events Receives the keyspace notifications of those shards.
   */
  observe(
    observer: CommandObserver | null,
    listener: ChangeListener | null,
    events: KeyEvents | null,
  ): void;
  /** Whether this node has a replica of the slot's shard. The replica may lag behind the leader. */
  hasReplica(slot: number): boolean;
  /**
   * Returns the context for a stale read, or null if this read must be submitted, because no local
   * replica has all its keys in a state that is at most `ageMsMax` old.
   */
  staleContext(
    ageMsMax: number,
    database: number,
    command: DataCommand,
    args: Args,
  ): CommandContext | null;
  /** Sets whether every operation is timed, or only those that may be slow. */
  timeAll(isAll: boolean): void;
  /**
   * Returns a context on the locally applied data, which may lag behind the leader. Use it for
   * results that are verified later.
   *
   * @param slot The slot of the key to read. The context contains only the keys of its shard.
   */
  localContext(database: number, slot?: number): CommandContext;
  /** Signals changes in the slots that blocked clients are waiting on. */
  readonly signals: KeySignals;
  /** Queries the search indexes of all shards. */
  readonly search: Pick<SearchGateway, "open" | "queryShards" | "shardCount" | "progress">;
  /**
   * Submits an operation that cannot be answered immediately: a write, a read that follows writes
   * of its own session, or a read without a lease. The arguments are copied. `target` receives
   * exactly one reply for `sequence`.
   *
   * @param isWrite Whether the operation goes through the Raft log. This is also true of reads that
   *   report elapsed time, and of `quorum` reads. No path may serve such a read from a lease alone.
   */
  submit(
    command: DataCommand,
    isWrite: boolean,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void;
  /**
   * Returns the Raft log batch (the next entry) that contains the write that was just submitted, so
   * that the caller can append the same client's next writes directly. Returns null if they must go
   * through `submit`.
   */
  batchOf(target: ReplyTarget, sequence: number): Batch | null;
  /**
   * Attaches an observer to the operation that was just submitted, to measure the time that it
   * spends in each stage on its way through the Raft log.
   *
   * @returns The ID of the operation's shard, or 0 if the operation is still queued or involves
   *   several shards.
   */
  observeNewest(observer: BatchObserver, target: ReplyTarget, sequence: number): number;
  /** Returns the IDs of the shards that own the command's keys, as far as they are known. */
  shardsOf(command: DataCommand, args: Args): readonly number[];
  /** Whether the command is a long-running read, which must go to `submitLong`. */
  isLong(command: DataCommand, database: number, args: Args): boolean;
  /**
   * Like `submit`, for a long-running read, which may yield to other clients while it runs. The
   * session must have no open operation, and must submit none until the reply arrives.
   */
  submitLong(
    command: DataCommand,
    mode: ReadConsistency,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void;
  /**
   * The log index of the last locally applied change to the system data (users and shared
   * settings). It is -1 until this node has caught up with its log after a restart.
   */
  readonly systemIndex: number;
  /**
   * Records a sampled access to a slot. Rebalancing uses these samples to decide how to shard.
   *
   * @param isMultiSlot Whether the same command or transaction also uses other slots, or the
   *   previous command of the same pipeline does.
   * @param weight The number of commands that this sample represents.
   */
  recordSlotAccess(slot: number, isMultiSlot: boolean, weight: number): void;
  /**
   * Warns the other nodes that this node is about to block its event loop, for example on a command
   * with very many arguments, so that they do not start an election.
   */
  announceLongWork(): void;
  /** Whether the commands of a connection are ordered only within each shard, not across shards. */
  isOrderRelaxed: boolean;
  /** The total size of the open operations, in bytes. */
  readonly pendingBytes: number;
  /** The current limit for `pendingBytes`. Sessions pause while it is exceeded. */
  readonly pendingBytesMax: number;
  /**
   * The number of open operations at which a session's input is paused. The input resumes at half
   * that number. The limit is low while much data is being forwarded to another node.
   */
  readonly openMax: number;
  /**
   * Returns the error with which writes must be rejected (`OOM ...`, `MISCONF ...`), or null.
   * Without `memoryNeeded`, the result may be cached for an input batch.
   *
   * @param growsMemory Whether the write can use more memory, as with the `denyoom` flag.
   * @param memoryNeeded Returns the memory that a command needs, if the size of its arguments does
   *   not reflect it. It is called only if there is a memory limit.
   * @param isFlush Whether the write is FLUSHALL or FLUSHDB.
   */
  writeRejection(
    growsMemory: boolean,
    memoryNeeded?: () => number,
    isFlush?: boolean,
  ): string | null;
}

/**
 * Lets client-side caching and keyspace notifications share the backend's single command observer.
 */
export class KeyObservers {
  readonly #backend: Backend;
  #listener: ChangeListener | null = null;
  #events: KeyEvents | null = null;

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /** Sets the listener for changed keys, or removes it if null. */
  setListener(listener: ChangeListener | null): void {
    this.#listener = listener;
    this.#install();
  }

  /** Sets the receiver of keyspace notifications, or removes it if null. */
  setEvents(events: KeyEvents | null): void {
    this.#events = events;
    this.#install();
  }

  #install(): void {
    const changes = this.#listener === null ? null : new KeyChangeObserver(this.#listener);
    if (changes !== null) changes.next = this.#events;
    this.#backend.observe(changes ?? this.#events, this.#listener, this.#events);
  }
}

const SHORT_REPLY_BYTES = 256;
/** Holds at most one writer. Many targets receive only one reply, and allocating is slow. */
const spareWriters: RespWriter[] = [];

/**
 * The reply target of operations that the server submits on its own behalf. Subclasses receive each
 * reply as RESP bytes.
 */
export abstract class RawReplyTarget implements ReplyTarget {
  readonly protocol: number;
  readonly sessionId: number;
  abstract readonly acknowledged: number;
  #writer: RespWriter | null = null;

  /** @param sessionId The identity by which retried writes are deduplicated. */
  constructor(protocol: number, sessionId: number) {
    this.protocol = protocol;
    this.sessionId = sessionId;
  }

  openReply(_sequence: number): ReplyWriter {
    this.#writer ??= spareWriters.pop() ?? RespWriter.for(this, SHORT_REPLY_BYTES);
    this.#writer.recipient = this;
    this.#writer.reset(this.protocol);
    return this.#writer;
  }

  /** The limit of the client for which the operation runs, if there is one. */
  get replyBytesMax(): number | undefined {
    return undefined;
  }

  closeReply(sequence: number, isRead = false): void {
    const writer = this.#writer!;
    if (writer.overflowed) writer.rejectOverflow(0, isRead);
    const bytes = writer.take();
    if (writer.bytes.length === SHORT_REPLY_BYTES) {
      spareWriters[0] = writer;
      writer.recipient = this.#writer = null;
    }
    this.rawReply(sequence, bytes);
  }

  abstract rawReply(sequence: number, bytes: Uint8Array): void;
  abstract failReply(sequence: number, failure: Failure): void;
}
