// The data set of the scale-out benchmark, the paced writes to it, and its verification.
import { randomBytes } from "node:crypto";
import { Failover } from "../../test/support/failover.ts";
import { plain, type PlainReply } from "../../test/support/reply.ts";
import { RespConnection, withConnection } from "../../test/support/resp-connection.ts";
import { tallyCommands } from "../load/fill.ts";
import { keyOf, respCommand } from "../load/keys.ts";
import { pause } from "../servers/children.ts";
import { request } from "../servers/resp-control.ts";
import { LIST_ITEM_BYTES, type ScaleOutOptions } from "./options.ts";

const WRITERS = 8;
/** A prime, so that the consecutive writes of a writer go to distant keys. */
const KEY_STEP = 7919;
const LOAD_CHUNK_BYTES = 100e6;
const LIST_ITEMS_PER_PUSH = 1000;
const ATTEMPTS_MAX = 5;
const RETRY_MS = 2000;
const SAMPLED_KEYS = 2000;
const READ_BATCH = 200;
/** Values are cut from random text, so that compression cannot hide the bytes that are moved. */
const TEXT_BYTES = 4_000_000;

/** One write of the paced load. Its times are those of `performance.now()`. */
export interface Write {
  readonly startMs: number;
  readonly ms: number;
  /** Null if the write was acknowledged. */
  readonly error: string | null;
}

export class Workload {
  readonly writes: Write[] = [];
  readonly #options: ScaleOutOptions;
  readonly #text: string;
  /** The versions that each rewritten key may have. An acknowledged write leaves only its own. */
  readonly #versions = new Map<number, number[]>();
  #writers: Promise<void>[] = [];
  #isWriting = false;
  #nextVersion = 1;

  constructor(options: ScaleOutOptions) {
    this.#options = options;
    const bytes = TEXT_BYTES + Math.max(options.valueBytes, LIST_ITEM_BYTES);
    this.#text = randomBytes(bytes).toString("base64");
  }

  /** Stores the data set through the leader, and reports each fraction of the keys that is done. */
  async load(port: number, onProgress: (fraction: number) => void): Promise<void> {
    const { keys, valueBytes, listItems, listKey } = this.#options;
    const chunkKeys = Math.ceil(LOAD_CHUNK_BYTES / valueBytes);
    for (let from = 0; from < keys; from += chunkKeys) {
      const to = Math.min(keys, from + chunkKeys);
      for (let attempt = 1; ; attempt++) {
        const { errors, firstError } = await tallyCommands(port, this.#setCommands(from, to));
        if (errors === 0) break;
        if (attempt === ATTEMPTS_MAX) throw new Error(`cannot load the data: ${firstError}`);
        await pause(RETRY_MS);
      }
      onProgress(to / keys);
    }
    for (let from = 0; from < listItems; from += LIST_ITEMS_PER_PUSH) {
      const length = Math.min(LIST_ITEMS_PER_PUSH, listItems - from);
      const items = Array.from({ length }, (_, at) => this.#valueOf(from + at, 0, LIST_ITEM_BYTES));
      await request(port, "RPUSH", listKey, ...items);
    }
  }

  /** Starts the paced writes, which are spread over the given nodes. */
  start(ports: readonly number[]): void {
    this.#isWriting = true;
    this.#writers = Array.from({ length: WRITERS }, (_, writer) =>
      this.#write(writer, ports[writer % ports.length]!),
    );
  }

  /** Stops the writes, and waits for those in flight. */
  async stop(): Promise<void> {
    this.#isWriting = false;
    await Promise.all(this.#writers);
  }

  /**
   * Returns the number of wrong or missing keys and list elements. It reads all rewritten keys and
   * samples of the rest, and compares the counts. The writes must be stopped.
   */
  countLost(port: number): Promise<number> {
    const { keys, valueBytes, listItems, listKey } = this.#options;
    const samples = Array.from({ length: SAMPLED_KEYS }, (_, at) =>
      Math.floor((at * keys) / SAMPLED_KEYS),
    );
    const numbers = [...new Set([...this.#versions.keys(), ...samples])];
    return withConnection(port, async (client) => {
      const isIntact = async (number: number): Promise<boolean> => {
        const found = await read(client, "GET", keyOf(number));
        const versions = this.#versions.get(number) ?? [0];
        return versions.some((version) => found === this.#valueOf(number, version, valueBytes));
      };
      let lost = 0;
      for (let from = 0; from < numbers.length; from += READ_BATCH) {
        const results = await Promise.all(numbers.slice(from, from + READ_BATCH).map(isIntact));
        lost += results.filter((isRight) => !isRight).length;
      }
      for (let at = 0; at < listItems; at += LIST_ITEMS_PER_PUSH) {
        const found = await read(client, "LINDEX", listKey, `${at}`);
        if (found !== this.#valueOf(at, 0, LIST_ITEM_BYTES)) lost++;
      }
      lost += Math.abs(keys + Math.sign(listItems) - Number(await read(client, "DBSIZE")));
      return lost + Math.abs(listItems - Number(await read(client, "LLEN", listKey)));
    });
  }

  #valueOf(number: number, version: number, bytes: number): string {
    const prefix = `${number}/${version}/`;
    const from = (number * KEY_STEP) % TEXT_BYTES;
    return prefix + this.#text.slice(from, from + bytes - prefix.length);
  }

  *#setCommands(from: number, to: number): Generator<string> {
    for (let number = from; number < to; number++) {
      yield respCommand("SET", keyOf(number), this.#valueOf(number, 0, this.#options.valueBytes));
    }
  }

  async #write(writer: number, port: number): Promise<void> {
    const { keys, valueBytes, writesPerSecond } = this.#options;
    const intervalMs = (1000 * WRITERS) / writesPerSecond;
    const client = new Failover(RespConnection, [port]);
    await pause((writer * intervalMs) / WRITERS);
    while (this.#isWriting) {
      const version = this.#nextVersion++;
      // Each key has only one writer, so its last acknowledged write is well defined.
      const number = ((version * KEY_STEP) % Math.floor(keys / WRITERS)) * WRITERS + writer;
      const startMs = performance.now();
      let error: string | null = null;
      try {
        const value = this.#valueOf(number, version, valueBytes);
        await client.with((connection) => connection.request("SET", keyOf(number), value));
        this.#versions.set(number, [version]);
      } catch (failure) {
        error = (failure as Error).message;
        this.#versions.set(number, [...(this.#versions.get(number) ?? [0]), version]);
      }
      const ms = performance.now() - startMs;
      this.writes.push({ startMs, ms, error });
      await pause(Math.max(0, intervalMs - ms));
    }
    client.close();
  }
}

/** Sends a read, and retries it after an error reply. */
async function read(client: RespConnection, ...args: string[]): Promise<PlainReply> {
  for (let attempt = 1; ; attempt++) {
    const reply = plain(await client.call(...args));
    if (!(reply instanceof Error)) return reply;
    if (attempt === ATTEMPTS_MAX) throw reply;
    await pause(RETRY_MS);
  }
}
