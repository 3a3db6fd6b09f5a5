// A client of `npm run nemesis:scale` that retries on other nodes until it gets a reply.
import { setTimeout as pause } from "node:timers/promises";
import type { Reply } from "../../../test/support/reply.ts";
import { type Argument, RespConnection } from "../../../test/support/resp-connection.ts";
import { type Contents, fingerprintOf } from "./history.ts";
import type { Tally } from "./tally.ts";

/** This must be shorter than the 15 minutes for which an idempotency token is remembered. */
const RETRY_MS_MAX = 600_000;
const RETRY_MS = 250;
/** After this many requests the client moves to the next node, so that new nodes get clients. */
const REQUESTS_PER_CONNECTION = 100;
const SCAN_COUNT = 1000;

export type Command = readonly Argument[];

export class RetryingClient {
  static #connections = 0;
  readonly #ports: () => readonly number[];
  readonly #tally: Tally;
  #connection: RespConnection | null = null;
  #requests = 0;

  constructor(ports: () => readonly number[], tally: Tally) {
    this.#ports = ports;
    this.#tally = tally;
  }

  /** Sends commands one at a time, and returns the last reply. Starts over after any error. */
  async call(...commands: Command[]): Promise<Reply> {
    const replies = await this.#retry(async (connection) => {
      // If MULTI is rejected, the commands after it must not be sent.
      let reply = await connection.call(...commands[0]!);
      for (const command of commands.slice(1)) {
        if (reply.kind !== "error") reply = await connection.call(...command);
      }
      return [reply];
    });
    return replies[0]!;
  }

  /** Sends commands together, and returns their replies. Repeats all of them after any error. */
  pipeline(commands: readonly Command[]): Promise<Reply[]> {
    return this.#retry((connection) => connection.pipeline(commands));
  }

  /** Reads all keys, which must be strings. */
  async readAll(): Promise<Contents> {
    const contents: Contents = new Map();
    let cursor = "0";
    do {
      const [next, keys] = (await this.call(["SCAN", cursor, "COUNT", SCAN_COUNT])).items;
      const values = await this.pipeline(keys!.items.map(({ text }) => ["GET", text]));
      for (const [at, { kind, text }] of values.entries()) {
        if (kind !== "null") contents.set(keys!.items[at]!.text, fingerprintOf(text));
      }
      cursor = next!.text;
    } while (cursor !== "0");
    return contents;
  }

  close(): void {
    this.#connection?.close();
    this.#connection = null;
  }

  async #retry(send: (connection: RespConnection) => Promise<Reply[]>): Promise<Reply[]> {
    const endMs = performance.now() + RETRY_MS_MAX;
    if (++this.#requests % REQUESTS_PER_CONNECTION === 0) this.close();
    for (;;) {
      const replies = await this.#connect()
        .then(send)
        .catch(() => null);
      const error = replies?.find(({ kind }) => kind === "error")?.text;
      if (replies !== null && error === undefined) return replies;
      this.#tally.countRetry(error);
      this.close();
      if (performance.now() > endMs) throw new Error(`not served in ${RETRY_MS_MAX} ms: ${error}`);
      await pause(RETRY_MS);
    }
  }

  async #connect(): Promise<RespConnection> {
    const ports = this.#ports();
    this.#connection ??= await RespConnection.open(
      ports[RetryingClient.#connections++ % ports.length]!,
    );
    return this.#connection;
  }
}
