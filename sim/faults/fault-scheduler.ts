// The simulator's fault scheduler. It derives from the seed which faults occur, and when each
// starts and ends.
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { CLOCK_FAULTS } from "./clocks.ts";
import { COMBINED_FAULTS } from "./combined.ts";
import { CORRUPTION_FAULTS, EMPTIED_NODE_FAULT } from "./corruption.ts";
import { DISK_FAULTS } from "./disks.ts";
import { SEARCH_FAULT } from "./failpoints.ts";
import { MEMBERSHIP_FAULTS } from "./membership.ts";
import { NETWORK_FAULTS } from "./network.ts";
import { PROCESS_FAULTS } from "./processes.ts";
import { PAIR_FAULTS } from "./pairs.ts";
import { SICKNESS_FAULTS } from "./sickness.ts";
import type { FaultClass, FaultKind, FaultContext } from "./fault-context.ts";

/** The kinds of faults that need no setup by the run. A run can add others with `extraKinds`. */
export const FAULTS: readonly FaultKind[] = [
  ...NETWORK_FAULTS,
  ...PROCESS_FAULTS,
  ...DISK_FAULTS,
  ...CORRUPTION_FAULTS,
  ...CLOCK_FAULTS,
  ...MEMBERSHIP_FAULTS,
  ...COMBINED_FAULTS,
];

/** The kinds that occur only in runs whose plan names them. */
export const OPTIONAL_FAULTS: readonly FaultKind[] = [
  ...PAIR_FAULTS,
  ...SICKNESS_FAULTS,
  SEARCH_FAULT,
  EMPTIED_NODE_FAULT,
];

/** Specifies which faults a run has, and how often. */
export interface FaultPlan {
  readonly classes: readonly FaultClass[];
  /** The names of the allowed kinds, or null to allow all kinds in `classes`. */
  readonly names: readonly string[] | null;
  /** The minimum and maximum time between the starts of two faults. */
  readonly everyMs: readonly [number, number];
  /** The numbers of the faults to omit when a failure is minimized. */
  readonly without: ReadonlySet<number | string>;
}

/** The record of an injected fault. Its times are simulated times. */
export interface FaultRecord {
  readonly number: number;
  readonly name: string;
  readonly kind: FaultClass;
  readonly what: string;
  readonly fromMs: number;
  toMs: number;
}

/** Injects random faults between `start` and `stop`. */
export class FaultScheduler {
  readonly history: FaultRecord[] = [];
  readonly #context: FaultContext;
  readonly #plan: FaultPlan;
  readonly #seed: number;
  readonly #kinds: readonly FaultKind[];
  readonly #onFault: (text: string) => void;
  readonly #active = new Map<FaultRecord, () => void>();
  #number = 0;
  #running = false;

  /** @param extraKinds Additional kinds of faults that are specific to this run. */
  constructor(
    context: FaultContext,
    plan: FaultPlan,
    extraKinds: readonly FaultKind[],
    seed: number,
    onFault: (text: string) => void,
  ) {
    this.#context = context;
    this.#plan = plan;
    this.#seed = seed;
    this.#onFault = onFault;
    this.#kinds = [...FAULTS, ...extraKinds].filter(
      ({ kind, name }) => plan.classes.includes(kind) && plan.names?.includes(name) !== false,
    );
  }

  /** Whether further faults may begin. */
  get isInjecting(): boolean {
    return this.#running;
  }

  /** Whether any fault is active. */
  get hasActiveFault(): boolean {
    return this.#active.size > 0;
  }

  /** Whether a fault of a kind other than `exceptName` has been active since `sinceMs`. */
  hadFaultSince(sinceMs: number, exceptName: string): boolean {
    const isLate = ({ name, toMs }: FaultRecord): boolean => name !== exceptName && toMs >= sinceMs;
    return (
      [...this.#active.keys()].some(({ name }) => name !== exceptName) || this.history.some(isLate)
    );
  }

  /** Starts injecting faults. */
  start(): void {
    this.#running = this.#kinds.length > 0;
    if (this.#running) this.#scheduleNext();
  }

  /** Stops injecting faults, and undoes the active ones. */
  stop(): void {
    this.#running = false;
    for (const [record, undo] of this.#active) this.#end(record, undo);
  }

  // Each fault has its own random generator, so that omitting one does not change the others.
  #scheduleNext(): void {
    const random = new SimRandom(this.#seed + Math.imul(++this.#number, 0x9e3779b1));
    const number = this.#number;
    const [min, max] = this.#plan.everyMs;
    this.#context.world.schedule(random.between(min, max), () => {
      if (!this.#running) return;
      if (!this.#plan.without.has(number)) this.#begin(number, random);
      this.#scheduleNext();
    });
  }

  #begin(number: number, random: SimRandom): void {
    const kind = this.#pickKind(random);
    const { world } = this.#context;
    const fault = kind.begin(this.#context, random.fork());
    if (fault === null) return;
    const { what, undo } = fault;
    const fromMs = world.nowMs;
    const { name } = kind;
    const record = { number, name, kind: kind.kind, what, fromMs, toMs: fromMs };
    this.history.push(record);
    this.#onFault(`fault ${number}: ${what}`);
    if (undo === null) return;
    this.#active.set(record, undo);
    world.schedule(random.between(...kind.forMs), () => this.#end(record, undo));
  }

  #end(record: FaultRecord, undo: () => void): void {
    if (!this.#active.delete(record)) return;
    record.toMs = this.#context.world.nowMs;
    this.#onFault(`fault ${record.number} ends: ${record.what}`);
    undo();
  }

  #pickKind(random: SimRandom): FaultKind {
    const total = this.#kinds.reduce((sum, { weight }) => sum + weight, 0);
    let left = random.fraction() * total;
    return this.#kinds.find(({ weight }) => (left -= weight) < 0) ?? this.#kinds[0]!;
  }
}
