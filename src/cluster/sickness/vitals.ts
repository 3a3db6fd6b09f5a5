// Turns the measurements of a node's disk, event loop and links into one sample per second.
import { TICK_MS } from "../node-environment.ts";
import type { Symptom } from "./diagnosis.ts";
import type { LinkMeter } from "./link-meter.ts";
import type { WatchedDisk } from "./watched-disk.ts";

/** Late timers mean starvation only below this share of a core. Above it, they mean load. */
const STARVED_CPU_SHARE = 0.15;
const BUSY_CPU_SHARE = 0.3;
/**
 * Peers see the highest of this many samples, so that one lucky second makes no other node sick.
 */
const REPORTED_SAMPLES = 3;
/** The latency of reads and file writes is forgotten after this many seconds without any. */
const UNUSED_SECONDS_MAX = 60;
/** A probe costs two writes, a frame and its seal. This allows one write in two seconds. */
const WAL_IDLE_SECONDS = 3;

/** The measurements of one second. */
export interface VitalsSample {
  /** The latencies, without the delays that the node's own work may have added. */
  readonly netMs: Readonly<Record<Symptom, number>>;
  readonly isBusy: boolean;
  /** The length of the second, without pauses of the process. */
  readonly runningMs: number;
}

/** The last samples of one measurement. */
class Recent {
  samples: readonly number[] = [];
  /** The number of seconds since the last sample. */
  age = 0;

  add(ms: number | null, ageMax = UNUSED_SECONDS_MAX): void {
    this.age = ms === null ? this.age + 1 : 0;
    if (ms !== null) this.samples = [...this.samples, ms].slice(-REPORTED_SAMPLES);
    else if (this.age > ageMax) this.samples = [];
  }
}

export class Vitals {
  /** Returns the CPU time of the process. A simulated process uses none. */
  cpuMs: () => number = () => 0;
  readonly #disk: WatchedDisk;
  readonly #recent = {
    wal: new Recent(),
    read: new Recent(),
    file: new Recent(),
    cpu: new Recent(),
    link: new Recent(),
  };
  #tickedMs = Infinity;
  #blockedMs = 0;
  #cpuMs = 0;
  #second = { ticks: 0, ms: 0, runningMs: 0, lateMs: 0, latestMs: 0 };

  constructor(disk: WatchedDisk) {
    this.#disk = disk;
  }

  /** Returns whether a sample is due. A resting node has rare ticks, which are not late. */
  tick(nowMs: number, isResting: boolean): boolean {
    const second = this.#second;
    const elapsedMs = Math.max(0, nowMs - this.#tickedMs);
    const blockedMs = this.#disk.blockedMs - this.#blockedMs;
    const lateMs = isResting ? 0 : Math.max(0, elapsedMs - TICK_MS - blockedMs);
    const runningMs = Math.min(elapsedMs, isResting ? 1_000 : 2 * TICK_MS);
    this.#tickedMs = nowMs;
    this.#blockedMs = this.#disk.blockedMs;
    this.#disk.tick(runningMs);
    second.ticks++;
    second.ms += elapsedMs;
    second.runningMs += runningMs;
    second.lateMs += lateMs;
    second.latestMs = Math.max(second.latestMs, lateMs);
    return second.ms >= 1_000;
  }

  takeSample(links: readonly LinkMeter[]): VitalsSample {
    const { ticks, ms, runningMs, lateMs, latestMs } = this.#second;
    this.#second = { ticks: 0, ms: 0, runningMs: 0, lateMs: 0, latestMs: 0 };
    const cpuBeforeMs = this.#cpuMs;
    this.#cpuMs = this.cpuMs();
    const cpuShare = (this.#cpuMs - cpuBeforeMs) / ms;
    // Both a request and its completion can wait for the event loop.
    const ownMs = 2 * latestMs;
    const trips = links.map((link) => link.takeSample(ownMs));
    const linkMs = (field: "rawMs" | "netMs"): number =>
      trips.map((trip) => trip[field]).sort((a, b) => a - b)[(trips.length - 1) >> 1] ?? 0;
    const diskMs = (symptom: Symptom, sample: number | null, ageMax?: number): number => {
      this.#recent[symptom].add(sample, ageMax);
      return (sample ?? 0) - ownMs;
    };
    this.#recent.cpu.add(lateMs / ticks);
    this.#recent.link.add(linkMs("rawMs"));
    const netMs = {
      wal: diskMs("wal", this.#disk.wal.takeSample(), Infinity),
      read: diskMs("read", this.#disk.reads.takeSample()),
      file: diskMs("file", this.#disk.files.takeSample()),
      cpu: cpuShare < STARVED_CPU_SHARE ? lateMs / ticks : 0,
      link: linkMs("netMs"),
    };
    return { netMs, isBusy: cpuShare > BUSY_CPU_SHARE, runningMs };
  }

  /** Returns the latency that peers compare themselves with. */
  reportedUsec(symptom: Symptom): number {
    const ms = Math.max(0, ...this.#recent[symptom].samples);
    if (symptom === "wal") return Math.round(1000 * Math.max(ms, this.#disk.wal.overdueMs));
    // Fractions of a millisecond change no comparison, and a zero takes no space in a heartbeat.
    return 1000 * Math.floor(ms);
  }

  /** Whether the WAL was not written during the last few samples. */
  get isWalIdle(): boolean {
    return this.#recent.wal.age >= WAL_IDLE_SECONDS;
  }

  /** The time that the next WAL write will probably take. A stall that has ended does not count. */
  get expectedWalMs(): number {
    const { samples } = this.#recent.wal;
    return Math.max(this.#disk.wal.overdueMs, samples.length === 0 ? 0 : Math.min(...samples));
  }
}
