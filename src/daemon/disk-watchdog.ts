// Ends a cluster member whose disk has hung for too long. See docs/internals/sick-nodes.md.
import { Worker } from "node:worker_threads";
import { codeOf } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import { watchBlockingCalls } from "../platform/system/blocking-calls.ts";
import { isOutOfDescriptors } from "../platform/system/descriptors.ts";
import { killProcess } from "../platform/system/kill-process.ts";
import type { ServerConfig } from "./config/server-config.ts";

const CHECK_MS = 1_000;
/**
 * The other nodes must work at this many consecutive checks before a node exits, because shared
 * storage does not return for all nodes at the same instant.
 */
const CHECKS_MIN = 3;
/** The delay before a thread that lacked file descriptors starts again. */
const RESTART_MS = 10_000;

/** What the thread receives. It takes over while the event loop itself hangs. */
export interface WatchdogData extends Pick<
  ServerConfig,
  "diskStallExitMs" | "logFormat" | "worker"
> {
  readonly counter: Int32Array;
  readonly stallMs: number;
  readonly checksMin: number;
  /** After this long, the connections to these ports are closed. */
  readonly replyMs: number;
  readonly clientPorts: readonly number[];
}

/** Starts watching. The thread starts at the first check, so that it does not delay the start. */
export function startDiskWatchdog(
  { node: { sickness }, membership }: ClusterNode,
  { diskStallExitMs, logFormat, worker, port, httpPort, clusterPort, sentinel }: ServerConfig,
  report: NodeLogReporter,
): void {
  const data = {
    diskStallExitMs,
    logFormat,
    worker,
    stallMs: limits.diskStallMs,
    checksMin: CHECKS_MIN,
    replyMs: limits.stalledReplyMs,
    clientPorts: [port, httpPort, clusterPort, sentinel?.port ?? 0],
  };
  let thread: Worker | null | undefined;
  let sent = "[]";
  let dispensableChecks = 0;
  const onError = (error: unknown): void => {
    report("error", "disk watchdog failed", { error: String(error) });
    if (!isOutOfDescriptors(error) && codeOf(error) !== "ERR_WORKER_INIT_FAILED") return;
    setTimeout(() => {
      thread = undefined;
      sent = "[]";
    }, RESTART_MS).unref();
  };
  setInterval(() => {
    if (thread === undefined)
      thread = startThread({ ...data, counter: watchBlockingCalls() }, onError);
    const mayExit = diskStallExitMs > 0 && sickness.isDispensable;
    const others = membership.memberList.members.filter(
      ({ id }) => mayExit && id !== membership.self.id,
    );
    const peers = JSON.stringify(others.map(({ host, peerPort }) => ({ host, port: peerPort })));
    if (peers !== sent) thread?.postMessage((sent = peers), []);
    const stalledMs = Math.round(sickness.diskStalledMs);
    dispensableChecks = mayExit ? dispensableChecks + 1 : 0;
    if (dispensableChecks < CHECKS_MIN || stalledMs < diskStallExitMs) return;
    report("error", "disk stalled for too long: the node is exiting", { stalledMs });
    killProcess();
    process.abort();
  }, CHECK_MS).unref();
}

function startThread(workerData: WatchdogData, onError: (error: unknown) => void): Worker | null {
  // The path works both from this file and from the bundle.
  const module = new URL("../daemon/disk-watchdog-thread.js", import.meta.url);
  try {
    const thread = new Worker(module, { workerData, execArgv: [], trackUnmanagedFds: false });
    thread.on("error", onError).unref();
    return thread;
  } catch (error) {
    onError(error);
    return null;
  }
}
