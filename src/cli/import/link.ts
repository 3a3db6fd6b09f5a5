// One database of a server, over a connection that is made anew when it breaks.
import { DbError } from "../../base/errors.ts";
import { defaultLimits } from "../../resp/parser.ts";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { type ClientAddress, RespClient, textOf } from "../../client/resp-client.ts";
import { bytesText } from "../../base/sizes.ts";

/** A word of a command. */
export type Word = string | Uint8Array;

/** A server that is silent for so long counts as gone. */
const ANSWER_MS_MAX = 30_000;
const MISSING_COMMAND = /^(ERR unknown (sub)?command|NOPERM|ERR syntax error)/i;

/** An error that a server answered with. */
export class Refusal extends DbError {
  /** The reply: `OOM command not allowed ...`. */
  readonly reply: string;

  constructor(name: string, reply: string) {
    super("REFUSED", `${name} says: ${reply}`);
    this.reply = reply;
  }
}

/** Talks to one database; commands that are sent side by side go out together. */
export class Link {
  /** `Redis` or `Kvorum`, for messages. */
  readonly name: string;
  readonly #address: ClientAddress;
  readonly #database: number;
  readonly #missing = new Set<string>();
  #client: RespClient | null = null;
  #opening: Promise<RespClient> | null = null;

  constructor(name: string, address: ClientAddress, database: number) {
    this.name = name;
    this.#address = address;
    this.#database = database;
  }

  /** @throws DbError `REFUSED` for an error, `DISCONNECTED`, or what stands against connecting. */
  ask(...words: readonly Word[]): Promise<ReplyValue> {
    return this.send(words);
  }

  /** The same for words of any number. */
  async send(words: readonly Word[]): Promise<ReplyValue> {
    const long = words.find((word) => word.length > defaultLimits.argumentBytesMax);
    if (long !== undefined) {
      const limit = bytesText(defaultLimits.argumentBytesMax);
      throw new DbError("REFUSED", `a piece of ${bytesText(long.length)}; Kvorum takes ${limit}`);
    }
    const client = this.#client?.open === true ? this.#client : await this.#connect();
    const reply = await client.send(words).catch((error: Error) => {
      throw new DbError("DISCONNECTED", `the connection to ${this.name} broke: ${error.message}`);
    });
    if (reply.kind === "error") throw new Refusal(this.name, reply.text);
    return reply;
  }

  /** As {@link ask}; null when the server does not have the command, or not for this user. */
  async askIfThere(...words: readonly Word[]): Promise<ReplyValue | null> {
    const name = String(words[0]);
    if (this.#missing.has(name)) return null;
    try {
      return await this.ask(...words);
    } catch (error) {
      if (!(error instanceof Refusal) || !MISSING_COMMAND.test(error.reply)) throw error;
      this.#missing.add(name);
      return null;
    }
  }

  close(): void {
    this.#client?.close();
  }

  #connect(): Promise<RespClient> {
    this.#opening ??= this.#open().finally(() => {
      this.#opening = null;
    });
    return this.#opening;
  }

  async #open(): Promise<RespClient> {
    const client = await RespClient.connect(this.#address, ANSWER_MS_MAX);
    const reply = await client.call("SELECT", String(this.#database));
    if (reply.kind === "error") {
      client.close();
      throw new Refusal(this.name, reply.text);
    }
    this.#client = client;
    return client;
  }
}

/** The bytes of a string; empty for any other reply. */
export function bytesOf(reply: ReplyValue | undefined): Buffer {
  return reply !== undefined && "bytes" in reply ? reply.bytes : Buffer.from(textOf(reply));
}
