// A client for fault tests. It fails over to another node when its connection is lost, and
// classifies each command as executed, definitely not executed, or uncertain.
import { setTimeout as pause } from "node:timers/promises";
import { type Reply, show } from "../support/reply.ts";
import { type Argument, encode, RespConnection } from "../support/resp-connection.ts";

/** Longer than any node takes to reply with an error such as UNCERTAIN. */
const REPLY_MS_MAX = 12_000;
const RETRY_MS = 10;
/** The errors that guarantee that the command was not executed and never will be. */
const NOT_EXECUTED = /^(CLUSTERDOWN|LOADING|MOVED|TRYAGAIN|MISCONF|OOM|TOO_LARGE)\b/;

/** The outcome of a command. */
export type CommandOutcome =
  | { readonly kind: "done"; readonly reply: Reply }
  /** The command was not executed and never will be. */
  | { readonly kind: "refused" }
  /** The command may have been executed, or may still be executed later. */
  | { readonly kind: "uncertain" };

const REFUSED: CommandOutcome = { kind: "refused" };
const UNCERTAIN: CommandOutcome = { kind: "uncertain" };

/** A client that sends one command at a time. */
export class FaultClient {
  /** The number of commands that timed out although their connection stayed open. */
  timedOut = 0;
  readonly #ports: readonly number[];
  readonly #replyMsMax: number;
  #portIndex: number;
  #connection: RespConnection | null = null;
  #stopped = false;

  /** @param firstIndex The index in `ports` of the node to try first. */
  constructor(ports: readonly number[], firstIndex: number, replyMsMax: number = REPLY_MS_MAX) {
    this.#ports = ports;
    this.#replyMsMax = replyMsMax;
    this.#portIndex = firstIndex % ports.length;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** Stops sending commands. A command that is in flight still completes. */
  stop(): void {
    this.#stopped = true;
  }

  close(): void {
    this.#stopped = true;
    this.#connection?.close();
  }

  /**
   * Sends a command once, to the first node that accepts a connection.
   *
   * @returns The outcome, or null if the client was stopped before it could send the command.
   * @throws Error for an error reply that a cluster failure does not explain.
   */
  async send(...args: Argument[]): Promise<CommandOutcome | null> {
    const connection = await this.#connected();
    if (connection === null) return null;
    connection.write(encode(args));
    let reply: Reply;
    try {
      reply = await connection.read(this.#replyMsMax);
    } catch {
      // The connection closed or the read timed out. Either way, the outcome stays unknown.
      if (!connection.isClosed) this.timedOut++;
      this.#failOver(connection);
      return UNCERTAIN;
    }
    if (reply.kind !== "error") return { kind: "done", reply };
    if (reply.text.startsWith("UNCERTAIN")) return UNCERTAIN;
    if (!NOT_EXECUTED.test(reply.text)) throw new Error(`${String(args[0])} got ${show(reply)}`);
    await pause(RETRY_MS);
    return REFUSED;
  }

  async #connected(): Promise<RespConnection | null> {
    while (!this.#stopped) {
      if (this.#connection?.isClosed === false) return this.#connection;
      if (this.#connection !== null) this.#failOver(this.#connection);
      try {
        this.#connection = await RespConnection.open(this.#ports[this.#portIndex]!);
      } catch {
        // The node is down, which is expected in these tests.
        this.#portIndex = (this.#portIndex + 1) % this.#ports.length;
        await pause(RETRY_MS);
      }
    }
    return null;
  }

  #failOver(connection: RespConnection): void {
    connection.close();
    this.#connection = null;
    this.#portIndex = (this.#portIndex + 1) % this.#ports.length;
  }
}
