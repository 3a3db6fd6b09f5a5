// The light workload of a long nemesis run. It runs in segments with their own keys and histories,
// and each segment is checked while the next runs. Bank accounts and marks (see marks.ts) last for
// the whole run.
import { setTimeout as pause } from "node:timers/promises";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { NodeNetwork } from "../../../src/platform/system/node-network.ts";
import { nodeScheduler } from "../../../src/platform/system/node-scheduler.ts";
import type { Outcome } from "../../checkers/history.ts";
import { BankWorkload } from "../../workloads/bank.ts";
import {
  type SendResult,
  type ClientEnvironment,
  WorkloadClient,
  outcomeOf,
} from "../../workloads/client.ts";
import { CounterWorkload } from "../../workloads/counters.ts";
import { ListAppendWorkload } from "../../workloads/lists.ts";
import { SessionWorkload } from "../../workloads/sessions.ts";
import { TokenWorkload } from "../../workloads/tokens.ts";
import type { Workload } from "../../workloads/workload.ts";
import { nowMs } from "../clients.ts";
import type { ShardTracker } from "./shard-tracker.ts";
import { MarkTransactions } from "./marks.ts";

const CLIENTS = 5;
const THINK_MS = [100, 800] as const;
const REPLY_MS = 5_000;
const ACCOUNTS = 8;
const MARKS_CHANCE = 0.3;
/** The number of older marks that are reread with each segment, in rotation. */
const OLD_MARKS = 300;
/** The number of clients that send just before a fault, and how long before it they send. */
const BURST = 4;
const BURST_MS = [1, 15] as const;
/**
 * Matches the keys and idempotency tokens that get the prefix of their segment. Bank accounts and
 * marks do not.
 */
const SEGMENT_PRIVATE = /^(?:counter:|list:|session:|token \d|counted once$)/;
const KEY = /^(?:bank|mark|counter|list|session):/;

/** The parts of the run that the workload needs. */
export interface LongRunWorkloadOptions {
  /** The client ports, by node index. */
  readonly ports: readonly number[];
  readonly shardTracker: ShardTracker;
  readonly random: SimRandom;
  readonly reportFinding: (text: string) => void;
  readonly undecided: (text: string) => void;
}

interface HistorySegment {
  readonly prefix: string;
  readonly workloads: readonly Workload[];
  readonly steps: Set<Promise<unknown>>;
  readonly firstMark: number;
}

/** The clients of a long run. */
export class LongRunWorkload {
  readonly outcomes: Record<Outcome, number> = { ok: 0, failed: 0, unknown: 0 };
  readonly marks: MarkTransactions;
  /** The number of checked operations, by workload. */
  readonly checkedCounts: Map<string, number> = new Map();
  /** The number of acknowledged cross-shard transactions and scripts. */
  crossShardCount = 0;
  /** The index of the node that is in a long outage and gets no new connections, or null. */
  downIndex: number | null = null;
  readonly #setting: LongRunWorkloadOptions;
  readonly #network = new NodeNetwork();
  #segment: HistorySegment;
  #segments = 0;
  #numbers = 0;
  #nextOldMark = 0;
  #isStopped = false;

  constructor(setting: LongRunWorkloadOptions) {
    this.#setting = setting;
    this.marks = new MarkTransactions(setting.reportFinding);
    this.#segment = this.#newSegment();
  }

  /** Creates the bank accounts. Must be called before any fault. */
  async prepare(): Promise<void> {
    const client = this.#newClient(false);
    const accounts = Array.from({ length: ACCOUNTS }, (_, at) => [`bank:${at}`, "100"]);
    await client.sendUntilOk(["MSET", ...accounts.flat()]);
    client.disconnect();
  }

