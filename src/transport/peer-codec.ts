// Encodes and decodes peer messages other than Raft messages as protobuf. The frequent kinds have
// handwritten codecs, which need no wrapper and copy payloads only once. The rest use generated
// code.
import type { PbfReader, PbfWriter } from "pbf";
import * as wire from "./generated/messages.ts";
import type {
  Forward,
  ForwardReply,
  PeerMessage,
  RareMessage,
  SnapshotChunk,
} from "./peer-message.ts";
import { defaultNumbers, MalformedMessage, type ProtoReader, type ProtoWriter } from "./proto.ts";
import { readSnapshotMetadata, snapshotMetadataBytesMax } from "./raft-codec.ts";

const { FrameType } = wire;

type MessageBody<Kind> = Omit<Extract<RareMessage, { kind: Kind }>, "kind">;
type MessageCodec<T> = readonly [
  read: (reader: PbfReader, end: number) => T,
  write: (message: T, writer: PbfWriter) => void,
];

const RARE_CODECS: { readonly [Kind in RareMessage["kind"]]: MessageCodec<MessageBody<Kind>> } = {
  snapshotStatus: [wire.readSnapshotStatus, wire.writeSnapshotStatus],
  nodeHeartbeat: [wire.readNodeHeartbeat, wire.writeNodeHeartbeat],
  joinRequest: [wire.readJoinRequest, wire.writeJoinRequest],
  joinReply: [wire.readJoinReply, wire.writeJoinReply],
  bootstrapRequest: [wire.readBootstrapRequest, wire.writeBootstrapRequest],
  bootstrapReply: [wire.readBootstrapReply, wire.writeBootstrapReply],
  statusRequest: [wire.readStatusRequest, wire.writeStatusRequest],
  statusReply: [wire.readStatusReply, wire.writeStatusReply],
  adminRequest: [wire.readAdminRequest, wire.writeAdminRequest],
  adminReply: [wire.readAdminReply, wire.writeAdminReply],
  channelMessage: [wire.readChannelMessage, wire.writeChannelMessage],
  channelInterest: [wire.readChannelInterest, wire.writeChannelInterest],
  channelInterestAck: [wire.readChannelInterestAck, wire.writeChannelInterestAck],
  shardUpdate: [wire.readShardUpdate, wire.writeShardUpdate],
  shardWatch: [wire.readShardWatch, wire.writeShardWatch],
  keyUpdate: [wire.readKeyUpdate, wire.writeKeyUpdate],
  nodeLoad: [wire.readNodeLoad, wire.writeNodeLoad],
  forwardPart: [wire.readForwardPart, wire.writeForwardPart],
  forwardsPending: [wire.readForwardsPending, wire.writeForwardsPending],
  forwardsCanceled: [wire.readForwardsCanceled, wire.writeForwardsCanceled],
  feedRequest: [wire.readFeedRequest, wire.writeFeedRequest],
  feedReply: [wire.readFeedReply, wire.writeFeedReply],
  timestampQuery: [wire.readTimestampQuery, wire.writeTimestampQuery],
  repairRequest: [wire.readRepairRequest, wire.writeRepairRequest],
  quiescentShards: [wire.readQuiescentShards, wire.writeQuiescentShards],
  accessSync: [wire.readAccessSync, wire.writeAccessSync],
  repairReply: [wire.readRepairReply, wire.writeRepairReply],
  leaderQuery: [wire.readLeaderQuery, wire.writeLeaderQuery],
  leaderQueryReply: [wire.readLeaderQueryReply, wire.writeLeaderQueryReply],
};

/** Maps a frame type to its message kind. */
const RARE_KINDS = new Map(
  (Object.keys(RARE_CODECS) as RareMessage["kind"][]).map((kind) => [frameTypeOf(kind), kind]),
);

