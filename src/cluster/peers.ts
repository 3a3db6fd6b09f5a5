// Connects the peer transport to the components of a node. It dispatches incoming messages and
// connection events, and translates forwarded operations and their replies to and from the wire
// format. See docs/internals/peer-format.md.
import { levelSupports } from "../base/features.ts";
import { ElectionCauses } from "./election-causes.ts";
import { viewOf } from "../base/bytes.ts";
import { failpoints } from "../base/failpoints.ts";
import { bufferPool } from "../base/buffer-pool.ts";
import { injectedBugs } from "../base/injected-bugs.ts";
import { OPERATION_HEADER_BYTES, operationCommandId } from "../commands/internal/operation.ts";
import type { ForwardResponse } from "../replica/forwarding/leader-transport.ts";
import type { ForwardedOperation } from "../replica/forwarding/outstanding.ts";
import { isClientSession } from "../replica/forwarding/writer-identities.ts";
import { type Message, MessageType } from "../raft/types.ts";
import { ForwardOutcome } from "../transport/generated/messages.ts";
import type { MemberMessage } from "../transport/peer-handler.ts";
import type { Forward, ForwardReply, RaftMessage } from "../transport/peer-message.ts";
import { ChannelRelay } from "./pubsub/channel-relay.ts";
import { CommandId } from "../commands/ids.ts";
import type { KvorumNode } from "./node.ts";
import { isFlush } from "./resources/flush-operations.ts";
import { growsMemory } from "./resources/growing-operations.ts";
import { ColdForwards } from "./maintenance/cold-forwards.ts";
import type { AccessLease } from "./access-lease.ts";
import { accessLeaseOf } from "./access-lease-inputs.ts";
import { Quiescence } from "./quiescence.ts";
import { HealthExchange } from "./health-exchange.ts";
import { LeaderQueries } from "./routing/leader-queries.ts";
import type { ForwardTimeListener } from "../replica/forwarding/forward-receiver.ts";

/** The `flags` of a `Forward`. Earlier releases set and read only the first flag. */
const FORWARD_READ = 0x100;
const MAY_BE_RENEWED = 0x200;
const HANDLES_UNDECLARED = 0x400;
const NO_BYTES = new Uint8Array(0);
const OUTCOMES = {
  done: ForwardOutcome.done,
  refused: ForwardOutcome.forwardRefused,
  notLeader: ForwardOutcome.notLeader,
  moved: ForwardOutcome.moved,
  uncertain: ForwardOutcome.uncertain,
} as const;
const TXN_ENDING_COMMANDS: ReadonlySet<number> = new Set([
  CommandId.finalizeTxn,
  CommandId.runPart,
  CommandId.evaluate,
  CommandId.queryTxnStatus,
  CommandId.abortTxn,
  CommandId.cleanUpTxns,
  CommandId.exportSlots,
]);
const TOO_MANY_REPLIES =
  "BUSY too many replies to forwarded writes are being stored for possible retries. Retry " +
  "later, or send the write to the leader";

/** Routes messages between the transport and the shards or components that they are for. */
export class Peers {
  readonly channels: ChannelRelay;
  readonly accessLease: AccessLease;
  readonly leaderQueries: LeaderQueries;
  readonly health: HealthExchange = new HealthExchange();
  /** Set by the server, for its slow log. */
  onForwardTimed: ForwardTimeListener | null = null;
  readonly elections: ElectionCauses;
  readonly #node: KvorumNode;
  readonly #quiescence: Quiescence;
  readonly #coldForwards = new ColdForwards((from, forward) => this.#runForward(from, forward));
  readonly #isUp = (id: number): boolean => this.#node.transport?.isUp(id) ?? false;
  readonly #isBulkUp = (id: number): boolean => this.#node.transport?.isUp(id, "bulk") ?? false;

  constructor(node: KvorumNode) {
    this.#node = node;
    this.elections = new ElectionCauses(node.environment.clock, node.identity.nodeId);
    const network = {
      send: (to: number, message: MemberMessage) => this.#node.send(to, message),
      isUp: this.#isUp,
      carriesMessages: this.#isBulkUp,
      versionOf: (id: number) => this.#node.versionOf(id),
      soon: (run: () => void) => node.environment.scheduler.soon(run),
    };
    this.channels = new ChannelRelay(network, node.counterBase);
    this.accessLease = accessLeaseOf(node);
    this.leaderQueries = new LeaderQueries(node);
    this.#quiescence = new Quiescence(node);
  }

