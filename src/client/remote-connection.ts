// The library's connection to one node, on top of `RespClient`. It detects a node that fails
// without closing the connection, as after a power loss or when its process is frozen.
import { limits } from "../base/limits/limits.ts";
import { DbError } from "../base/errors.ts";
import { release } from "../base/release.ts";
import { startConnecting, warn } from "../platform/system/library-socket.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import type { Timer } from "../platform/clock.ts";
import { nameOf } from "./command-keys.ts";
import type { ConnectOptions, ConnectionTarget } from "./connect-options.ts";
import { type Command, withChannelName } from "./link.ts";
import { type Message, ReceivedMessage } from "./message.ts";
import { RespClient } from "./resp-client.ts";
import { LIBRARY_CONNECTION_NAME, LIBRARY_NAME } from "../resp/library-name.ts";
import { itemsOf, type ReplyValue, textOf } from "../resp/reply-reader.ts";
import { type ChannelNames, errorFrom, type ReplyOrError, valueFrom } from "../resp/values.ts";
import { encodeWord } from "./input/words.ts";

/** How long a call waits for a reply before the library checks whether the node is alive. */
export const PROBE_INTERVAL_MS_MIN: number = limits.connectMsMax;
/** The interval between probes doubles up to this value while a call keeps waiting. */
export const PROBE_INTERVAL_MS_MAX: number = 8 * PROBE_INTERVAL_MS_MIN;
/** The time to wait for the node to close its side. It is short, because a dead node never does. */
const DISCONNECT_MS_MAX = 100;

/** Part of the error reply to AUTH from a server whose default user needs no password. */
const NO_PASSWORD_NEEDED = "without any password configured for the default user";
const NO_PASSWORD_WARNING =
  "[WARN] This Redis server's `default` user does not require a password, but a password was " +
  "supplied";

/** The errors of a node that does not accept this client, or does not accept clients yet. */
const NOT_ADMITTED_CODES: ReadonlySet<string> = new Set(["NOAUTH", "CLUSTERDOWN", "LOADING"]);

/** The host and client port of a node. */
export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** The connection failed or broke. A command on it may have run, unless it was never sent. */
export class ConnectionError extends Error {
  readonly wasSent: boolean;
  /** The error with which the node rejected the connection. Null if it sent none. */
  readonly rejection: DbError | null;

  constructor(cause: unknown, wasSent: boolean, rejection: DbError | null = null) {
    super("the connection broke", { cause });
    this.wasSent = wasSent;
    this.rejection = rejection;
  }
}

export class RemoteConnection {
  readonly address: HostPort;
  /** Resolves when the connection has closed. */
  readonly ended: Promise<void>;
  /** Whether the connection was closed because its node failed a liveness check. */
  isUnresponsive = false;
  readonly #client: RespClient;
  readonly #isAlive: () => Promise<boolean>;
  /** The number of `send` calls that are waiting for replies. */
  #inFlight = 0;
  #silenceMs = PROBE_INTERVAL_MS_MIN;
  /** When the wait for the next reply began. */
  #silentSinceMs = 0;
  /** Consecutive calls share the timer, because creating one is slow. */
  #livenessTimer: Timer | null = null;
  /** Whether a probe has started since the last reply. */
  #isSuspected = false;
  #isQuitting = false;

