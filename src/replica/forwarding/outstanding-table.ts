// The operations that a node has forwarded for one shard and that are still unanswered, by request
// and by session, with the memory that they and their replies need.
import { failpoints } from "../../base/failpoints.ts";
import type { ReplyTarget } from "../reply-target.ts";
import type { RequestIds } from "./leader-transport.ts";
import {
  OutstandingOperation,
  OutstandingQueue,
  type ReplyPart,
  WriterSessions,
} from "./outstanding.ts";

/** The overhead of a reply in a shard's session table. */
const REPLY_EXTRA_BYTES = 14;
/** The weight of the latest reply in the moving average of reply sizes. */
const REPLY_WEIGHT = 1 / 32;
/**
 * The initial estimate of the reply size. It is high because a long pipeline can request a lot of
 * data, all of which the leader would have to buffer.
 */
const REPLY_BYTES_INITIAL = 256 * 1024;

export class OutstandingTable {
  /** The number of unanswered operations. */
  count = 0;
  /** The ends of the list of all operations, in arrival order. */
  #oldest: OutstandingOperation | null = null;
  #newest: OutstandingOperation | null = null;
  /**
   * A hash table by request ID, whose length is a power of two. A `Map` would reallocate whenever
   * a pipeline fills or empties it, and its discarded tables would keep the operations alive.
   */
  #buckets: (OutstandingOperation | null)[] = [null, null];
  readonly queues: Map<number, OutstandingQueue> = new Map();
  readonly writers: WriterSessions = new WriterSessions();
  /** The bytes of unanswered operations. */
  pendingBytes = 0;
  /** The bytes received of long replies that are still incomplete. */
  #gatheredBytes = 0;
  /** The moving average of reply sizes. */
  #replyBytes = REPLY_BYTES_INITIAL;
  /** The same for the reads of clients only. */
  readReplyBytes = 0;
  readonly #requestIds: RequestIds;

  constructor(requestIds: RequestIds) {
    this.#requestIds = requestIds;
  }

  /** The number of sessions with unanswered operations. */
  get sessions(): number {
    return this.queues.size;
  }

  /** Whether a session has unanswered operations. */
  isWaiting(session: number): boolean {
    return this.queues.has(session);
  }

  /** The bytes of unanswered operations, plus the estimated size of their replies. */
  get bytesInFlight(): number {
    return this.pendingBytes + this.#gatheredBytes + this.count * this.#replyBytes;
  }

  /** Returns the estimated size of the replies to `count` more operations. */
  replyBytesOf(count: number): number {
    return count * this.#replyBytes;
  }

