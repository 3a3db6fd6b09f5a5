// Makes the disk of a real server slow, or makes it hang.
import { renameSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** The Node.js options that such a server needs. */
export const SLOW_DISK_OPTIONS: readonly string[] = [
  "--require",
  fileURLToPath(new URL("slow-disk.cjs", import.meta.url)),
];

/** Sets the delay of each later disk call. With `Infinity`, the calls hang. */
export function setDiskDelay({ data }: { readonly data: string }, ms: number): void {
  writeFileSync(`${data}.next`, `${ms}`);
  renameSync(`${data}.next`, `${data}.delay`);
}
