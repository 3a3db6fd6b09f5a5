// Counts the CPU cores that this process may use. The runtime's own count does not cover
// the quotas of all control groups above the process.
import { availableParallelism } from "node:os";
import { cpuLimit } from "./control-groups.ts";

/** @param limit The CPU quota in cores. */
export function usableCores(
  cores: number = availableParallelism(),
  limit: number = cpuLimit(),
): number {
  return Math.min(cores, Math.ceil(limit));
}
