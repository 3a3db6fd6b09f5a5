// Decodes frame bodies strictly and passes the messages to the handler. Invalid input is reported
// as a return value, so only bugs cause exceptions.
import { InvariantError } from "../base/invariant.ts";
import { FrameType } from "./generated/messages.ts";
import type { CallReply, CallRequest, MemberMessage, PeerHandler } from "./peer-handler.ts";
import { CALLS } from "./peer-handler.ts";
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

const IS_CALL_TYPE = new Array<boolean>(0x100).fill(false);
for (const call of CALLS)
  IS_CALL_TYPE[FrameType[`${call}Request`]] = IS_CALL_TYPE[FrameType[`${call}Reply`]] = true;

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
    let message: RaftMessage | PeerMessage | null;
    const isRaft = type === FrameType.raftMessage;
    try {
      message = isRaft
        ? this.#raft.read(this.#reader, to, from, own)
        : readPeerMessage(type, this.#reader, to);
    } catch (error) {
      return malformed(error);
    }
    if (message === null) return UNKNOWN_TYPE;
    if (IS_CALL_TYPE[type]!) return WRONG_LINK;
    // The frame type determines the kind of message, and is cheaper to check.
    if (isRaft) this.#handler.onRaft(from, this.#raft.shard, message as RaftMessage);
    else this.#handler.onMessage(from, message as MemberMessage);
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
    try {
      const message = readPeerMessage(type, this.#reader, to);
      if (message === null) return UNKNOWN_TYPE;
      return IS_CALL_TYPE[type]! ? (message as CallRequest | CallReply) : WRONG_LINK;
    } catch (error) {
      return malformed(error);
    }
  }
}

/** Whether a message on a call connection is a request rather than a reply. */
export function isCallRequest(message: CallRequest | CallReply): message is CallRequest {
  return message.kind.endsWith("Request");
}

/** Converts a decoder's error, including one from pbf, into a frame rejection. Rethrows bugs. */
function malformed(error: unknown): FrameRejection {
  if (error instanceof InvariantError || !(error instanceof Error)) throw error;
  return { fault: "malformed", detail: `malformed message: ${error.message}` };
}
