// The leader's side of forwarding. It runs the operations that other nodes forward for their
// clients, and sends the responses back.
import { failpoints } from "../../base/failpoints.ts";
import { limits } from "../../base/limits/limits.ts";
import { receivedBytes, SCRATCH_BYTES_MAX, ScratchBytes } from "../../base/scratch-bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { decodeOperation, operationCommandId } from "../../commands/internal/operation.ts";
import { isForOtherShard, WRONG_SHARD_ERROR } from "../../commands/internal/operation-keys.ts";
import { Args } from "../../resp/args.ts";
import type { ForwardResponse } from "./leader-transport.ts";
import { isRouteStillValid, type RenewedRoute } from "./stale-routes.ts";
import type { ForwardedOperation } from "./outstanding.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RespWriter } from "../../resp/writer.ts";
import type { Replica } from "../replica.ts";
import type { ReplyTarget } from "../reply-target.ts";
import {
  type ResponseTransport,
  lengthOf,
  type ReplyChunks,
  ResponseQueue,
} from "./response-queue.ts";
import { type Failure, OUTDATED_SENDER, notExecuted } from "../outcome.ts";
import { isLeaderRequest } from "../../commands/internal/leader-requests.ts";

/**
 * The number of ticks for which responses are kept for a disconnected node. A node that is
 * disconnected for longer resends its operations when it reconnects.
 */
const DISCONNECTED_TICKS_MAX = 20;
const TOO_MANY_QUEUED =
  "ERR too many large replies are queued on the leader for this node: retry later";
const TOO_MANY_QUEUED_RESPONSE: ForwardResponse = {
  kind: "done",
  reply: Buffer.from(`-${TOO_MANY_QUEUED}\r\n`),
};

/** The limit on queued replies applies to reads with longer ones. */
const SMALL_REPLY_BYTES = 16 * 1024;

const shortReply = new ScratchBytes();

/** The interval between keepalives. A session is reported after one to two intervals of waiting. */
const KEEPALIVE_MS = 1_000;

/** A forwarded operation as the leader receives it. Its bytes are valid only during the call. */
export interface ReceivedOperation extends ForwardedOperation {
  /** The term in which the sender believes this node to be leader. */
  readonly term: number;
}

/** A client session of another node. It exists while it has unanswered operations here. */
class PeerSession implements ReplyTarget {
  readonly from: number;
  readonly sessionId: number;
  readonly protocol: number;
  readonly isRemote = true;
  acknowledged = 0;
  /** The number of unanswered operations. */
  open = 0;
  /** The session already existed at the previous keepalive. */
  needsKeepalive = false;
  /** The canceled long reads. They may still produce a reply, which is then discarded. */
  canceled: Set<number> | null = null;
  renewed: RenewedRoute | null = null;
  readonly #owner: ForwardReceiver;

  constructor(owner: ForwardReceiver, from: number, sessionId: number, protocol: number) {
    this.#owner = owner;
    this.from = from;
    this.sessionId = sessionId;
    this.protocol = protocol;
  }

  get openOperations(): number {
    return this.open;
  }

  get replyBytesMax(): number {
    return this.#owner.replyBytesMax;
  }

  onLongReply(): void {
    this.#owner.onLongReply();
  }

  longReplyError(bytes: number, earlierBytes = 0): string | null {
    return this.#owner.isQueueFull(this.from, bytes, earlierBytes) ? TOO_MANY_QUEUED : null;
  }

  openReply(_request: number): ReplyWriter {
    this.#owner.writer.reset(this.protocol);
    return this.#owner.writer;
  }

  closeReply(request: number, isRead = false): void {
    const { writer } = this.#owner;
    if (writer.overflowed) writer.rejectOverflow(0, isRead);
    const { bytes, view, length } = writer;
    if (length > Math.min(SCRATCH_BYTES_MAX, limits.replyChunkBytes))
      return this.rawReply(request, writer.take(), isRead);
    const reply = shortReply.copy(bytes, view, 0, length);
    writer.drop(length);
    this.#owner.respond(this, request, { kind: "done", reply });
  }

