// A client that runs inside the node's process. It has a normal session but no socket. Permissions
// and limits apply as usual, unless `LocalClientOptions` exempts the client.
import { bufferPool } from "../base/buffer-pool.ts";
import { viewOf } from "../base/bytes.ts";
import { DbError } from "../base/errors.ts";
import { Fifo } from "../base/fifo.ts";
import { NO_SLOT, slotOfKey } from "../base/slot.ts";
import { firstKeyOf } from "../commands/internal/operation-keys.ts";
import type { Connection, ConnectionHandler } from "../platform/network.ts";
import { argsOf } from "../resp/args-builder.ts";
import { encodeCommand, encodeInParts } from "../resp/command-encoder.ts";
import { ReplyReader, type ReplyValue } from "../resp/reply-reader.ts";
import type { RespServer } from "./core/resp-server.ts";
import {
  type ReadConsistency,
  DEFAULT_READ_CONSISTENCY,
} from "../replica/reads/read-consistency.ts";
import type { Session } from "./core/session.ts";
import type { ErrorCause, ReplyEncoder } from "./core/session-state.ts";
import type { Precondition } from "./core/users.ts";

/** The most bytes passed to the session at a time, as in a socket read. */
const READ_BYTES_MAX = 256 * 1024;

/** The session's end of the connection. Queues input while the session is paused. */
class LocalConnection implements Connection {
  readonly remote: string;
  readonly local = "local";
  handler: ConnectionHandler | null = null;
  readonly #client: LocalClient;
  readonly #waiting = new Fifo<Buffer>();
  /** The number of bytes of the oldest queued buffer that the session has already received. */
  #deliveredBytes = 0;
  #paused = false;
  #pumping = false;
  #finished = false;
  closed = false;

  constructor(client: LocalClient, remote: string) {
    this.#client = client;
    this.remote = remote;
  }

  get bufferedBytes(): number {
    return this.#client.unreadBytes?.() ?? 0;
  }

  write(bytes: Uint8Array): boolean {
    this.#client.onReplies(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
    return this.bufferedBytes === 0;
  }

  writeNow(bytes: Uint8Array, length: number): number {
    // Only `write` reports a backlog, to which the session applies its limits.
    if (this.bufferedBytes > 0) return 0;
    this.#client.onReplies(pooledCopy([bytes.subarray(0, length)]), length >= bufferPool.bytesMin);
    return length;
  }

  receive(bytes: Buffer): void {
    this.#waiting.push(bytes);
    this.#pump();
  }

