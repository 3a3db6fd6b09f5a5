// The sending side of forwarding. It sends operations to the shard's leader on another node, keeps
// them until they are answered, and resends them after a failover or a lost connection.
import { failpoints } from "../../base/failpoints.ts";
import { SCRATCH_BYTES_MAX } from "../../base/scratch-bytes.ts";
import type { Clock } from "../../platform/clock.ts";
import { encodeWithOrigin, hasOrigin } from "../../commands/internal/operation.ts";
import { type Batch, LOGGED } from "../operations/batch.ts";
import { lostReplyErrorOf } from "../write-memory/lost-replies.ts";
import type { ForwardResponse, LeaderTransport, RequestIds } from "./leader-transport.ts";
import { READ_OVERTAKEN } from "./logged-read-target.ts";
import { NEVER, OrderedSender } from "./ordered-sender.ts";
import { OutstandingTable } from "./outstanding-table.ts";
import {
  batchesOf,
  type OutstandingOperation,
  type OutstandingQueue,
  type ReplyPart,
} from "./outstanding.ts";
import {
  type Failure,
  waitFailure,
  waitTimeoutMs,
  notExecuted,
  REJECTED_ON_RETRY,
} from "../outcome.ts";
import { mayWrite } from "../read-failure.ts";
import { errorCodeOf } from "../../resp/error-replies.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";

/** The delay before an operation is resent after a `notLeader` or `uncertain` response. */
const RETRY_MS = 50;
/**
 * A read that has been outstanding for less time is not worth canceling when its client
 * disconnects.
 */
const CANCEL_MS_MIN = 500;

/** Forwards the operations of this node's clients, and handles the responses and timeouts. */
export class Forwarder {
  readonly outstanding: OutstandingTable;
  readonly #sender: OrderedSender;
  readonly #leaders: LeaderTransport;
  readonly #clock: Clock;
  /** The last time at which a leader was known. */
  #leaderSeenMs = 0;
  readonly #reroute: (batch: Batch) => void;

  /**
   * @param reroute Receives operations that must be routed again, because their slots may have
   *   moved.
   */
  constructor(
    leaders: LeaderTransport,
    clock: Clock,
    requestIds: RequestIds,
    reroute: (batch: Batch) => void,
  ) {
    this.#leaders = leaders;
    this.#clock = clock;
    this.outstanding = new OutstandingTable(requestIds);
    this.#sender = new OrderedSender(this.outstanding, leaders, clock);
    this.#reroute = reroute;
  }

