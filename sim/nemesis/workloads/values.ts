// Stores a large amount of data, and checks each read against the last version that was written.
// Each client has its own keys, and repeats a command until it succeeds.
import { textOf } from "../../../src/resp/reply-reader.ts";
import type { RealClient } from "../clients.ts";
import type { NemesisContext, Task } from "../context.ts";
import { fingerprintOf, type History, HISTORY_PREFIX, type Operation, record } from "./history.ts";

const PIPELINE_LENGTH = 32;
const DELETE_CHANCE = 0.1;
const RECONNECT_CHANCE = 0.01;
/** Without an idempotency token, a write that timed out could overwrite a later one. */
const REPLY_MS_MAX = 100_000;
/** The version of a deleted key. */
const DELETED = 0;

export interface ValuesOptions {
  /** The lengths of the values, which are assigned to the keys in turn. */
  readonly lengths: readonly number[];
  readonly clients: number;
  /** The operations per second, of all clients together. */
  readonly perSecond: number;
  /** If given, writes are recorded here. They are then sent singly, with idempotency tokens. */
  readonly history?: History;
}

export class Values implements Task {
  readonly #context: NemesisContext;
  readonly #options: ValuesOptions;
  readonly #keysPerClient: number;
  readonly #versions: Uint32Array;
  #version = DELETED;
  #tokens = 0;

  constructor(context: NemesisContext, options: ValuesOptions) {
    const { lengths, clients } = options;
    const meanBytes = lengths.reduce((sum, length) => sum + length, 0) / lengths.length;
    this.#context = context;
    this.#options = options;
    this.#keysPerClient = Math.ceil((context.settings.megabytes * 1e6) / meanBytes / clients);
    this.#versions = new Uint32Array(this.#keysPerClient * clients);
    context.clients.observers.push((_, { replies }) => {
      const mayBeFull = performance.now() < context.diskFullUntilMs;
      const withoutCause = mayBeFull ? /^(OOM|TOO_LARGE) / : /^(OOM|TOO_LARGE|MISCONF) /;
      const error = replies?.find((each) => each.kind === "error" && withoutCause.test(each.text));
      if (error !== undefined) context.report.finding(`a command was rejected: ${textOf(error)}`);
    });
  }

  async prepare(): Promise<void> {
    const version = ++this.#version;
    this.#versions.fill(version);
    // No node is killed yet. Tokens for all keys would use up the memory that tokens may have.
    await this.#forAllKeys(async (client, keys) => {
      const entries = keys.map((key) => [nameOf(key), this.#valueOf(key, version)] as const);
      await client.sendUntilOk(...entries.map((entry) => ["SET", ...entry]));
      for (const [key, value] of entries)
        this.#options.history?.initial.set(key, fingerprintOf(value));
    });
    this.#context.report.announce(`${this.#versions.length} keys are written`);
  }

  run(): Promise<void> {
    const { lengths, clients, perSecond, history } = this.#options;
    const length = history === undefined ? lengths.length : 1;
    return this.#withClients(async (client, first) => {
      const [{ random }, operations] = [client, history?.addWriter()];
      while (!this.#context.isStopping) {
        const rest = client.sleep((1_000 * clients * length) / perSecond);
        const drawn = Array.from({ length }, () => random.between(0, this.#keysPerClient - 1));
        const keys = [...new Set(drawn)].map((key) => first + key);
        if (random.chance(0.5)) await this.#read(client, keys);
        else await this.#write(client, keys, operations);
        if (random.chance(RECONNECT_CHANCE)) client.disconnect();
        await rest;
      }
    });
  }

  async verify(): Promise<void> {
    await this.#forAllKeys((client, keys) => this.#read(client, keys));
    this.#context.report.announce(`${this.#versions.length} keys are read`);
  }

  async #withClients(work: (client: RealClient, firstKey: number) => Promise<void>): Promise<void> {
    const running = Array.from({ length: this.#options.clients }, async (_, at) => {
      const client = this.#context.clients.create({ replyTimeoutMs: REPLY_MS_MAX });
      await work(client, at * this.#keysPerClient);
      client.disconnect();
    });
    await Promise.all(running);
  }

  #forAllKeys(work: (client: RealClient, keys: number[]) => Promise<void>): Promise<void> {
    return this.#withClients(async (client, first) => {
      for (let from = 0; from < this.#keysPerClient; from += PIPELINE_LENGTH) {
        const length = Math.min(PIPELINE_LENGTH, this.#keysPerClient - from);
        await work(
          client,
          Array.from({ length }, (_, at) => first + from + at),
        );
      }
    });
  }

  async #write(client: RealClient, keys: number[], operations?: Operation[]): Promise<void> {
    const version = client.random.chance(DELETE_CHANCE) ? DELETED : ++this.#version;
    const commands = keys.map((key) =>
      version === DELETED
        ? ["DEL", nameOf(key)]
        : ["SET", nameOf(key), this.#valueOf(key, version)],
    );
    if (operations === undefined) await client.sendUntilOk(...commands);
    else {
      const [, key, value] = commands[0]!;
      await record(operations, [[key!, value === undefined ? null : fingerprintOf(value)]], () =>
        client.sendUntilOk(["KV.ONCE", `value-${this.#tokens++}`, ...commands[0]!]),
      );
    }
    for (const key of keys) this.#versions[key] = version;
  }

  async #read(client: RealClient, keys: readonly number[]): Promise<void> {
    const { replies } = await client.sendUntilOk(...keys.map((key) => ["GET", nameOf(key)]));
    for (const [at, key] of keys.entries()) {
      const [reply, version] = [replies![at]!, this.#versions[key]!];
      const text = textOf(reply);
      if (version === DELETED ? reply.kind === "nil" : text === this.#valueOf(key, version))
        continue;
      const found = `${reply.kind} "${text.slice(0, 30)}"`;
      this.#context.report.finding(`${nameOf(key)} is ${found}, not version ${version}`);
    }
  }

  #valueOf(key: number, version: number): string {
    const { lengths } = this.#options;
    return `${key}:${version};`.padEnd(lengths[key % lengths.length]!, `${version}.${key} `);
  }
}

function nameOf(key: number): string {
  return `${HISTORY_PREFIX}value:${key}`;
}
