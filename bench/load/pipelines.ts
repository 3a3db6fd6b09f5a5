// Sends pipelines that were encoded in advance, and checks their replies without parsing them.
import { connect, type Socket } from "node:net";
import { respCommand } from "./keys.ts";
import { type Expectation, type ReplyErrors, ReplyScanner } from "./reply-scanner.ts";

const readBuffer = Buffer.allocUnsafeSlow(1 << 20);

export interface Pipeline {
  readonly bytes: Buffer;
  readonly replies: number;
}

export function pipelineOf(commands: readonly (readonly string[])[]): Pipeline {
  const text = commands.map((words) => respCommand(...words)).join("");
  return { bytes: Buffer.from(text, "latin1"), replies: commands.length };
}

/** Returns a function that gives the items one after another, and then starts again. */
export function cycle<Item>(items: readonly Item[]): () => Item {
  let next = 0;
  return () => items[next++ % items.length]!;
}

interface Waiter {
  /** The number of replies on the connection that completes the pipeline. */
  readonly end: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** A connection with any number of pipelines in flight. */
export class PipelineConnection {
  readonly #socket: Socket;
  readonly #waiters: Waiter[] = [];
  #sent = 0;
  #error: Error | null = null;

  private constructor(port: number, expected: Expectation, tolerated?: ReplyErrors) {
    const tally = tolerated ?? { errors: 0, firstError: "" };
    const scanner = new ReplyScanner(tally, expected);
    let received = 0;
    const callback = (length: number, bytes: Uint8Array): boolean => {
      received += scanner.feed(bytes, length);
      if (tally.errors > 0 && tolerated === undefined)
        this.#fail(new Error(`a wrong reply: ${tally.firstError}`));
      while ((this.#waiters[0]?.end ?? Infinity) <= received) this.#waiters.shift()!.resolve();
      return true;
    };
    const onread = { buffer: readBuffer, callback };
    this.#socket = connect({ port, host: "127.0.0.1", noDelay: true, onread });
    this.#socket.on("error", (error) => this.#fail(error));
    this.#socket.on("close", () => this.#fail(new Error("the connection was closed")));
  }

  /**
   * Opens `count` connections, and waits until the server has answered a `PING` on each.
   *
   * @param tolerated Counts the wrong replies. Without it, a wrong reply closes its connection.
   */
  static async open(
    port: number,
    count: number,
    { bulkBytes = -1, integerMin = 0 }: Partial<Expectation> = {},
    tolerated?: ReplyErrors,
  ): Promise<PipelineConnection[]> {
    const all = Array.from(
      { length: count },
      () => new this(port, { bulkBytes, integerMin }, tolerated),
    );
    await Promise.all(all.map((connection) => connection.send(pipelineOf([["PING"]]))));
    return all;
  }

  /** Resolves when all replies to the pipeline have arrived. */
  send({ bytes, replies }: Pipeline): Promise<void> {
    if (this.#error !== null) return Promise.reject(this.#error);
    this.#socket.write(bytes);
    const end = (this.#sent += replies);
    return new Promise((resolve, reject) => void this.#waiters.push({ end, resolve, reject }));
  }

  close(): void {
    this.#socket.destroy();
  }

  #fail(error: Error): void {
    this.#error ??= error;
    this.close();
    for (const { reject } of this.#waiters.splice(0)) reject(error);
  }
}
