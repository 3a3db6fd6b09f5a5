// Injects faults into a simulated disk while it is in use: failures that a test has planned, and
// random ones.
import { systemError } from "./sim-directory-tree.ts";
import type { SimRandom } from "./sim-random.ts";
import type { SimWorld } from "./sim-world.ts";

/** Calls that {@link DiskFaultSource.failNext} can make fail. */
export type DiskOperation =
  | "open"
  | "read"
  | "write"
  | "sync"
  | "truncate"
  | "rename"
  | "link"
  | "remove"
  | "syncDirectory";

/**
 * The rates of random disk faults, as probabilities per call from 0 to 1. Omitted faults do not
 * occur.
 */
export interface DiskFaults {
  /** Selects the affected files. The default is all files. */
  readonly paths?: (path: string) => boolean;
  /** A read fails with `EIO`. */
  readonly readError?: number;
  /** A write fails with `EIO`. Any part of it may have been written. */
  readonly writeError?: number;
  /**
   * A sync fails with `EIO`, and any of the unsynced sectors may be lost, as on Linux. Lost data
   * either disappears immediately or stays readable until a power failure. Later syncs succeed.
   */
  readonly syncError?: number;
  /** A write accepts only some of the bytes, but at least one. */
  readonly shortWrite?: number;
  /**
   * A write reports success but goes to another sector of the same file, or of a file with the same
   * directory and extension.
   */
  readonly misdirectedWrite?: number;
  /** A call takes `slowMs` longer. If the call is blocking, it stalls the whole process. */
  readonly slowChance?: number;
  /** The range of the added delay. The default is 10 to 2000 ms. */
  readonly slowMs?: { readonly min: number; readonly max: number };
  /** No call returns before this time of the simulated world. */
  readonly hungUntilMs?: number;
}

const SLOW_MS = { min: 10, max: 2_000 };

interface PlannedFault {
  readonly operation: DiskOperation;
  readonly code: string;
  readonly pathPart: string;
  left: number;
}

/**
 * Decides which faults affect each disk call. It consumes no random numbers while `rates` is null.
 */
export class DiskFaultSource {
  rates: DiskFaults | null = null;
  /**
   * A separate generator for faults, so that using it does not change the rest of the simulation.
   */
  readonly random: SimRandom;
  readonly #world: SimWorld;
  readonly #host: string;
  #planned: PlannedFault[] = [];
  readonly #shortWrites: number[] = [];

  constructor(world: SimWorld, host: string, random: SimRandom) {
    this.#world = world;
    this.#host = host;
    this.random = random;
  }

  /** Whether a planned failure is still pending. */
  get hasPlannedFault(): boolean {
    return this.#planned.length > 0;
  }

  failNext(operation: DiskOperation, code: string, count: number, pathPart: string): void {
    this.#planned.push({ operation, code, pathPart, left: count });
  }

  shortenNextWrite(bytes: number): void {
    this.#shortWrites.push(bytes);
  }

  /** Consumes and returns the planned failure that matches this call, or null if there is none. */
  takePlanned(operation: DiskOperation, path: string): Error | null {
    if (this.#planned.length === 0) return null;
    const fault = this.#planned.find(
      (each) => each.operation === operation && path.includes(each.pathPart),
    );
    if (fault === undefined) return null;
    fault.left--;
    this.#planned = this.#planned.filter((each) => each.left > 0);
    this.#world.fault("planned", `${this.#host} ${operation} ${path}: ${fault.code}`);
    return systemError(fault.code, path);
  }

  /** Decides at random whether this fault occurs in this call, and records the fault if so. */
  shouldInject(
    kind: "readError" | "writeError" | "syncError" | "misdirectedWrite",
    path: string,
  ): boolean {
    const { rates } = this;
    if (rates === null || !this.#hits(rates[kind], path)) return false;
    this.#world.fault(kind, `${this.#host} ${path}`);
    return true;
  }

  /**
   * Returns how many bytes of a write are accepted, which is fewer than `bytes` for a short write.
   */
  lengthOf(bytes: number, path: string): number {
    const planned = this.#shortWrites.shift();
    if (planned !== undefined) return Math.min(bytes, planned);
    if (this.rates === null || bytes < 2 || !this.#hits(this.rates.shortWrite, path)) return bytes;
    const length = this.random.between(1, bytes - 1);
    this.#world.fault("shortWrite", `${this.#host} ${path}: ${length} of ${bytes} bytes`);
    return length;
  }

  /** Returns the delay to add to a call, or 0 if the call is not slowed down. */
  slowMs(path: string): number {
    const { rates } = this;
    if (rates?.hungUntilMs !== undefined && rates.paths?.(path) !== false)
      return Math.max(0, rates.hungUntilMs - this.#world.nowMs);
    if (rates === null || !this.#hits(rates.slowChance, path)) return 0;
    const { min, max } = rates.slowMs ?? SLOW_MS;
    const ms = min + this.random.fraction() * (max - min);
    this.#world.fault("slow", `${this.#host} ${path}: ${ms.toFixed(1)} ms`);
    return ms;
  }

  #hits(chance: number | undefined, path: string): boolean {
    if (chance === undefined || chance === 0) return false;
    return this.rates?.paths?.(path) !== false && this.random.chance(chance);
  }
}
