// Runs the simulator's workloads on a pool of clients, and checks their histories.
import { withDeadline } from "../../../test/support/resp-connection.ts";
import { SKEW_MS_MAX } from "../../faults/clocks.ts";
import { BankWorkload } from "../../workloads/bank.ts";
import { CounterWorkload } from "../../workloads/counters.ts";
import { ListAppendWorkload } from "../../workloads/lists.ts";
import { SessionWorkload } from "../../workloads/sessions.ts";
import { TokenWorkload } from "../../workloads/tokens.ts";
import type { Workload } from "../../workloads/workload.ts";
import { generateWorkloads } from "../../workloads/workloads.ts";
import type { RealClient } from "../clients.ts";
import type { NemesisContext, Task } from "../context.ts";
import type { MsRange } from "../faults/fault.ts";
import { MarkWorkload } from "./marks.ts";

/** The pause after each step limits concurrency, which determines the cost of checking. */
export interface Load {
  readonly clients: number;
  readonly thinkMs: MsRange;
}

const LOADS = {
  heavy: { clients: 8, thinkMs: [0, 30] },
  light: { clients: 5, thinkMs: [100, 800] },
} as const;
/** The longer pause after a lost reply. Commands with unknown outcomes make checking expensive. */
const LOST_MS: MsRange = [200, 1_000];
const RECONNECT_CHANCE = 0.02;
/** The fraction of large values in the workload that has them. */
const LARGE_FRACTION = 0.05;
const SEGMENT_MS = 30_000;
const READ_MS_MAX = 300_000;
/** The number of clients that send just before a fault, and how long before it they send. */
const BURST_CLIENTS = 4;
const BURST_MS: MsRange = [1, 15];
const BURST_REPLY_MS = 5_000;

/** A part of the run with its own keys and histories. */
interface Segment {
  readonly prefix: string;
  /** A workload that is listed several times gets a larger share of the steps. */
  readonly workloads: readonly Workload[];
  readonly steps: Set<Promise<unknown>>;
}

export class WorkloadPool implements Task {
  readonly #context: NemesisContext;
  readonly #load: Load;
  readonly #create: () => Workload[];
  readonly #isSegmented: boolean;
  /** The number of checked operations, for each of the checkers of each workload. */
  readonly #checked = new Map<string, number>();
  #segment: Segment;
  #segments = 0;

  /** @param isSegmented Whether to call `create` periodically, and check the previous workloads. */
  constructor(context: NemesisContext, load: Load, create: () => Workload[], isSegmented = false) {
    this.#context = context;
    this.#load = load;
    this.#create = create;
    this.#isSegmented = isSegmented;
    this.#segment = this.#newSegment();
  }

  prepare(): Promise<void> {
    return this.#forEach(this.#segment, async (workload, client) => workload.prepare?.(client));
  }

  async run(): Promise<void> {
    const clients = Array.from({ length: this.#load.clients }, () => this.#work());
    await Promise.all([...clients, ...(this.#isSegmented ? [this.#rotateSegments()] : [])]);
  }

  verify(): Promise<void> {
    return this.#forEach(this.#segment, (workload, client) => workload.readAll(client));
  }

  analyze(): void {
    this.#check(this.#segment);
    for (const [name, count] of this.#checked) {
      if (count === 0) this.#context.report.undecided(`${name}: no operation was checked`);
    }
  }

  async #work(): Promise<void> {
    const client = this.#context.clients.create();
    const { random } = client;
    while (!this.#context.isStopping) {
      if (!(await client.ensureConnected())) continue;
      const { prefix, workloads, steps } = this.#segment;
      client.prefix = prefix;
      const step = random.pick(workloads).step(client);
      steps.add(step);
      await step;
      steps.delete(step);
      if (random.chance(RECONNECT_CHANCE)) client.disconnect();
      await client.sleep(random.between(...(client.isLost ? LOST_MS : this.#load.thinkMs)));
    }
    client.disconnect();
  }

  async #rotateSegments(): Promise<void> {
    const segmentMs = Math.min(SEGMENT_MS, (this.#context.settings.seconds * 1000) / 3);
    while (await this.#context.wait(segmentMs)) {
      const previous = this.#segment;
      this.#segment = this.#newSegment();
      await withDeadline(Promise.all(previous.steps), READ_MS_MAX, "a step did not complete");
      await this.#forEach(previous, (workload, client) => workload.readAll(client));
      this.#check(previous);
    }
  }

  #newSegment(): Segment {
    const prefix = this.#isSegmented ? `segment-${this.#segments++}/` : "";
    return { prefix, workloads: this.#create(), steps: new Set() };
  }

  async #forEach(
    { prefix, workloads }: Segment,
    use: (workload: Workload, client: RealClient) => Promise<void>,
  ): Promise<void> {
    const client = this.#context.clients.create();
    client.prefix = prefix;
    for (const workload of new Set(workloads)) {
      await client.sendUntilOk(["PING"]);
      await withDeadline(use(workload, client), READ_MS_MAX, `${workload.name} was not served`);
    }
    client.disconnect();
  }

  #check({ prefix, workloads }: Segment): void {
    const { report } = this.#context;
    for (const workload of new Set(workloads)) {
      for (const [at, { findings, undecided, checkedCount }] of workload.check().entries()) {
        const [checker, where] = [`${workload.name}, checker ${at + 1}`, prefix + workload.rule];
        this.#checked.set(checker, (this.#checked.get(checker) ?? 0) + checkedCount);
        report.count(`checked operations: ${workload.name}`, checkedCount);
        for (const { rule, text } of findings) report.finding(`${where}: ${rule}: ${text}`);
        for (const text of undecided) report.undecided(`${where}: ${text}`);
      }
    }
  }
}

/** The workloads that most runs of the simulator have. */
export function standardWorkloads(context: NemesisContext, load: keyof typeof LOADS): Task {
  const skewMs = context.clocks === null ? 0 : SKEW_MS_MAX;
  return new WorkloadPool(context, LOADS[load], () =>
    generateWorkloads(context.random.fork(), skewMs, LARGE_FRACTION, false),
  );
}

/** A light load for long runs. The bank accounts and the marks last for the whole run. */
export function segmentedWorkloads(context: NemesisContext): Task {
  const { clients, cluster, random } = context;
  const marks = new MarkWorkload(() => context.isStopping);
  // A fault would rarely hit a command of such a light load. These clients wait for the end of the
  // fault, so that the late replies of a paused node are checked.
  context.beforeFault.push(async (index, forMs) => {
    const [firstPort, replyTimeoutMs] = [index, BURST_REPLY_MS + forMs];
    const burst = Array.from({ length: BURST_CLIENTS }, () =>
      clients.create({ ports: () => cluster.ports, firstPort, replyTimeoutMs }),
    );
    const areConnected = await Promise.all(burst.map((client) => client.ensureConnected()));
    for (const client of burst.filter((_, at) => areConnected[at])) {
      void marks.step(client).finally(() => client.disconnect());
    }
    await context.wait(random.between(...BURST_MS));
  });
  const create = (): Workload[] => [
    new BankWorkload(8),
    new ListAppendWorkload(4),
    new CounterWorkload(3),
    new SessionWorkload(4),
    new TokenWorkload(),
    marks,
    marks,
  ];
  return new WorkloadPool(context, LOADS.light, create, true);
}
