// Decodes frame bodies strictly and passes the messages to the handler. Invalid input is reported
// as a return value, so only bugs cause exceptions.
import { InvariantError } from "../base/invariant.ts";
import { FrameType } from "./generated/messages.ts";
import type { CallReply, CallRequest, MemberMessage, PeerHandler } from "./peer-handler.ts";
import type { FrameRejection } from "./peer-connection.ts";
import { readPeerMessage } from "./peer-codec.ts";
import type { NodeId, PeerMessage, RaftMessage } from "./peer-message.ts";
import { ProtoReader } from "./proto.ts";
import { RaftMessageReader } from "./raft-codec.ts";

const UNKNOWN_TYPE: FrameRejection = { fault: "unexpected", detail: "unknown frame type" };
const WRONG_LINK: FrameRejection = {
  fault: "unexpected",
  detail: "a message was sent on the wrong type of connection",
};

/** Decodes frames. One instance serves all connections, because decoding is synchronous. */
export class MessageDispatcher {
  readonly #handler: PeerHandler;
  readonly #reader = new ProtoReader();
  readonly #raft = new RaftMessageReader();

  constructor(handler: PeerHandler) {
    this.#handler = handler;
  }

  /** Passes a member's message to the handler. Returns null, or the reason why it is invalid. */
  dispatch(
    from: NodeId,
    own: NodeId,
    type: number,
    bytes: Uint8Array,
    view: DataView,
    at: number,
    to: number,
  ): FrameRejection | null {
    this.#reader.setRange(bytes, view, at, to);
    if (type === FrameType.raftMessage) {
      let raftMessage: RaftMessage;
      try {
        raftMessage = this.#raft.read(this.#reader, to, from, own);
      } catch (error) {
        return malformed(error);
      }
      this.#handler.onRaft(from, this.#raft.shard, raftMessage);
      return null;
    }
    const message = this.#read(type, to);
    if (!("kind" in message)) return message;
    if (!isMemberMessage(message)) return WRONG_LINK;
    this.#handler.onMessage(from, message);
    return null;
  }

  /**
   * Decodes the request or reply of a call (a connection for a single request), or returns the
   * reason why it is invalid.
   */
  readCall(
    type: number,
    bytes: Uint8Array,
    view: DataView,
    at: number,
    to: number,
  ): CallRequest | CallReply | FrameRejection {
    this.#reader.setRange(bytes, view, at, to);
    const message = this.#read(type, to);
    return "kind" in message && isMemberMessage(message) ? WRONG_LINK : message;
  }

  #read(type: number, to: number): PeerMessage | FrameRejection {
    try {
      return readPeerMessage(type, this.#reader, to) ?? UNKNOWN_TYPE;
    } catch (error) {
      return malformed(error);
    }
  }
}

/** Whether a message on a call connection is a request rather than a reply. */
export function isCallRequest(message: CallRequest | CallReply): message is CallRequest {
  return message.kind.endsWith("Request");
}

function isMemberMessage<T extends PeerMessage>(message: T): message is T & MemberMessage {
  switch (message.kind) {
    case "joinRequest":
    case "joinReply":
    case "bootstrapRequest":
    case "bootstrapReply":
    case "statusRequest":
    case "statusReply":
    case "adminRequest":
    case "adminReply":
      return false;
    case "forward":
    case "forwardReply":
    case "nodeHeartbeat":
    case "snapshotChunk":
    case "snapshotStatus":
    case "channelMessage":
    case "channelInterest":
    case "channelInterestAck":
    case "shardUpdate":
    case "shardWatch":
    case "keyUpdate":
    case "nodeLoad":
    case "forwardPart":
    case "forwardsPending":
    case "forwardsCanceled":
    case "feedRequest":
    case "feedReply":
    case "timestampQuery":
    case "repairRequest":
    case "repairReply":
    case "accessSync":
    case "quiescentShards":
    case "leaderQuery":
    case "leaderQueryReply":
      return true;
    default:
      return message satisfies never;
  }
}

/** Converts a decoder's error, including one from pbf, into a frame rejection. Rethrows bugs. */
function malformed(error: unknown): FrameRejection {
  if (error instanceof InvariantError || !(error instanceof Error)) throw error;
  return { fault: "malformed", detail: `malformed message: ${error.message}` };
}