  // ---- outgoing messages

  sendRaft(shard: number, message: Message): void {
    const { to } = message;
    const isAppend = message.type === MessageType.append;
    const replica = this.#node.shards.get(shard)?.replica;
    if (isAppend && replica?.links.isSendQueueFull(to) === true) return;
    if (this.#node.transport?.sendRaft(to, shard, message, isAppend) === true) return;
    if (!this.#isUp(to) || !this.#isBulkUp(to)) replica?.links.reportUnreachable(to);
    else if (isAppend) replica?.links.reportSendQueueFull(message);
  }

  sendForward(shard: number, to: number, term: number, operation: ForwardedOperation): boolean {
    const forward: Forward = {
      kind: "forward",
      request: operation.request,
      shard,
      session: operation.session,
      sequence: operation.sequence,
      acknowledged: operation.acknowledged,
      protocol: operation.protocol,
      database: 0,
      flags:
        (operation.mayBeRenewed ? MAY_BE_RENEWED : 0) |
        (operation.isWrite ? 0 : FORWARD_READ) |
        (operation.handlesUndeclared ? HANDLES_UNDECLARED : 0),
      epoch: operation.epoch,
      term,
      hlcMs: this.#node.replicas.hlc.latestMs,
      operation: operation.bytes,
    };
    return this.#node.send(to, forward);
  }

  /**
   * Whether a peer may be able to reassemble a reply from parts. True while it is disconnected,
   * because its version is then unknown.
   */
  acceptsParts(id: number): boolean {
    const version = this.#node.versionOf(id);
    return version === 0 || levelSupports(version, "replyParts");
  }

  /**
   * Notifies a peer that this leader is still processing operations of these sessions, so that the
   * peer does not time them out.
   */
  sendKeepalive(shard: number, to: number, sessions: readonly number[]): void {
    if (!this.#supportsParts(to)) return;
    this.#node.send(to, { kind: "forwardsPending", shard, sessions });
  }

  /**
   * Notifies a shard's leader that the clients of these reads have disconnected, so that it can
   * cancel them.
   */
  reportAbandoned(shard: number, to: number, requests: readonly number[]): void {
    if (!this.#supportsParts(to)) return;
    this.#node.send(to, { kind: "forwardsCanceled", shard, requests });
  }

  #supportsParts(id: number): boolean {
    return levelSupports(this.#node.versionOf(id), "replyParts");
  }

  /** Whether a peer is connected and distinguishes rejections from replies. */
  supportsOutcomes(id: number): boolean {
    return levelSupports(this.#node.versionOf(id), "outcomes");
  }

  /**
   * Sends the result of a forwarded operation, or a part of it. Returns false if it cannot be sent
   * now.
   */
  sendReply(to: number, request: number, response: ForwardResponse, leader: number): boolean {
    const hlcMs = this.#node.replicas.hlc.latestMs;
    if (response.kind === "part") {
      const { at, length, data } = response;
      if (!this.#supportsParts(to)) return false;
      return this.#node.send(to, { kind: "forwardPart", request, at, length, hlcMs, data });
    }
    const sendsAsReply = response.kind === "refused" && !this.supportsOutcomes(to);
    const reply: ForwardReply = {
      kind: "forwardReply",
      request,
      outcome: sendsAsReply ? ForwardOutcome.done : OUTCOMES[response.kind],
      leader,
      hlcMs,
      reply: bytesOf(response),
    };
    return this.#node.send(to, reply);
  }

  // ---- incoming messages

  onRaft(shard: number, message: RaftMessage): void {
    // A message for a shard without a local replica can be dropped, because Raft resends it.
    const local = this.#node.shards.get(shard);
    if (local === undefined) return;
    // The entries are views into the read buffer. They must be copied because the Raft log retains
    // them.
    const entries = message.entries.map((entry) => ({
      ...entry,
      data: bufferPool.copyOf(entry.data),
    }));
    const retained = entries.length === 0 ? message : { ...message, entries };
    if (this.#node.splits.waiting.tryHold(local, retained)) return;
    local.replica.onMessage(retained);
    this.#node.scheduleIteration(local.replica);
  }

  onMessage(from: number, message: MemberMessage): void {
    switch (message.kind) {
      case "forward":
        return this.#onForward(from, message);
      case "forwardReply":
        return this.#onReply(from, message, responseOf(message));
      case "forwardPart":
        return this.#onReply(from, message, {
          ...message,
          kind: "part",
          data: message.data ?? NO_BYTES,
        });
      case "forwardsPending":
        return this.#node.remoteShards.onKeepalive(message.shard, from, message.sessions);
      case "forwardsCanceled":
        return this.#node.shards.get(message.shard)?.receiver.onCanceled(from, message.requests);
      case "snapshotChunk":
        return this.#node.shards.get(message.shard)?.transfers.receiver.onChunk(from, message);
      case "snapshotStatus":
        return this.#node.shards.get(message.shard)?.transfers.onStatus(from, message);
      case "nodeHeartbeat":
        return this.#onHeartbeat(from, message);
      case "channelMessage":
        return this.channels.onChannelMessage(message);
      case "channelInterest":
        return this.channels.onInterest(from, message);
      case "shardUpdate":
        return this.#node.remoteShards.onStatus(from, message);
      case "shardWatch":
        return this.#node.keyRelay.onWatch(from, message);
      case "keyUpdate":
        return this.#node.keyRelay.onUpdate(from, message);
      case "feedRequest":
        return this.#node.changeFeed.sources.remote.onRequest(from, message);
      case "feedReply":
        return this.#node.changeFeed.sources.remote.onReply(from, message);
      case "repairRequest":
        return this.#node.corruption.onRequest(from, message);
      case "repairReply":
        return this.#node.corruption.onReply(from, message);
      case "accessSync":
        return this.accessLease.onMessage(from, message);
      case "leaderQuery":
      case "leaderQueryReply":
        return this.leaderQueries.onMessage(from, message);
      case "quiescentShards":
        return this.#quiescence.onMessage(from, message);
      case "nodeLoad":
        return this.#node.loadStats.onLoad(from, message);
      case "channelInterestAck":
        return this.channels.onInterestAck(from, message.version);
      default:
        message satisfies never;
    }
  }

  #onHeartbeat(from: number, message: Extract<MemberMessage, { kind: "nodeHeartbeat" }>): void {
    this.#node.heartbeats.onHeartbeat(from, message);
    this.#node.sickness.onHeartbeat(from, message.vitals);
    this.health.onHeartbeat(from, message.incarnation, message.health);
    this.#node.remoteShards.onStatusConfirmed(from, message.validUpdates);
    this.elections.record(from, message.elections);
    if (message.isUpdateMissing) this.#node.statusSender.resendTo(from);
  }

  /** Delivers the result of a forwarded operation. The request number identifies its shard. */
  #onReply(
    from: number,
    { request, hlcMs }: Pick<ForwardReply, "request" | "hlcMs">,
    response: ForwardResponse,
  ): void {
    const { remoteShards, replicas, shards, system } = this.#node;
    if (!injectedBugs.replyWithoutHlc) replicas.hlc.observe(hlcMs);
    const shard = remoteShards.onResponse(from, request, response);
    if (shard !== 0) (shards.get(shard) ?? system).replica.onAnswered();
  }

  #onForward(from: number, forward: Forward): void {
    const shard = this.#node.shards.get(forward.shard);
    if (shard !== undefined) this.#coldForwards.accept(shard, from, forward);
  }

  #runForward(from: number, forward: Forward): void {
    const shard = this.#node.shards.get(forward.shard);
    if (shard === undefined) return;
    this.#node.replicas.hlc.observe(forward.hlcMs);
    const { request, session, sequence, acknowledged, protocol, epoch, term, flags } = forward;
    const isWrite = (flags & FORWARD_READ) === 0;
    const operation = {
      request,
      session,
      sequence,
      acknowledged,
      protocol,
      isWrite,
      epoch,
      term,
      mayBeRenewed: (flags & MAY_BE_RENEWED) !== 0,
      handlesUndeclared: (flags & HANDLES_UNDECLARED) !== 0,
      bytes: forward.operation,
    };
    const isReplyStoreFull =
      isWrite && shard.replica.state.sessions.isFull && isClientSession(session);
    const rejection = isReplyStoreFull
      ? TOO_MANY_REPLIES
      : isWrite
        ? this.#rejectionOf(forward.operation)
        : null;
    shard.receiver.onOperation(shard.replica, from, operation, rejection);
  }

  /**
   * Returns the error with which a forwarded write is rejected, or null. As for local clients, a
   * write that cannot increase memory use is accepted even if memory is full.
   */
  #rejectionOf(operation: Uint8Array): string | null {
    const { router, shardSet } = this.#node;
    // The forwarding node may not have the cluster's current size limit yet, so check it again.
    const sizeError = router.operationLimit.rejectionOf(operation.length);
    if (sizeError !== null) return sizeError;
    const rejection = router.writeRejection(true);
    if (rejection !== null && finishesTxn(operation)) return router.rejections.removalError;
    if (rejection === null) return shardSet.tokens.rejectionOfOperation(operation);
    if (isFlush(operation)) return router.writeRejection(false, undefined, true);
    return growsMemory(operation) ? rejection : router.writeRejection(false);
  }

