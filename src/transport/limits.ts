// The size limits, timeouts and queue bounds of the peer transport. Peers use a control connection
// for small messages, a bulk connection for large ones, and a call connection for a single request.
import { limits } from "../base/limits/limits.ts";

/**
 * Messages of at least this size use the bulk connection. It is also the maximum size of a frame
 * body on a control connection.
 */
export const BULK_BYTES_MIN: number = 64 * 1024;
/** The size of the pieces into which large messages are split, and the largest snapshot chunk. */
export const PIECE_BYTES: number = 256 * 1024;
/**
 * The largest frame body on a bulk or call connection: a piece, or a snapshot chunk with its other
 * fields. Longer messages are split into pieces.
 */
export const BULK_BODY_BYTES_MAX: number = PIECE_BYTES + 4096;
/**
 * Small messages (heartbeats, votes) may exceed the control queue's limit by
 * `CONTROL_RESERVE_BYTES`.
 */
export const SMALL_MESSAGE_BYTES_MAX = 1024;
export const CONTROL_RESERVE_BYTES: number = 1024 * 1024;

/** The limits that can be overridden when a transport is created. */
export interface TransportLimits {
  /** The timeout of a connection attempt. */
  readonly connectTimeoutMs: number;
  /** The time within which a handshake must complete. */
  readonly handshakeTimeoutMs: number;
  /** The interval at which pings are sent, liveness is checked and report budgets are refilled. */
  readonly tickMs: number;
  /**
   * A connection is closed after this many ticks in which it received nothing and, if its send
   * buffer was full, sent nothing.
   */
  readonly silentTicksMax: number;
  /** The number of ticks after which an incoming call connection is closed. */
  readonly callTicksMax: number;
  /** The initial and maximum reconnect delay. Jitter shortens each delay by up to half. */
  readonly retryMinMs: number;
  readonly retryMaxMs: number;
  /** A lower maximum for a control connection, while nothing listens at the peer's address. */
  readonly unreachableRetryMaxMs: number;
  /** The maximum number of incoming handshakes in progress. Beyond it, the oldest is dropped. */
  readonly handshakesMax: number;
  /** The maximum number of incoming calls in progress. */
  readonly callsMax: number;
  /** The maximum number of nodes with incoming connections. */
  readonly peersMax: number;
  /**
   * The maximum bytes queued on a control connection. Further messages are dropped, except that
   * small ones may use `CONTROL_RESERVE_BYTES` more.
   */
  readonly controlQueueBytesMax: number;
  /** The maximum bytes queued on a bulk connection. An empty queue accepts any message. */
  readonly bulkQueueBytesMax: number;
  /**
   * The maximum message size, which must cover the largest Raft log entry. It bounds the memory
   * that a peer can make this node allocate for reassembly.
   */
  readonly messageBytesMax: number;
  /**
   * The number of events of one kind that may be reported in a burst. It refills by one per tick.
   */
  readonly reportBurst: number;
}

/** The defaults, which suit clusters of up to a few hundred nodes. */
export const transportLimits: TransportLimits = {
  connectTimeoutMs: 3_000,
  handshakeTimeoutMs: 5_000,
  tickMs: 1_000,
  silentTicksMax: 10,
  callTicksMax: 60,
  retryMinMs: 50,
  retryMaxMs: 2_000,
  unreachableRetryMaxMs: Infinity,
  handshakesMax: 64,
  callsMax: 64,
  peersMax: 1_024,
  get controlQueueBytesMax() {
    return limits.controlQueueBytesMax;
  },
  get bulkQueueBytesMax() {
    return limits.bulkQueueBytesMax;
  },
  get messageBytesMax() {
    return limits.messageBytesMax;
  },
  reportBurst: 10,
};