  /** Yields all operations, in arrival order. The caller may remove the current one. */
  *values(): Generator<OutstandingOperation> {
    let kept: OutstandingOperation | null = null;
    for (let next = this.#oldest; next !== null; next = kept === null ? this.#oldest : kept.newer) {
      yield next;
      if (next.older !== null || next === this.#oldest) kept = next;
    }
  }

  /** Adds an operation. The caller sets its bytes, and then adds it to its queue. */
  add(
    target: ReplyTarget,
    sequence: number,
    isWrite: boolean,
    epoch: number,
    queue: OutstandingQueue,
    nowMs: number,
  ): OutstandingOperation {
    const request = this.#requestIds.next();
    const added = new OutstandingOperation(request, target, sequence, isWrite, epoch, queue, nowMs);
    if (2 * ++this.count > this.#buckets.length) this.#rehash(2 * this.#buckets.length);
    added.older = this.#newest;
    if (this.#newest === null) this.#oldest = added;
    else this.#newest.newer = added;
    this.#newest = added;
    this.#index(added);
    return added;
  }

  /** Returns the operation that a response is for. */
  find(request: number): OutstandingOperation | null {
    let operation = this.#buckets[this.#bucketOf(request)] ?? null;
    while (operation !== null && operation.request !== request) operation = operation.nextInBucket;
    return operation;
  }

  /** Consecutive IDs get nearby buckets. The higher bits spread IDs that have a regular stride. */
  #bucketOf(request: number): number {
    return ((request | 0) + (request >> 6)) & (this.#buckets.length - 1);
  }

  #index(operation: OutstandingOperation): void {
    const bucket = this.#bucketOf(operation.request);
    operation.nextInBucket = this.#buckets[bucket] ?? null;
    this.#buckets[bucket] = operation;
  }

  #rehash(length: number): void {
    this.#buckets = new Array<null>(length).fill(null);
    for (const operation of this.values()) this.#index(operation);
  }

  setBytes(operation: OutstandingOperation, bytes: Uint8Array): void {
    this.pendingBytes += bytes.length - operation.bytes.length;
    operation.bytes = bytes;
  }

  /** Adds a part of a reply. Returns all parts if the reply is complete, and otherwise null. */
  gather(operation: OutstandingOperation, part: ReplyPart): readonly Buffer[] | null {
    const before = operation.gatheredBytes;
    const parts = operation.gather(part);
    this.#gatheredBytes += operation.gatheredBytes - before;
    return parts;
  }

  /** Removes an operation that has been answered with a reply of this size. */
  removeAnswered(operation: OutstandingOperation, replyBytes: number): void {
    failpoints.reached?.("forward.reply.accepted");
    if (operation.isWrite) operation.queue.storedBytes += replyBytes + REPLY_EXTRA_BYTES;
    this.remove(operation);
    this.#replyBytes += (replyBytes - this.#replyBytes) * REPLY_WEIGHT;
    if (operation.blocksWrites || operation.unloggedBytes !== null)
      this.readReplyBytes += (replyBytes - this.readReplyBytes) * REPLY_WEIGHT;
  }

  /** Resends the reads whose replies are waiting for an attempt that has ended without one. */
  discardHeldAfter({ after, queue, sequence }: OutstandingOperation): void {
    for (let next = after; next !== null && next.sequence <= queue.lastHeld; next = next.after)
      if (next.heldReply !== null) this.markUnsent(next);
    queue.lastHeld = Math.min(queue.lastHeld, sequence);
  }

  /**
   * Gives new request IDs to reads whose replies would be older than that of a resent read. Returns
   * their former IDs.
   */
  renumberFollowingReads(): number[] {
    const canceled: number[] = [];
    for (const operation of this.values()) {
      if (!operation.followsRead) continue;
      canceled.push(operation.request);
      operation.request = this.#requestIds.next();
    }
    this.#rehash(this.#buckets.length);
    return canceled;
  }

  markUnsent(operation: OutstandingOperation): void {
    if (operation.needsSending) return;
    this.#gatheredBytes -= operation.gatheredBytes;
    operation.dropParts();
    operation.needsSending = true;
    operation.queue.unsent++;
    operation.queue.awaitsReads = false;
    if (operation.blocksWrites) operation.queue.readsInFlight--;
  }

  queueOf(session: number): OutstandingQueue {
    return this.queues.getOrInsertComputed(session, () => new OutstandingQueue(session));
  }

  remove(operation: OutstandingOperation): void {
    const { queue, bytes, older, newer, nextInBucket } = operation;
    const bucket = this.#bucketOf(operation.request);
    let previous = this.#buckets[bucket]!;
    if (previous === operation) this.#buckets[bucket] = nextInBucket;
    else {
      while (previous.nextInBucket !== operation) previous = previous.nextInBucket!;
      previous.nextInBucket = nextInBucket;
    }
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
    operation.older = operation.newer = operation.nextInBucket = null;
    this.count--;
    queue.remove(operation);
    if (queue.oldest === null) {
      this.queues.delete(queue.session);
      this.writers.note(operation);
    }
    this.pendingBytes -= bytes.length;
    this.#gatheredBytes -= operation.gatheredBytes;
  }
}
