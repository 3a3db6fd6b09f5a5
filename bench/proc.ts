// Reads the CPU time and memory use of process trees from /proc (Linux only). The benchmarks use it
// to measure servers from outside.
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

/** The unit of CPU times in /proc: USER_HZ, which is 100 on every Linux that Node.js supports. */
export const TICKS_PER_SECOND = 100;
const O_DSYNC = 0o10000;

/** The fields of /proc/PID/stat that the benchmarks use. */
export interface ProcessStat {
  readonly pid: number;
  readonly parentPid: number;
  /** The user and system CPU ticks of all threads of the process. */
  readonly ticks: number;
}

/**
 * Parses a /proc/PID/stat line. See proc(5).
 *
 * @throws RangeError if the line is malformed.
 */
export function parseStat(line: string): ProcessStat {
  // The name in parentheses may contain spaces and parentheses, so find the last closing one.
  const close = line.lastIndexOf(")");
  const fields = line.slice(close + 2).split(" ");
  // `fields` starts at field 3 of proc(5). Fields 14 and 15 are utime and stime.
  const number = (field: number): number => Number(fields[field - 3]);
  const stat = {
    pid: Number.parseInt(line, 10),
    parentPid: number(4),
    ticks: number(14) + number(15),
  };
  if (close < 0 || !Object.values(stat).every(Number.isSafeInteger)) {
    throw new RangeError(`not a /proc/PID/stat line: ${line}`);
  }
  return stat;
}

/**
 * Returns a field of /proc/PID/status, such as `VmRSS:  123 kB`, in bytes, or 0 if it is absent.
 */
export function statusBytes(text: string, key: string): number {
  const found = new RegExp(`^${key}:\\s+(\\d+) kB$`, "m").exec(text);
  return found ? Number(found[1]) * 1024 : 0;
}

/** Returns whether a /proc/PID/fdinfo text has O_DSYNC among its flags, which are in octal. */
export function isOpenedSynced(fdinfo: string): boolean {
  const found = /^flags:\s+0?([0-7]+)$/m.exec(fdinfo);
  return found !== null && (Number.parseInt(found[1]!, 8) & O_DSYNC) !== 0;
}

/** Returns the processes in `all` that are in `roots` or descend from a process in `roots`. */
export function treeOf(all: readonly ProcessStat[], roots: readonly number[]): ProcessStat[] {
  const chosen = new Set(roots);
  for (let before = -1; before !== chosen.size;) {
    before = chosen.size;
    for (const { pid, parentPid } of all) if (chosen.has(parentPid)) chosen.add(pid);
  }
  return all.filter(({ pid }) => chosen.has(pid));
}

/** Returns the IDs of the running processes in the trees under `roots`. */
export function runningPids(roots: readonly number[]): number[] {
  return treeOf(readProcesses(), roots).map(({ pid }) => pid);
}

/** Returns the CPU seconds used so far by a process's main thread, with a resolution of 10 ms. */
export function mainThreadSeconds(pid: number): number {
  return parseStat(readFileSync(`/proc/${pid}/task/${pid}/stat`, "utf8")).ticks / TICKS_PER_SECOND;
}

/** Returns the CPU seconds of this process's children that have exited, to 10 ms. */
export function exitedChildrenSeconds(): number {
  // Fields 16 and 17 of proc(5) are cutime and cstime.
  const fields = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)!.split(" ");
  return (Number(fields[16 - 3]) + Number(fields[17 - 3])) / TICKS_PER_SECOND;
}

/** Returns the total resident memory (VmRSS) of the process trees under `roots`. */
export function residentBytes(roots: readonly number[]): number {
  return runningPids(roots)
    .map((pid) => statusBytes(readIfExists(`/proc/${pid}/status`) ?? "", "VmRSS"))
    .reduce((sum, bytes) => sum + bytes, 0);
}

/**
 * Returns the files under `directory` that the process trees under `roots` have open with O_DSYNC.
 */
export function filesOpenedSynced(roots: readonly number[], directory: string): string[] {
  const found: string[] = [];
  for (const pid of runningPids(roots)) {
    for (const fd of descriptorsOf(pid)) {
      const path = readLinkIfExists(`/proc/${pid}/fd/${fd}`);
      if (!path?.startsWith(`${directory}/`)) continue;
      if (isOpenedSynced(readIfExists(`/proc/${pid}/fdinfo/${fd}`) ?? "")) found.push(path);
    }
  }
  return found;
}

function descriptorsOf(pid: number): string[] {
  try {
    return readdirSync(`/proc/${pid}/fd`);
  } catch (error) {
    // Only root can list the descriptors of a process that has exited but was not yet reaped.
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "EACCES") return [];
    throw error;
  }
}

function readProcesses(): ProcessStat[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      const line = readIfExists(`/proc/${pid}/stat`);
      return line === null ? [] : [parseStat(line)];
    });
}

/** Reads a /proc file. Returns null if the process has exited since it was listed. */
export function readIfExists(path: string): string | null {
  return nullIfMissing(() => readFileSync(path, "utf8"));
}

function readLinkIfExists(path: string): string | null {
  return nullIfMissing(() => readlinkSync(path));
}

function nullIfMissing(read: () => string): string | null {
  try {
    return read();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ESRCH") return null;
    throw error;
  }
}

/**
 * Returns the CPU seconds used so far by some processes, without threads that have exited.
 *
 * @param name If given, only the threads whose name contains it are counted.
 */
export function threadCpuSeconds(pids: readonly number[], name?: string): number {
  const threads = pids
    .flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`))
    .filter((path) => name === undefined || readIfExists(`${path}/comm`)?.includes(name));
  const nanosecondsOf = (path: string): number =>
    Number.parseInt(readIfExists(`${path}/schedstat`) ?? "0", 10);
  return threads.reduce((sum, path) => sum + nanosecondsOf(path), 0) / 1e9;
}
