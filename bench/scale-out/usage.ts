// Measures the resources that the nodes use, from outside: CPU time, I/O, memory, disk space,
// loopback traffic, and the time spent waiting for a core.
import { readFileSync } from "node:fs";
import { lstat, readdir } from "node:fs/promises";
import { join } from "node:path";
import { parseStat, readIfExists, statusBytes, TICKS_PER_SECOND } from "../proc.ts";

const BLOCK_BYTES = 512;
/** The IPv4 header, and the TCP header with timestamps. */
const HEADER_BYTES = 52;
const WAIT_SAMPLE_MS = 50;

/** The counters of the nodes at one moment. */
export interface Usage {
  readonly atMs: number;
  readonly cpuSeconds: readonly number[];
  readonly residentBytes: readonly number[];
  /** The bytes that all nodes have passed through system calls, for both files and sockets. */
  readonly writtenBytes: number;
  readonly readBytes: number;
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}

/** Reads the counters of running processes. */
export function usageOf(pids: readonly number[]): Usage {
  const read = (file: string): string[] =>
    pids.map((pid) => readFileSync(`/proc/${pid}/${file}`, "utf8"));
  const io = read("io");
  const total = (field: RegExp): number => sum(io.map((text) => Number(field.exec(text)![1])));
  return {
    atMs: performance.now(),
    cpuSeconds: read("stat").map((line) => parseStat(line).ticks / TICKS_PER_SECOND),
    residentBytes: read("status").map((text) => statusBytes(text, "VmRSS")),
    writtenBytes: total(/wchar: (\d+)/),
    readBytes: total(/rchar: (\d+)/),
  };
}

/** Returns the mean number of cores that the nodes used between two moments. */
export function coresBetween(from: Usage, to: Usage): number {
  return (1000 * (sum(to.cpuSeconds) - sum(from.cpuSeconds))) / (to.atMs - from.atMs);
}

/** Returns the TCP payload that has crossed the loopback interface, given /proc/net/dev. */
export function loopbackBytes(text: string = readFileSync("/proc/net/dev", "utf8")): number {
  const [, bytes, packets] = /^\s*lo:\s*(\d+)\s+(\d+)/m.exec(text)!;
  return Number(bytes) - Number(packets) * HEADER_BYTES;
}

/** Returns the disk space of a directory tree. A file with several hard links counts once. */
export async function diskBytes(
  path: string,
  seen: Set<number> = new Set<number>(),
): Promise<number> {
  try {
    const stats = await lstat(path);
    if (seen.has(stats.ino)) return 0;
    seen.add(stats.ino);
    const names = stats.isDirectory() ? await readdir(path) : [];
    const sizes = await Promise.all(names.map((name) => diskBytes(join(path, name), seen)));
    return stats.blocks * BLOCK_BYTES + sum(sizes);
  } catch (error) {
    // The node may delete a file after it was listed.
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return 0;
    throw error;
  }
}

/** Records how long the main threads of processes are runnable without getting a core. */
export class CoreWaits {
  readonly #samples: { atMs: number; waitedMs: number[] }[] = [];
  readonly #timer: NodeJS.Timeout;

  /** @param pids Returns the running processes. New ones must be added at the end. */
  constructor(pids: () => readonly number[]) {
    const sample = (): void => {
      this.#samples.push({ atMs: performance.now(), waitedMs: pids().map(waitedMsOf) });
    };
    sample();
    this.#timer = setInterval(sample, WAIT_SAMPLE_MS).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Returns the longest total wait of one process in an interval, widened to whole samples. */
  longestMs(fromMs: number, toMs: number): number {
    const from = this.#samples.findLast(({ atMs }) => atMs <= fromMs) ?? this.#samples[0]!;
    const to = this.#samples.find(({ atMs }) => atMs >= toMs) ?? this.#samples.at(-1)!;
    return Math.max(0, ...to.waitedMs.map((ms, at) => ms - (from.waitedMs[at] ?? 0)));
  }
}

function waitedMsOf(pid: number): number {
  const text = readIfExists(`/proc/${pid}/schedstat`);
  return text === null ? 0 : Number(text.split(" ")[1]) / 1e6;
}