/** An upper bound on the encoded size of a message's fields, apart from its payload. */
const OVERHEAD_BYTES_MAX = 128;
/** pbf reserves this many bytes before it writes a number, however short the number is. */
const WRITER_AHEAD_BYTES = 10;
const NO_BYTES: Uint8Array = new Uint8Array(0);
const FORWARD_NUMBERS = defaultNumbers(11);
const REPLY_NUMBERS = defaultNumbers(4);
const CHUNK_NUMBERS = defaultNumbers(5);
const PAYLOAD_FIELD = 15;

/** Whether a kind of message uses the bulk connection, whatever the size of the message. */
export function isBulkKind(kind: PeerMessage["kind"]): boolean {
  const isPubSub = kind === "channelMessage" || kind === "keyUpdate";
  return isPubSub || kind === "snapshotChunk" || kind === "forwardPart";
}

/** Returns the frame type for a message kind. The schema's `FrameType` uses the same names. */
export function frameTypeOf(kind: PeerMessage["kind"]): number {
  return FrameType[kind];
}

/**
 * Returns an upper bound on the encoded length of a message.
 *
 * @param scratch Infrequent kinds are encoded into this writer to measure them.
 */
export function peerMessageBytesMax(message: PeerMessage, scratch: PbfWriter): number {
  const { kind } = message;
  if (kind === "forward") return OVERHEAD_BYTES_MAX + message.operation.length;
  if (kind === "forwardReply") return OVERHEAD_BYTES_MAX + message.reply.length;
  if (kind === "forwardPart") return OVERHEAD_BYTES_MAX + (message.data?.length ?? 0);
  if (kind === "feedReply") {
    return OVERHEAD_BYTES_MAX + message.ranges.length * 10 + (message.data?.length ?? 0);
  }
  if (kind === "snapshotChunk") {
    const metadataBytes =
      message.metadata === null ? 0 : snapshotMetadataBytesMax(message.metadata);
    return OVERHEAD_BYTES_MAX + metadataBytes + message.data.length;
  }
  if (kind === "channelMessage") {
    const { channel = NO_BYTES, data = NO_BYTES } = message;
    return OVERHEAD_BYTES_MAX + channel.length + data.length;
  }
  scratch.pos = 0;
  writeRare(message, scratch);
  return scratch.pos + WRITER_AHEAD_BYTES;
}

/** Encodes a message as a frame body, and returns the type of the frame. */
export function writePeerMessage(message: PeerMessage, writer: ProtoWriter): number {
  const { kind } = message;
  if (kind === "forward") return writeForward(message, writer);
  if (kind === "forwardReply") return writeForwardReply(message, writer);
  if (kind === "snapshotChunk") writeSnapshotChunk(message, writer);
  else writeRare(message, writer);
  return frameTypeOf(kind);
}

/**
 * Decodes the message from the position of `reader` up to `end`.
 *
 * @param type The frame type.
 * @returns The message, or null if `type` is not a message type. Byte fields are valid only
 *   until the next message is read.
 * @throws MalformedMessage, or an error from pbf.
 */
export function readPeerMessage(
  type: number,
  reader: ProtoReader,
  end: number,
): PeerMessage | null {
  if (type === FrameType.forward) return readForward(reader, end);
  if (type === FrameType.forwardReply) return readForwardReply(reader, end);
  if (type === FrameType.snapshotChunk) return readSnapshotChunk(reader, end);
  return readRare(type, reader, end);
}

function writeForward(message: Forward, writer: ProtoWriter): number {
  writer.writeNumbers([
    message.request,
    message.shard,
    message.session,
    message.sequence,
    message.acknowledged,
    message.protocol,
    message.database,
    message.flags,
    message.epoch,
    message.term,
    message.hlcMs,
  ]);
  writer.writePayload(PAYLOAD_FIELD, message.operation);
  return FrameType.forward;
}

