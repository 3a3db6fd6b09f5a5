// The import's connection to one database of a Redis or Kvorum server, with automatic reconnection.
import { DbError } from "../base/errors.ts";
import { defaultLimits } from "../resp/parser.ts";
import { itemsOf, type ReplyValue, textOf } from "../resp/reply-reader.ts";
import { type ClientAddress, RespClient } from "../client/resp-client.ts";
import { bytesText } from "../base/sizes.ts";
import type { CommandBuffer } from "./command-buffer.ts";
import { realExpiry } from "./replay/deferred-expiries.ts";
import { numberOf } from "../client/replies.ts";
import { errorCodeOf } from "../resp/error-replies.ts";

/** The name or an argument of a command. */
export type CommandArg = string | Uint8Array;

/** The address of a server, with an optional check that fences off a superseded import. */
export interface LinkAddress extends ClientAddress {
  /** Awaited before each send. Throws if this import may no longer write. */
  readonly fence?: () => Promise<void>;
  /** Whether the connection may use the databases that an import has locked in Kvorum. */
  readonly isImportTarget?: boolean;
}

/** Sends commands, and resolves with their replies, including error replies. */
export type PipelineSender = (commands: CommandBuffer) => Promise<ReplyValue[]>;

/** A server that does not reply within this time is considered disconnected. */
const REPLY_MS_MAX = 30_000;
// Redis uses the generic code ERR for these errors, so only the text identifies them.
const MISSING_COMMAND = /^ERR (unknown (sub)?command|syntax error)/i;
const UNKNOWN_PAYLOAD = /^ERR .*(payload version|Bad data format)/;

/** An error reply from a server. */
export class ServerRejection extends DbError {
  /** The first word of the reply, such as `OOM`. */
  readonly replyCode: string;
  /** Whether the server does not have the command, or denies it to this user. */
  readonly lacksCommand: boolean;
  /** Whether RESTORE does not support the format of the payload. */
  readonly lacksFormat: boolean;

  constructor(name: string, reply: string) {
    const replyCode = errorCodeOf(reply);
    super("REFUSED", `${name} replied: ${reply}`, { replyCode });
    this.replyCode = replyCode;
    this.lacksCommand = this.replyCode === "NOPERM" || MISSING_COMMAND.test(reply);
    this.lacksFormat = UNKNOWN_PAYLOAD.test(reply);
  }
}

