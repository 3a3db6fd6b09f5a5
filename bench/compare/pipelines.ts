// Sends pipelines that were encoded in advance over connections that are already open.
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { performance } from "node:perf_hooks";
import type { Histogram } from "../load/histogram.ts";
import { ReplyScanner } from "../load/reply-scanner.ts";

const readBuffer = Buffer.allocUnsafeSlow(1 << 20);

/** A connection with one pipeline in flight at a time. */
export class PipelineConnection {
  readonly #socket: Socket;
  #onReplies: (count: number) => void = () => {};
  #onError: (error: Error) => void = () => {};

  private constructor(port: number, integerMin: number) {
    const tally = { errors: 0, firstError: "" };
    const scanner = new ReplyScanner(tally, { bulkBytes: -1, integerMin });
    const callback = (length: number, bytes: Uint8Array): boolean => {
      const count = scanner.feed(bytes, length);
      if (tally.errors > 0) this.#onError(new Error(`a wrong reply: ${tally.firstError}`));
      else this.#onReplies(count);
      return true;
    };
    const onread = { buffer: readBuffer, callback };
    this.#socket = connect({ port, host: "127.0.0.1", noDelay: true, onread });
    this.#socket.on("error", (error) => this.#onError(error));
    this.#socket.on("close", () => this.#onError(new Error("the connection was closed")));
  }

  /**
   * Resolves when the server has accepted the connection and has answered a `PING` on it.
   *
   * @param integerMin The lowest integer reply that is correct.
   */
  static async open(port: number, integerMin: number): Promise<PipelineConnection> {
    const connection = new PipelineConnection(port, integerMin);
    await once(connection.#socket, "connect");
    await connection.run([Buffer.from("PING\r\n")], 1, null);
    return connection;
  }

  /** Sends each pipeline when the `depth` replies to the one before it have arrived. */
  run(pipelines: readonly Buffer[], depth: number, latencies: Histogram | null): Promise<void> {
    return new Promise((resolve, reject) => {
      let [next, missing, sentMs] = [0, 0, 0];
      const send = (): void => {
        missing = depth;
        sentMs = performance.now();
        this.#socket.write(pipelines[next++]!);
      };
      this.#onError = reject;
      this.#onReplies = (count) => {
        missing -= count;
        if (missing > 0) return;
        latencies?.record((performance.now() - sentMs) * 1000, depth);
        if (next < pipelines.length) send();
        else resolve();
      };
      send();
    });
  }

  close(): void {
    this.#socket.destroy();
  }
}
