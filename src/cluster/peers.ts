// Connects the peer transport to the components of a node. It dispatches incoming messages and
// connection events, and sends Raft messages and heartbeats.
// See docs/internals/peer-format.md.
import { ElectionCauses } from "./election-causes.ts";
import { viewOf } from "../base/bytes.ts";
import { failpoints } from "../base/failpoints.ts";
import { bufferPool } from "../base/buffer-pool.ts";
import { SLAB_ITEM_BYTES_MAX } from "../base/slab.ts";
import { injectedBugs } from "../base/injected-bugs.ts";
import {
  decodeOperation,
  OPERATION_HEADER_BYTES,
  operationCommandId,
} from "../commands/internal/operation.ts";
import type { ForwardResponse } from "../replica/forwarding/leader-transport.ts";
import { isClientSession } from "../replica/forwarding/writer-identities.ts";
import { type Message, MessageType } from "../raft/types.ts";
import { ForwardOutcome } from "../transport/generated/messages.ts";
import type { MemberMessage } from "../transport/peer-handler.ts";
import type { Forward, ForwardReply, RaftMessage } from "../transport/peer-message.ts";
import { ChannelRelay } from "./pubsub/channel-relay.ts";
import { CommandId } from "../commands/ids.ts";
import { isFlush } from "../replica/operations/flush-operations.ts";
import { growsMemory } from "./resources/growing-operations.ts";
import { ColdForwards } from "./maintenance/cold-forwards.ts";
import type { AccessLease } from "./access-lease.ts";
import type { Quiescence } from "./quiescence.ts";
import { HealthExchange } from "./health-exchange.ts";
import type { LeaderQueries } from "./routing/leader-queries.ts";
import type { HybridClock } from "../replica/hybrid-clock.ts";
import type { ReplicaSet } from "../replica/replica-set.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";
import type { ChangeSources } from "./changefeed/change-sources.ts";
import type { Identity } from "./data-dir/identity.ts";
import type { HeartbeatData, Heartbeats } from "./heartbeats.ts";
import type { LocalShard, LocalShards } from "./local-shards.ts";
import type { NodeCorruption } from "./maintenance/node-corruption.ts";
import type { MemberDirectory } from "./membership/member-directory.ts";
import type { NodeEnvironment } from "./node-environment.ts";
import type { KeyRelay } from "./pubsub/key-relay.ts";
import type { LoadStats } from "./rebalance/planner/load-stats.ts";
import type { LocalSplits } from "./rebalance/split/local-splits.ts";
import type { TokenMemoryLimit } from "./resources/token-memory-limit.ts";
import { FORWARD_READ, HANDLES_UNDECLARED, MAY_BE_RENEWED } from "./routing/forward-sender.ts";
import type { RemoteShards } from "./routing/remote-shards.ts";
import type { Router } from "./routing/router.ts";
import { sizeRejectionOf } from "./routing/write-rejections.ts";
import type { ShardStatusSender } from "./routing/shard-status.ts";
import type { SicknessWatch } from "./sickness/sickness-watch.ts";
import { commitsNoData } from "../replica/operations/entry-space.ts";
import { Args } from "../resp/args.ts";
import type { LogSpace } from "./resources/log-space.ts";

const NO_BYTES = new Uint8Array(0);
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

interface PeersDeps {
  readonly environment: NodeEnvironment;
  readonly logSpace: LogSpace;
  readonly identity: Identity;
  readonly counterBase: number;
  readonly hlc: HybridClock;
  readonly transport: PeerTransport;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly tokens: TokenMemoryLimit;
  readonly heartbeats: Heartbeats;
  readonly sickness: SicknessWatch;
  readonly corruption: NodeCorruption;
  readonly splits: LocalSplits;
  readonly remoteShards: RemoteShards;
  readonly keyRelay: KeyRelay;
  readonly loadStats: LoadStats;
  readonly leaderQueries: LeaderQueries;
  readonly router: Router;
  readonly statusSender: ShardStatusSender;
  readonly changeSources: ChangeSources;
  readonly accessLease: AccessLease;
  readonly quiescence: Quiescence;
  readonly onConnectionChanged: () => void;
}

