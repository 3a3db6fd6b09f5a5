// The types of the messages between nodes, as the codecs accept and return them. The schema,
// proto/kvorum.proto, documents the message kinds and their fields.
import type * as wire from "./generated/messages.ts";

/** The ID of a node, from 1 to 2^53 - 1. 0 means no node. */
export type NodeId = number;
/** The ID of a shard (one Raft group), from 0 to 2^53 - 1. */
export type ShardId = number;

/**
 * A Raft message. It has the same shape as `Message` in src/raft/types.ts, so each is assignable to
 * the other. The type is duplicated because layers at the same level must not import each other.
 */
export interface RaftMessage {
  readonly type: 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9 | 10 | 11 | 12;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: number;
  readonly logTerm: number;
  readonly index: number;
  readonly commit: number;
  /** The entries have the indexes `index + 1`, `index + 2`, and so on. */
  readonly entries: readonly RaftEntry[];
  readonly reject: boolean;
  readonly rejectHint: number;
  readonly rejectHintTerm: number;
  readonly context: number;
  readonly round: number;
  readonly snapshot: WireSnapshotMetadata | null;
}

/** A Raft log entry. The transport treats its data as opaque. */
export interface RaftEntry {
  readonly term: number;
  readonly index: number;
  readonly type: 0 | 1 | 2;
  readonly data: Uint8Array;
}

/** The metadata of a snapshot: the index and term of its last entry, and the configuration. */
export interface WireSnapshotMetadata {
  readonly index: number;
  readonly term: number;
  readonly conf: wire.ConfState;
}

/** One chunk of a snapshot transfer. It is sent on the bulk connection. */
export interface SnapshotChunk {
  readonly kind: "snapshotChunk";
  readonly shard: ShardId;
  /** Identifies the transfer among those of the same sender. It increases with each transfer. */
  readonly stream: number;
  /** The number of the chunk within the transfer, starting at 0. */
  readonly sequence: number;
  readonly term: number;
  readonly last: boolean;
  /** The snapshot metadata in the first chunk. Null in all others. */
  readonly metadata: WireSnapshotMetadata | null;
  /** In the first chunk, the estimated size of the transfer. Used only to report progress. */
  readonly totalBytes: number;
  /**
   * In the first chunk, the lowest snapshot index from which the sender's log can continue. 0 if
   * the sender does not specify it.
   */
  readonly indexMin: number;
  /** At most 256 KiB. */
  readonly data: Uint8Array;
}

/** A client's operation, forwarded to the leader of its shard. */
export interface Forward {
  readonly kind: "forward";
  /** Identifies the request among those of the sending node. The reply repeats it. */
  readonly request: number;
  readonly shard: ShardId;
  readonly session: number;
  readonly sequence: number;
  /** The client has received the reply to every operation below this sequence number. */
  readonly acknowledged: number;
  /** The RESP version in which to encode the reply: 2 or 3. */
  readonly protocol: number;
  readonly database: number;
  /** Bit flags. See proto/kvorum.proto. */
  readonly flags: number;
  /**
   * The shard's epoch, which increases when slots leave it, when the operation was routed. 0 in
   * clusters that were never sharded.
   */
  readonly epoch: number;
  /** The term in which the sender believes the receiver to be leader. 0 from older releases. */
  readonly term: number;
  /** The sender's latest hybrid logical timestamp. */
  readonly hlcMs: number;
  readonly operation: Uint8Array;
}

/** The leader's reply to a {@link Forward}. */
export interface ForwardReply {
  readonly kind: "forwardReply";
  readonly request: number;
  /** A `ForwardOutcome` from generated/messages.ts. An unknown value is treated as "uncertain". */
  readonly outcome: number;
  readonly leader: NodeId;
  /** The sender's latest hybrid logical timestamp. */
  readonly hlcMs: number;
  readonly reply: Uint8Array;
}

/** One part of a long reply to a {@link Forward}. It is sent on the bulk connection. */
export type ForwardPart = { readonly kind: "forwardPart" } & wire.ForwardPart;

/** This and the following messages are infrequent enough to use the generated codecs. */
export type SnapshotStatus = { readonly kind: "snapshotStatus" } & wire.SnapshotStatus;
export type NodeHeartbeat = { readonly kind: "nodeHeartbeat" } & wire.NodeHeartbeat;
export type JoinRequest = { readonly kind: "joinRequest" } & wire.JoinRequest;
export type JoinReply = { readonly kind: "joinReply" } & wire.JoinReply;
export type BootstrapRequest = { readonly kind: "bootstrapRequest" } & wire.BootstrapRequest;
export type BootstrapReply = { readonly kind: "bootstrapReply" } & wire.BootstrapReply;
export type StatusRequest = { readonly kind: "statusRequest" } & wire.StatusRequest;
export type StatusReply = { readonly kind: "statusReply" } & wire.StatusReply;
export type AdminRequest = { readonly kind: "adminRequest" } & wire.AdminRequest;
export type AdminReply = { readonly kind: "adminReply" } & wire.AdminReply;
export type ChannelMessage = { readonly kind: "channelMessage" } & wire.ChannelMessage;
export type ChannelInterest = { readonly kind: "channelInterest" } & wire.ChannelInterest;
export type ChannelInterestAck = {
  readonly kind: "channelInterestAck";
} & wire.ChannelInterestAck;
export type ShardWatch = { readonly kind: "shardWatch" } & wire.ShardWatch;
export type KeyUpdate = { readonly kind: "keyUpdate" } & wire.KeyUpdate;
export type QuiescentShards = { readonly kind: "quiescentShards" } & wire.QuiescentShards;
export type AccessSync = { readonly kind: "accessSync" } & wire.AccessSync;
export type LeaderQuery = { readonly kind: "leaderQuery" } & wire.LeaderQuery;
export type LeaderQueryReply = { readonly kind: "leaderQueryReply" } & wire.LeaderQueryReply;
export type NodeLoad = { readonly kind: "nodeLoad" } & wire.NodeLoad;
export type ForwardsPending = { readonly kind: "forwardsPending" } & wire.ForwardsPending;
export type ForwardsCanceled = { readonly kind: "forwardsCanceled" } & wire.ForwardsCanceled;
export type TimestampQuery = { readonly kind: "timestampQuery" } & wire.TimestampQuery;
export type FeedRequest = { readonly kind: "feedRequest" } & wire.FeedRequest;
export type FeedReply = { readonly kind: "feedReply" } & wire.FeedReply;
export type RepairRequest = { readonly kind: "repairRequest" } & wire.RepairRequest;
export type RepairReply = { readonly kind: "repairReply" } & wire.RepairReply;
export type ShardUpdate = { readonly kind: "shardUpdate" } & wire.ShardUpdate;

/** All messages except Raft messages, which have a separate code path. */
export type PeerMessage =
  | SnapshotChunk
  | SnapshotStatus
  | Forward
  | ForwardReply
  | ForwardPart
  | ForwardsPending
  | ForwardsCanceled
  | NodeHeartbeat
  | JoinRequest
  | JoinReply
  | BootstrapRequest
  | BootstrapReply
  | StatusRequest
  | StatusReply
  | AdminRequest
  | AdminReply
  | ChannelMessage
  | ChannelInterest
  | ChannelInterestAck
  | ShardUpdate
  | ShardWatch
  | NodeLoad
  | AccessSync
  | TimestampQuery
  | QuiescentShards
  | LeaderQuery
  | LeaderQueryReply
  | FeedRequest
  | FeedReply
  | RepairRequest
  | RepairReply
  | KeyUpdate;
