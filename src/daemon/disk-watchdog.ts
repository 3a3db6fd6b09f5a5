// Ends a cluster member whose disk has hung for too long. See docs/internals/sick-nodes.md.
import { Worker } from "node:worker_threads";
import { limits } from "../base/limits/limits.ts";
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import type { SicknessWatch } from "../cluster/sickness/sickness-watch.ts";
import { watchBlockingCalls } from "../platform/system/blocking-calls.ts";
import { killProcess } from "../platform/system/kill-process.ts";
import type { ServerConfig } from "./config/server-config.ts";

const CHECK_MS = 1_000;

/** What the thread receives. It takes over while the event loop itself hangs. */
export interface WatchdogData extends Pick<
  ServerConfig,
  "diskStallExitMs" | "logFormat" | "worker"
> {
  readonly counter: Int32Array;
  /** Word 0 is 1 while the other nodes can serve all shards without this one. */
  readonly mayExit: Int32Array;
  readonly stallMs: number;
}

/** Starts watching. The thread starts at the first check, so that it does not delay the start. */
export function startDiskWatchdog(
  sickness: SicknessWatch,
  { diskStallExitMs, logFormat, worker }: ServerConfig,
  report: NodeLogReporter,
): void {
  const mayExit = new Int32Array(new SharedArrayBuffer(4));
  const data = { diskStallExitMs, logFormat, worker, mayExit, stallMs: limits.diskStallMs };
  let thread: Worker | undefined;
  setInterval(() => {
    thread ??= startThread({ ...data, counter: watchBlockingCalls() }, report);
    mayExit[0] = Number(diskStallExitMs > 0 && sickness.isDispensable);
    const stalledMs = Math.round(sickness.diskStalledMs);
    if (mayExit[0] === 0 || stalledMs < diskStallExitMs) return;
    report("error", "disk stalled for too long: the node is exiting", { stalledMs });
    killProcess();
    process.abort();
  }, CHECK_MS).unref();
}

function startThread(workerData: WatchdogData, report: NodeLogReporter): Worker {
  // The path works both from this file and from the bundle.
  const module = new URL("../daemon/disk-watchdog-thread.js", import.meta.url);
  const thread = new Worker(module, { workerData, execArgv: [], trackUnmanagedFds: false });
  thread.on("error", (error) => report("error", "disk watchdog failed", { error: String(error) }));
  thread.unref();
  return thread;
}