  private constructor(address: HostPort, client: RespClient, probe: () => Promise<boolean>) {
    this.address = address;
    this.#client = client;
    this.#isAlive = probe;
    this.ended = new Promise((resolve) => {
      client.onEnd = resolve;
      if (!client.open) resolve();
    });
    void this.ended.then(() => this.#livenessTimer?.cancel());
  }

  /** Connects, authenticates and waits for a first reply. @throws `ConnectionError` */
  static async open(
    address: HostPort,
    target: ConnectionTarget,
    options: ConnectOptions,
  ): Promise<RemoteConnection> {
    const client = await openClient(address, target, options);
    return new RemoteConnection(address, client, () => isAlive(address, target, options));
  }

  /** Whether commands can be sent. */
  get isUsable(): boolean {
    // When a connection ends, the socket stops being writable shortly before the client reports it.
    return !this.#isQuitting && this.#client.open && this.#client.writable;
  }

  /**
   * Sends commands as one pipeline. Resolves with all replies, with errors in place of replies.
   *
   * @throws `ConnectionError`
   */
  send(commands: readonly Command[], asBytes: boolean): Promise<ReplyOrError[]> {
    return new Promise((resolve, reject) => {
      for (const command of commands) for (const word of command) encodeWord(word);
      this.request(commands, asBytes, resolve, reject);
    });
  }

  /** Like `send`, for commands whose arguments have been checked. */
  request(
    commands: readonly Command[],
    asBytes: boolean,
    resolve: (replies: ReplyOrError[]) => void,
    reject: (error: ConnectionError) => void,
  ): void {
    if (!this.isUsable) return reject(new ConnectionError(null, false));
    if (commands.length === 0) return resolve([]);
    this.#client.request(commands.map(withUppercaseName), {
      count: commands.length,
      asBytes,
      resolve: (replies) => {
        this.#noteReply();
        resolve(replies);
      },
      reject: (error) => reject(new ConnectionError(error, true)),
    });
    if (this.#inFlight++ === 0) this.#silentSinceMs = nodeClock.monotonicMs();
    if (this.#livenessTimer === null) this.#scheduleLivenessCheck(this.#silenceMs);
  }

  #noteReply(): void {
    if (--this.#inFlight > 0) this.#silentSinceMs = nodeClock.monotonicMs();
    if (!this.#isSuspected) return;
    this.#isSuspected = false;
    this.#livenessTimer?.cancel();
    this.#scheduleLivenessCheck((this.#silenceMs = PROBE_INTERVAL_MS_MIN));
  }

  /** Dedicates the connection to Pub/Sub, and passes each message to `onMessage`. */
  receiveMessages(onMessage: (message: Message) => void): void {
    this.#client.isPush = isMessage;
    this.#client.onPush = (push) => onMessage(messageFrom(push));
    this.#scheduleHeartbeat();
  }

  /** Subscribes to more names. @throws `ConnectionError`, or DbError if a permission is missing. */
  async subscribe({ channels, patterns }: ChannelNames): Promise<void> {
    const awaitSubscribed = async (command: string, name: string): Promise<void> => {
      const reply = await this.#client.call(command, name).catch((error: unknown) => {
        throw new ConnectionError(error, false);
      });
      if (reply.kind === "error") throw withChannelName(errorFrom(reply.text), name);
    };
    // Subscribe to each name separately, because an error does not identify the name.
    await Promise.all([
      ...channels.map((name) => awaitSubscribed("SUBSCRIBE", name)),
      ...patterns.map((name) => awaitSubscribed("PSUBSCRIBE", name)),
    ]);
  }

  /** Unsubscribes, and resolves with whether the node has confirmed it. */
  async unsubscribe({ channels, patterns }: ChannelNames): Promise<boolean> {
    const replies = await Promise.all([
      ...channels.map((name) => this.#client.call("UNSUBSCRIBE", name)),
      ...patterns.map((name) => this.#client.call("PUNSUBSCRIBE", name)),
    ]).catch(() => null);
    return replies?.every(({ kind }) => kind !== "error") === true;
  }

  /**
   * Sends periodic PINGs, because a subscriber may receive nothing for hours from a healthy node.
   */
  #scheduleHeartbeat(): void {
    nodeScheduler.after(PROBE_INTERVAL_MS_MIN, () => {
      if (!this.isUsable) return;
      this.send([["PING"]], false).then(
        () => this.#scheduleHeartbeat(),
        () => this.close(),
      );
    });
  }

  /** A reply may legitimately be slow, so liveness is checked over a second connection. */
  #scheduleLivenessCheck(delayMs: number): void {
    this.#livenessTimer = nodeScheduler.after(delayMs, () => void this.#checkLiveness());
  }

