// The forwarder's bookkeeping: unanswered operations in per-session queues, and the sessions for
// which a shard stores replies in its session table.
import { strict } from "../../base/invariant.ts";
import { viewOf } from "../../base/bytes.ts";
import { NO_SLOT } from "../../base/slot.ts";
import { firstSlotOfEncoded } from "../../commands/internal/operation-keys.ts";
import { markOrderedRetry, operationCommandId } from "../../commands/internal/operation.ts";
import { isScripted } from "../../commands/internal/script.ts";
import { Batch, LOCAL, LOGGED } from "../operations/batch.ts";
import type { ReplyTarget } from "../reply-target.ts";
import { isClientSession } from "./writer-identities.ts";
import type { Failure } from "../outcome.ts";
import { failureFor } from "../read-failure.ts";

/**
 * Operations of at least this size may use the transport's bulk connection. To preserve the order,
 * no other operation of an ordered session is in flight at the same time.
 */
const LARGE_BYTES_MIN = 60 * 1024;
const NO_BYTES = new Uint8Array(0);

/** A forwarded operation as it is sent to the leader. */
export interface ForwardedOperation {
  /** The request ID, which is unique on the sending node. The response includes it. */
  readonly request: number;
  readonly session: number;
  readonly sequence: number;
  /** The client has received the reply to every operation below this sequence number. */
  readonly acknowledged: number;
  readonly protocol: number;
  readonly isWrite: boolean;
  /**
   * The shard's epoch, which increases when slots leave it, when the operation was routed to it.
   */
  readonly epoch: number;
  /**
   * The leader may accept the operation although slots have left the shard since it was routed, by
   * renewing its epoch (see stale-routes.ts). The sender preserves the order even if only some
   * operations with an old epoch run.
   */
  readonly mayBeRenewed: boolean;
  /** The sender can handle a script that turns out to use undeclared keys in other shards. */
  readonly handlesUndeclared: boolean;
  /**
   * The encoded operation. Unless it is idempotent, a write includes its session ID and sequence
   * number, so that the shard can detect a retry.
   */
  readonly bytes: Uint8Array;
}

/** A part of a long reply. */
export interface ReplyPart {
  /** The offset of this part in the reply. An offset of 0 starts or restarts the reply. */
  readonly at: number;
  /** The length of the whole reply. */
  readonly length: number;
  readonly data: Uint8Array;
}

/** A forwarded operation that has not been answered. */
export class OutstandingOperation implements ForwardedOperation {
  request: number;
  readonly sequence: number;
  readonly acknowledged: number;
  readonly protocol: number;
  /** Whether it is sent as a write, which a logged read is too. */
  isWrite: boolean;
  /** For a logged read, its bytes without the session ID and sequence number. Otherwise null. */
  unloggedBytes: Uint8Array | null = null;
  /** The leader rejected this read when it was sent as a write, and it has not been resent yet. */
  wasRejected = false;
  /** The session has found in a local replica that this is not a long read. */
  isKnownShort = false;
  wasSent = false;
  /** It was sent again while the outcome of an earlier attempt was unknown. */
  wasResent = false;
  readonly epoch: number;
  target: ReplyTarget;
  readonly sinceMs: number;
  /**
   * When the operation first arrived at this node. It precedes `sinceMs` if it was forwarded
   * before.
   */
  arrivedMs: number;
  readonly queue: OutstandingQueue;
  bytes: Uint8Array = NO_BYTES;
  isLarge = false;
  /** The number of attempts that may have run, or still may. */
  attempts = 0;
  /** It needs to be sent or resent, in its session's order and not before `notBeforeMs`. */
  needsSending = true;
  notBeforeMs = 0;
  /** The parts of a long reply that have been received. */
  #parts: Buffer[] | null = null;
  gatheredBytes: number = 0;
  /** The complete reply to a read, while it waits for the reply to the read before it. */
  heldReply: readonly Buffer[] | null = null;
  /** The previous and next operations in its session's queue. */
  before: OutstandingOperation | null = null;
  after: OutstandingOperation | null = null;
  /** The same in its table, and the next operation in its bucket there. */
  older: OutstandingOperation | null = null;
  newer: OutstandingOperation | null = null;
  nextInBucket: OutstandingOperation | null = null;

  constructor(
    request: number,
    target: ReplyTarget,
    sequence: number,
    isWrite: boolean,
    epoch: number,
    queue: OutstandingQueue,
    sinceMs: number,
  ) {
    this.request = request;
    this.sequence = sequence;
    this.acknowledged = target.acknowledged;
    this.protocol = target.protocol;
    this.isWrite = isWrite;
    this.epoch = epoch;
    this.target = target;
    this.sinceMs = this.arrivedMs = sinceMs;
    this.queue = queue;
  }

  get session(): number {
    return this.queue.session;
  }