  /**
   * Copies the operations of a batch, and sends them to the leader.
   *
   * @param hasReplica This node has a replica, in which sessions can recognize long reads.
   */
  forward(batch: Batch, leader: number, term: number, hasReplica = false): void {
    // Earlier operations must reach a new leader first.
    if (leader !== this.#sender.leader || term !== this.#sender.term) this.resendAll(leader, term);
    const nowMs = this.#clock.monotonicMs();
    const { outstanding } = this;
    const { scratch } = this.#sender;
    const operations: OutstandingOperation[] = [];
    const ends: number[] = [];
    let queue: OutstandingQueue | undefined;
    scratch.clear();
    batch.forEach((kind, buffer, at, length, target, sequence) => {
      // Never forward twice. Only the client's node knows the operation's earlier attempts and its
      // age.
      if (target.isRemote === true) {
        target.failReply(sequence, waitFailure("leader", false));
        return;
      }
      const isWrite = kind === LOGGED;
      if (queue?.session !== target.sessionId) queue = outstanding.queueOf(target.sessionId);
      const operation = outstanding.add(target, sequence, isWrite, batch.epoch, queue, nowMs);
      operation.isKnownShort = hasReplica;
      const origin = isWrite && target.isIdempotent !== true ? operation : null;
      // An operation that already has an origin (session ID and sequence number) was forwarded
      // before, so it may have run. It was taken back when this node became leader.
      if (hasOrigin(buffer.bytes, at)) {
        operation.attempts = 1;
        operation.arrivedMs = batch.sinceMs;
      }
      encodeWithOrigin(scratch, buffer.bytes, buffer.view, at, length, origin);
      operations.push(operation);
      ends.push(scratch.length);
    });
    for (const observer of batch.observers) observer.onForwarded(leader);
    // The operations share one buffer, because they are usually answered at about the same time.
    const bytes = Buffer.from(scratch.bytes.subarray(0, scratch.length));
    const { buffer: memory, byteOffset } = bytes;
    let at = 0;
    let deferred: Set<OutstandingQueue> | undefined;
    for (let place = 0; place < ends.length; place++) {
      const operation = operations[place]!;
      outstanding.setBytes(operation, new Uint8Array(memory, byteOffset + at, ends[place]! - at));
      operation.queue.add(operation);
      // How a read is sent depends on whether a write follows it.
      if (batch.loggedCount > 0 && operation.blocksWrites && operation.target.openOperations !== 1)
        (deferred ??= new Set()).add(operation.queue);
      else this.#sender.sendNew(operation);
      at = ends[place]!;
    }
    if (deferred !== undefined) for (const each of deferred) this.#sender.sendInOrder(each);
    failpoints.reached?.("forward.batch.sent");
  }

  /** Handles a response. Returns false if the request is not outstanding in this forwarder. */
  onResponse(from: number, request: number, response: ForwardResponse): boolean {
    const operation = this.outstanding.find(request);
    if (operation === null) return false;
    if (response.kind === "moved") {
      failpoints.reached?.("forward.reply.moved");
      this.outstanding.discardHeldAfter(operation);
      if (operation.wasResent) operation.keepOrderOnRetry();
      const returned = operation.withDependentReads();
      for (const each of returned) this.outstanding.remove(each);
      for (const batch of batchesOf(returned)) this.#reroute(batch);
      if (operation.blocksWrites || operation.queue.awaitsReads)
        this.#sender.sendInOrder(operation.queue);
      return true;
    }
    if (response.kind === "part") {
      this.#receivePart(from, operation, response);
      return true;
    }
    if (response.kind === "refused") {
      if (operation.unloggedBytes === null)
        this.#endRejected(from, operation, notExecuted(response.error));
      else if (operation.attempts > 1 || operation.needsSending)
        this.#endRejected(from, operation, REJECTED_ON_RETRY);
      else this.#unlog(from, operation);
      return true;
    }
    if (response.kind !== "done") {
      failpoints.reached?.("forward.reply.rejected");
      if (from === this.#sender.leader) this.#sender.confirmed = false;
      if (response.kind === "notLeader" && operation.attempts > 0) operation.attempts--;
      this.outstanding.discardHeldAfter(operation);
      this.outstanding.markUnsent(operation);
      operation.notBeforeMs = Math.max(operation.notBeforeMs, this.#clock.monotonicMs() + RETRY_MS);
      return true;
    }
    if (this.#discardIfOutdated(from, operation)) return true;
    if (operation.followsRead) {
      const data = response.reply;
      this.#receivePart(from, operation, { at: 0, length: data.length, data });
      return true;
    }
    const { reply } = response;
    const { target, sequence, isRead } = operation;
    this.outstanding.removeAnswered(operation, reply.length);
    // A target that writes RESP takes a short reply like a local one, which saves a copy.
    if (target.openReplies !== undefined && reply.length <= SCRATCH_BYTES_MAX) {
      target.openReply(sequence).raw(reply);
      target.closeReply(sequence, isRead);
    } else target.rawReply(sequence, Buffer.from(reply), isRead);
    this.#deliverHeld(operation.after);
    // If it has been promoted, it would keep all later operations of its session alive.
    operation.after = null;
    this.#sender.sendNext(from, operation);
    return true;
  }

  /** Discards the reply to a read if an earlier operation was resent, and so may run after it. */
  #discardIfOutdated(from: number, operation: OutstandingOperation): boolean {
    if (!operation.blocksWrites) return false;
    const { before, needsSending, attempts } = operation;
    if (from !== this.#sender.leader) return needsSending || attempts > 1;
    if (before?.mayRunAgain !== true) return false;
    this.outstanding.discardHeldAfter(operation);
    this.outstanding.markUnsent(operation);
    return true;
  }

  /** Turns a logged read into an ordinary one, which a leader serves while it rejects writes. */
  #unlog(from: number, read: OutstandingOperation): void {
    this.outstanding.markUnsent(read);
    this.outstanding.setBytes(read, read.unloggedBytes!);
    read.unloggedBytes = null;
    read.isWrite = false;
    read.attempts = 0;
    read.wasRejected = true;
    this.#sender.sendNext(from, read);
  }

  #endRejected(from: number, operation: OutstandingOperation, failure: Failure): void {
    const { isRead, attempts } = operation;
    // Earlier attempts of a logged read have had no effect. Other rejections concern only writes.
    const isBusyRead = errorCodeOf(failure.error) === "BUSY" && !mayWrite(operation.bytes, 0);
    const mayHaveRun =
      !isRead && attempts > 1 && !isBusyRead && !injectedBugs.rejectionCoversAllAttempts;
    operation.attempts--;
    this.outstanding.discardHeldAfter(operation);
    this.outstanding.removeAnswered(operation, 0);
    operation.fail(mayHaveRun ? REJECTED_ON_RETRY : failure);
    this.#sender.sendNext(from, operation);
  }

  #receivePart(from: number, operation: OutstandingOperation, part: ReplyPart): void {
    if (from !== this.#sender.leader && this.#discardIfOutdated(from, operation)) return;
    const { target, isRead, request, queue } = operation;
    queue.keepaliveMs = this.#clock.monotonicMs();
    const rejection =
      !isRead || part.at > 0 ? null : (target.longReplyError?.(part.length) ?? null);
    if (rejection !== null) {
      this.#leaders.cancel(from, [request]);
      this.#endRejected(from, operation, notExecuted(rejection));
      return;
    }
    const parts = this.outstanding.gather(operation, part);
    if (parts === null) return;
    failpoints.reached?.("forward.reply.assembled");
    if (this.#discardIfOutdated(from, operation)) return;
    operation.heldReply = parts;
    queue.lastHeld = Math.max(queue.lastHeld, operation.sequence);
    this.#deliverHeld(operation);
    this.#sender.sendNext(from, operation);
  }

  /** Delivers the consecutive complete replies from `first` on, unless they must still wait. */
  #deliverHeld(first: OutstandingOperation | null): void {
    for (let next = first; next?.heldReply && !next.followsRead; next = next.after)
      this.#deliverParts(next, next.heldReply);
  }

  #deliverParts(operation: OutstandingOperation, parts: readonly Buffer[]): void {
    const { target, sequence, isRead, gatheredBytes, bytes } = operation;
    const error = isRead ? null : lostReplyErrorOf(target, gatheredBytes, bytes);
    this.outstanding.removeAnswered(operation, gatheredBytes);
    if (error !== null) target.rawReply(sequence, Buffer.from(`-${error}\r\n`));
    else if (!isRead || parts.length === 1 || target.longReply === undefined) {
      target.rawReply(sequence, Buffer.concat(parts), isRead);
    } else target.longReply(sequence, parts);
  }

  /** Handles a keepalive: the leader is still working on operations of these sessions. */
  onKeepalive(from: number, sessions: readonly number[]): void {
    if (from !== this.#sender.leader) return;
    for (const session of sessions) {
      const queue = this.outstanding.queues.get(session);
      if (queue !== undefined) queue.keepaliveMs = this.#clock.monotonicMs();
    }
  }

  /**
   * Resends everything after a connection to the leader was lost, with any requests and responses.
   */
  resendTo(id: number): void {
    if (id === this.#sender.leader) this.resendAll(id, this.#sender.term);
  }

  /** Resends all unanswered operations, in order, to the leader of a term. */
  resendAll(leader: number, term: number): void {
    this.#sender.resendAll(leader, term);
  }

  /** Resumes sending when the connection to a node has buffer space again. */
  onWritable(id: number): void {
    if (id === this.#sender.leader) this.#sender.sendUnsent();
  }

  /**
   * Called when this node starts to serve as leader. Returns all unanswered operations, in order.
   */
  takeUnanswered(): Batch[] {
    failpoints.reached?.("serve.starting");
    this.#sender.leader = 0;
    const taken: OutstandingOperation[] = [];
    for (const operation of this.outstanding.values()) {
      operation.keepOrderOnRetry();
      const isOvertaken = operation.wasRejected && operation.laterWrite !== "none";
      this.outstanding.remove(operation);
      if (isOvertaken) operation.target.failReply(operation.sequence, READ_OVERTAKEN);
      else taken.push(operation);
    }
    return batchesOf(taken);
  }

  /**
   * Resends rejected operations, and fails those that timed out. Returns true if it wrote replies.
   *
   * @param hasLeader The shard has a leader, which may be running a very long script.
   * @param unsentMsMax The timeout for operations that no leader can have run.
   */
  tick(nowMs: number, hasLeader = false, unsentMsMax: number = waitTimeoutMs("answer")): boolean {
    const timeoutMs = waitTimeoutMs("answer");
    let answered = false;
    if (hasLeader) this.#leaderSeenMs = nowMs;
    this.#cancelUnwantedReads(nowMs);
    for (const operation of this.outstanding.values()) {
      const waitedMs = nowMs - operation.sinceMs;
      if (waitedMs <= Math.min(unsentMsMax, timeoutMs) && !this.#sender.hasUnsendable) break;
      const isBehindScript = nowMs - this.#leaderSeenMs <= timeoutMs && operation.isBehindScript;
      const hasKeepalive = nowMs - operation.queue.keepaliveMs <= timeoutMs;
      const isAwaited =
        operation.isWrite &&
        operation.attempts > 0 &&
        operation.target.awaitsOutcome?.(operation.sequence) === true;
      const isExtended = hasKeepalive || isBehindScript || isAwaited;
      const waitMs = operation.attempts === 0 ? unsentMsMax : timeoutMs;
      const isLate = waitedMs > waitMs && !isExtended;
      if (!isLate && operation.notBeforeMs !== NEVER) continue;
      this.outstanding.discardHeldAfter(operation);
      this.outstanding.remove(operation);
      failpoints.reached?.("forward.abandoned");
      const { attempts, isRead, wasRejected } = operation;
      const timeout = waitFailure("answer", !isRead && attempts > 0);
      operation.fail(wasRejected ? READ_OVERTAKEN : timeout);
      answered = true;
    }
    this.#sender.hasUnsendable = false;
    this.#sender.sendUnsent();
    return answered;
  }

  /** Cancels reads that have been at the leader for a while, if their clients have disconnected. */
  #cancelUnwantedReads(nowMs: number): void {
    const requests: number[] = [];
    for (const operation of this.outstanding.values()) {
      const { sinceMs, isWrite, needsSending, target, sequence, request } = operation;
      if (nowMs - sinceMs < CANCEL_MS_MIN) break;
      if (isWrite || needsSending || target.isGone?.(sequence) !== true) continue;
      requests.push(request);
      this.outstanding.remove(operation);
    }
    if (requests.length > 0) this.#leaders.cancel(this.#sender.leader, requests);
  }
}
