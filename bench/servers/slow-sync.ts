// Imitates a network volume by delaying the syncs of a process with slow-sync.c.
import { execFileSync } from "node:child_process";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Children } from "./children.ts";

const SYNC_DELAY_MS = 2;
const CHECKED_WRITES = 50;

function suspendingFile({ directory }: Children): string {
  return join(directory, "slow-sync.suspended");
}

/** Returns the environment variables for a process. Compiles the library when it is first used. */
export function syncEnvironment(children: Children, hasSlowSyncs = false): Record<string, string> {
  if (!hasSlowSyncs) return {};
  const library = join(children.directory, "slow-sync.so");
  if (!existsSync(library)) {
    const flags = ["-O2", "-shared", "-fPIC", `-DDELAY_MS=${SYNC_DELAY_MS}`, "-o", library];
    flags.push(`-DSUSPENDED=${JSON.stringify(suspendingFile(children))}`);
    execFileSync("cc", [...flags, join(import.meta.dirname, "slow-sync.c"), "-ldl"]);
  }
  return { LD_PRELOAD: library };
}

/** Lets all processes sync at the speed of the real disk while `work` runs. */
export async function withoutSyncDelay(
  children: Children,
  work: () => Promise<unknown>,
): Promise<void> {
  writeFileSync(suspendingFile(children), "");
  try {
    await work();
  } finally {
    rmSync(suspendingFile(children));
  }
}

/** @throws Error if a write is faster than the delay, as in a program that bypasses libc. */
export async function expectSlowSyncs(name: string, write: () => Promise<unknown>): Promise<void> {
  for (let count = 0; count < CHECKED_WRITES; count++) {
    const startMs = performance.now();
    await write();
    if (performance.now() - startMs < SYNC_DELAY_MS) {
      throw new Error(`${name} acknowledged a write without waiting for a delayed sync`);
    }
  }
}
