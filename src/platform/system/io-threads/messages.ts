// The messages between the main thread and an I/O thread. Each record has a kind and an ID.
// Structured payloads are JSON.
import type { SecureContextOptions } from "node:tls";

/**
 * The kinds of messages from the main thread. The ID identifies a connection, a network (for
 * `open`) or a request.
 */
export const IoCommand = {
  /** Writes the payload to the connection. */
  write: 1,
  /** Requests a `drained` event once the kernel has accepted all bytes so far. */
  notifyDrained: 2,
  pause: 3,
  resume: 4,
  end: 5,
  destroy: 6,
  /** Acknowledges that the connection has closed, so its ID can be reused. */
  forget: 7,
  /** Creates a network or replaces its certificates. The payload is `IoNetworkOptions`. */
  open: 8,
  /** Requests listening on an `IoEndpoint`. */
  listen: 9,
  /** Requests that a listener stop. The payload's `port` holds the ID of the `listen` request. */
  stop: 10,
  /** Requests a connection to an `IoEndpoint`. */
  connect: 11,
} as const;

/** The kinds of messages from an I/O thread. */
export const IoEvent = {
  data: 1,
  drained: 2,
  /** The peer has closed its sending side. */
  ended: 3,
  /** The connection has closed. The payload is a `SerializedError` or null. */
  closed: 4,
  /** An inbound or outbound connection was established. The payload is `OpenedConnection`. */
  opened: 5,
  /** The response to a request. The payload is an `IoResponse`. */
  response: 6,
  /** A connection could not be accepted. The payload is a `SerializedError`. */
  acceptFailed: 7,
} as const;

/** The options with which an I/O thread creates a network. */
export interface IoNetworkOptions {
  readonly sparedShare: number;
  /** Whether other threads listen on the same ports. */
  readonly sharesPorts: boolean;
  readonly ipv6Only: boolean;
  /** Null if connections are not encrypted. */
  readonly tls: IoTlsOptions | null;
}

/** A network's TLS settings. Certificates and keys are in Base64. */
export interface IoTlsOptions {
  readonly options: Record<string, string>;
  readonly isMutual: boolean;
  readonly namesUsers: boolean;
}

/** An address to listen on or connect to, with the ID of the network to use. */
export interface IoEndpoint {
  readonly network: number;
  readonly host: string;
  readonly port: number;
  readonly timeoutMs?: number;
}

/** Describes a newly established connection. */
export interface OpenedConnection {
  readonly remote: string;
  readonly local: string;
  readonly provedName: string;
  /** The ID of the `listen` or `connect` request that produced it. */
  readonly requestId: number;
}

/** The outcome of a request. */
export interface IoResponse {
  /** The bound port. It is meaningful only for `listen`. */
  readonly port?: number;
  readonly failure?: SerializedError;
}

/** An error in a form that can be sent to the other thread. */
export interface SerializedError {
  readonly message: string;
  readonly code?: string;
}

/** Serializes an error for the other thread. */
export function serializeError(error: unknown): SerializedError {
  if (!(error instanceof Error)) return { message: String(error) };
  const { message, code } = error as NodeJS.ErrnoException;
  return code === undefined ? { message } : { message, code };
}

/** Rebuilds an error that was received from the other thread. */
export function deserializeError({ message, code }: SerializedError): Error {
  const error = new Error(message);
  return code === undefined ? error : Object.assign(error, { code });
}

const FILES = ["cert", "key", "ca"] as const;

/** Serializes TLS options, with the file contents in Base64. */
export function packTls(options: SecureContextOptions): Record<string, string> {
  const packed: Record<string, string> = { minVersion: options.minVersion ?? "TLSv1.2" };
  for (const name of FILES) {
    if (options[name] !== undefined) packed[name] = (options[name] as Buffer).toString("base64");
  }
  return packed;
}

/** Restores the options that {@link packTls} serialized. */
export function unpackTls(packed: Record<string, string>): SecureContextOptions {
  const options: Record<string, unknown> = { minVersion: packed["minVersion"] };
  for (const name of FILES) {
    if (packed[name] !== undefined) options[name] = Buffer.from(packed[name], "base64");
  }
  return options;
}
