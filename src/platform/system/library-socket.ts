// Opens the sockets of the client library's `connect()`. Unlike `openSocket`, it passes the
// application's TLS options to Node.js unchanged, and leaves timeouts and error messages to the
// caller.
import { writeSync } from "node:fs";
import { connect, type Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { nodeTls } from "./node-tls.ts";

/** The idle time after which the operating system starts to send TCP keepalive probes. */
const KEEPALIVE_DELAY_MS = 30_000;
const READ_BYTES_MAX = 256 * 1024;
/** All sockets read into this buffer, which bypasses the costly machinery of streams. */
let readBuffer: Buffer | null = null;

/** A socket whose connection attempt is in progress. */
export interface PendingSocket {
  readonly socket: Socket;
  /**
   * Resolves when the attempt is over, including any TLS handshake. If the attempt failed, the
   * socket is closed and has emitted the reason as an `error` event.
   */
  readonly settled: Promise<void>;
}

/**
 * Starts to connect to a server. The caller must listen for `error` events on the socket.
 *
 * @param tls The options for `node:tls`, or null for an unencrypted connection.
 * @param onData Receives the input of an unencrypted connection, in place of `data` events.
 * @throws Error if `node:tls` rejects the options, for example because a key is malformed.
 */
export function startConnecting(
  host: string,
  port: number,
  tls: ConnectionOptions | null,
  onData: (bytes: Buffer) => void,
): PendingSocket {
  const buffer = (readBuffer ??= Buffer.allocUnsafeSlow(READ_BYTES_MAX));
  const callback = (length: number): true => {
    onData(Buffer.from(buffer.subarray(0, length)));
    return true;
  };
  const socket =
    tls === null
      ? connect({ host, port, onread: { buffer, callback } })
      : nodeTls().connect({ host, port, ...tls });
  const settled = new Promise<void>((resolve) => {
    socket.once("close", () => resolve());
    socket.once(tls === null ? "connect" : "secureConnect", () => {
      socket.setKeepAlive(true, KEEPALIVE_DELAY_MS);
      resolve();
    });
  });
  return { socket, settled };
}

/**
 * Writes directly to the descriptor of an unencrypted socket whose stream is empty, which costs
 * less than `socket.write`. Returns the number of bytes written.
 */
export function writeNow(socket: Socket, bytes: Uint8Array, from: number, to: number): number {
  if (!socket.writable || socket.writableLength > 0 || "encrypted" in socket) return 0;
  const descriptor = (socket as { _handle?: { fd?: number } })["_handle"]?.fd ?? -1;
  try {
    return descriptor < 0 ? 0 : writeSync(descriptor, bytes, from, to - from, null);
  } catch {
    // The kernel's buffer is full or the connection is broken, which the stream handles.
    return 0;
  }
}

/** Prints a warning about a connection to the application's standard error. */
export function warn(text: string): void {
  process.stderr.write(`${text}\n`);
}
