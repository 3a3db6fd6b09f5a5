// Increments and cross-shard transfers with idempotency tokens. Unlike in the simulator's
// workloads, each key has one writer, so that the data at any time follows from the history.
import { itemsOf, textOf } from "../../../src/resp/reply-reader.ts";
import { allSucceeded } from "../../workloads/client.ts";
import type { RealClient } from "../clients.ts";
import type { NemesisContext, Task } from "../context.ts";
import { type History, HISTORY_PREFIX, type Operation, readContents, record } from "./history.ts";

export const COUNTER_PREFIX: string = `${HISTORY_PREFIX}counter:`;
const COUNTERS = 64;
const ACCOUNTS = Array.from({ length: 16 }, (_, at) => `${HISTORY_PREFIX}account:${at}`);
const PAUSE_MS = 200;
const RECONNECT_CHANCE = 0.01;
const REPEAT_CHANCE = 0.2;
/** An increment is repeated up to this long after it was first sent, often across a split. */
const REPEAT_AGE_MS_MAX = 60_000;

export class Ledger implements Task {
  readonly #context: NemesisContext;
  readonly #history: History;
  readonly #values = new Map<string, number>();
  #increments: { sentMs: number; command: string[]; result: string }[] = [];
  #tokens = 0;

  constructor(context: NemesisContext, history: History) {
    this.#context = context;
    this.#history = history;
  }

  async run(): Promise<void> {
    const steps = [this.#increment.bind(this), this.#transfer.bind(this)];
    const writers = steps.map(async (step) => {
      const [client, operations] = [this.#context.clients.create(), this.#history.addWriter()];
      while (await this.#context.wait(PAUSE_MS)) {
        await step(client, operations);
        if (client.random.chance(RECONNECT_CHANCE)) client.disconnect();
      }
      client.disconnect();
    });
    await Promise.all(writers);
  }

  async verify(): Promise<void> {
    const contents = await readContents(this.#context.clients.create());
    this.#context.report.compare("the data", this.#history.differences(contents, Infinity));
  }

  async #increment(client: RealClient, operations: Operation[]): Promise<void> {
    const { random } = client;
    const change = this.#add(`${COUNTER_PREFIX}${random.between(0, COUNTERS - 1)}`, 1);
    const increment = {
      sentMs: Date.now(),
      command: this.#once("INCR", change[0]),
      result: change[1],
    };
    const send = async ({ command, result }: typeof increment): Promise<void> =>
      this.#expect(command, textOf((await client.sendUntilOk(command)).replies![0]), result);
    this.#increments.push(increment);
    await record(operations, [change], () => send(increment));
    const oldestMs = Date.now() - REPEAT_AGE_MS_MAX;
    this.#increments = this.#increments.filter(({ sentMs }) => sentMs > oldestMs);
    if (this.#increments.length === 0 || !random.chance(REPEAT_CHANCE)) return;
    await send(random.pick(this.#increments));
    this.#context.report.count("increments repeated with their tokens");
  }

  async #transfer(client: RealClient, operations: Operation[]): Promise<void> {
    const { random } = client;
    const from = random.pick(ACCOUNTS);
    const to = random.pick(ACCOUNTS.toSpliced(ACCOUNTS.indexOf(from), 1));
    const amount = random.between(1, 100);
    const changes = [this.#add(from, -amount), this.#add(to, amount)];
    const exec = this.#once("EXEC");
    const commands = [["DECRBY", from, `${amount}`], ["INCRBY", to, `${amount}`], exec];
    const retry = async (): Promise<void> => {
      for (; ; await client.sleep(PAUSE_MS)) {
        // If MULTI is rejected, the commands after it must not be sent.
        await client.sendUntilOk(["MULTI"]);
        const result = await client.send(...commands);
        if (allSucceeded(result)) {
          const balances = itemsOf(result.replies!.at(-1)).map(textOf);
          return this.#expect(exec, balances.join(), changes.map(([, value]) => value).join());
        }
        client.disconnect();
      }
    };
    // Without a deadline, a stall would be noticed only once the token expires, as a duplicate.
    await record(operations, changes, () => client.unlessStalled(exec.join(" "), retry()));
  }

  /** Adds to the expected value of a key, and returns the key with its new value. */
  #add(key: string, amount: number): [string, string] {
    const value = (this.#values.get(key) ?? 0) + amount;
    this.#values.set(key, value);
    return [key, `${value}`];
  }

  #once(...command: string[]): string[] {
    return ["KV.ONCE", `ledger-${this.#tokens++}`, ...command];
  }

  #expect(command: readonly string[], found: string, expected: string): void {
    if (found === expected) return;
    this.#context.report.finding(`${command.join(" ")} returned ${found}, not ${expected}`);
  }
}
