// The thread that reports a blocking disk call that does not return, and then ends the process.
import { fstatSync, write, writeSync } from "node:fs";
import { connect } from "node:net";
import { parentPort, workerData } from "node:worker_threads";
import type { LogMessage } from "../base/log-messages.ts";
import { ENDING } from "../platform/system/blocking-calls.ts";
import { killProcess } from "../platform/system/kill-process.ts";
import type { PeerAddress } from "../transport/dialer.ts";
import type { WatchdogData } from "./disk-watchdog.ts";
import { logText } from "./log-text.ts";

const CHECK_MS = 1_000;
const LOG_WAIT_MS = 100;
const ERROR_LEVEL = 50;

const { counter, stallMs, diskStallExitMs, logFormat, worker } = workerData as WatchdogData;
const isLogOnDisk = fstatSync(2).isFile();
/** The other members. The list is empty unless they could serve all shards without this node. */
let peers: readonly PeerAddress[] = [];
let seen = 0;
/** It counts checks instead of time, so that a paused process has no stall. */
let stalledMs = 0;

/** A log file may be on the hung disk. As in the main thread, a failed write stops nothing. */
function log(msg: LogMessage): void {
  const fields = { level: ERROR_LEVEL, time: Date.now(), ...(worker !== 0 && { worker }) };
  const json = `${JSON.stringify({ ...fields, stalledMs, msg })}\n`;
  const line = logFormat === "text" ? logText(json) : json;
  const writeLater = (): void => write(2, line, () => {});
  try {
    if (isLogOnDisk) writeLater();
    else writeSync(2, line);
  } catch {
    writeLater();
  }
}

/** The kernel accepts a connection for a blocked event loop, but only a running one ends it. */
function isRunning(peer: PeerAddress): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ ...peer, signal: AbortSignal.timeout(CHECK_MS) });
    socket.on("end", () => resolve(true)).on("error", () => resolve(false));
    socket.resume().end();
  });
}

/** If the other nodes hang too, as on shared storage, all of them wait for their disks instead. */
async function exitIfReplaced(count: number): Promise<void> {
  const running = await Promise.all(peers.map(isRunning));
  if (running.filter(Boolean).length <= (running.length + 1) / 2) return;
  if (Atomics.compareExchange(counter, 0, count, ENDING) !== count) return;
  log("disk stalled for too long: the node is exiting");
  setTimeout(killProcess, LOG_WAIT_MS);
}

parentPort!.on("message", (json: string) => {
  peers = JSON.parse(json) as PeerAddress[];
});

setInterval(() => {
  const count = Atomics.load(counter, 0);
  stalledMs = count === seen && count % 2 === 1 ? stalledMs + CHECK_MS : 0;
  seen = count;
  if (stalledMs < stallMs) return;
  if (stalledMs < stallMs + CHECK_MS) log("disk stalled");
  if (stalledMs >= diskStallExitMs) void exitIfReplaced(count);
}, CHECK_MS);
