// The client side of a call: one request and its reply on a dedicated connection. Calls also work
// between nodes that are not cluster members yet.
import { DbError } from "../base/errors.ts";
import type { Timer } from "../platform/clock.ts";
import type { Network } from "../platform/network.ts";
import type { CallReply } from "./peer-handler.ts";
import { isCallRequest, type MessageDispatcher } from "./message-dispatcher.ts";
import type { PeerAddress } from "./dialer.ts";
import {
  PeerConnection,
  type ConnectionEnv,
  type ConnectionOwner,
  type FrameRejection,
} from "./peer-connection.ts";

const PURPOSE = { role: "dialer", link: "call", expectedNodeId: 0 } as const;
const NOT_A_REPLY: FrameRejection = {
  fault: "unexpected",
  detail: "received a request instead of a reply",
};

/** A call in progress. It ends exactly once: with a reply, a failure, a timeout or `cancel`. */
export class PeerCall implements ConnectionOwner {
  readonly #outcome = Promise.withResolvers<CallReply>();
  readonly reply: Promise<CallReply> = this.#outcome.promise;
  readonly #address: PeerAddress;
  readonly #dispatcher: MessageDispatcher;
  readonly #sendRequest: (connection: PeerConnection) => void;
  readonly #onEnd: () => void;
  readonly #timer: Timer;
  #connection: PeerConnection | null = null;
  #ended = false;

  /**
   * @param sendRequest Queues the request once the connection is open.
   * @param onEnd Runs exactly once, just before `reply` settles.
   */
  constructor(
    env: ConnectionEnv,
    network: Network,
    dispatcher: MessageDispatcher,
    address: PeerAddress,
    timeoutMs: number,
    sendRequest: (connection: PeerConnection) => void,
    onEnd: () => void,
  ) {
    this.#address = address;
    this.#dispatcher = dispatcher;
    this.#sendRequest = sendRequest;
    this.#onEnd = onEnd;
    this.#timer = env.scheduler.after(timeoutMs, () => {
      this.#fail("PEER_TIMEOUT", `no response within ${timeoutMs} ms`);
    });
    network
      .connect(address.host, address.port, timeoutMs, (connection) => {
        this.#connection = new PeerConnection(env, this, connection, PURPOSE);
        if (this.#ended) this.#connection.close(true);
        return this.#connection;
      })
      .then(
        () => this.#connection?.start(),
        (error: unknown) => this.#fail("PEER_UNREACHABLE", "cannot connect", error),
      );
  }

  /** Fails the call because the transport is closing. */
  cancel(): void {
    this.#fail("PEER_CLOSED", "this node is shutting down");
  }

  admit(): null {
    return null;
  }

  onOpen(connection: PeerConnection): void {
    this.#sendRequest(connection);
  }

  onFrame(
    _connection: PeerConnection,
    type: number,
    bytes: Uint8Array,
    view: DataView,
    from: number,
    to: number,
  ): FrameRejection | null {
    const message = this.#dispatcher.readCall(type, bytes, view, from, to);
    if (!("kind" in message)) return message;
    if (isCallRequest(message)) return NOT_A_REPLY;
    if (this.#end()) this.#outcome.resolve(message);
    return null;
  }

  onDrain(): void {}

  onClosed(connection: PeerConnection): void {
    const { refusal } = connection;
    if (refusal === null || refusal === "closed" || refusal === "timeout") {
      this.#fail("PEER_UNREACHABLE", "the connection closed before the reply arrived");
    } else {
      this.#fail("PEER_REFUSED", `the handshake failed: ${refusal}`);
    }
  }

  #fail(code: string, message: string, cause?: unknown): void {
    const { host, port } = this.#address;
    const refusal = this.#connection?.refusal ?? null;
    const error = new DbError(code, message, { host, port, refusal }, cause);
    if (this.#end()) this.#outcome.reject(error);
  }

  /** Cancels the timer and closes the connection. Returns false if the call had already ended. */
  #end(): boolean {
    if (this.#ended) return false;
    this.#ended = true;
    this.#timer.cancel();
    this.#connection?.close(true);
    this.#onEnd();
    return true;
  }
}