  failReply(request: number, { outcome, lacksLeader, error }: Failure): void {
    // In the first two cases, the sender resends the operation to learn its outcome.
    if (outcome === "unknown") this.#owner.respond(this, request, { kind: "uncertain" });
    else if (lacksLeader) this.#owner.respond(this, request, { kind: "notLeader" });
    else this.#owner.respond(this, request, { kind: "refused", error });
  }

  /** The sender routes the operation again, possibly to another shard. */
  moved(request: number): void {
    this.#owner.respond(this, request, { kind: "moved" });
  }

  rawReply(request: number, bytes: Uint8Array, isRead = false): void {
    if (bytes.length > limits.replyChunkBytes)
      this.#owner.respondLong(this, request, [bytes], isRead);
    else if (bytes.length > SMALL_REPLY_BYTES && isRead && this.longReplyError(bytes.length))
      this.#owner.respond(this, request, TOO_MANY_QUEUED_RESPONSE);
    else this.#owner.respond(this, request, { kind: "done", reply: bytes });
  }

  longReply(request: number, chunks: ReplyChunks): void {
    this.#owner.respondLong(this, request, chunks, true);
  }

  onTimed(
    command: DataCommand,
    usec: number,
    args: Args,
    sampledRuns: number,
    _source?: Uint8Array,
    client: number = this.sessionId,
  ): void {
    this.#owner.onTimed(this.from, client, command, usec, args, sampledRuns);
  }

  isGone(request: number): boolean {
    return !this.#owner.isWanted(this, request);
  }
}

/**
 * Starts a forwarded read as a long read, which runs incrementally between other work. Returns
 * false if it is not one, or cannot start now.
 */
export type StartLongRead = (bytes: Uint8Array, target: ReplyTarget, sequence: number) => boolean;

/** Receives the run time of a command that node `from` has forwarded for one of its sessions. */
export type ForwardTimeListener = (
  from: number,
  session: number,
  command: DataCommand,
  usec: number,
  args: Args,
  sampledRuns: number,
) => void;

type ReplyMemory = Pick<Replica, "replyBytesMax" | "writeBytesMax" | "state">;

/** Receives the operations that other nodes forward to this one. */
export class ForwardReceiver {
  /** The buffer for replies, which all sessions share. It holds one reply at a time. */
  readonly writer: RespWriter = RespWriter.for(this, 64 * 1024);
  readonly onTimed: ForwardTimeListener;
  readonly #nodes: ResponseTransport;
  readonly #startLongRead: StartLongRead;
  /** By sender, then by session ID. A combined string key would cost time for every operation. */
  readonly #sessions = new Map<number, Map<number, PeerSession>>();
  /** The session in `#sessions` that was used last. A pipeline has many operations in a row. */
  #latest: PeerSession | null = null;
  /** The long reads in progress, by sender and request ID. */
  readonly #longReads = new Map<string, PeerSession>();
  /**
   * The queued responses, by sender. They are bounded, because a sender stops reading from its
   * clients while too many of its operations are unanswered.
   */
  readonly #waiting = new Map<number, ResponseQueue>();
  readonly #memory: () => ReplyMemory;
  #keepaliveMs = -Infinity;
  /** Scratch space for the arguments of the write that is being checked. */
  readonly #args = new Args();

  constructor(
    nodes: ResponseTransport,
    startLongRead: StartLongRead,
    onTimed: ForwardTimeListener,
    memory: () => ReplyMemory,
  ) {
    this.#memory = memory;
    this.onTimed = onTimed;
    this.#nodes = nodes;
    this.#startLongRead = startLongRead;
  }

  get replyBytesMax(): number {
    return this.#memory().replyBytesMax;
  }

  onLongReply(): void {
    this.#memory().state.context.onLongWork?.();
  }

