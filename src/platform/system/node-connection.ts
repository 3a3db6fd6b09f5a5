// Implements `Connection` on a Node socket. It reads into a buffer that all connections share, and
// writes directly to the descriptor while Node's write queue is empty.
import { Buffer } from "node:buffer";
import { writeSync } from "node:fs";
import * as net from "node:net";
import type { SecureContextOptions } from "node:tls";
import { bufferPool } from "../../base/buffer-pool.ts";
import { viewOf } from "../../base/bytes.ts";
import type { Connection, ConnectionHandler } from "../network.ts";
import { isTlsSocket, nodeTls } from "./node-tls.ts";
import { plainError } from "./tls-failure.ts";
import { isNodeJs } from "./runtime.ts";
import { clearTimeout, setTimeout } from "./real-timers.ts";

/**
 * `shared` reads into one shared buffer. `events` uses 'data' events, which allocate a buffer per
 * read.
 */
export type ReadMode = "shared" | "events";

const READ_BUFFER_BYTES = 256 * 1024;
const WRITE_HIGH_WATER_BYTES = 64 * 1024;
/** The most that `writeNow` accepts without a descriptor. The kernel would buffer about as much. */
const POOLED_WRITE_BYTES_MAX = 2 * 1024 * 1024;
const KEEPALIVE_MS = 60_000;
/**
 * How long input is read and discarded after `end`, so that a TCP reset does not destroy the last
 * bytes sent.
 */
const LINGER_MS = 1_000;

// One buffer is enough, because the event loop reads one socket at a time and handlers copy what
// they keep.
const readBuffer = Buffer.allocUnsafeSlow(READ_BUFFER_BYTES);
const readView = viewOf(readBuffer);

/**
 * The private handle of a Node socket. The socket's constructor accepts one, but the public types
 * allow only a bound socket.
 */
interface SocketInternals {
  _handle?: { readonly fd?: number; readonly useUserBuffer?: unknown } | null;
}

/** A socket has no descriptor to write to on Windows, or before it is connected. */
const NO_DESCRIPTOR = -1;

const NO_HANDLER: ConnectionHandler = { onData() {}, onDrain() {}, onClose() {} };

/** A TCP or TLS connection, created by {@link NodeNetwork}. */
export class NodeConnection implements Connection {
  remote = "";
  local = "";
  provedName = "";
  readonly #socket: net.Socket;
  #handler: ConnectionHandler = NO_HANDLER;
  #failure: Error | null = null;
  #ending = false;
  #descriptor = NO_DESCRIPTOR;

