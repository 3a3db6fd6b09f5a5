// Runs reads that would block the event loop for too long. A replica runs them in short steps over
// the state as of their start (a pinned view), and does other work between the steps.
import { limits } from "../../base/limits/limits.ts";
import { viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import type { CommandContext, DataCommand, LongRead, ReadTime } from "../../commands/command.ts";
import { isLongRead } from "../../commands/long-elements.ts";
import {
  decodeOperation,
  encodeOperation,
  OperationBuffer,
  operationCommandId,
  operationDatabase,
} from "../../commands/internal/operation.ts";
import type { CommandTable } from "../../commands/table.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";
import type { Clock, Scheduler } from "../../platform/clock.ts";
import {
  CORRUPT_VALUE_ERROR,
  isValueCorruption,
  unlessCorrupt,
} from "../../storage/disk/value-log.ts";
import { Args } from "../../resp/args.ts";
import { longReplyErrorOf, RespWriter } from "../../resp/writer.ts";
import type { ReplyTarget } from "../reply-target.ts";
import { type Failure, notExecuted } from "../outcome.ts";

/**
 * A forwarded read of one large value starts at once, ignoring `limits.longReadsMax`. With this
 * many reads in progress, it runs as an ordinary read instead.
 */
const IMMEDIATE_START_MAX = 16;
/**
 * The initial size of the reply buffer. It is small because each replica has one, and few need it.
 */
const REPLY_BYTES_INITIAL = 16 * 1024;

/** The parts of a replica that long reads use. */
export interface LongReadsHost {
  readonly isLeader: boolean;
  leaseReadTime(): ReadTime | null;
  readsDueKey(command: DataCommand, database: number, args: Args): boolean;
  readContext(time: ReadTime, database: number): CommandContext;
  readonly keyspace: Keyspace;
  /**
   * The epoch increases when slots leave the shard. A read routed at an older one is routed again.
   */
  readonly epoch: number;
  blocksLongRead(command: DataCommand, args: Args): boolean;
  /** Submits a read as an ordinary operation instead, which is forwarded or rerouted as needed. */
  submitEncoded(
    epoch: number,
    isWrite: boolean,
    bytes: Uint8Array,
    view: DataView,
    target: ReplyTarget,
    sequence: number,
  ): void;
  /** Reports that replies were written. */
  onAnswered(): void;
}

/** The clock that times the steps, and the scheduler that runs them. */
export interface TimeSource {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** A long read and the recipient of its reply. */
export interface LongReadRequest {
  readonly command: DataCommand;
  readonly database: number;
  readonly args: Args;
  readonly target: ReplyTarget;
  readonly sequence: number;
}

/** The local data from which a stale read is served. */
export interface StaleSource {
  /** Returns null if the data is too old, or lacks keys of the read. */
  contextFor(read: LongReadRequest): CommandContext | null;
  /** False once the data has been replaced or removed, so that its files may be deleted. */
  isIntact(): boolean;
  submitToLeader(read: LongReadRequest): void;
}

/** A read that has not started. */
interface WaitingRead extends LongReadRequest {
  /** This is null for a read that needs the leader lease. */
  readonly stale: StaleSource | null;
  /** The shard's epoch when the read was routed to it. */
  readonly epoch: number;
}

interface RunningRead extends WaitingRead {
  readonly read: LongRead;
  readonly chunks: Buffer[];
  /** The size of its reply so far. */
  replyBytes: number;
  /** The total run time of its steps. */
  tookMs: number;
}

/**
 * The long reads of one replica.
 *
 * A read is linearized when it starts, which requires the leader lease. It then continues on the
 * pinned state, whatever happens to the replica. A queued read must not be followed by operations
 * of its session. A forwarded read of one value may be, so it starts at once.
 */
export class LongReads {
  readonly #host: LongReadsHost;
  readonly #time: TimeSource;
  readonly #commands: CommandTable<DataCommand>;
  readonly #waiting: WaitingRead[] = [];
  readonly #running: RunningRead[] = [];
  /** The number of started reads that are waiting for the disk. */
  #preparing = 0;
  readonly #args = new Args();
  readonly #writer = new RespWriter(REPLY_BYTES_INITIAL, 0);
  #isScheduled = false;
  /** The size of the reads' arguments, and of their replies so far. */
  pendingBytes = 0;

  constructor(host: LongReadsHost, time: TimeSource, commands: CommandTable<DataCommand>) {
    this.#host = host;
    this.#time = time;
    this.#commands = commands;
  }

  /** Whether a command is a long read. A non-leader treats the key count as infinite. */
  isLong({ long }: DataCommand, database: number, args: Args): boolean {
    if (long === undefined) return false;
    const { isLeader, keyspace } = this.#host;
    const keys = isLeader ? keyspace.size(database) : Infinity;
    return isLongRead(long, keyspace, database, args, keys);
  }

  /**
   * Queues a long read, and copies its arguments. Returns false if this node may not run it now.
   * Later operations of the same session could overtake the read until it has started.
   */
  trySubmit(
    command: DataCommand,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): boolean {
    const host = this.#host;
    if (host.leaseReadTime() === null || host.blocksLongRead(command, args)) return false;
    this.#enqueue({ command, database, args, target, sequence }, null);
    return true;
  }

  /** Queues a stale read, which needs no lease, and copies its arguments. */
  submitStale(read: LongReadRequest, source: StaleSource): void {
    this.#enqueue(read, source);
  }

  #enqueue(read: LongReadRequest, stale: StaleSource | null): void {
    const args = read.args.copy();
    this.#waiting.push({ ...read, args, stale, epoch: this.#host.epoch });
    this.pendingBytes += args.bytes.length;
    this.#schedule();
  }

  /**
   * Accepts a forwarded operation if it is a long read that may run now. Otherwise returns false.
   */
  trySubmitEncoded(bytes: Uint8Array, target: ReplyTarget, sequence: number): boolean {
    const view = viewOf(bytes);
    const command = this.#commands.byId(operationCommandId(view, 0));
    if (command?.long === undefined) return false;
    const args = this.#args;
    decodeOperation(bytes, view, 0, args);
    const database = operationDatabase(bytes, 0);
    if (!this.isLong(command, database, args)) return false;
    const isSingleValue = command.long.isValueLong !== undefined;
    if (isSingleValue && this.#inProgress >= IMMEDIATE_START_MAX) return false;
    const isAccepted = this.trySubmit(command, database, args, target, sequence);
    // Start now, because the sender may have assumed a small value and already sent later
    // operations.
    if (isAccepted && isSingleValue) this.#begin(this.#waiting.pop()!);
    return isAccepted;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#time.scheduler.soon(() => {
      this.#isScheduled = false;
      this.#runNext();
    });
  }

  /** Starts queued reads up to the concurrency limit, and runs one step of the next read. */
  #runNext(): void {
    while (this.#inProgress < limits.longReadsMax && this.#waiting.length > 0) {
      this.#begin(this.#waiting.shift()!);
    }
    const running = this.#running.shift();
    if (running === undefined) return;
    if (running.target.isGone?.(running.sequence) === true) this.#end(running);
    else if (!this.#resubmitIfLost(running)) {
      const arrival = running.read.prepare?.() ?? null;
      if (arrival === null) this.#advance(running);
      else void this.#advanceAfter(arrival, running);
    }
    if (this.#running.length + this.#waiting.length > 0) this.#schedule();
  }

  get #inProgress(): number {
    return this.#running.length + this.#preparing;
  }

  async #advanceAfter(arrival: Promise<void>, running: RunningRead): Promise<void> {
    this.#preparing++;
    await arrival;
    this.#preparing--;
    if (!this.#resubmitIfLost(running)) this.#advance(running);
    this.#schedule();
  }

  /** Sends a stale read to the leader if its data is gone. Returns whether it did. */
  #resubmitIfLost(running: RunningRead): boolean {
    if (running.stale === null || running.stale.isIntact()) return false;
    this.#end(running);
    running.stale.submitToLeader(running);
    return true;
  }

  #contextFor(waiting: WaitingRead): CommandContext | null {
    const { command, database, args, epoch, stale } = waiting;
    if (stale !== null) return stale.contextFor(waiting);
    const host = this.#host;
    const isHere = epoch === host.epoch && !host.blocksLongRead(command, args);
    const time = isHere ? host.leaseReadTime() : null;
    if (time === null || host.readsDueKey(command, database, args)) return null;
    return host.readContext(time, database);
  }

  /**
   * Starts a queued read. If it cannot run here or is no longer long, submits it as an ordinary
   * read.
   */
  #begin(waiting: WaitingRead): void {
    const { command, database, args, target, sequence, epoch } = waiting;
    const host = this.#host;
    const isGone = target.isGone?.(sequence) === true;
    const context = isGone ? null : this.#contextFor(waiting);
    if (context === null || !this.isLong(command, database, args)) {
      this.pendingBytes -= args.bytes.length;
      if (isGone) return;
      if (waiting.stale !== null) return waiting.stale.submitToLeader(waiting);
      const bytes = encoded(command, database, args);
      host.submitEncoded(epoch, false, bytes, viewOf(bytes), target, sequence);
      return;
    }
    invariant(
      command.long !== undefined,
      "only commands that can run in steps are accepted as long reads",
    );
    const read = unlessCorrupt(() => command.long!.begin(context, args));
    if (read !== null) {
      this.#running.push({ ...waiting, read, chunks: [], replyBytes: 0, tookMs: 0 });
      return;
    }
    this.pendingBytes -= args.bytes.length;
    target.failReply(sequence, { ...notExecuted(CORRUPT_VALUE_ERROR), isCorrupt: true });
    host.onAnswered();
  }

  #advance(running: RunningRead): void {
    try {
      const hasMore = this.#step(running);
      const { overflowed, replyBytesMax } = this.#writer;
      if (overflowed || (hasMore && running.replyBytes > replyBytesMax))
        this.#fail(running, notExecuted(longReplyErrorOf(replyBytesMax, true)));
      else if (hasMore) this.#running.push(running);
      else this.#finish(running);
    } catch (error) {
      if (!isValueCorruption(error)) throw error;
      this.#fail(running, { ...notExecuted(CORRUPT_VALUE_ERROR), isCorrupt: true });
    } finally {
      this.#writer.drop(this.#writer.length);
      this.#writer.recipient = null;
    }
  }

  #fail(running: RunningRead, failure: Failure): void {
    this.#end(running);
    running.target.failReply(running.sequence, failure);
    this.#host.onAnswered();
  }

  #step(running: RunningRead): boolean {
    const { read, target, chunks } = running;
    const writer = this.#writer;
    writer.reset(target.protocol);
    writer.recipient = target;
    const { clock } = this.#time;
    const startMs = clock.monotonicMs();
    const hasMore = read.step(writer);
    running.tookMs += clock.monotonicMs() - startMs;
    if (writer.overflowed || writer.length === 0) return hasMore;
    this.pendingBytes += writer.length;
    running.replyBytes += writer.length;
    chunks.push(writer.take());
    return hasMore;
  }

  #finish(running: RunningRead): void {
    const { command, args, read, target, sequence, chunks, tookMs } = running;
    const writer = this.#writer;
    writer.reset(target.protocol);
    read.head(writer);
    this.#end(running);
    const all = [writer.take(), ...chunks];
    if (target.longReply === undefined) target.rawReply(sequence, Buffer.concat(all));
    else target.longReply(sequence, all);
    target.onTimed?.(command, tookMs * 1000, args, 0);
    this.#host.onAnswered();
  }

  #end({ read, args, replyBytes }: RunningRead): void {
    read.release();
    this.pendingBytes -= args.bytes.length + replyBytes;
  }
}

function encoded({ id }: DataCommand, database: number, args: Args): Uint8Array {
  const buffer = new OperationBuffer(args.span + 64);
  encodeOperation(buffer, id, database, 0, args);
  return buffer.share();
}