  /**
   * Whether the session's oldest operation is a script that has been sent, and so may take very
   * long.
   */
  get isBehindScript(): boolean {
    const { needsSending, bytes } = this.queue.oldest!;
    return !needsSending && isScripted(operationCommandId(viewOf(bytes), 0));
  }

  /** Records an attempt that the transport has accepted. */
  noteSent(): void {
    const { queue } = this;
    strict.invariant?.(
      !this.isWrite || queue.readsInFlight === 0,
      "no write is sent while a read of its session could run again",
    );
    this.wasResent ||= this.wasSent && this.attempts > 0;
    this.attempts++;
    this.needsSending = false;
    this.wasSent = true;
    queue.unsent--;
    if (this.blocksWrites) queue.readsInFlight++;
    if (this.isWrite) queue.lastSentWrite = Math.max(queue.lastSentWrite, this.sequence);
  }

  /**
   * Called before another attempt. A leader may have rejected an unanswered attempt and then run a
   * later write of the client, in which case the shard must refuse this one. A script or a write
   * without keys is always marked, because only this shard may have its reply.
   */
  keepOrderOnRetry(): void {
    if (!this.wasSent || this.attempts === 0) return;
    if (!this.isWrite || !this.queue.isClient) return;
    const isLast = this.queue.lastSentWrite <= this.sequence;
    const view = viewOf(this.bytes);
    const replyMigrates =
      !isScripted(operationCommandId(view, 0)) && firstSlotOfEncoded(this.bytes, view) !== NO_SLOT;
    if (isLast && replyMigrates) return;
    // The transport may still hold the bytes of the earlier attempt.
    this.bytes = Buffer.from(this.bytes);
    markOrderedRetry(this.bytes, 0);
  }

  /** Whether it may run after a later read whose reply arrives now. */
  get mayRunAgain(): boolean {
    return this.needsSending || (this.isWrite ? this.wasResent : this.attempts > 1);
  }

  /** Reports to the client that the operation has failed. */
  fail(failure: Failure): void {
    this.target.failReply(this.sequence, failureFor(failure, this.bytes));
  }

  /** Adds a part of the reply. Returns all parts if the reply is complete, and otherwise null. */
  gather({ at, length, data }: ReplyPart): readonly Buffer[] | null {
    if (at === 0) this.dropParts();
    // The start of this reply was lost. The leader will send the reply again.
    if (at !== this.gatheredBytes) return null;
    (this.#parts ??= []).push(Buffer.from(data));
    this.gatheredBytes += data.length;
    return this.gatheredBytes === length ? this.#parts : null;
  }

  dropParts(): void {
    this.#parts = null;
    this.heldReply = null;
    this.gatheredBytes = 0;
  }

  get handlesUndeclared(): boolean {
    return this.target.handlesUndeclared === true;
  }

  /**
   * The leader renews an operation if it has renewed the previous one. That proves nothing once the
   * previous one has left this queue, because another attempt of it may have been returned.
   */
  get mayBeRenewed(): boolean {
    const { sequence, acknowledged, before, queue } = this;
    return sequence === acknowledged || before?.sequence === sequence - 1 || !queue.isClient;
  }

  /**
   * Returns this operation and those that must be routed again with it. A returned read runs again,
   * so the replies to the reads after it would be older than its own.
   */
  withDependentReads(): OutstandingOperation[] {
    const operations: OutstandingOperation[] = [this];
    if (!this.blocksWrites) return operations;
    for (let next = this.after; next?.blocksWrites === true; next = next.after) {
      if (next.wasRejected || next.epoch !== this.epoch || next.sequence < this.sequence) break;
      operations.push(next);
    }
    return operations;
  }

  /** Whether it may be reordered with other operations of its session. */
  get isUnordered(): boolean {
    return this.target.isFullyUnordered === true;
  }

  /** Whether it is a read, logged or not. */
  get isRead(): boolean {
    return !this.isWrite || this.unloggedBytes !== null;
  }

  /** Whether it is a client's read that would run again if it were resent. */
  get blocksWrites(): boolean {
    return !this.isWrite && this.queue.isClient;
  }

  /** Whether its reply must wait, because the read before it may run again and see newer data. */
  get followsRead(): boolean {
    return this.blocksWrites && !this.needsSending && this.before?.blocksWrites === true;
  }

  /** Whether a later write of its session may have run. "pending" means that it is in flight. */
  get laterWrite(): "none" | "pending" | "mayHaveRun" {
    if (this.queue.lastWritten > this.sequence) return "mayHaveRun";
    for (let later = this.queue.newest!; later !== this; later = later.before!) {
      if (later.isWrite && later.attempts > 0) return later.needsSending ? "mayHaveRun" : "pending";
    }
    return "none";
  }
}

/** Copies operations into batches, in order, so that they can be submitted again. */
export function batchesOf(operations: readonly OutstandingOperation[]): Batch[] {
  const batches: Batch[] = [];
  for (const { isWrite, bytes, target, sequence, arrivedMs, epoch } of operations) {
    let batch = batches.at(-1);
    if (batch === undefined || batch.isFull || batch.epoch !== epoch) {
      batch = new Batch();
      batch.sinceMs = arrivedMs;
      batch.epoch = epoch;
      batches.push(batch);
    }
    const kind = isWrite ? LOGGED : LOCAL;
    batch.addEncoded(kind, bytes, viewOf(bytes), 0, bytes.length, target, sequence);
  }
  return batches;
}

/** The unanswered operations of one session, as a doubly linked list. */
export class OutstandingQueue {
  readonly session: number;
  /** Whether the session is that of a client, and not of an internal writer. */
  readonly isClient: boolean;
  /** When the leader last reported that it is still working on some of them. */
  keepaliveMs: number = Number.NEGATIVE_INFINITY;
  oldest: OutstandingOperation | null = null;
  newest: OutstandingOperation | null = null;
  /** The number of operations that need to be sent. */
  unsent = 0;
  /** The number of operations in flight for which `blocksWrites` is true. */
  readsInFlight = 0;
  /** The next operation to send is a write that waits for those reads. */
  awaitsReads = false;
  /** The highest sequence number of a write that has left the queue and may have run. */
  lastWritten = -1;
  /** The highest sequence number of a write that has been sent. */
  lastSentWrite = -1;
  /** No operation with a higher sequence number has a `heldReply`. */
  lastHeld = -1;
  /** The number of large operations, which use a different connection. */
  large = 0;
  /** At least one of the operations was a write, so the shard stores its reply. */
  hasWritten = false;
  /** The approximate size of those replies in the shard's session table. */
  storedBytes = 0;

