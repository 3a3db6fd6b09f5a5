// The interface through which the transport delivers messages and connection events to the cluster
// layer.
import type { NodeId, PeerMessage, RaftMessage, RareMessage, ShardId } from "./peer-message.ts";

/** The purposes of calls. Each has a kind of request and a kind of reply. */
export const CALLS = ["join", "bootstrap", "status", "admin"] as const;

/** A request that uses a dedicated connection (a call). Neither node has to be a member. */
export type CallRequest = RareMessage<`${(typeof CALLS)[number]}Request`>;
export type CallReply = RareMessage<`${(typeof CALLS)[number]}Reply`>;
/** The messages that cluster members exchange over their control and bulk connections. */
export type MemberMessage = Exclude<PeerMessage, CallRequest | CallReply>;

/** The sender of a call. The handshake proves only that the sender has the cluster secret. */
export interface CallOrigin {
  /** 0 if the sender has no ID yet. */
  readonly nodeId: NodeId;
  /** Empty if the sender does not belong to a cluster yet. */
  readonly clusterId: string;
  readonly remote: string;
}

/**
 * Callbacks that the transport calls synchronously. Every `Uint8Array` in a message is a view that
 * is valid only during the callback, so copy it to keep it. An exception from a callback is a bug,
 * and is not caught.
 */
export interface PeerHandler {
  /**
   * Handles a Raft message from an authenticated peer. Messages are ordered within a connection,
   * but not between the control connection (small messages) and the bulk connection (large ones).
   */
  onRaft(from: NodeId, shard: ShardId, message: RaftMessage): void;
  /** Handles any other message from a member. */
  onMessage(from: NodeId, message: MemberMessage): void;
  /** Handles a call. `reply` may be called immediately or later. Only the first reply is sent. */
  onCall(origin: CallOrigin, request: CallRequest, reply: (message: CallReply) => void): void;
  /** Messages can be sent to this peer. Called again on reconnection after `onPeerDown`. */
  onPeerUp(id: NodeId, incarnation: number): void;
  /** Messages to this peer are dropped until `onPeerUp`. Messages in flight may have been lost. */
  onPeerDown(id: NodeId): void;
  /** This peer has opened a connection to this node. Its earlier messages may have been lost. */
  onPeerDialled(id: NodeId): void;
  /** The queue to this peer has space again, after a message was dropped because it was full. */
  onWritable(id: NodeId): void;
}
