// Runs the simulator's workloads and checkers for the fault tests, and measures their progress.
import { randomInt } from "node:crypto";
import { Clients, type Commands, nowMs, type RealClient } from "../../sim/nemesis/clients.ts";
import { outcomeOf, type SendResult } from "../../sim/workloads/client.ts";
import { CounterWorkload } from "../../sim/workloads/counters.ts";
import { ListAppendWorkload } from "../../sim/workloads/lists.ts";
import { StringWorkload } from "../../sim/workloads/strings.ts";
import type { Workload as CheckedWorkload } from "../../sim/workloads/workload.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { withDeadline } from "../support/resp-connection.ts";
import { timeLimit } from "../support/time-limit.ts";

const PACE_MS = 2;
/** Longer than any node takes to reply with an error such as UNCERTAIN. */
const REPLY_MS_MAX = 12_000;
/** Timers can fire slightly early. */
const TIMER_SLACK_MS = 5;
const STALL_MS = 30_000;
const WRITES = /^(SET|INCR|APPEND)$/;
/** The errors that a cluster failure explains. */
const CLUSTER_ERRORS =
  /^(EXECABORT|UNCERTAIN|CLUSTERDOWN|LOADING|MOVED|TRYAGAIN|MISCONF|OOM|TOO_LARGE)\b/;
const STRINGS = { name: "string", keys: 8, expiring: false, skewMs: 0 };

/** The number of clients of each kind. Clients are distributed over the nodes. */
export interface WorkloadOptions {
  /** The client port of each node. */
  readonly ports: readonly number[];
  /** The ports that readers use, if they differ from `ports`. */
  readonly readPorts?: readonly number[];
  /** Writers alternate between commands on strings and increments of the counter. */
  readonly writers?: number;
  /** Readers only read the counter, so they detect stale reads even while writes are stuck. */
  readonly readers?: number;
  readonly appenders?: number;
  readonly counters?: number;
  /** The time after which a command without a reply counts as uncertain. */
  readonly replyMsMax?: number;
  /** Each client's pause after a step. The default leaves CPU time for the servers. */
  readonly paceMs?: number;
  /** The prefix of all keys. */
  readonly prefix?: string;
}

/** The totals and consistency violations of a finished workload. A pipeline counts once. */
export interface WorkloadReport {
  acknowledged: number;
  uncertain: number;
  refused: number;
  reads: number;
  /** The number of pipelines that timed out although their connection stayed open. */
  timedOut: number;
  readonly violations: string[];
}