  async #checkLiveness(): Promise<void> {
    const leftMs = this.#silentSinceMs + PROBE_INTERVAL_MS_MIN - nodeClock.monotonicMs();
    if (this.#inFlight === 0) return void (this.#livenessTimer = null);
    if (leftMs > 0) return this.#scheduleLivenessCheck(Math.ceil(leftMs));
    this.#isSuspected = true;
    const timer = this.#livenessTimer;
    const hasReplied = await this.#isAlive();
    // A reply arrived during the probe, or the connection ended.
    if (timer !== this.#livenessTimer || !this.#client.open) return;
    if (!hasReplied) {
      this.isUnresponsive = true;
      this.close();
      return;
    }
    this.#silenceMs = Math.min(this.#silenceMs * 2, PROBE_INTERVAL_MS_MAX);
    this.#scheduleLivenessCheck(this.#silenceMs);
  }

  /** Closes the connection after the pending replies, or after a timeout. */
  async quit(): Promise<void> {
    this.#isQuitting = true;
    const end = nodeScheduler.after(limits.connectMsMax, () => this.close());
    // QUIT fails only if the connection is already closed.
    if (this.#client.writable) await this.#client.call("QUIT").catch(() => null);
    end.cancel();
  }

  /** Closes the connection immediately. */
  close(): void {
    this.#isQuitting = true;
    this.#client.end(DISCONNECT_MS_MAX);
  }
}

/** Probes a node over a new connection. A node that rejects it is alive. */
export async function isAlive(...args: Parameters<typeof openClient>): Promise<boolean> {
  try {
    (await openClient(...args)).end(DISCONNECT_MS_MAX);
    return true;
  } catch (error) {
    return error instanceof ConnectionError && error.rejection !== null;
  }
}

/** Connects and authenticates. @throws `ConnectionError` */
export async function openClient(
  { host, port }: HostPort,
  target: ConnectionTarget,
  { connectTimeoutMs = limits.connectMsMax, tls, read }: ConnectOptions,
): Promise<RespClient> {
  let client: RespClient | undefined;
  let limit: Timer | undefined;
  let failure: unknown = null;
  try {
    const options = target.isEncrypted ? { ...tls } : null;
    const { socket, settled } = startConnecting(host, port, options, (bytes) =>
      client!.receive(bytes),
    );
    socket.on("error", (error) => {
      failure ??= error;
    });
    client = RespClient.fromSocket(socket);
    // The kernel accepts connections even for a frozen process, so the handshake needs a timeout
    // too.
    limit = nodeScheduler.after(connectTimeoutMs, () => {
      failure ??= new Error(`no answer within ${connectTimeoutMs} ms`);
      client?.end(socket.connecting ? 0 : DISCONNECT_MS_MAX);
    });
    await settled;
    const rejection = await handshake(client, target, read === "quorum");
    if (rejection !== null) throw new ConnectionError(rejection, false, rejection);
    return client;
  } catch (error) {
    client?.end(DISCONNECT_MS_MAX);
    throw error instanceof ConnectionError ? error : new ConnectionError(failure ?? error, false);
  } finally {
    limit?.cancel();
  }
}

/**
 * Authenticates, names the client and selects the database.
 * @returns The error with which the server rejected the connection, or null if it is ready.
 */
async function handshake(
  client: RespClient,
  { user, password = "", database }: ConnectionTarget,
  readsByQuorum: boolean,
): Promise<DbError | null> {
  const errorOf = async (...args: readonly string[]): Promise<DbError | null> => {
    const reply = await client.send(args);
    return reply.kind === "error" ? errorFrom(reply.text) : null;
  };
  if (user !== undefined || password !== "") {
    const error = await errorOf("AUTH", ...(user === undefined ? [] : [user]), password);
    if (error?.message.includes(NO_PASSWORD_NEEDED)) warn(NO_PASSWORD_WARNING);
    else if (error !== null) return error;
  }
  // A node that recognizes the library forwards its commands instead of redirecting them, and tells
  // it when it stops. HELLO needs no permission.
  let error = await errorOf("CLIENT", "SETINFO", "LIB-NAME", LIBRARY_NAME);
  if (error?.code === "NOPERM")
    error = await errorOf("HELLO", "2", "SETNAME", LIBRARY_CONNECTION_NAME);
  // A node of 0.6.0 sends the mark on every error of a script only if it knows the version.
  else if (error === null) error = await errorOf("CLIENT", "SETINFO", "LIB-VER", release);
  if (error !== null && NOT_ADMITTED_CODES.has(error.code)) return error;
  error = readsByQuorum ? await errorOf("KV.CONSISTENCY", "quorum") : null;
  return error ?? (database === 0 ? null : errorOf("SELECT", String(database)));
}

/** Whether a reply on a subscribed RESP2 connection is a Pub/Sub message. */
function isMessage(reply: ReplyValue): boolean {
  const type = textOf(itemsOf(reply)[0]);
  return type === "message" || type === "pmessage";
}

/** Converts `[message, channel, payload]` or `[pmessage, pattern, channel, payload]`. */
function messageFrom(push: ReplyValue): Message {
  const items = itemsOf(push);
  const pattern = items.length === 4 ? textOf(items[1]) : null;
  const payload = valueFrom(items.at(-1)!, true) as Buffer;
  return new ReceivedMessage(textOf(items.at(-2)), pattern, payload);
}

function withUppercaseName(command: Command): Command {
  const name = command[0];
  return typeof name === "string" && !/[a-z]/.test(name) ? command : command.with(0, nameOf(name));
}