  /** Whether a large reply to a read must be rejected, because too many are waiting to be sent. */
  isQueueFull(to: number, length: number, earlierBytes = 0): boolean {
    if (length <= Math.min(SMALL_REPLY_BYTES, limits.replyChunkBytes)) return false;
    const queuedBytes = (this.#waiting.get(to)?.bytes ?? 0) + earlierBytes;
    const bytesMax = Math.min(limits.pendingReplyBytesMax, this.#memory().writeBytesMax);
    return queuedBytes > 0 && queuedBytes + length > bytesMax;
  }

  /** The bytes of replies in the largest queue of any node. */
  get mostWaitingBytes(): number {
    return Math.max(0, ...[...this.#waiting.values()].map(({ bytes }) => bytes));
  }

  /**
   * Runs or submits a forwarded operation.
   *
   * @param rejection The error with which writes are currently rejected, or null.
   */
  onOperation(
    replica: Replica,
    from: number,
    operation: ReceivedOperation,
    rejection: string | null,
  ): void {
    const { request, isWrite, term, bytes } = operation;
    // A leader that is not serving yet queues the operation, because later ones could overtake it
    // if it were rejected. An operation sent for an earlier term is rejected, because it could
    // overtake operations that this node rejected while it was not the leader.
    if (!replica.isLeader || term < replica.term) {
      this.#send(from, request, { kind: "notLeader" });
      return;
    }
    // The sender resends if a response may have been lost. Do not restart a request in progress.
    if (this.#longReads.size > 0 && this.#longReads.has(keyOf(from, request))) return;
    if (this.#waiting.get(from)?.sendAgain(request) === true) return;
    failpoints.reached?.("forward.received");
    const session = this.#session(from, operation);
    session.open++;
    if (isWrite && rejection !== null) {
      session.failReply(request, notExecuted(rejection));
      return;
    }
    if (isWrite && this.#isMisrouted(replica, operation)) {
      session.failReply(request, notExecuted(WRONG_SHARD_ERROR));
      return;
    }
    session.acknowledged = operation.acknowledged;
    const epoch = epochOf(replica, session, operation);
    // A long read could overtake earlier operations of its session, so there must be none.
    const isOnlyRead = !isWrite && session.open === 1 && epoch === replica.epoch;
    const view = receivedBytes.viewOf(bytes);
    const id = operationCommandId(view, 0);
    const command = appliedCommands.byId(id);
    // An entry with an unknown operation would stop every replica.
    if (command === undefined && !isLeaderRequest(id))
      return session.failReply(request, OUTDATED_SENDER);
    const mayBeLong = isOnlyRead && command?.long !== undefined;
    if (mayBeLong && this.#tryLongRead(bytes, session, request)) return;
    // Like a long read, a search can be canceled, and is not restarted if it is resent.
    if (id === CommandId.search) this.#longReads.set(keyOf(from, request), session);
    if (replica.serving && isLeaderRequest(id)) {
      replica.handleLeaderRequest(Buffer.from(bytes), session, request);
    } else replica.submitEncoded(epoch, isWrite, bytes, view, session, request);
  }

  /**
   * Whether a write has the current epoch but is for another shard, so its route is wrong, not
   * stale.
   */
  #isMisrouted(replica: Replica, { epoch, bytes }: ReceivedOperation): boolean {
    // Until it serves, a leader may not have applied the arrival of all its slots.
    if (!replica.serving) return false;
    const { ownership } = replica.keyspace;
    if (ownership.isAllWritable || epoch !== ownership.epoch) return false;
    const view = receivedBytes.viewOf(bytes);
    const command = appliedCommands.byId(operationCommandId(view, 0));
    if (command === undefined) return false;
    decodeOperation(bytes, view, 0, this.#args);
    return isForOtherShard(ownership, command, this.#args);
  }

  #tryLongRead(bytes: Uint8Array, session: PeerSession, request: number): boolean {
    const key = keyOf(session.from, request);
    this.#longReads.set(key, session);
    if (this.#startLongRead(bytes, session, request)) return true;
    this.#longReads.delete(key);
    return false;
  }

  /** Whether a long read is in progress and has not been canceled. */
  isWanted({ from }: PeerSession, request: number): boolean {
    return this.#longReads.has(keyOf(from, request));
  }

  /** Cancels reads whose replies the sender no longer wants. */
  onCanceled(from: number, requests: readonly number[]): void {
    for (const request of requests) {
      this.#waiting.get(from)?.drop(request);
      const session = this.#longReads.get(keyOf(from, request));
      if (session === undefined) continue;
      failpoints.reached?.("forward.canceled");
      (session.canceled ??= new Set()).add(request);
      this.#end(session, request);
    }
  }

  /** Sends the response to an operation. */
  respond(session: PeerSession, request: number, response: ForwardResponse): void {
    if (session.canceled?.delete(request) === true) return;
    failpoints.reached?.("forward.replied");
    this.#send(session.from, request, response);
    this.#end(session, request);
  }

  /** Sends a reply that may be too large for one message. */
  respondLong(session: PeerSession, request: number, chunks: ReplyChunks, isRead: boolean): void {
    if (session.canceled?.delete(request) === true) return;
    failpoints.reached?.("forward.repliedLong");
    if (isRead && this.isQueueFull(session.from, lengthOf(chunks))) {
      this.respond(session, request, TOO_MANY_QUEUED_RESPONSE);
      return;
    }
    this.#waitingOf(session.from).addLong(request, chunks);
    this.#end(session, request);
  }

  #end(session: PeerSession, request: number): void {
    const { from, sessionId } = session;
    if (this.#longReads.size > 0) this.#longReads.delete(keyOf(from, request));
    if (--session.open > 0) return;
    this.#latest = null;
    this.#sessions.get(from)?.delete(sessionId);
  }

  /**
   * Sends the responses that are queued for a node, whose connection may have buffer space again.
   */
  sendQueued(to: number): void {
    const waiting = this.#waiting.get(to);
    waiting?.send();
    if (waiting?.isEmpty === true) this.#waiting.delete(to);
  }

  /**
   * Called on every tick. It also retries sending, because free buffer space is not always
   * reported. A stalled shard sends no keepalives, so that its operations time out.
   */
  tick(isUp: (node: number) => boolean, nowMs: number, isStalled = false): void {
    for (const [to, waiting] of this.#waiting) {
      waiting.disconnectedTicks = isUp(to) ? 0 : waiting.disconnectedTicks + 1;
      if (waiting.disconnectedTicks > DISCONNECTED_TICKS_MAX) this.#waiting.delete(to);
      else this.sendQueued(to);
    }
    // Ticks are rare while a script takes long time slices, so they cannot be counted.
    if (isStalled || nowMs - this.#keepaliveMs < KEEPALIVE_MS) return;
    this.#keepaliveMs = nowMs;
    this.#sendKeepalives();
  }

  /** Reports the sessions with long-running operations, so that their senders do not time out. */
  #sendKeepalives(): void {
    for (const [from, sessions] of this.#sessions) {
      const sessionIds: number[] = [];
      for (const session of sessions.values()) {
        if (session.needsKeepalive) sessionIds.push(session.sessionId);
        session.needsKeepalive = true;
      }
      if (sessionIds.length > 0) this.#nodes.sendKeepalive(from, sessionIds);
      if (sessions.size === 0) this.#sessions.delete(from);
    }
  }

  #send(to: number, request: number, response: ForwardResponse): void {
    const waiting = this.#waiting.get(to);
    if (waiting !== undefined) waiting.add(request, response);
    else if (!this.#nodes.respond(to, request, response))
      this.#waitingOf(to).add(request, response);
  }

  #waitingOf(to: number): ResponseQueue {
    return this.#waiting.getOrInsertComputed(to, () => new ResponseQueue(to, this.#nodes));
  }

  #session(from: number, { session: id, protocol }: ReceivedOperation): PeerSession {
    let session = this.#latest ?? undefined;
    if (session?.sessionId === id && session.from === from && session.protocol === protocol)
      return session;
    const sessions = this.#sessions.getOrInsertComputed(from, () => new Map());
    session = sessions.get(id);
    if (session?.protocol !== protocol)
      sessions.set(id, (session = new PeerSession(this, from, id, protocol)));
    return (this.#latest = session);
  }
}

/**
 * Returns the epoch to submit an operation with: the current one if its stale route is still valid.
 */
function epochOf(replica: Replica, session: PeerSession, operation: ReceivedOperation): number {
  const { epoch, sequence, mayBeRenewed } = operation;
  if (!mayBeRenewed || !replica.serving || epoch >= replica.epoch) return epoch;
  const { ownership } = replica.keyspace;
  if (!isRouteStillValid(operation, ownership, session.renewed)) return epoch;
  failpoints.reached?.("forward.renewed");
  // A script may have to be resent with more keys, so no later operation may be renewed after it.
  session.renewed = operation.handlesUndeclared ? null : { sequence, epoch: ownership.epoch };
  return ownership.epoch;
}

function keyOf(from: number, request: number): string {
  return `${from}:${request}`;
}