  #pump(): void {
    if (this.#pumping) return;
    this.#pumping = true;
    while (!this.#paused && !this.closed) {
      const bytes = this.#waiting.first;
      if (bytes === undefined) break;
      const piece = bytes.subarray(this.#deliveredBytes, this.#deliveredBytes + READ_BYTES_MAX);
      this.#deliveredBytes += piece.length;
      if (this.#deliveredBytes === bytes.length) {
        this.#waiting.shift();
        this.#deliveredBytes = 0;
      }
      this.handler?.onData(piece, viewOf(piece), piece.length);
      if (this.#waiting.first !== bytes) bufferPool.release(bytes);
    }
    this.#pumping = false;
    if (this.#finished && this.#waiting.length === 0 && !this.#paused && !this.closed) {
      this.#finished = false;
      this.handler?.onEnd?.();
    }
  }

  finish(): void {
    this.#finished = true;
    this.#pump();
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#pump();
  }

  end(): void {
    this.destroy();
  }

  destroy(): void {
    if (this.closed) return;
    this.closed = true;
    this.#client.onClosed();
    this.handler?.onClose(null);
  }
}

/** The pooled buffers that contain only one reply. Its receiver may release them. */
export const ownBuffers: WeakMap<ReplyValue, Buffer> = new WeakMap();
const causes = new WeakMap<ReplyValue, ErrorCause>();

/**
 * Returns the structured cause of an error reply that a local client received, or undefined if the
 * command itself wrote the error. The text alone cannot identify a failure of the node, because a
 * script can return any text.
 */
export function causeOf(reply: ReplyValue): ErrorCause | undefined {
  return causes.get(reply);
}

interface LocalReplyWaiter {
  /**
   * The number of push messages that confirm the command in place of a reply, or 0 if it has a
   * normal reply.
   */
  confirmations: number;
  readonly resolve: (reply: ReplyValue) => void;
  readonly reject: (error: Error) => void;
}

/** The identity of the application that embeds the node. It has all permissions. */
export const OWNER: unique symbol = Symbol("owner");

/** The identity and read consistency of a local client. */
export interface LocalClientOptions {
  readonly remote: string;
  readonly user: string | typeof OWNER | null;
  readonly readConsistency?: ReadConsistency;
  /**
   * True if many callers, such as HTTP requests, share this client. The client then does not count
   * toward `maxclients`.
   */
  readonly isShared?: boolean;
  /**
   * True if the client belongs to the application that embeds the node. Input limits do not apply.
   */
  readonly isEmbedded?: boolean;
  readonly protocol?: number;
  /** With an encoder and `sharesInput`, a reply may be an `EncodedReply`. */
  readonly encoder?: ReplyEncoder | null;
  readonly sharesInput?: ReplyReader["sharesInput"];
}

/**
 * Sends commands to an in-process session and resolves their replies in order. Any number of
 * commands may be in flight.
 *
 * @example
 * const client = new LocalClient(server, { remote: "10.0.0.7:51234", user: "default" });
 * const reply = await client.call("GET", "greeting"); // { kind: "bulk", bytes: <hello> }
 */
export class LocalClient {
  readonly #connection: LocalConnection;
  readonly #reader = new ReplyReader();
  readonly #waiters = new Fifo<LocalReplyWaiter>();
  readonly #session: Session;
  /** The sequence number of the next reply. */
  #nextReplySequence = 0;
  readonly #causes = new Map<number, ErrorCause>();
  /** Called for each push message from the server. */
  onPush: ((message: ReplyValue) => void) | null = null;
  /**
   * Returns the number of received bytes that the consumer has not read yet. The output buffer
   * limits apply to this number.
   */
  unreadBytes: (() => number) | null = null;
  /** The total size of all replies and push messages so far. */
  receivedBytes = 0;
  /** Called when either side closes the session. */
  onEnd: (() => void) | null = null;

  /**
   * Opens a session.
   *
   * @param options `remote` is the address that CLIENT LIST shows. The session starts authenticated
   *   as `user`. If `user` is null, it starts like a network connection and may need AUTH.
   * @throws DbError `NO_SUCH_USER` or `MAX_CLIENTS`.
   */
  constructor(server: RespServer, options: LocalClientOptions) {
    this.#connection = new LocalConnection(this, options.remote);
    const session = server.accept(this.#connection, false, options.isShared === true);
    if (session === null) {
      this.#connection.closed = true;
      throw new DbError("MAX_CLIENTS", "the node has reached its maxclients limit");
    }
    this.#connection.handler = session;
    this.#session = session;
    this.#reader.sharesInput = options.sharesInput === true;
    session.protocol = options.protocol ?? 2;
    session.state.readConsistency = options.readConsistency ?? DEFAULT_READ_CONSISTENCY;
    session.state.causes = this.#causes;
    session.state.encoder = options.encoder ?? null;
    session.state.isInProcess = true;
    session.state.isEmbedded = options.isEmbedded === true;
    if (options.user === null) return;
    const { users } = server;
    const user = options.user === OWNER ? users.owner : users.find(options.user);
    if (user?.isOn === true) session.logIn(user);
    else {
      this.close();
      throw new DbError("NO_SUCH_USER", "the user does not exist or is disabled");
    }
  }

  /** Counts the further commands as client traffic. By default, they are the node's own. */
  startMetering(): void {
    this.#session.startMetering();
  }

  /** Hides the further commands from the balancer, the hot keys and the charts. */
  excludeFromLoad(): void {
    this.#session.state.isLoad = false;
    this.#session.meter = null;
  }

  /** True while commands can be sent. */
  get open(): boolean {
    return !this.#connection.closed;
  }

  /** True if every command has received its reply. */
  get isIdle(): boolean {
    return this.#waiters.length === 0;
  }

  /**
   * Binds the idempotency tokens of later writes to `commands` instead of to their own, so that a
   * retry matches even if it sends different commands.
   */
  bindTokensTo(database: number, commands: readonly (readonly (string | Buffer)[])[]): void {
    const { server, state } = this.#session;
    let slot = NO_SLOT;
    for (let at = 0; at < commands.length && slot === NO_SLOT; at++) {
      const args = argsOf(commands[at]!.map((part) => Buffer.from(part)));
      const keys = server.findCommand(args)?.description.keys;
      const key = keys === undefined ? 0 : firstKeyOf(keys, args);
      if (key > 0) slot = slotOfKey(args.bytesAt(key));
    }
    state.tokenRequest = { fingerprint: encodeCommand([`${database}`, ...commands.flat()]), slot };
  }

  /** Makes later changes of users and settings conditional. */
  require(precondition: Precondition): void {
    this.#session.state.precondition = precondition;
  }

  /** Sends a command and resolves with its reply, which may be an error reply. */
  call(...args: readonly (string | Uint8Array)[]): Promise<ReplyValue> {
    return this.send(args);
  }

  /** Like {@link call}, but takes the arguments as an array, which may have any length. */
  send(args: readonly (string | Uint8Array)[]): Promise<ReplyValue> {
    return this.#request(args, 0);
  }

  /**
   * Sends `SUBSCRIBE` or a related command. Resolves when all names are confirmed, or with the
   * error reply. The confirmations also go to `onPush`. Requires an earlier `HELLO 3`.
   */
  subscribe(command: string, names: readonly (string | Uint8Array)[]): Promise<ReplyValue> {
    return this.#request([command, ...names], names.length);
  }

  #request(args: readonly (string | Uint8Array)[], confirmations: number): Promise<ReplyValue> {
    if (this.#connection.closed) return Promise.reject(disconnected());
    return new Promise((resolve, reject) => {
      // Encode first, so that an invalid argument throws before a waiter is queued.
      const bytes = pooledCopy(encodeInParts([args]));
      this.#waiters.push({ resolve, reject, confirmations });
      this.#connection.receive(bytes);
    });
  }

  /**
   * Sends commands in a single write, so that no other command of this client comes between them.
   * Resolves with all replies.
   *
   * @param replies Receives each reply, so that those before a disconnection are not lost.
   * @throws DbError `DISCONNECTED` if the session closes first. The outcome of the commands is then
   *   unknown.
   */
  callAll(
    commands: readonly (readonly (string | Uint8Array)[])[],
    replies: ReplyValue[] = [],
  ): Promise<ReplyValue[]> {
    if (this.#connection.closed) return Promise.reject(disconnected());
    const bytes = pooledCopy(encodeInParts(commands));
    return new Promise((resolve, reject) => {
      if (commands.length === 0) resolve(replies);
      const add = (reply: ReplyValue): void => {
        if (replies.push(reply) === commands.length) resolve(replies);
      };
      const waiter = { resolve: add, reject, confirmations: 0 };
      for (let left = commands.length; left > 0; left--) this.#waiters.push(waiter);
      this.#connection.receive(bytes);
    });
  }

  /**
   * Closes the sending side. Commands that were already sent get their replies, unless they are
   * blocked waiting for data.
   */
  finish(): void {
    this.#connection.finish();
  }

  /** Closes the session. Commands that have no reply yet are rejected. */
  close(): void {
    this.#connection.destroy();
  }

  /** Receives output from the session, and takes ownership of `bytes`. */
  onReplies(bytes: Buffer, isPooled = false): void {
    this.receivedBytes += bytes.length;
    this.#reader.push(bytes);
    let replies = 0;
    for (let reply = this.#reader.next(); reply !== null; reply = this.#reader.next()) {
      if (isPooled && ++replies === 1 && this.#reader.isEmpty) ownBuffers.set(reply, bytes);
      if (reply.kind !== "push") {
        const cause = this.#causes.get(this.#nextReplySequence);
        this.#causes.delete(this.#nextReplySequence++);
        if (reply.kind === "error" && cause !== undefined) causes.set(reply, cause);
        this.#waiters.shift()?.resolve(reply);
      } else {
        if (isConfirmation(reply.items[0])) this.#confirm(reply);
        this.onPush?.(reply);
      }
    }
  }

  #confirm(reply: ReplyValue): void {
    const waiter = this.#waiters.first;
    if (waiter === undefined || --waiter.confirmations > 0) return;
    this.#waiters.shift();
    this.#nextReplySequence++;
    waiter.resolve(reply);
  }

  onClosed(): void {
    let error: DbError | undefined;
    for (const waiter of this.#waiters.takeAll()) waiter.reject((error ??= disconnected()));
    this.onEnd?.();
  }
}

function pooledCopy(parts: readonly Uint8Array[]): Buffer {
  const size = parts.reduce((sum, { length }) => sum + length, 0);
  if (size < bufferPool.bytesMin) return Buffer.concat(parts, size);
  const copy = bufferPool.acquire(size).subarray(0, size);
  for (let index = 0, at = 0; at < size; at += parts[index++]!.length) copy.set(parts[index]!, at);
  return copy;
}

function isConfirmation(kind: ReplyValue | undefined): boolean {
  return kind?.kind === "bulk" && kind.bytes.toString("latin1").endsWith("subscribe");
}

function disconnected(): DbError {
  return new DbError("DISCONNECTED", "the session was closed before the reply arrived");
}