  private constructor(mode: ReadMode, makeSocket: (onread: net.OnReadOpts) => net.Socket) {
    this.#socket = makeSocket({
      buffer: readBuffer,
      callback: (length) => {
        if (!this.#ending) this.#handler.onData(readBuffer, readView, length);
        return true;
      },
    });
    if (mode === "shared") return;
    this.#socket.on("data", (chunk: Buffer) => {
      if (!this.#ending) this.#handler.onData(chunk, viewOf(chunk), chunk.length);
    });
  }

  /** Takes over an accepted socket, which must be paused. Returns null if it has already closed. */
  static adopt(raw: net.Socket, mode: ReadMode): NodeConnection | null {
    // Read the addresses first. The socket's handle moves to a new socket that reads into the
    // shared buffer, and the old socket cannot report them after that.
    const remote = addressOf(raw.remoteAddress, raw.remotePort);
    const local = addressOf(raw.localAddress, raw.localPort);
    if (raw.destroyed || remote === "") {
      raw.on("error", () => raw.destroy());
      raw.destroy();
      return null;
    }
    const internals = raw as unknown as SocketInternals;
    const handle = internals._handle;
    const movable = mode === "shared" && isNodeJs && handle?.useUserBuffer !== undefined;
    const connection = new NodeConnection(movable ? "shared" : "events", (onread) => {
      if (!movable) return raw;
      internals._handle = null;
      const options = { handle, onread, highWaterMark: WRITE_HIGH_WATER_BYTES };
      return new net.Socket(options as unknown as net.SocketConstructorOpts);
    });
    connection.remote = remote;
    connection.local = local;
    return connection;
  }

  /** Starts connecting, with TLS if `tls` is given. */
  static dial(
    host: string,
    port: number,
    mode: ReadMode,
    tls?: SecureContextOptions,
  ): NodeConnection {
    const options = { host, port, highWaterMark: WRITE_HIGH_WATER_BYTES };
    if (tls !== undefined) {
      const checkServerIdentity = (): undefined => undefined;
      return new NodeConnection("events", () =>
        nodeTls().connect({ ...options, ...tls, checkServerIdentity }),
      );
    }
    if (mode === "events" || !isNodeJs) {
      return new NodeConnection("events", () => net.connect(options));
    }
    return new NodeConnection(mode, (onread) => net.connect({ ...options, onread }));
  }

  /**
   * Calls `done` once: with null when connected, or with the error after the socket has been
   * closed.
   */
  whenConnected(timeoutMs: number, done: (error: Error | null) => void): void {
    const socket = this.#socket;
    const connected = isTlsSocket(socket) ? "secureConnect" : "connect";
    const finish = (error: Error | null): void => {
      clearTimeout(timer);
      socket.off(connected, onConnect);
      socket.off("error", finish);
      if (error !== null) {
        // The socket may emit another error while it closes, which `discard` ignores.
        this.discard();
      } else {
        this.remote = addressOf(socket.remoteAddress, socket.remotePort);
        this.local = addressOf(socket.localAddress, socket.localPort);
      }
      done(error === null ? null : plainError(error));
    };
    const onConnect = (): void => finish(null);
    const timer = setTimeout(() => finish(timedOut(timeoutMs)), timeoutMs);
    socket.once(connected, onConnect);
    socket.once("error", finish);
  }

  /**
   * Starts delivering events to `handler`. `closed` is called once, before the handler's `onClose`.
   */
  start(handler: ConnectionHandler, closed: () => void): void {
    const socket = this.#socket;
    this.#handler = handler;
    // Writing to the descriptor of a TLS socket would bypass encryption. Other runtimes may have
    // write queues of their own, which it would overtake.
    const isPlain = isNodeJs && !isTlsSocket(socket);
    const handle = (socket as unknown as SocketInternals)._handle;
    this.#descriptor = isPlain ? (handle?.fd ?? NO_DESCRIPTOR) : NO_DESCRIPTOR;
    socket.on("error", (error) => {
      this.#failure ??= plainError(error);
    });
    socket.on("drain", () => this.#handler.onDrain());
    if (handler.onEnd !== undefined) {
      socket.allowHalfOpen = true;
      socket.on("end", () => this.#handler.onEnd?.());
    }
    socket.on("close", () => {
      closed();
      const last = this.#handler;
      this.#handler = NO_HANDLER;
      last.onClose(this.#failure);
    });
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEPALIVE_MS);
    if (!socket.destroyed) socket.resume();
  }

  /** Closes a connection that was never started. */
  discard(): void {
    const socket = this.#socket;
    socket.on("error", () => socket.destroy());
    socket.destroy();
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  write(bytes: Uint8Array): boolean {
    const socket = this.#socket;
    const taken = this.#descriptor < 0 ? 0 : this.writeNow(bytes, bytes.length);
    if (taken === bytes.length || this.#ending || socket.destroyed) return true;
    socket.write(taken === 0 ? bytes : bytes.subarray(taken));
    // Node's return value is not used, because it counts bytes that the kernel accepted during the
    // call.
    return socket.writableLength < WRITE_HIGH_WATER_BYTES;
  }

  /**
   * Writes directly to the descriptor if the stream's queue is empty. On Node 20, this took a sixth
   * less time than `socket.write` for 80 bytes, and a third less for 40,000 bytes, which need no
   * copy. Closing a socket marks it as destroyed first, so the descriptor cannot have been reused.
   */
  writeNow(bytes: Uint8Array, length: number): number {
    const socket = this.#socket;
    const isFree = socket.writableLength === 0 && !socket.destroyed && !this.#ending;
    if (!isFree || length === 0) return 0;
    if (this.#descriptor < 0) return this.#writePooled(bytes, length);
    try {
      return writeSync(this.#descriptor, bytes, 0, length, null);
    } catch {
      // The kernel's buffer is full or the connection is broken. The stream then hits the same
      // condition, and waits or reports it.
      return 0;
    }
  }

  /** Writes a pooled copy, because the caller would copy into fresh memory, which is slow. */
  #writePooled(bytes: Uint8Array, length: number): number {
    if (length < WRITE_HIGH_WATER_BYTES || length > POOLED_WRITE_BYTES_MAX) return 0;
    const copy = bufferPool.copyOf(bytes.subarray(0, length));
    this.#socket.write(copy, () => bufferPool.release(copy));
    return length;
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    if (this.#socket.readableFlowing !== true && !this.#socket.destroyed) this.#socket.resume();
  }

  end(): void {
    const socket = this.#socket;
    if (this.#ending || socket.destroyed) return;
    this.#ending = true;
    socket.end(() => {
      const timer = setTimeout(() => socket.destroy(), LINGER_MS);
      timer.unref();
      socket.once("close", () => clearTimeout(timer));
    });
    socket.resume();
  }

  destroy(): void {
    this.#socket.destroy();
  }
}

function addressOf(address: string | undefined, port: number | undefined): string {
  if (address === undefined || port === undefined) return "";
  const plain = address.startsWith("::ffff:") ? address.slice("::ffff:".length) : address;
  return plain.includes(":") ? `[${plain}]:${port}` : `${plain}:${port}`;
}

function timedOut(timeoutMs: number): Error {
  const error = new Error(`connection timed out after ${timeoutMs} ms`);
  return Object.assign(error, { code: "ETIMEDOUT" });
}