/** A running workload. Its clients start when it is constructed. */
export class Workload {
  readonly #options: WorkloadOptions;
  readonly #clients: Clients;
  /** The workloads that have clients, with the prefix of their keys. */
  readonly #prefixes = new Map<CheckedWorkload, string>();
  readonly #running: Promise<void>[] = [];
  readonly #report: WorkloadReport = {
    ...{ acknowledged: 0, uncertain: 0, refused: 0, reads: 0, timedOut: 0 },
    violations: [],
  };
  readonly #waiters = new Set<(sentMs: number) => void>();
  #lastAckMs = performance.now();
  #longestGapMs = 0;
  #isStopped = false;

  constructor(options: WorkloadOptions) {
    const { ports, readPorts = ports, prefix = "", replyMsMax = REPLY_MS_MAX } = options;
    const { writers = 0, readers = 0, appenders = 0, counters = 0 } = options;
    const defaults = { ports: () => ports, replyTimeoutMs: replyMsMax, stallMs: STALL_MS };
    this.#options = options;
    this.#clients = new Clients(new SimRandom(randomInt(2 ** 31)), defaults);
    this.#clients.observers.push((commands, result) => this.#observe(commands, result, replyMsMax));
    const [strings, counter] = [new StringWorkload(STRINGS), new CounterWorkload(1)];
    const lists = new ListAppendWorkload(appenders);
    this.#prefixes.set(counter, prefix);
    if (writers > 0) this.#prefixes.set(strings, prefix);
    // The hash tag keeps each transaction on one shard.
    if (appenders > 0) this.#prefixes.set(lists, `{${prefix}lists}`);
    this.#start(writers, ports, prefix, (client, step) =>
      (step % 2 === 0 ? strings : counter).step(client),
    );
    this.#start(readers, readPorts, prefix, async (client) => {
      await counter.readAll(client);
      this.#report.reads++;
    });
    this.#start(appenders, ports, `{${prefix}lists}`, (client) => lists.step(client));
    this.#start(counters, ports, prefix, (client) => counter.step(client));
  }

  get acknowledged(): number {
    return this.#report.acknowledged;
  }

  /** The number of reads that the readers have completed so far. */
  get reads(): number {
    return this.#report.reads;
  }

  /** Resets {@link longestGapMs}. */
  resetGaps(): void {
    this.#lastAckMs = performance.now();
    this.#longestGapMs = 0;
  }

  /** The longest time without an acknowledged write since {@link resetGaps}, up to the present. */
  get longestGapMs(): number {
    return Math.max(this.#longestGapMs, performance.now() - this.#lastAckMs);
  }

  /** Waits for the acknowledgment of a write that is sent from now on, and returns its time. */
  nextAck(): Promise<number> {
    const sinceMs = nowMs();
    const next = new Promise<number>((resolve) => {
      const waiter = (sentMs: number): void => {
        if (sentMs >= sinceMs && this.#waiters.delete(waiter)) resolve(performance.now());
      };
      this.#waiters.add(waiter);
    });
    return withDeadline(next, timeLimit(10_000), "no write is acknowledged");
  }

  /** Waits until `count` more writes have been acknowledged. */
  async progress(count: number): Promise<void> {
    const goal = this.acknowledged + count;
    while (this.acknowledged < goal) await this.nextAck();
  }

  /** Waits for commands in flight, reads the final values at `port`, and checks the histories. */
  async stop(port: number): Promise<WorkloadReport> {
    this.#isStopped = true;
    await Promise.all(this.#running);
    const { violations } = this.#report;
    // The final reads may be retried, and do not count toward the totals.
    this.#clients.observers.length = 0;
    const client = this.#clients.create({ ports: () => [port], replyTimeoutMs: REPLY_MS_MAX });
    for (const [workload, prefix] of this.#prefixes) {
      client.prefix = prefix;
      await workload.readAll(client);
    }
    client.disconnect();
    for (const result of [...this.#prefixes.keys()].flatMap((workload) => workload.check())) {
      violations.push(...result.findings.map(({ rule, text }) => `${rule}: ${text}`));
      violations.push(...result.undecided);
    }
    return this.#report;
  }

  #start(
    count: number,
    ports: readonly number[],
    prefix: string,
    step: (client: RealClient, number: number) => Promise<unknown>,
  ): void {
    const run = async (client: RealClient): Promise<void> => {
      client.prefix = prefix;
      for (let number = 0; !this.#isStopped; number++) {
        if (await client.ensureConnected()) await step(client, number);
        await client.sleep(this.#options.paceMs ?? PACE_MS);
      }
      client.disconnect();
    };
    for (let firstPort = 0; firstPort < count; firstPort++) {
      const running = run(this.#clients.create({ ports: () => ports, firstPort }));
      this.#running.push(running.catch((error) => void this.#report.violations.push(`${error}`)));
    }
  }

  #observe(commands: Commands, { replies, invokedAt }: SendResult, replyMsMax: number): void {
    const report = this.#report;
    if (replies === null && nowMs() - invokedAt > replyMsMax - TIMER_SLACK_MS) report.timedOut++;
    for (const reply of replies ?? []) {
      if (reply.kind !== "error" || CLUSTER_ERRORS.test(reply.text)) continue;
      report.violations.push(`unexpected error: ${reply.text}`);
    }
    if (!commands.some(([name]) => WRITES.test(name!))) return;
    const outcomes = replies?.map(outcomeOf) ?? ["unknown"];
    if (outcomes.includes("unknown")) report.uncertain++;
    else if (outcomes.includes("failed")) report.refused++;
    else if (replies!.at(-1)!.kind !== "nil") {
      report.acknowledged++;
      this.#longestGapMs = this.longestGapMs;
      this.#lastAckMs = performance.now();
      for (const waiter of this.#waiters) waiter(invokedAt);
    }
  }
}
