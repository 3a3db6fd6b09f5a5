// Keeps a client connected to one of several servers, and moves to the next one after a failure.

interface Connector<Client> {
  open(port: number): Promise<Client>;
}

/** Serves one caller at a time. The caller decides whether and when to retry. */
export class Failover<Client extends { close(): void }> {
  readonly #connector: Connector<Client>;
  readonly #ports: readonly number[];
  #next: number;
  #client: Client | null = null;

  constructor(connector: Connector<Client>, ports: readonly number[], first = 0) {
    this.#connector = connector;
    this.#ports = ports;
    this.#next = first;
  }

  /** Connects if necessary, and runs `use`. If either fails, closes the connection and rethrows. */
  async with<T>(use: (client: Client) => Promise<T>): Promise<T> {
    try {
      this.#client ??= await this.#connector.open(this.#ports[this.#next++ % this.#ports.length]!);
      return await use(this.#client);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Closes the connection. A later call of {@link with} connects to the next server. */
  close(): void {
    this.#client?.close();
    this.#client = null;
  }
}
