// Reports to the application which nodes the client is connected to. The client can have many
// connections to a node, so an event describes the node instead of one socket.

/** A change in the connection to one node. See `ConnectOptions.onConnection`. */
export interface ConnectionEvent {
  /**
   * `"connected"`: the first connection to the node has opened. `"disconnected"`: the last one has
   * ended, or the node has stopped responding. `"failed"`: an attempt to connect has failed, which
   * is reported again only if the reason changes.
   */
  readonly type: "connected" | "disconnected" | "failed";
  /** The node, as `HOST:PORT`. */
  readonly address: string;
  /** The cause for a log message, such as `ECONNREFUSED`. It is null for `"connected"`. */
  readonly reason: string | null;
}

interface ObservedConnection {
  readonly ended: Promise<void>;
  readonly isUnresponsive: boolean;
}

export class ConnectionEvents {
  #listener: ((event: ConnectionEvent) => void) | undefined;
  readonly #open = new Map<string, Set<ObservedConnection>>();
  /** The reason for the last connection failure, by address. */
  readonly failures: Map<string, string> = new Map();

  constructor(listener: ((event: ConnectionEvent) => void) | undefined) {
    this.#listener = listener;
  }

  /** Follows a connection that has just opened, and resolves when it has ended. */
  async observe(address: string, connection: ObservedConnection): Promise<void> {
    this.failures.delete(address);
    const open = this.#open.get(address) ?? new Set();
    this.#open.set(address, open.add(connection));
    if (open.size === 1) this.#emit({ type: "connected", address, reason: null });
    await connection.ended;
    const { isUnresponsive } = connection;
    if (!open.delete(connection) || (open.size > 0 && !isUnresponsive)) return;
    open.clear();
    this.#open.delete(address);
    const reason = isUnresponsive ? "the node does not respond" : "the connection was closed";
    this.#emit({ type: "disconnected", address, reason });
  }

  recordFailure(address: string, reason: string): void {
    if (this.failures.get(address) !== reason) this.#emit({ type: "failed", address, reason });
    this.failures.set(address, reason);
  }

  close(): void {
    this.#listener = undefined;
  }

  /** The listener runs separately, so that its exception cannot become the result of a write. */
  #emit(event: ConnectionEvent): void {
    void Promise.resolve(event).then(this.#listener);
  }
}