function readForward(reader: ProtoReader, end: number): Forward {
  const fields = FORWARD_NUMBERS.slice();
  const operation = readPayload(reader, end, fields);
  return {
    kind: "forward",
    request: fields[1]!,
    shard: fields[2]!,
    session: fields[3]!,
    sequence: fields[4]!,
    acknowledged: fields[5]!,
    protocol: fields[6]!,
    database: fields[7]!,
    flags: fields[8]!,
    epoch: fields[9]!,
    term: fields[10]!,
    hlcMs: fields[11]!,
    operation,
  };
}

function writeForwardReply(message: ForwardReply, writer: ProtoWriter): number {
  writer.writeNumbers([message.request, message.outcome, message.leader, message.hlcMs]);
  writer.writePayload(PAYLOAD_FIELD, message.reply);
  return FrameType.forwardReply;
}

function readForwardReply(reader: ProtoReader, end: number): ForwardReply {
  const fields = REPLY_NUMBERS.slice();
  const reply = readPayload(reader, end, fields);
  return {
    kind: "forwardReply",
    request: fields[1]!,
    outcome: fields[2]!,
    leader: fields[3]!,
    hlcMs: fields[4]!,
    reply,
  };
}

/** Reads a message that consists of numbers and a payload, and returns the payload. */
function readPayload(reader: ProtoReader, end: number, numbers: number[]): Uint8Array {
  let payload = NO_BYTES;
  let field: number;
  while ((field = reader.readNumbers(end, numbers)) !== 0)
    if (field === PAYLOAD_FIELD) payload = reader.view(end, true);
  return payload;
}

function writeSnapshotChunk(message: SnapshotChunk, writer: ProtoWriter): void {
  const { shard, stream, sequence, term, last } = message;
  writer.writeNumbers([shard, stream, sequence, term, Number(last)]);
  if (message.metadata !== null)
    writer.writeMessage(6, wire.writeSnapshotMetadata, message.metadata);
  if (message.totalBytes !== 0) writer.writeVarintField(7, message.totalBytes);
  if (message.indexMin !== 0) writer.writeVarintField(8, message.indexMin);
  writer.writeBytesField(15, message.data);
}

function readSnapshotChunk(reader: ProtoReader, end: number): SnapshotChunk {
  const fields = CHUNK_NUMBERS.slice();
  let metadata: SnapshotChunk["metadata"] = null;
  let totalBytes = 0;
  let indexMin = 0;
  let data = NO_BYTES;
  let field: number;
  while ((field = reader.readNumbers(end, fields)) !== 0) {
    if (field === 6) metadata = readSnapshotMetadata(reader, reader.valueEnd(end));
    else if (field === 7) totalBytes = reader.readSafeInteger();
    else if (field === 8) indexMin = reader.readSafeInteger();
    else if (field === 15) data = reader.view(end);
  }
  const [, shard = 0, stream = 0, sequence = 0, term = 0] = fields;
  const first = { metadata, totalBytes, indexMin };
  return {
    kind: "snapshotChunk",
    shard,
    stream,
    sequence,
    term,
    last: fields[5] !== 0,
    ...first,
    data,
  };
}

function writeRare(message: RareMessage, writer: PbfWriter): void {
  // The compiler cannot infer that the message and the codec are of the same kind.
  (RARE_CODECS[message.kind][1] as MessageCodec<RareMessage>[1])(message, writer);
}

/** The generated readers do not validate lengths or numbers, so the result is checked here. */
function readRare(type: number, reader: ProtoReader, end: number): RareMessage | null {
  const kind = RARE_KINDS.get(type);
  if (kind === undefined) return null;
  const body = RARE_CODECS[kind][0](reader, end);
  if (reader.pos !== end) throw new MalformedMessage("a field extends past the end of its message");
  checkNumbers(body);
  return { kind, ...body } as RareMessage;
}

function checkNumbers(value: unknown): void {
  if (typeof value === "number") {
    if (!Number.isSafeInteger(value)) throw new MalformedMessage("a number of 2^53 or more");
  } else if (typeof value === "object" && value !== null && !ArrayBuffer.isView(value)) {
    for (const part of Object.values(value)) checkNumbers(part);
  }
}