/** Routes messages between the transport and the shards or components that they are for. */
export class Peers {
  readonly channels: ChannelRelay;
  readonly accessLease: AccessLease;
  readonly leaderQueries: LeaderQueries;
  readonly health: HealthExchange = new HealthExchange();
  readonly elections: ElectionCauses;
  readonly #deps: PeersDeps;
  readonly #coldForwards = new ColdForwards((from, forward) => {
    const shard = this.#deps.shards.get(forward.shard);
    if (shard !== undefined) this.#runForward(shard, from, forward);
  });
  readonly #isUp = (id: number): boolean => this.#deps.transport.isUp(id);
  readonly #isBulkUp = (id: number): boolean => this.#deps.transport.isUp(id, "bulk");

  constructor(deps: PeersDeps) {
    this.#deps = deps;
    const { environment, transport } = deps;
    this.elections = new ElectionCauses(environment.clock, deps.identity.nodeId);
    const network = {
      send: (to: number, message: MemberMessage) => transport.send(to, message),
      isUp: this.#isUp,
      carriesMessages: this.#isBulkUp,
      soon: (run: () => void) => environment.scheduler.soon(run),
    };
    this.channels = new ChannelRelay(network, deps.counterBase);
    this.accessLease = deps.accessLease;
    this.leaderQueries = deps.leaderQueries;
  }

  // ---- outgoing messages

  sendRaft(shard: number, message: Message): void {
    const { to } = message;
    const isAppend = message.type === MessageType.append;
    const replica = this.#deps.shards.get(shard)?.replica;
    if (isAppend && replica?.links.isSendQueueFull(to) === true) return;
    if (this.#deps.transport.sendRaft(to, shard, message, isAppend)) return;
    if (!this.#isUp(to) || !this.#isBulkUp(to)) replica?.links.reportUnreachable(to);
    else if (isAppend) replica?.links.reportSendQueueFull(message);
  }

  sendHeartbeat(fields: HeartbeatData): void {
    const { transport, shards, members, identity, replicas, sickness } = this.#deps;
    const elections = this.elections.announce(shards.values());
    const lagRecipients = new Set(
      shards.led().flatMap(({ replica }) => Array.from(replica.members())),
    ).add(shards.system.replica.leader);
    // A node that is waiting for its first snapshot knows the members only from its join reply.
    const hasState = shards.system.replica.appliedIndex > 0;
    const health = this.health.takeOutgoing(fields.isBusy);
    const space = this.#deps.logSpace.takeReport();
    for (const id of hasState ? members.ids() : transport.peerIds()) {
      if (id === identity.nodeId) continue;
      transport.send(id, {
        kind: "nodeHeartbeat",
        ...space,
        nodeId: identity.nodeId,
        incarnation: replicas.incarnation,
        ...fields,
        // Lags are sent only to the nodes that have replicas of the shards that this node leads,
        // and to the system shard's leader, which reports the status of the cluster.
        lags: lagRecipients.has(id) ? fields.lags : [],
        elections,
        validUpdates: this.#deps.statusSender.validStatusesFor(id),
        isUpdateMissing: this.#deps.remoteShards.takeResendRequest(id),
        vitals: sickness.vitalsFor(id),
        heardClockSteps: this.#deps.heartbeats.clockStepsOf(id),
        health,
        address: undefined,
        release: "",
      });
    }
    if (fields.isBusy) transport.flush();
  }

  // ---- incoming messages

  onRaft(shard: number, message: RaftMessage): void {
    // A message for a shard without a local replica can be dropped, because Raft resends it.
    const local = this.#deps.shards.get(shard);
    if (local === undefined) return;
    // The entries are views into the read buffer. They must be copied because the Raft log retains
    // them.
    for (const entry of message.entries as readonly { data: Uint8Array }[]) {
      const { data } = entry;
      entry.data =
        data.length > SLAB_ITEM_BYTES_MAX
          ? bufferPool.copyOf(data)
          : local.replica.receivedEntries.copy(data, viewOf(data), data.length);
    }
    if (this.#deps.splits.waiting.tryHold(local, message)) return;
    const { replica } = local;
    replica.onMessage(message);
    // The acknowledgment of an entry that is already committed leaves nothing to do.
    if (message.type !== MessageType.appendResponse || replica.hasWork)
      this.#deps.replicas.round.schedule(replica);
  }

  onMessage(from: number, message: MemberMessage): void {
    const { shards, corruption, remoteShards, keyRelay, changeSources, loadStats } = this.#deps;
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
        return remoteShards.onKeepalive(message.shard, from, message.sessions);
      case "forwardsCanceled":
        return shards.get(message.shard)?.receiver.onCanceled(from, message.requests);
      case "snapshotChunk":
        return shards.get(message.shard)?.transfers.receiver.onChunk(from, message);
      case "snapshotStatus":
        return shards.get(message.shard)?.transfers.onStatus(from, message);
      case "nodeHeartbeat":
        return this.#onHeartbeat(from, message);
      case "channelMessage":
        return this.channels.onChannelMessage(message);
      case "channelInterest":
        return this.channels.onInterest(from, message);
      case "shardUpdate":
        return remoteShards.onStatus(from, message);
      case "shardWatch":
        return keyRelay.publisher.onWatch(from, message);
      case "keyUpdate":
        return keyRelay.onUpdate(from, message);
      case "feedRequest":
        return changeSources.remote.onRequest(from, message);
      case "feedReply":
        return changeSources.remote.onReply(from, message);
      case "timestampQuery":
        return changeSources.order.onMessage(from, message);
      case "repairRequest":
        return corruption.onRequest(from, message);
      case "repairReply":
        return corruption.onReply(from, message);
      case "accessSync":
        return this.accessLease.onMessage(from, message);
      case "leaderQuery":
      case "leaderQueryReply":
        return this.leaderQueries.onMessage(from, message);
      case "quiescentShards":
        return this.#deps.quiescence.onMessage(from, message);
      case "nodeLoad":
        return loadStats.onLoad(from, message);
      case "channelInterestAck":
        return this.channels.onInterestAck(from, message.version);
      default:
        message satisfies never;
    }
  }

  #onHeartbeat(from: number, message: Extract<MemberMessage, { kind: "nodeHeartbeat" }>): void {
    const { heartbeats, sickness, remoteShards, statusSender, shards, logSpace } = this.#deps;
    heartbeats.onHeartbeat(from, message);
    const led = message.logSpaceBytes === 0 ? [] : shards.led();
    const lagBytes = led.reduce((sum, { lags }) => sum + lags.bytesOf(from), 0);
    logSpace.onHeartbeat(from, message, lagBytes);
    sickness.onHeartbeat(from, message.vitals);
    this.health.onHeartbeat(from, message.incarnation, message.health);
    remoteShards.onStatusConfirmed(from, message.validUpdates);
    this.elections.record(from, message.elections);
    if (message.isUpdateMissing) statusSender.resendTo(from);
  }

  /** Delivers the result of a forwarded operation. The request number identifies its shard. */
  #onReply(
    from: number,
    { request, hlcMs }: Pick<ForwardReply, "request" | "hlcMs">,
    response: ForwardResponse,
  ): void {
    const { hlc, shards, remoteShards } = this.#deps;
    if (!injectedBugs.replyWithoutHlc) hlc.observe(hlcMs);
    const shard = remoteShards.onResponse(from, request, response);
    if (shard !== 0) (shards.get(shard) ?? shards.system).replica.onAnswered();
  }

  #onForward(from: number, forward: Forward): void {
    const shard = this.#deps.shards.get(forward.shard);
    if (shard === undefined || this.#coldForwards.tryHold(shard, from, forward)) return;
    this.#runForward(shard, from, forward);
  }

  #runForward(shard: LocalShard, from: number, forward: Forward): void {
    this.#deps.hlc.observe(forward.hlcMs);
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
    const { tokens, router, members } = this.#deps;
    const sizeError = sizeRejectionOf(operation.length);
    if (sizeError !== null) return sizeError;
    const rejection = router.writeRejection(true);
    if (rejection !== null && finishesTxn(operation)) return members.removal.error;
    if (rejection === null) return tokens.rejectionOfOperation(operation);
    if (isFlush(operation)) return router.writeRejection(false, undefined, true);
    if (growsMemory(operation)) return rejection;
    // A prepared shard must store whatever values the commit brings.
    const id = operationCommandId(viewOf(operation), 0);
    const isStep = id === CommandId.prepareTxn || TXN_ENDING_COMMANDS.has(id);
    return isStep ? router.rejections.ofLargeStep : router.writeRejection(false);
  }

  onPeerUp(id: number): void {
    const { shards, remoteShards, statusSender, onConnectionChanged } = this.#deps;
    failpoints.reached?.("peer.up");
    // A node that has just started leads only once it has compared its clock with another one.
    this.#deps.heartbeats.sendSoon();
    for (const shard of shards.values()) shard.onPeerUp(id);
    remoteShards.resendTo(id);
    statusSender.resendTo(id);
    this.channels.onPeerUp(id);
    onConnectionChanged();
  }

  onPeerDown(id: number): void {
    const { shards, heartbeats, sickness, keyRelay, changeSources } = this.#deps;
    failpoints.reached?.("peer.down");
    for (const shard of shards.values()) shard.onPeerDown(id);
    keyRelay.onPeerDown(id);
    changeSources.remote.onPeerDown(id);
    heartbeats.onPeerDown(id);
    sickness.onPeerDown(id);
    this.channels.onPeerDown();
    this.#deps.onConnectionChanged();
  }

  onPeerDialled(id: number): void {
    failpoints.reached?.("peer.dialed");
    if (injectedBugs.lostReplyAwaited) return;
    this.#deps.remoteShards.resendTo(id);
  }

  /** Called on each tick of the node. */
  tick(): void {
    const { environment, shards, heartbeats, sickness, quiescence } = this.#deps;
    const nowMs = environment.clock.monotonicMs();
    for (const { receiver, id } of shards.values())
      receiver.tick(this.#isUp, nowMs, sickness.isStalled(id));
    heartbeats.forEachBusy((id) => {
      for (const { replica } of shards.values()) replica.links.reportBusy(id);
    });
    quiescence.tick();
    this.channels.tick();
    this.accessLease.tick();
  }

  onWritable(id: number): void {
    for (const shard of this.#deps.shards.values()) shard.onWritable(id);
    this.#deps.remoteShards.onWritable(id);
    this.channels.onWritable(id);
  }
}

function responseOf(reply: ForwardReply): ForwardResponse {
  if (reply.outcome === ForwardOutcome.done) return { kind: "done", reply: reply.reply };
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
  const view = viewOf(operation);
  const id = operationCommandId(view, 0);
  if (id !== CommandId.commitTxn) return TXN_ENDING_COMMANDS.has(id);
  const args = new Args();
  decodeOperation(operation, view, 0, args);
  return commitsNoData(args);
}
