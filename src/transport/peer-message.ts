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
export interface Forward extends wire.Forward {
  readonly kind: "forward";
  readonly operation: Uint8Array;
}

/** The leader's reply to a {@link Forward}. An unknown outcome is treated as "uncertain". */
export interface ForwardReply extends wire.ForwardReply {
  readonly kind: "forwardReply";
  readonly reply: Uint8Array;
}

type Wire = typeof wire;
type ConnectionFrame = "unused" | "ping" | "pong" | "fragmentFirst" | "fragmentNext";
type Handwritten = SnapshotChunk | Forward | ForwardReply;
type RareKind = Exclude<
  keyof Wire["FrameType"],
  ConnectionFrame | "raftMessage" | Handwritten["kind"]
>;

/** The messages that are infrequent enough to use the generated codecs, by their frame types. */
export type RareMessage<Kind extends RareKind = RareKind> = {
  [Each in Kind]: { readonly kind: Each } & ReturnType<Wire[`read${Capitalize<Each>}`]>;
}[Kind];

export type SnapshotStatus = RareMessage<"snapshotStatus">;
export type JoinRequest = RareMessage<"joinRequest">;
export type JoinReply = RareMessage<"joinReply">;
export type BootstrapRequest = RareMessage<"bootstrapRequest">;
export type BootstrapReply = RareMessage<"bootstrapReply">;
export type StatusRequest = RareMessage<"statusRequest">;
export type StatusReply = RareMessage<"statusReply">;
export type AdminRequest = RareMessage<"adminRequest">;
export type AdminReply = RareMessage<"adminReply">;
export type ChannelMessage = RareMessage<"channelMessage">;
export type ChannelInterest = RareMessage<"channelInterest">;
export type ShardWatch = RareMessage<"shardWatch">;
export type KeyUpdate = RareMessage<"keyUpdate">;
export type QuiescentShards = RareMessage<"quiescentShards">;
export type AccessSync = RareMessage<"accessSync">;
export type LeaderQuery = RareMessage<"leaderQuery">;
export type LeaderQueryReply = RareMessage<"leaderQueryReply">;
export type NodeLoad = RareMessage<"nodeLoad">;
export type TimestampQuery = RareMessage<"timestampQuery">;
export type FeedRequest = RareMessage<"feedRequest">;
export type FeedReply = RareMessage<"feedReply">;
export type RepairRequest = RareMessage<"repairRequest">;
export type RepairReply = RareMessage<"repairReply">;
export type ShardUpdate = RareMessage<"shardUpdate">;

/** All messages except Raft messages, which have a separate code path. */
export type PeerMessage = Handwritten | RareMessage;
