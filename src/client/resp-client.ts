// A minimal RESP client with one pipelined connection, and no reconnects or retries.
import { DbError } from "../base/errors.ts";
import { Fifo } from "../base/fifo.ts";
import {
  type ClientSocket,
  type ClientTls,
  openSocket,
  missingCertificateError,
} from "../platform/system/client-socket.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { speaksTls } from "../platform/system/tls-probe.ts";
import { ReplyReader, type ReplyValue } from "../resp/reply-reader.ts";
import { errorCodeOf } from "../resp/error-replies.ts";
import { type ReplyOrError, valueFrom, type Word } from "../resp/values.ts";
import { CommandBuffer } from "./command-buffer.ts";

/** A server's address, with the credentials and TLS options for it. */
export interface ClientAddress {
  readonly host: string;
  readonly port: number;
  /** If empty, no AUTH is sent. */
  readonly password: string;
  /** Empty for the default user. */
  readonly user: string;
  /** Null for a connection without TLS. */
  readonly tls: ClientTls | null;
}

/** Commands that wait for their replies. */
interface Waiter<Reply> {
  readonly count: number;
  /** The argument of `valueFrom`, or null for replies that are not converted. */
  readonly asBytes: boolean | null;
  resolve(replies: Reply[]): void;
  reject(error: Error): void;
}

const isPushKind = (reply: ReplyValue): boolean => reply.kind === "push";

/** The default timeout. The tools' commands are normally answered immediately or not at all. */
const REPLY_MS_MAX = 10_000;

/** One connection to a server. Replies are matched to commands in order. */
export class RespClient {
  /** Called for each RESP3 push message, in order with the replies. */
  onPush: (push: ReplyValue) => void = () => {};
  /**
   * Decides which replies go to `onPush`. A RESP2 subscriber replaces it, because RESP2 delivers
   * Pub/Sub messages as ordinary arrays.
   */
  isPush: (reply: ReplyValue) => boolean = isPushKind;
  /** Called once when the connection has closed or failed. */
  onEnd: () => void = () => {};
  /** See {@link connect}. */
  replyMsMax: number;
  readonly #socket: ClientSocket;
  readonly #reader: ReplyReader;
  readonly #output: CommandBuffer;
  readonly #waiters = new Fifo<Waiter<unknown>>();
  /** The replies that the first waiter has so far. */
  readonly #replies: unknown[] = [];
  #failure: Error | null = null;

  private constructor(socket: ClientSocket, reader: ReplyReader, replyMsMax: number) {
    this.#socket = socket;
    this.#reader = reader;
    this.#output = new CommandBuffer(socket);
    this.replyMsMax = replyMsMax;
    socket.setNoDelay(true);
    socket.on("data", (bytes: Buffer) => this.receive(bytes));
    socket.on("timeout", () => {
      if (this.#waiters.length === 0) return;
      this.#fail(new DbError("DISCONNECTED", `no answer within ${this.replyMsMax / 1000} s`));
      socket.destroy();
    });
  }

  /**
   * Probes for TLS, because a server that requires it closes a plain connection without an error.
   */
  async #explainEnd({ host, port, tls }: ClientAddress): Promise<void> {
    const hasReceivedNothing = this.#socket.bytesRead === 0 && this.#failure === null;
    const wantsTls = tls === null && hasReceivedNothing && (await speaksTls(host, port));
    const certificateHint =
      "the server closed the connection. It may have rejected the certificate in --cert";
    const text = wantsTls
      ? `${host}:${port} requires TLS: add --tls (and --cacert if it uses a private CA)`
      : hasReceivedNothing && tls?.cert !== undefined
        ? certificateHint
        : "the server closed the connection";
    this.#fail(new DbError("DISCONNECTED", text));
  }