  /** Resolves when the workload has been stopped and its last steps have finished. */
  async run(): Promise<void> {
    await Promise.all(Array.from({ length: CLIENTS }, () => this.#work(this.#newClient(true))));
  }

  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Starts transactions on a node, and resolves while they are in flight. Otherwise a fault would
   * rarely hit a command of such a light workload.
   *
   * @param extraTimeoutMs The extra time for which these clients wait for their replies.
   */
  async sendBurst(index: number, extraTimeoutMs: number): Promise<void> {
    const clients = Array.from({ length: BURST }, () =>
      this.#newClient(true, index, extraTimeoutMs),
    );
    const areReady = await Promise.all(clients.map((client) => client.ensureConnected()));
    for (const client of clients.filter((_, at) => areReady[at])) {
      void this.marks.step(client).finally(() => client.disconnect());
    }
    await pause(this.#setting.random.between(...BURST_MS));
  }

  /** Starts the next segment, and checks the previous segment and some older marks. */
  async rotateSegment(): Promise<void> {
    const { prefix, workloads, steps, firstMark } = this.#segment;
    this.#segment = this.#newSegment();
    const marksEnd = this.#segment.firstMark;
    await Promise.all(steps);
    const client = this.#newClient(false);
    client.prefix = prefix;
    for (const workload of workloads) {
      while (!(await client.ensureConnected()));
      await workload.readAll(client);
      this.#check(prefix, workload);
    }
    await this.marks.audit(client, firstMark, marksEnd);
    const from = this.#nextOldMark;
    const to = Math.min(firstMark, from + OLD_MARKS);
    this.#nextOldMark = to === firstMark ? 0 : to;
    await this.marks.audit(client, from, to);
    client.disconnect();
  }

  /** Reads and checks all marks of the run. */
  async auditAll(): Promise<void> {
    const client = this.#newClient(false);
    await this.marks.audit(client, 0, this.marks.count);
    client.disconnect();
  }

  #check(prefix: string, workload: Workload): void {
    const { name, rule } = workload;
    for (const { findings, undecided, checkedCount } of workload.check()) {
      this.checkedCounts.set(name, (this.checkedCounts.get(name) ?? 0) + checkedCount);
      for (const each of findings) {
        this.#setting.reportFinding(`${prefix} ${rule}: ${each.rule}: ${each.text}`);
      }
      for (const text of undecided) this.#setting.undecided(`${prefix} ${rule}: ${text}`);
    }
  }

  async #work(client: SegmentClient): Promise<void> {
    const { random } = client;
    while (!this.#isStopped) {
      if (!(await client.ensureConnected())) continue;
      const { prefix, workloads, steps } = this.#segment;
      client.prefix = prefix;
      const workload = workloads[random.between(0, workloads.length - 1)]!;
      const step = random.chance(MARKS_CHANCE) ? this.marks.step(client) : workload.step(client);
      steps.add(step);
      await step;
      steps.delete(step);
      if (random.chance(0.02)) client.disconnect();
      await pause(random.between(...THINK_MS));
    }
    client.disconnect();
  }

  #newSegment(): HistorySegment {
    const workloads = [
      new BankWorkload(ACCOUNTS),
      new ListAppendWorkload(4),
      new CounterWorkload(3),
      new SessionWorkload(4),
      new TokenWorkload(),
    ];
    const prefix = `piece-${this.#segments++}/`;
    return { prefix, workloads, steps: new Set(), firstMark: this.marks.count };
  }

  #newClient(
    isCounted: boolean,
    firstIndex: number | null = null,
    extraTimeoutMs = 0,
  ): SegmentClient {
    const { ports, random } = this.#setting;
    let only = firstIndex;
    const servers: ClientEnvironment["servers"] = () => {
      const open = ports.filter((_, at) => (only === null ? at !== this.downIndex : at === only));
      only = null;
      return open.map((port) => ({ host: "127.0.0.1", port }));
    };
    const setting = {
      process: { network: this.#network, scheduler: nodeScheduler },
      random: random.fork(),
      servers,
      nowMs,
      nextClientNumber: () => ++this.#numbers,
      replyTimeoutMs: REPLY_MS + extraTimeoutMs,
      faultFreeId: () => null,
    };
    return new SegmentClient(setting, (commands, result) => {
      if (isCounted) this.#count(commands, result);
    });
  }

  #count(commands: Commands, { replies }: SendResult): void {
    for (const at of commands.keys()) this.outcomes[outcomeOf(replies?.[at])]++;
    const last = replies?.at(-1);
    const isAtomic = commands.length === 1 || commands[0]![0] === "MULTI";
    if (!isAtomic || outcomeOf(last) !== "ok" || last?.kind === "nil") return;
    const keys = commands.flat().filter((word) => KEY.test(word.slice(word.indexOf("/") + 1)));
    if (this.#setting.shardTracker.spans(keys)) this.crossShardCount++;
  }
}

type Commands = readonly (readonly string[])[];

/** A client that prefixes the workloads' keys with the name of their segment. */
class SegmentClient extends WorkloadClient {
  prefix = "";
  readonly #onCompleted: (commands: Commands, result: SendResult) => void;

  constructor(
    setting: ClientEnvironment,
    onCompleted: (commands: Commands, result: SendResult) => void,
  ) {
    super(setting);
    this.#onCompleted = onCompleted;
  }

  override async send(...commands: Commands): Promise<SendResult> {
    const own = commands.map((words) =>
      words.map((word) => (SEGMENT_PRIVATE.test(word) ? this.prefix + word : word)),
    );
    const result = await super.send(...own);
    this.#onCompleted(own, result);
    return result;
  }
}
