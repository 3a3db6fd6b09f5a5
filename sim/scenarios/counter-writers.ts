// The workload of most scenarios. Each writer increments its own counters, one per shard. No
// increment may be lost, applied partially or applied twice.
import { tookEffect } from "../checkers/history.ts";
import { type WorkloadClient, outcomeOf, plainReply } from "../workloads/client.ts";
import type { ScenarioContext } from "./scenario-context.ts";

/**
 * Makes a reply so long that a shard may not store it for retries. Only short replies are stored
 * even if the table of replies is full.
 */
const ECHO = ["ECHO", "e".repeat(300)];
/** The time after which a writer stops waiting for its last reply from a healed cluster. */
const LAST_REPLY_MS = 10_000;
const READ_TIMEOUT_MS = 10_000;
const REJECTED_PAUSE_MS = 200;

/**
 * How a writer increments its counters: all in one transaction, a single one, or several in a
 * pipeline. "overwrite" sets all with `MSET`, whose transaction logs values instead of commands.
 */
type WriteStyle = "transaction" | "overwrite" | "single" | "pipeline";

const WRITE_STYLES: readonly WriteStyle[] = ["transaction", "single", "transaction", "pipeline"];

/** A key, with the lower and upper bounds of its value. */
interface BoundedCounter {
  readonly key: string;
  least: number;
  most: number;
}

interface CounterWriter {
  readonly client: WorkloadClient;
  readonly style: WriteStyle;
  readonly counters: readonly BoundedCounter[];
}

/** The size and shape of the workload. */
export interface CounterWriterOptions {
  readonly writers: number;
  /** The write styles, assigned round-robin. If absent, half of the writers use transactions. */
  readonly styles?: readonly WriteStyle[];
  readonly pipelineMax: number;
  /** The maximum pause of a writer after each reply. */
  readonly thinkMs: number;
}

/** The writers start when this object is created. Each connects to one machine. */
export class CounterWriters {
  /** The number of acknowledged transactions. */
  transactions = 0;
  readonly #context: ScenarioContext;
  readonly #options: CounterWriterOptions;
  readonly #writers: readonly CounterWriter[];
  readonly #ends: Promise<unknown>;
  #isWanted = true;

  constructor(context: ScenarioContext, options: CounterWriterOptions) {
    this.#context = context;
    this.#options = options;
    const { machines } = context.fleet;
    const { styles = WRITE_STYLES } = options;
    this.#writers = Array.from({ length: options.writers }, (_, at) => ({
      client: context.client(machines[at % machines.length]),
      style: styles[at % styles.length]!,
      counters: Array.from(context.keys(`tally ${at}`).values(), (key) => {
        return { key, least: 0, most: 0 };
      }),
    })).filter(({ counters }) => counters.length > 0);
    this.#ends = Promise.all(this.#writers.map((writer) => this.#work(writer)));
  }

  /** Runs the simulation up to the event in which the next transaction is acknowledged. */
  async untilAcknowledged(): Promise<void> {
    const before = this.transactions;
    await this.#context.run.until(() => this.transactions > before, LAST_REPLY_MS);
  }

  /** Stops sending commands. */
  stop(): void {
    this.#isWanted = false;
  }

  /** Stops the writers and checks the counters. Call it after all faults have ended. */
  async check(): Promise<void> {
    this.stop();
    await this.#context.within(this.#ends, LAST_REPLY_MS);
    for (const { client } of this.#writers) client.disconnect();
    await this.#context.expectReply(this.#readAll());
  }

  async #readAll(): Promise<void> {
    const { run } = this.#context;
    const reader = this.#context.client(undefined, READ_TIMEOUT_MS);
    for (const { style, counters } of this.#writers) {
      const keys = counters.map(({ key }) => key);
      const reply = (await reader.sendUntilOk(["MGET", ...keys])).replies![0]!;
      const values = reply.kind === "array" ? reply.items.map((n) => Number(plainReply(n))) : [];
      if ((style === "transaction" || style === "overwrite") && new Set(values).size > 1) {
        const text = `${keys.join(", ")} were incremented together, and hold ${values.join(", ")}`;
        run.reportFinding("transactions are strictly serializable", text);
        continue;
      }
      for (const [at, { key, least, most }] of counters.entries()) {
        if (values[at]! >= least && values[at]! <= most) continue;
        const text = `${key} is ${values[at]}, raised ${least} to ${most} times (${style})`;
        run.reportFinding("increments are applied exactly once", text);
      }
    }
    reader.disconnect();
  }

  async #work(writer: CounterWriter): Promise<void> {
    const { client } = writer;
    while (this.#isWanted) {
      if (!(await client.ensureConnected()) || !this.#isWanted) continue;
      const isDone = await this.#write(writer);
      // An `MSET` with an unknown outcome could overwrite a later one.
      const { least, most } = writer.counters[0]!;
      if (writer.style === "overwrite" && least < most) return;
      const { thinkMs } = this.#options;
      await client.sleep(isDone ? client.random.fraction() * thinkMs : REJECTED_PAUSE_MS);
    }
  }

  async #write({ client, style, counters }: CounterWriter): Promise<boolean> {
    const { random } = client;
    const isTransaction = style === "transaction" || style === "overwrite";
    const length = style === "pipeline" ? random.between(2, this.#options.pipelineMax) : 1;
    // Half of the pipelines use only one shard.
    const among = random.chance(0.5) ? counters : [this.#context.pick(counters)];
    const incremented = isTransaction
      ? counters
      : Array.from({ length }, () => this.#context.pick(among));
    for (const counter of incremented) counter.most++;
    const increments = incremented.map(({ key }) => ["INCR", key]);
    const more = isTransaction && random.chance(0.5) ? [ECHO] : [];
    const commands = isTransaction ? [["MULTI"], ...increments, ...more, ["EXEC"]] : increments;
    const overwrite = ["MSET", ...counters.flatMap(({ key, most }) => [key, `${most}`])];
    const { replies } = await client.send(...(style === "overwrite" ? [overwrite] : commands));
    for (const [at, counter] of incremented.entries()) {
      const outcome = outcomeOf(replies?.at(isTransaction ? -1 : at));
      if (tookEffect(outcome)) counter.least++;
      if (outcome === "failed") counter.most--;
    }
    const isDone = outcomeOf(replies?.at(-1)) === "ok";
    if (isDone && isTransaction) this.transactions++;
    return isDone;
  }
}
