// Opens tracking connections to the nodes of a cluster, round-robin. Heartbeats detect a dead node,
// which would otherwise be indistinguishable from one that has no invalidations to send.
import { nodeScheduler } from "../../platform/system/node-scheduler.ts";
import type { ConnectOptions, ConnectionTarget } from "../connect-options.ts";
import type { RespClient } from "../resp-client.ts";
import { type HostPort, isAlive, openClient, PROBE_INTERVAL_MS_MIN } from "../remote-connection.ts";
import { type InvalidationHandler, startTracking } from "./tracked-reads.ts";

export class TrackingSockets {
  readonly #target: ConnectionTarget;
  readonly #options: ConnectOptions;
  /** The index of the next address, modulo the number of addresses. */
  #addressIndex: number;

  constructor(target: ConnectionTarget, options: ConnectOptions, addressIndex: number = 0) {
    this.#addressIndex = addressIndex;
    this.#target = target;
    this.#options = { ...options, read: "latest" };
  }

  /**
   * Opens a tracking connection to the next node.
   *
   * @param replyMsMax How long a live node may take to reply.
   * @throws `ConnectionError`
   */
  async connect(onInvalidate: InvalidationHandler, replyMsMax: number): Promise<RespClient> {
    const { addresses } = this.#target;
    const address = addresses[this.#addressIndex++ % addresses.length]!;
    const client = await openClient(address, this.#target, this.#options);
    await startTracking(client, onInvalidate);
    client.replyMsMax = replyMsMax;
    this.#startHeartbeat(client, address);
    return client;
  }

  #startHeartbeat(client: RespClient, address: HostPort): void {
    let isAnswered = true;
    const beat = async (): Promise<void> => {
      if (!client.open) return;
      if (isAnswered) {
        isAnswered = false;
        // If PING fails, the connection has ended.
        client.call("PING").then(
          () => (isAnswered = true),
          () => client.close(),
        );
      } else {
        // A legitimately slow read also delays the PING after it, so a second connection decides.
        const isUp = await isAlive(address, this.#target, this.#options);
        if (!isUp && !isAnswered) client.close();
      }
      nodeScheduler.after(PROBE_INTERVAL_MS_MIN, () => void beat());
    };
    void beat();
  }
}
