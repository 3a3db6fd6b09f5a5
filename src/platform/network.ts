// The injectable network interface: byte streams between nodes, and between clients and nodes.

/** Receives the events of one connection. */
export interface ConnectionHandler {
  /**
   * Delivers received data in `bytes[0, length)`. The buffer is shared by all connections and is
   * valid only during the call, so copy anything that is needed later. `view` covers the same
   * memory from the same offset.
   */
  onData(bytes: Uint8Array, view: DataView, length: number): void;
  /** Called when the send buffer is empty again after `write` has returned false. */
  onDrain(): void;
  /**
   * Called when the peer has closed its sending side. The peer may still read, and this side must
   * call `end`. If the handler lacks this method, the connection is ended automatically.
   */
  onEnd?(): void;
  /**
   * Called exactly once, as the last event, when the connection has closed. `error` is null after a
   * graceful close.
   */
  onClose(error: Error | null): void;
}

/** A bidirectional byte stream. */
export interface Connection {
  /** The peer's address, as `ADDRESS:PORT`. */
  readonly remote: string;
  /** The local address, as `ADDRESS:PORT`. */
  readonly local: string;
  /** The user name from the peer's verified certificate. Empty or absent if there is none. */
  readonly provedName?: string;
  /** The number of bytes passed to `write` that the operating system has not accepted yet. */
  readonly bufferedBytes: number;
  /**
   * Sends `bytes`, which must not be modified afterward. Returns false if the sender should wait
   * for `onDrain`.
   */
  write(bytes: Uint8Array): boolean;
  /**
   * Sends as many of the first `length` bytes as the operating system accepts immediately, and
   * returns their number. The caller may reuse the buffer, and sends the rest with `write`. Returns
   * 0 if earlier data is still queued. Without direct writes, it may queue a bounded copy instead.
   */
  writeNow(bytes: Uint8Array, length: number): number;
  /** Stops calls to `onData` until `resume`. Data in flight may still cause one more call. */
  pause(): void;
  resume(): void;
  /** Sends the buffered data, and then closes the connection. */
  end(): void;
  /** Closes the connection immediately and discards the buffered data. */
  destroy(): void;
}

/** A listening socket. */
export interface Listener {
  /** The bound port: the requested one, or the assigned one if port 0 was requested. */
  readonly port: number;
  /** Stops accepting connections. Established connections stay open. */
  close(): Promise<void>;
}

/** Opens and accepts connections. */
export interface Network {
  /**
   * Explains why a peer might close a new connection without sending anything, such as an expired
   * certificate. Absent if no reason is known. The name is fixed, because earlier releases use this
   * interface in the simulator.
   */
  readonly muteEnd?: (() => string) | undefined;
  /**
   * Listens for connections. `accept` returns the handler of each new connection, or null to reject
   * and destroy it.
   */
  listen(
    host: string,
    port: number,
    accept: (connection: Connection) => ConnectionHandler | null,
  ): Promise<Listener>;
  /** Resolves when connected. Rejects after `timeoutMs`, or if the connection is refused. */
  connect(
    host: string,
    port: number,
    timeoutMs: number,
    accept: (connection: Connection) => ConnectionHandler,
  ): Promise<Connection>;
}
