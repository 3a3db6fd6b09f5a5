// Keeps one outgoing connection to a peer open, and reconnects with exponential backoff.
import type { Timer } from "../platform/clock.ts";
import type { Connection, Network } from "../platform/network.ts";
import type { LinkKind, RejectionReason } from "./handshake-format.ts";
import {
  PeerConnection,
  type ConnectionEnv,
  type ConnectionOwner,
  type FrameRejection,
} from "./peer-connection.ts";
import type { NodeId } from "./peer-message.ts";

/** The address at which a node listens for peer connections. */
export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

/** Receives the state changes of a dialer's connection. */
export interface DialerOwner {
  onUp(dialer: Dialer): void;
  onDown(dialer: Dialer): void;
  onWritable(dialer: Dialer): void;
}

const TWO_POW_32 = 2 ** 32;
/** The cap on the backoff exponent. It is high enough to always give the maximum delay. */
const FAILURES_MAX = 20;
/** Rejections that are unlikely to clear soon, so the retry uses the maximum delay. */
const PERSISTENT_REJECTIONS: ReadonlySet<RejectionReason> = new Set([
  "version",
  "cluster",
  "secret",
  "node",
  "malformed",
]);
const UNEXPECTED: FrameRejection = {
  fault: "unexpected",
  detail: "the accepting side sent a frame other than a pong",
};

/** One outgoing connection, which is reopened after every failure until `stop` is called. */
export class Dialer implements ConnectionOwner {
  readonly nodeId: NodeId;
  readonly link: Exclude<LinkKind, "call">;
  readonly address: PeerAddress;
  /** The connection, once the peer is authenticated. Null otherwise. */
  open: PeerConnection | null = null;
  readonly #env: ConnectionEnv;
  readonly #network: Network;
  readonly #owner: DialerOwner;
  /** Like `open`, but also set during the handshake. */
  #current: PeerConnection | null = null;
  #retry: Timer | null = null;
  #dialing = false;
  #stopped = false;
  #failures = 0;
  #hasReportedUnreachable = false;

  constructor(
    env: ConnectionEnv,
    network: Network,
    owner: DialerOwner,
    nodeId: NodeId,
    link: Exclude<LinkKind, "call">,
    address: PeerAddress,
  ) {
    this.#env = env;
    this.#network = network;
    this.#owner = owner;
    this.nodeId = nodeId;
    this.link = link;
    this.address = address;
  }

  /** Connects immediately, unless a connection exists or is being opened. */
  start(): void {
    if (this.#stopped || this.#dialing || this.#current !== null) return;
    this.#retry?.cancel();
    this.#retry = null;
    this.#dialing = true;
    const { host, port } = this.address;
    const accept = (connection: Connection): PeerConnection => this.#adopt(connection);
    this.#network.connect(host, port, this.#env.limits.connectTimeoutMs, accept).then(
      () => this.#current?.start(),
      () => {
        this.#dialing = false;
        this.#reportUnreachable();
        const { unreachableRetryMaxMs } = this.#env.limits;
        this.#retryLater(this.link === "control" ? unreachableRetryMaxMs : Infinity);
      },
    );
  }

  /**
   * Closes the connection permanently.
   *
   * @param now Whether to drop the queued messages instead of sending them first.
   */
  stop(now: boolean): void {
    this.#stopped = true;
    this.#retry?.cancel();
    this.#current?.close(now);
    this.#current = null;
    this.open = null;
  }

  /**
   * Drops a connection to an older run (incarnation) of the peer, and connects at once if needed.
   */
  reconnect(incarnation: number): void {
    if (this.open !== null && this.open.peer!.incarnation < incarnation)
      this.#disconnect(this.open);
    this.start();
  }

  /** Disconnects if the peer's protocol version is lower than `version`. */
  requireVersion(version: number): void {
    if (this.open === null || this.open.peer!.version >= version) return;
    this.#disconnect(this.open);
    this.#retryLater();
  }

  #disconnect(open: PeerConnection): void {
    open.close(true);
    this.#current = null;
    this.open = null;
    this.#owner.onDown(this);
  }

  tick(): void {
    const open = this.open;
    if (open === null) return;
    // The connection has survived until a tick, so reset the backoff.
    this.#failures = 0;
    open.tick();
    if (open.state === "open") this.onDrain(open);
  }

  admit(): null {
    return null;
  }

  onOpen(connection: PeerConnection): void {
    this.open = connection;
    this.#hasReportedUnreachable = false;
    this.#owner.onUp(this);
  }

  onFrame(): FrameRejection {
    return UNEXPECTED;
  }

  onDrain(connection: PeerConnection): void {
    if (connection === this.open) this.#owner.onWritable(this);
  }

  onClosed(connection: PeerConnection): void {
    if (connection !== this.#current) return;
    this.#current = null;
    if (connection.refusal !== null && PERSISTENT_REJECTIONS.has(connection.refusal)) {
      this.#failures = FAILURES_MAX;
    }
    if (this.open === connection) {
      this.open = null;
      this.#owner.onDown(this);
    }
    this.#retryLater();
  }

  #adopt(connection: Connection): PeerConnection {
    this.#dialing = false;
    const purpose = { role: "dialer", link: this.link, expectedNodeId: this.nodeId } as const;
    const adopted = new PeerConnection(this.#env, this, connection, purpose);
    if (this.#stopped) adopted.close(true);
    else this.#current = adopted;
    return adopted;
  }

  #retryLater(pauseMsMax = Infinity): void {
    if (this.#stopped || this.#retry !== null) return;
    const { retryMinMs, retryMaxMs } = this.#env.limits;
    const pauseMs = Math.min(pauseMsMax, retryMaxMs, retryMinMs * 2 ** this.#failures);
    this.#failures = Math.min(this.#failures + 1, FAILURES_MAX);
    // Add jitter, so that the peers of a restarted node do not all connect at the same time.
    const delayMs = pauseMs * (0.5 + this.#env.random.uint32() / TWO_POW_32 / 2);
    this.#retry = this.#env.scheduler.after(delayMs, () => {
      this.#retry = null;
      this.start();
    });
  }

  #reportUnreachable(): void {
    // A peer's two dialers, for small (control) and large (bulk) messages, use the same port, so
    // only one of them reports.
    if (this.#stopped || this.#hasReportedUnreachable || this.link === "bulk") return;
    this.#hasReportedUnreachable = true;
    const { host, port } = this.address;
    this.#env.reporter.report({
      kind: "unreachable",
      direction: "out",
      remote: `${host}:${port}`,
      nodeId: this.nodeId,
      link: this.link,
      reason: "cannot connect",
    });
  }
}
