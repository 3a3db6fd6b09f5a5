// How many cores this process may use: Node 20 counts those of the machine, whatever its container
// allows.
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";

/** Microseconds of work in so many of time, or `max`. */
const QUOTA_FILE = "/sys/fs/cgroup/cpu.max";

/** @param quota What that file says; empty: there is none. */
export function usableCores(
  cores: number = availableParallelism(),
  quota: string = existsSync(QUOTA_FILE) ? readFileSync(QUOTA_FILE, "utf8") : "",
): number {
  const [workUs = 0, periodUs = 0] = quota.trim().split(" ").map(Number);
  return workUs > 0 && periodUs > 0 ? Math.min(cores, Math.ceil(workUs / periodUs)) : cores;
}