  /**
   * Connects, and authenticates if the address has a password.
   *
   * @param replyMsMax The connection fails if the server is silent for this long while a reply is
   *   pending. 0 disables the timeout, for blocking commands.
   * @throws DbError `CONNECT_FAILED` or `LOGIN_FAILED`.
   */
  static async connect(
    address: ClientAddress,
    replyMsMax: number = REPLY_MS_MAX,
  ): Promise<RespClient> {
    const socket = await openSocket(address);
    const client = new RespClient(socket, new ReplyReader(), replyMsMax);
    socket.on("error", (error) =>
      client.#fail(missingCertificateError(error, address.tls) ?? error),
    );
    socket.on("close", () => void client.#explainEnd(address));
    // A named user without a password must not become the default user.
    if (address.password === "" && ["", "default"].includes(address.user)) return client;
    const login = address.user === "" ? [address.password] : [address.user, address.password];
    const reply = await client.call("AUTH", ...login);
    if (reply.kind !== "error") return client;
    client.close();
    throw new DbError("LOGIN_FAILED", reply.text, { replyCode: errorCodeOf(reply.text) });
  }

  /**
   * Creates a client on a socket that the caller has opened. The client has no reply timeout, and
   * does not diagnose why a connection ended. The caller must listen for `error` events.
   */
  static fromSocket(socket: ClientSocket): RespClient {
    // Allow long lines, because an application's script can return a status or an error of any
    // length.
    const client = new RespClient(socket, new ReplyReader(true), 0);
    socket.on("close", () => client.#fail(new Error("Connection is closed.")));
    return client;
  }

  /** The local IP address of the connection. */
  get localHost(): string {
    return this.#socket.localAddress ?? "";
  }

  get open(): boolean {
    return this.#failure === null;
  }

  /** Whether the socket accepts data. This turns false before `open` when a connection ends. */
  get writable(): boolean {
    return this.#socket.writable;
  }

  /** Sends a command and resolves with its reply. An error reply also resolves. */
  call(...args: readonly (string | Uint8Array)[]): Promise<ReplyValue> {
    return this.send(args);
  }

  /** Like `call`, but takes an array, so the number of arguments is not limited. */
  send(args: readonly (string | Uint8Array)[]): Promise<ReplyValue> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== null) throw this.#failure;
      this.#output.add(args);
      const first = (replies: ReplyValue[]): void => resolve(replies[0]!);
      this.#waiters.push({ count: 1, asBytes: null, resolve: first, reject });
      this.#output.flush();
      // Restart the idle timeout.
      this.#socket.setTimeout(this.replyMsMax);
    });
  }

  /**
   * Sends `count` (at least 1) commands that are already encoded, and resolves with all replies.
   */
  sendEncoded(bytes: Uint8Array, count: number): Promise<ReplyValue[]> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== null) throw this.#failure;
      this.#waiters.push({ count, asBytes: null, resolve, reject } as Waiter<ReplyValue>);
      this.#output.flush();
      this.#socket.write(bytes);
      this.#socket.setTimeout(this.replyMsMax);
    });
  }

  /** Buffers commands for an open RESP2 connection, without a timeout. */
  request(commands: readonly (readonly Word[])[], waiter: Waiter<ReplyOrError>): void {
    for (const args of commands) this.#output.add(args);
    this.#waiters.push(waiter);
  }

  close(): void {
    this.#output.flush();
    this.#fail(new DbError("DISCONNECTED", "the connection was closed"));
    this.#socket.destroy();
  }

  /**
   * Closes the sending side of the connection, so that replies in flight can still arrive. Destroys
   * the socket if the server has not closed its side within `graceMs`.
   */
  end(graceMs: number): void {
    const socket = this.#socket;
    if (socket.destroyed) return;
    const timer = nodeScheduler.after(graceMs, () => socket.destroy());
    socket.once("close", () => timer.cancel());
    this.#output.flush();
    socket.end();
  }

  /** Handles input, and takes ownership of its bytes. */
  receive(bytes: Buffer): void {
    this.#reader.push(bytes);
    try {
      for (;;) {
        const asBytes = this.#waiters.first?.asBytes ?? null;
        if (asBytes !== null && this.isPush === isPushKind) {
          const value = this.#reader.nextValue(asBytes);
          if (value === undefined) return;
          this.#deliver(value);
        } else {
          const reply = this.#reader.next();
          if (reply === null) return;
          if (this.isPush(reply)) this.onPush(reply);
          else this.#deliver(asBytes === null ? reply : valueFrom(reply, asBytes));
        }
      }
    } catch (error) {
      this.#socket.destroy();
      this.#fail(error instanceof Error ? error : new Error(String(error)));
    }
  }

  #deliver(reply: unknown): void {
    const waiter = this.#waiters.first;
    if (waiter?.count === 1) this.#waiters.shift()!.resolve([reply]);
    else if (waiter !== undefined && this.#replies.push(reply) === waiter.count)
      this.#waiters.shift()!.resolve(this.#replies.splice(0));
  }

  #fail(error: Error): void {
    if (this.#failure === null) {
      this.#failure = error;
      this.onEnd();
    }
    for (const waiter of this.#waiters.takeAll()) waiter.reject(this.#failure);
  }
}

/**
 * Connects to an address, calls `use` with the client, and closes the connection afterwards.
 *
 * @param replyMsMax See {@link RespClient.connect}.
 */
export async function withAddress<T>(
  address: ClientAddress,
  use: (client: RespClient) => Promise<T>,
  replyMsMax?: number,
): Promise<T> {
  const client = await RespClient.connect(address, replyMsMax);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}
