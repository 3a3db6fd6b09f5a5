// The writers of `npm run nemesis:scale`: values, counters, and cross-shard transfers between
// accounts. Their writes have idempotency tokens, so each reply and the final data are predictable.
import { setTimeout as pause } from "node:timers/promises";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import type { Reply } from "../../../test/support/reply.ts";
import type { Command, RetryingClient } from "./client.ts";
import { fingerprintOf, type History, type Operation } from "./history.ts";
import type { Tally } from "./tally.ts";

/** Short values are stored in the leaves of the hash table, and long ones in the value log. */
const VALUE_LENGTHS = [100, 1_000, 1_000, 9_900] as const;
const MEAN_VALUE_BYTES = 3_000;
const FILL_BATCH = 100;
const COUNTERS = 64;
const ACCOUNTS = Array.from({ length: 16 }, (_, at) => `account:${at}`);
const OPENING_BALANCE = 1_000;
/** The pause of each writer between operations. */
const PAUSE_MS = 200;
const DELETE_CHANCE = 0.1;
const CHECK_CHANCE = 0.2;
/** An increment is repeated up to this long after it was first sent, often across a split. */
const REPEAT_AGE_MS_MAX = 60_000;

export const COUNTER_PREFIX = "counter:";

export interface WritersContext {
  readonly history: History;
  readonly tally: Tally;
  readonly random: SimRandom;
  readonly newClient: () => RetryingClient;
}

/** Sends an operation until it is acknowledged, and records it in the history. */
type Write = (changes: Operation["changes"], ...commands: Command[]) => Promise<Reply>;

export class Writers {
  readonly #context: WritersContext;
  readonly #keys: number;
  readonly #counters = Array.from({ length: COUNTERS }, () => 0);
  readonly #balances = ACCOUNTS.map(() => OPENING_BALANCE);
  #increments: { sentMs: number; command: Command; result: string }[] = [];
  #nextToken = 1;

  constructor(context: WritersContext, bytes: number) {
    this.#context = context;
    this.#keys = Math.ceil(bytes / MEAN_VALUE_BYTES);
  }

  /** Writes the initial data. */
  async fill(): Promise<void> {
    const client = this.#context.newClient();
    const store = async (entries: readonly (readonly [string, string])[]): Promise<void> => {
      // No node is killed yet. Tokens for all keys would use up the memory that tokens may have.
      await client.pipeline(entries.map((entry) => ["SET", ...entry]));
      for (const [key, value] of entries) {
        this.#context.history.initial.set(key, fingerprintOf(value));
      }
    };
    await store(ACCOUNTS.map((key) => [key, `${OPENING_BALANCE}`]));
    for (let from = 0; from < this.#keys; from += FILL_BATCH) {
      const length = Math.min(FILL_BATCH, this.#keys - from);
      await store(Array.from({ length }, (_, at) => [`key:${from + at}`, valueOf(from + at, 0)]));
    }
    client.close();
  }

  /** Writes for as long as `isWanted` returns true, and finishes the operations in flight. */
  async run(isWanted: () => boolean): Promise<void> {
    const { history, tally, newClient } = this.#context;
    const repeat = async (
      name: string,
      step: (write: Write, client: RetryingClient) => Promise<void>,
    ): Promise<void> => {
      const [operations, client] = [history.addWriter(), newClient()];
      const write: Write = async (changes, ...commands) => {
        const operation = { startMs: Date.now(), acknowledgedMs: Infinity, changes };
        operations.push(operation);
        const reply = await client.call(...commands);
        operation.acknowledgedMs = Date.now();
        tally.count(`acknowledged ${name}`);
        return reply;
      };
      await tally.attempt(name, async () => {
        while (isWanted()) await Promise.all([step(write, client), pause(PAUSE_MS)]);
      });
      client.close();
    };
    await Promise.all([
      repeat("writes of values", (write) => this.#overwrite(write)),
      repeat("increments", (write, client) => this.#increment(write, client)),
      repeat("transfers", (write) => this.#transfer(write)),
      repeat("audits", (_, client) => this.#audit(client)),
    ]);
  }

  async #overwrite(write: Write): Promise<void> {
    const { random } = this.#context;
    const number = random.between(0, this.#keys - 1);
    const [key, value] = [`key:${number}`, valueOf(number, this.#nextToken)];
    if (random.chance(DELETE_CHANCE)) await write([[key, null]], this.#once("DEL", key));
    else await write([[key, fingerprintOf(value)]], this.#once("SET", key, value));
  }

  async #increment(write: Write, client: RetryingClient): Promise<void> {
    const { random, tally } = this.#context;
    const number = random.between(0, COUNTERS - 1);
    const [key, result] = [`${COUNTER_PREFIX}${number}`, `${++this.#counters[number]!}`];
    const command = this.#once("INCR", key);
    this.#increments.push({ sentMs: Date.now(), command, result });
    this.#expect(command, (await write([[key, result]], command)).text, result);
    const oldestMs = Date.now() - REPEAT_AGE_MS_MAX;
    this.#increments = this.#increments.filter(({ sentMs }) => sentMs > oldestMs);
    if (this.#increments.length === 0 || !random.chance(CHECK_CHANCE)) return;
    const earlier = this.#increments[random.between(0, this.#increments.length - 1)]!;
    this.#expect(earlier.command, (await client.call(earlier.command)).text, earlier.result);
    tally.count("increments repeated with their tokens");
  }

  async #transfer(write: Write): Promise<void> {
    const { random } = this.#context;
    const from = random.between(0, ACCOUNTS.length - 1);
    const to = (from + random.between(1, ACCOUNTS.length - 1)) % ACCOUNTS.length;
    const amount = random.between(1, 100);
    this.#balances[from]! -= amount;
    this.#balances[to]! += amount;
    const changes = [from, to].map((at) => [ACCOUNTS[at]!, `${this.#balances[at]}`] as const);
    const exec = this.#once("EXEC");
    const { items } = await write(
      changes,
      ["MULTI"],
      ["DECRBY", ACCOUNTS[from]!, amount],
      ["INCRBY", ACCOUNTS[to]!, amount],
      exec,
    );
    const balances = changes.map(([, balance]) => balance);
    this.#expect(exec, items.map(({ text }) => text).join(), balances.join());
  }

  /** Checks that the sum of all accounts is constant, while transfers are in flight. */
  async #audit(client: RetryingClient): Promise<void> {
    if (!this.#context.random.chance(CHECK_CHANCE)) return;
    const { items } = await client.call(["MGET", ...ACCOUNTS]);
    const sum = items.reduce((total, { text }) => total + Number(text), 0);
    this.#expect(["the sum of the accounts"], `${sum}`, `${ACCOUNTS.length * OPENING_BALANCE}`);
    this.#context.tally.count("sums of the accounts checked");
  }

  #once(...command: Command): Command {
    return ["KV.ONCE", `token-${this.#nextToken++}`, ...command];
  }

  #expect(command: Command, found: string, expected: string): void {
    if (found === expected) return;
    this.#context.tally.reportViolation(`${command.join(" ")} gave ${found}, not ${expected}`);
  }
}

function valueOf(key: number, version: number): string {
  return `${key}:${version};`.padEnd(
    VALUE_LENGTHS[key % VALUE_LENGTHS.length]!,
    `${version}.${key} `,
  );
}
