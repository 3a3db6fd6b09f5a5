// A raw RESP client for tests and benchmarks. It sends exactly the bytes that it is given, and
// reads replies one at a time.
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { plain, type PlainReply, type Reply, ReplyReader, show } from "./reply.ts";
import { TimeoutError } from "./time-limit.ts";

const REPLY_MS_MAX = 120_000;
const READ_MS_DEFAULT = 100_000;
const LF = 10;

/** A command argument. Strings are sent as UTF-8. */
export type Argument = string | number | Uint8Array;

interface ReplyWaiter {
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: Error) => void;
}

/** A connection to a server. Commands that are sent without awaiting a reply are pipelined. */
export class RespConnection {
  readonly socket: Socket;
  /** The replies, including pushes, that have arrived but have not been read yet. */
  readonly unread: Reply[] = [];
  readonly #waiters: ReplyWaiter[] = [];
  readonly #reader = new ReplyReader(Buffer.alloc(0));
  /** The chunks that the reader has not received yet, and their total size. */
  #chunks: Buffer[] = [];
  #chunkBytes = 0;
  #failure: Error | null = null;
  readonly #closed: Promise<void>;

  constructor(socket: Socket) {
    this.socket = socket;
    socket.setNoDelay(true);
    socket.on("data", (bytes: Buffer) => this.#onBytes(bytes));
    socket.on("error", (error) => this.#fail(error));
    this.#closed = new Promise((resolve) => {
      socket.on("close", () => {
        this.#fail(new Error("the server closed the connection"));
        resolve();
      });
    });
    socket.setTimeout(REPLY_MS_MAX, () => {
      if (this.#waiters.length > 0) socket.destroy(new Error(`no reply within ${REPLY_MS_MAX} ms`));
    });
  }

  /** Connects to a port on 127.0.0.1. @throws Error if the connection is refused. */
  static async open(port: number): Promise<RespConnection> {
    const socket = connect({ port, host: "127.0.0.1" });
    await once(socket, "connect");
    return new RespConnection(socket);
  }

  /** Whether the connection has been closed by either side. */
  get isClosed(): boolean {
    return this.#failure !== null;
  }

  /** Resolves when the connection has closed. @throws Error after `timeoutMs`. */
  async closed(timeoutMs: number = READ_MS_DEFAULT): Promise<void> {
    await withDeadline(this.#closed, timeoutMs, "the server does not close the connection");
  }

  /** Sends raw bytes without reading a reply. A string is sent as latin1. */
  write(bytes: string | Uint8Array): void {
    if (typeof bytes === "string") this.socket.write(bytes, "latin1");
    else this.socket.write(bytes);
  }

  /** Returns the next reply. @throws Error if the connection closes first, or after `timeoutMs`. */
  async read(timeoutMs: number = READ_MS_DEFAULT): Promise<Reply> {
    const early = this.unread.shift();
    if (early !== undefined) return early;
    if (this.#failure !== null) throw this.#failure;
    const next = new Promise<Reply>((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
    });
    return withDeadline(next, timeoutMs, "no reply");
  }

  /** Sends one command and returns its reply. An error reply is returned, not thrown. */
  async call(...args: Argument[]): Promise<Reply> {
    this.socket.write(encode(args));
    return this.read();
  }

  /** Sends one command and returns its reply as text, formatted by {@link show}. */
  async send(...args: Argument[]): Promise<string> {
    return show(await this.call(...args));
  }

  /** Sends one command and returns its reply as a value. @throws Error for an error reply. */
  async request(...args: Argument[]): Promise<PlainReply> {
    const reply = plain(await this.call(...args));
    if (reply instanceof Error) throw reply;
    return reply;
  }

  /** Sends all commands in one write, and returns their replies. */
  async pipeline(commands: readonly (readonly Argument[])[]): Promise<Reply[]> {
    this.socket.write(Buffer.concat(commands.map(encode)));
    return this.readMany(commands.length);
  }

  /** Returns the next `count` replies. */
  async readMany(count: number, timeoutMs: number = READ_MS_DEFAULT): Promise<Reply[]> {
    const replies: Reply[] = [];
    for (let index = 0; index < count; index++) replies.push(await this.read(timeoutMs));
    return replies;
  }

  /** Closes with FIN. */
  close(): void {
    this.socket.destroy();
  }

  /** Closes with RST. */
  reset(): void {
    this.socket.resetAndDestroy();
  }

  #onBytes(bytes: Buffer): void {
    this.#chunks.push(bytes);
    this.#chunkBytes += bytes.length;
    // A large string arrives in many chunks. Join them only if they have doubled or may be
    // complete.
    const mayBeComplete = bytes[bytes.length - 1] === LF;
    const reader = this.#reader;
    if (!mayBeComplete && this.#chunkBytes < reader.unreadBytes) return;
    reader.append(this.#chunks);
    this.#chunks = [];
    this.#chunkBytes = 0;
    for (let reply = reader.next(); reply !== null; reply = reader.next()) {
      const waiter = this.#waiters.shift();
      if (waiter === undefined) this.unread.push(reply);
      else waiter.resolve(reply);
    }
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const waiter of this.#waiters.splice(0)) waiter.reject(this.#failure);
  }
}

/** Runs `use` with a temporary connection to `port`. */
export async function withConnection<T>(
  port: number,
  use: (connection: RespConnection) => Promise<T>,
): Promise<T> {
  const connection = await RespConnection.open(port);
  try {
    return await use(connection);
  } finally {
    connection.close();
  }
}

/** Encodes a command as a RESP array of bulk strings. */
export function encode(args: readonly Argument[]): Buffer {
  const parts: Uint8Array[] = [];
  let text = `*${args.length}\r\n`;
  for (const arg of args) {
    if (typeof arg === "object") {
      parts.push(Buffer.from(`${text}$${arg.length}\r\n`), arg);
      text = "\r\n";
    } else text += `$${Buffer.byteLength(String(arg))}\r\n${arg}\r\n`;
  }
  const rest = Buffer.from(text);
  return parts.length === 0 ? rest : Buffer.concat([...parts, rest]);
}

/**
 * Returns the result of `work`, or rejects after `timeoutMs` with an error that starts with `what`.
 */
export async function withDeadline<T>(
  work: Promise<T>,
  timeoutMs: number,
  what: string,
): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      reject(new TimeoutError(`${what} within ${timeoutMs} ms`));
    }, timeoutMs);
  });
  try {
    return await Promise.race([work, late]);
  } finally {
    clearTimeout(timer);
  }
}