/** A connection to one database. Concurrent commands are pipelined. */
export class ServerLink {
  /** `Redis` or `Kvorum`, for messages. */
  readonly name: string;
  /**
   * Whether the server's expiration times are deferred (see `replay/deferred-expiries.ts`). Readers
   * convert them to the real times.
   */
  readonly hasDeferredExpiries: boolean;
  readonly #address: LinkAddress;
  readonly #database: number;
  readonly #missing = new Set<string>();
  readonly #throwDisconnected = (error: Error): never => {
    throw new DbError("DISCONNECTED", `the connection to ${this.name} was lost: ${error.message}`);
  };
  #isClosed = false;
  #client: RespClient | null = null;
  #opening: Promise<RespClient> | null = null;

  constructor(name: string, address: LinkAddress, database: number, hasDeferredExpiries = false) {
    this.name = name;
    this.hasDeferredExpiries = hasDeferredExpiries;
    this.#address = address;
    this.#database = database;
  }

  /** Sends one command. @throws DbError `REFUSED` for an error reply, or a connection error. */
  call(...args: readonly CommandArg[]): Promise<ReplyValue> {
    return this.send(args);
  }

  /** Like {@link call}, for argument lists that may be too long to spread. */
  async send(args: readonly CommandArg[]): Promise<ReplyValue> {
    const long = args.find((word) => word.length > defaultLimits.argumentBytesMax);
    if (long !== undefined) {
      const limit = bytesText(defaultLimits.argumentBytesMax);
      throw new DbError(
        "REFUSED",
        `an argument of ${bytesText(long.length)} exceeds Kvorum's limit of ${limit}`,
      );
    }
    const client = this.#client?.open === true ? this.#client : await this.#connect();
    await this.#address.fence?.();
    const reply = await client.send(args).catch(this.#throwDisconnected);
    if (reply.kind === "error") throw new ServerRejection(this.name, reply.text);
    return reply;
  }

  /** Returns a sender that never reconnects, because WATCH applies to only one connection. */
  async pipeline(): Promise<PipelineSender> {
    const client = this.#client?.open === true ? this.#client : await this.#connect();
    return async ({ bytes, count }) => {
      if (count === 0) return [];
      await this.#address.fence?.();
      return client.sendEncoded(bytes, count).catch(this.#throwDisconnected);
    };
  }

  /** Sends a pipeline. @throws As {@link call}, for the first command that fails. */
  async sendAll(commands: CommandBuffer): Promise<ReplyValue[]> {
    return this.requireSuccess(await (await this.pipeline())(commands));
  }

  /** @throws `ServerRejection` for the first error reply, because later ones follow from it. */
  requireSuccess<Replies extends readonly ReplyValue[]>(replies: Replies): Replies {
    for (const reply of replies)
      if (reply.kind === "error") throw new ServerRejection(this.name, reply.text);
    return replies;
  }

  /**
   * Like {@link call}, but returns null if the server lacks the command or denies it to this user.
   */
  async callIfAvailable(...args: readonly CommandArg[]): Promise<ReplyValue | null> {
    const name = String(args[0]);
    if (this.#missing.has(name)) return null;
    try {
      return await this.call(...args);
    } catch (error) {
      if (!(error instanceof ServerRejection) || !error.lacksCommand) throw error;
      this.#missing.add(name);
      return null;
    }
  }

  /** Also closes a connection that is still opening, which would keep the process alive. */
  close(): void {
    this.#isClosed = true;
    this.#client?.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #connect(): Promise<RespClient> {
    this.#opening ??= this.#open().finally(() => {
      this.#opening = null;
    });
    return this.#opening;
  }

  async #open(): Promise<RespClient> {
    const client = await RespClient.connect(this.#address, REPLY_MS_MAX);
    const setup = [["SELECT", String(this.#database)]];
    if (this.#address.isImportTarget === true)
      setup.push(["KV.IMPORT", "READ"], ["KV.IMPORT", "WRITE"]);
    const replies = await Promise.all(setup.map((words) => client.send(words)));
    for (const [at, reply] of replies.entries()) {
      const rejection = reply.kind === "error" ? new ServerRejection(this.name, reply.text) : null;
      // Without KV.IMPORT, the connection still works in databases that are not locked.
      if (rejection === null || (at > 0 && rejection.lacksCommand)) continue;
      client.close();
      throw rejection;
    }
    this.#client = client;
    if (this.#isClosed) client.close();
    return client;
  }
}

/** Returns the bytes of a bulk string, or the text of any other reply as bytes. */
export function bytesOf(reply: ReplyValue | undefined): Buffer {
  return reply !== undefined && "bytes" in reply ? reply.bytes : Buffer.from(textOf(reply));
}

/** Without PEXPIRETIME, an expiration time is computed from two replies, so it is not exact. */
const EXPIRY_TOLERANCE_MS = 1_000;

/**
 * Returns when a key expires, on a server of any release: Unix ms, 0 if it has no expiration, or
 * null if it does not exist.
 */
export async function expiryOf(link: ServerLink, key: Buffer): Promise<number | null> {
  const reply = await link.callIfAvailable("PEXPIRETIME", key);
  if (reply !== null)
    return timeOf(link.hasDeferredExpiries ? realExpiry(numberOf(reply)) : numberOf(reply), 0);
  const [time, left] = await Promise.all([link.call("TIME"), link.call("PTTL", key)]);
  const [seconds, microseconds] = itemsOf(time).map(numberOf);
  return timeOf(numberOf(left), Math.floor(seconds! * 1000 + microseconds! / 1000));
}

/** Whether two results of {@link expiryOf} are equal, within the measurement tolerance. */
export function isSameExpiry(left: number | null, right: number | null): boolean {
  if (left === null || right === null || left === 0 || right === 0) return left === right;
  return Math.abs(left - right) <= EXPIRY_TOLERANCE_MS;
}

function timeOf(ms: number, baseMs: number): number | null {
  if (ms === -2) return null;
  return ms === -1 ? 0 : Math.min(Number.MAX_SAFE_INTEGER, baseMs + ms);
}
