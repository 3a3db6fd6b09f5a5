// Injects the faults of a profile. The seed determines the order of the faults within a schedule,
// but not their timing.
import { setTimeout as pause } from "node:timers/promises";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { NemesisContext } from "./context.ts";
import type { Fault, FaultSchedule, MsRange } from "./faults/fault.ts";

const GAP_MS: MsRange = [300, 2_000];
/** Longer gaps are shortened so that a schedule has about this many faults even in a short run. */
const FAULTS_MIN = 6;
/** During an outage, any other fault breaks the quorum, so faults are rarer and shorter. */
const OUTAGE_FAULT_CHANCE = 0.5;
const OUTAGE_FAULT_MS_MAX = 1_500;
const POLL_MS = 20;

export class Nemesis {
  injectedCount = 0;
  readonly #context: NemesisContext;
  readonly #stopping = new AbortController();
  readonly #loops: Promise<boolean>[];
  #activeCount = 0;
  /** Whether an exclusive fault is waiting or active. */
  #isExclusive = false;

  /** Starts injecting faults. */
  constructor(context: NemesisContext, schedules: readonly FaultSchedule[]) {
    this.#context = context;
    this.#loops = schedules.map((schedule) =>
      context.report.attempt(() => this.#run(schedule, context.random.fork())),
    );
  }

  /** Stops injecting faults. Resolves when all active faults are undone. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#loops);
  }

  async #run(schedule: FaultSchedule, random: SimRandom): Promise<void> {
    const { faults, gapMs = GAP_MS, takesTurns = false, isExclusive = false } = schedule;
    const gapMsMax = Math.max(GAP_MS[1], (this.#context.settings.seconds * 1000) / FAULTS_MIN);
    for (let turn = 0; await this.#wait(Math.min(random.between(...gapMs), gapMsMax)); turn++) {
      const fault = takesTurns ? faults[turn % faults.length]! : pickFault(faults, random);
      const own = random.fork();
      if (isExclusive) await this.#injectExclusive(fault, own);
      else if (!this.#isExclusive) await this.#inject(fault, own);
    }
  }

  /** Injects a fault after all active faults have ended. */
  async #injectExclusive(fault: Fault, random: SimRandom): Promise<void> {
    this.#isExclusive = true;
    while (this.#activeCount > 0 && (await this.#wait(POLL_MS)));
    if (this.#activeCount === 0) await this.#inject(fault, random);
    this.#isExclusive = false;
  }

  async #inject(fault: Fault, random: SimRandom): Promise<void> {
    const context = this.#context;
    let forMs = random.between(...fault.forMs);
    if (context.outage !== null && forMs > 0) {
      if (!random.chance(OUTAGE_FAULT_CHANCE)) return;
      forMs = Math.min(forMs, OUTAGE_FAULT_MS_MAX);
    }
    this.#activeCount++;
    const indexes = await context.reserve(fault.reserves, random);
    for (const index of indexes) {
      for (const listener of context.beforeFault) await listener(index, forMs);
    }
    const isPossible = fault.reserves === "none" || indexes.length > 0;
    const active = isPossible ? await fault.inject(context, indexes, random) : null;
    if (active !== null) {
      const text = [fault.name, ...indexes.map((index) => `node ${index}`)].join(", ");
      this.injectedCount++;
      context.report.count(`faults: ${fault.name}`);
      context.report.log(`${text}: ${active.what}`);
      if (active.undo !== null) {
        await this.#wait(forMs);
        await active.undo();
        context.report.log(`${text}: ended`);
      }
    }
    context.release(indexes);
    this.#activeCount--;
  }

  /** Waits for `ms`. Returns false, possibly earlier, if the nemesis has been stopped. */
  #wait(ms: number): Promise<boolean> {
    return pause(ms, true, { signal: this.#stopping.signal }).catch(() => false);
  }
}

function pickFault(faults: readonly Fault[], random: SimRandom): Fault {
  let left = random.fraction() * faults.reduce((sum, { weight }) => sum + weight, 0);
  return faults.find(({ weight }) => (left -= weight) < 0) ?? faults[0]!;
}