  onPeerUp(id: number): void {
    failpoints.reached?.("peer.up");
    for (const shard of this.#node.shards.values()) shard.onPeerUp(id);
    this.#node.remoteShards.resendTo(id);
    this.#node.statusSender.resendTo(id);
    this.channels.onPeerUp(id);
    this.#node.notifyMembership();
  }

  onPeerDown(id: number): void {
    failpoints.reached?.("peer.down");
    for (const shard of this.#node.shards.values()) shard.onPeerDown(id);
    this.#node.keyRelay.onPeerDown(id);
    this.#node.changeFeed.sources.remote.onPeerDown(id);
    this.#node.heartbeats.onPeerDown(id);
    this.#node.sickness.onPeerDown(id);
    this.channels.onPeerDown();
    this.#node.notifyMembership();
  }

  onPeerDialled(id: number): void {
    failpoints.reached?.("peer.dialed");
    if (injectedBugs.lostReplyAwaited) return;
    this.#node.remoteShards.resendTo(id);
  }

  /** Called on each tick of the node. */
  tick(): void {
    const { shards, heartbeats, environment, sickness } = this.#node;
    const nowMs = environment.clock.monotonicMs();
    for (const { receiver, id } of shards.values())
      receiver.tick(this.#isUp, nowMs, sickness.isStalled(id));
    heartbeats.forEachBusy((id) => {
      for (const { replica } of shards.values()) replica.links.reportBusy(id);
    });
    this.#quiescence.tick();
    this.channels.tick();
    this.accessLease.tick();
  }

  onWritable(id: number): void {
    for (const shard of this.#node.shards.values()) shard.onWritable(id);
    this.#node.remoteShards.onWritable(id);
    this.channels.onWritable(id);
  }
}

function bytesOf(response: ForwardResponse): Uint8Array {
  if (response.kind === "refused") return Buffer.from(`-${response.error}\r\n`);
  return response.kind === "done" ? response.reply : NO_BYTES;
}

function responseOf(reply: ForwardReply): ForwardResponse {
  if (reply.outcome === ForwardOutcome.done) {
    return { kind: "done", reply: Buffer.from(reply.reply) };
  }
  if (reply.outcome === ForwardOutcome.forwardRefused) {
    return { kind: "refused", error: Buffer.from(reply.reply.subarray(1, -2)).toString() };
  }
  if (reply.outcome === ForwardOutcome.moved) return { kind: "moved" };
  return { kind: reply.outcome === ForwardOutcome.notLeader ? "notLeader" : "uncertain" };
}

/**
 * Whether an encoded operation helps to finish a cross-shard transaction or a slot migration. It
 * unlocks keys or frees space, so it must be accepted even if memory or the disk is full.
 */
function finishesTxn(operation: Uint8Array): boolean {
  if (operation.length < OPERATION_HEADER_BYTES || injectedBugs.fullDiskRejectsFinalize)
    return false;
  return TXN_ENDING_COMMANDS.has(operationCommandId(viewOf(operation), 0));
}
