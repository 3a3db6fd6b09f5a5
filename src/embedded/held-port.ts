// A port that is opened before its server exists. A node must know its port when it starts, and a
// free port that is probed and released may be taken by another process in the meantime.
import type { Listener, Network } from "../platform/network.ts";
import type { RespServer } from "../server/core/resp-server.ts";

export class HeldPort implements Listener {
  #listener!: Listener;
  #server: RespServer | null = null;

  /** Opens the port. Connections are closed at once while it has no server. */
  static async open(network: Network, host: string, port: number): Promise<HeldPort> {
    const held = new HeldPort();
    held.#listener = await network.listen(
      host,
      port,
      (connection) => held.#server?.handleConnection(connection, false) ?? null,
    );
    return held;
  }

  get port(): number {
    return this.#listener.port;
  }

  /** Passes new connections to a server, or to none. */
  passTo(server: RespServer | null): this {
    this.#server = server;
    return this;
  }

  close(): Promise<void> {
    return this.#listener.close();
  }
}
