// The workload of `npm run nemesis:disk`. It stores many gigabytes in a real cluster, and checks
// each read against the last version that was written.
import { setTimeout as pause } from "node:timers/promises";
import { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import type { Reply } from "../../../test/support/reply.ts";
import { type Argument, RespConnection } from "../../../test/support/resp-connection.ts";

/**
 * The value lengths, assigned to keys round-robin. Short values are stored inline in the leaves
 * (pages) of the hash table.
 */
const LENGTHS = [100, 100, 1_000, 46_800] as const;
const MEAN_BYTES = LENGTHS.reduce((sum, each) => sum + each, 0) / LENGTHS.length;
const CLIENTS = 8;
const PIPELINE_LENGTH = 32;
/** How long a command is retried. This is longer than any fault lasts. */
const RETRY_MS_MAX = 180_000;
const RETRY_MS = 200;
/** The version of a deleted key. */
const DELETED = 0;

/** The target and size of the workload, and its callbacks. */
export interface DiskWorkloadOptions {
  readonly ports: readonly number[];
  readonly bytes: number;
  readonly seed: number;
  /** Whether a disk is full or was full recently. */
  mayBeFull(): boolean;
  reportFinding(text: string): void;
}

export class DiskWorkload {
  readonly keys: number;
  operations = 0;
  /** The number of errors that caused a retry, by error code. */
  readonly rejections: Map<string, number> = new Map();
  longestMs = 0;
  readonly #options: DiskWorkloadOptions;
  readonly #versions: Uint32Array;
  readonly #connections: (RespConnection | null)[] = [];
  #nextPort = 0;
  #version = DELETED;

  constructor(options: DiskWorkloadOptions) {
    this.#options = options;
    this.keys =
      Math.ceil(options.bytes / MEAN_BYTES / CLIENTS / PIPELINE_LENGTH) * CLIENTS * PIPELINE_LENGTH;
    this.#versions = new Uint32Array(this.keys);
  }

  /** Writes each key once. */
  fill(): Promise<void> {
    return this.#forAllKeys((client, keys) => this.#write(client, keys, false));
  }

  /** Reads each key once. */
  readAll(): Promise<void> {
    return this.#forAllKeys((client, keys) => this.#read(client, keys));
  }

  /**
   * Reads, writes and deletes uniformly random keys, at about `perSecond` operations per second.
   */
  async mix(perSecond: number, isWanted: () => boolean): Promise<void> {
    const run = async (client: number): Promise<void> => {
      const random = new SimRandom(this.#options.seed + client);
      const own = this.keys / CLIENTS;
      while (isWanted()) {
        const rest = pause((1_000 * CLIENTS * LENGTHS.length) / perSecond);
        const drawn = LENGTHS.map(() => client * own + random.between(0, own - 1));
        const keys = [...new Set(drawn)];
        if (random.chance(0.5)) await this.#read(client, keys);
        else await this.#write(client, keys, random.chance(0.05));
        await rest;
      }
    };
    await Promise.all(Array.from({ length: CLIENTS }, (_, client) => run(client)));
  }

  close(): void {
    for (const connection of this.#connections) connection?.close();
  }

  async #forAllKeys(work: (client: number, keys: number[]) => Promise<void>): Promise<void> {
    let next = 0;
    const run = async (client: number): Promise<void> => {
      while (next < this.keys)
        await work(
          client,
          Array.from({ length: PIPELINE_LENGTH }, () => next++),
        );
    };
    await Promise.all(Array.from({ length: CLIENTS }, (_, client) => run(client)));
  }

  async #write(client: number, keys: readonly number[], deletes: boolean): Promise<void> {
    const version = deletes ? DELETED : ++this.#version;
    const commands = keys.map((key) => {
      return deletes ? ["DEL", `key:${key}`] : ["SET", `key:${key}`, valueOf(key, version)];
    });
    await this.#sendUntilOk(client, commands);
    for (const key of keys) this.#versions[key] = version;
  }

  async #read(client: number, keys: readonly number[]): Promise<void> {
    const commands = keys.map((key) => ["GET", `key:${key}`]);
    const replies = await this.#sendUntilOk(client, commands);
    for (const [at, key] of keys.entries()) {
      const [{ kind, text }, version] = [replies[at]!, this.#versions[key]!];
      if (version === DELETED ? kind === "null" : text === valueOf(key, version)) continue;
      this.#options.reportFinding(
        `key:${key} has ${kind} "${text.slice(0, 30)}", not version ${version}`,
      );
    }
  }

  /** Sends commands, and retries them until all succeed. */
  async #sendUntilOk(client: number, commands: readonly (readonly Argument[])[]): Promise<Reply[]> {
    const sinceMs = performance.now();
    for (;;) {
      const replies = await this.#send(client, commands);
      const error = replies?.find(({ kind }) => kind === "error")?.text;
      const tookMs = performance.now() - sinceMs;
      if (replies !== null && error === undefined) {
        this.operations += commands.length;
        this.longestMs = Math.max(this.longestMs, tookMs);
        return replies;
      }
      this.#checkError(error ?? "(no connection)");
      if (tookMs > RETRY_MS_MAX) throw new Error(`not served within ${RETRY_MS_MAX} ms: ${error}`);
      this.#connections[client]?.close();
      this.#connections[client] = null;
      await pause(RETRY_MS);
    }
  }

  /** Sends commands once. Returns null if the node is down. */
  async #send(client: number, commands: readonly (readonly Argument[])[]): Promise<Reply[] | null> {
    const { ports } = this.#options;
    const send = async (): Promise<Reply[]> => {
      this.#connections[client] ??= await RespConnection.open(
        ports[this.#nextPort++ % ports.length]!,
      );
      return this.#connections[client].pipeline(commands);
    };
    return send().catch(() => null);
  }

  #checkError(error: string): void {
    const code = error.startsWith("(") ? error : error.split(" ")[0]!;
    this.rejections.set(code, (this.rejections.get(code) ?? 0) + 1);
    if (["OOM", "TOO_LARGE"].includes(code) || (code === "MISCONF" && !this.#options.mayBeFull())) {
      this.#options.reportFinding(`refused: ${error}`);
    }
  }
}

function valueOf(key: number, version: number): string {
  return `${key}:${version};`.padEnd(LENGTHS[key % LENGTHS.length]!, `${version}.${key} `);
}