  constructor(session: number) {
    this.session = session;
    this.isClient = isClientSession(session);
  }

  add(operation: OutstandingOperation): void {
    this.hasWritten ||= operation.isWrite;
    operation.before = this.newest;
    if (this.newest === null) this.oldest = operation;
    else this.newest.after = operation;
    this.newest = operation;
    this.unsent++;
    operation.isLarge = operation.bytes.length >= LARGE_BYTES_MIN;
    if (operation.isLarge) this.large++;
  }

  remove(operation: OutstandingOperation): void {
    strict.invariant?.(
      (operation.before?.after ?? this.oldest) === operation,
      "an operation leaves its queue only once",
    );
    const { before, after } = operation;
    if (before === null) this.oldest = after;
    else before.after = after;
    if (after === null) this.newest = before;
    else after.before = before;
    if (operation.needsSending) this.unsent--;
    else if (operation.blocksWrites) this.readsInFlight--;
    if (operation.isWrite && operation.attempts > 0)
      this.lastWritten = Math.max(this.lastWritten, operation.sequence);
    if (operation.isLarge) this.large--;
    strict.invariant?.(
      this.oldest !== null || (this.unsent === 0 && this.readsInFlight === 0 && this.large === 0),
      "an empty queue counts no operations",
    );
  }
}

/** A session for which a shard may have stored replies. */
export interface WriterSession {
  /**
   * The session's reply target. Null if the shard has been notified of all replies that the session
   * has received.
   */
  readonly target: Pick<ReplyTarget, "acknowledged"> | null;
  /** The bytes of replies that the shard may be storing for the session. */
  readonly replyBytes: number;
}

/**
 * The sessions that have forwarded writes to one shard. The node uses this to report which stored
 * replies the shard can discard.
 */
export class WriterSessions {
  readonly #bySession = new Map<number, WriterSession>();
  #replyBytes = 0;

  get bySession(): ReadonlyMap<number, WriterSession> {
    return this.#bySession;
  }

  /** The sum over all sessions. */
  get replyBytes(): number {
    return this.#replyBytes;
  }

  /** Records a session when its last outstanding operation ends. */
  note({ target, queue }: OutstandingOperation): void {
    if (!queue.hasWritten || target.isIdempotent === true) return;
    const before = this.#bySession.get(target.sessionId)?.replyBytes ?? 0;
    this.#replyBytes += queue.storedBytes;
    this.#bySession.set(target.sessionId, { target, replyBytes: before + queue.storedBytes });
  }

  /**
   * Called when the shard has applied a report about a session, which may have written more since.
   */
  onReported(session: number, reported: WriterSession, isGone: boolean): void {
    const writer = this.#bySession.get(session);
    if (writer === undefined) return;
    this.#replyBytes -= reported.replyBytes;
    if (writer !== reported) {
      this.#bySession.set(session, {
        ...writer,
        replyBytes: writer.replyBytes - reported.replyBytes,
      });
    } else if (isGone) this.#bySession.delete(session);
    else this.#bySession.set(session, { target: null, replyBytes: 0 });
  }
}
