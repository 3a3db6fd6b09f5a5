// The thread that reports a blocking disk call that does not return. It then releases the waiting
// clients, and ends the process if other nodes can serve them.
import { type ChildProcess, spawn } from "node:child_process";
import { write, writeSync } from "node:fs";
import { connect } from "node:net";
import { fileURLToPath } from "node:url";
import { parentPort, workerData } from "node:worker_threads";
import type { LogMessage } from "../base/log-messages.ts";
import { ENDING } from "../platform/system/blocking-calls.ts";
import { isRegularFile } from "../platform/system/descriptors.ts";
import { killProcess, tcpSockets } from "../platform/system/kill-process.ts";
import type { PeerAddress } from "../transport/dialer.ts";
import type { WatchdogData } from "./disk-watchdog.ts";
import { logText } from "./log-text.ts";

const CHECK_MS = 1_000;
const LOG_WAIT_MS = 100;
const RECOVERY_CHECK_MS = 10;
const ERROR_LEVEL = 50;

const { counter, stallMs, replyMs, checksMin, clientPorts, diskStallExitMs, logFormat, worker } =
  workerData as WatchdogData;
const isLogOnDisk = isRegularFile(2);
/** The other members. The list is empty unless they could serve all shards without this node. */
let peers: readonly PeerAddress[] = [];
let seen = 0;
/** It counts checks instead of time, so that a paused process has no stall. */
let stalledMs = 0;
/** The number of consecutive checks of this stall at which most members have responded. */
let replacedChecks = 0;
let closer: ChildProcess | undefined;

/** A log file may be on the hung disk. As in the main thread, a failed write stops nothing. */
function log(msg: LogMessage, error?: string): void {
  const fields = { level: ERROR_LEVEL, time: Date.now(), ...(worker !== 0 && { worker }) };
  const json = `${JSON.stringify({ ...fields, stalledMs, error, msg })}\n`;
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
  const isReplaced = running.filter(Boolean).length > (running.length + 1) / 2;
  replacedChecks = isReplaced ? replacedChecks + 1 : 0;
  // The first check does not count, because it may have waited for a peer's disk for most of its
  // interval.
  if (replacedChecks <= checksMin) return;
  if (Atomics.compareExchange(counter, 0, count, ENDING) !== count) return;
  log("disk stalled for too long: the node is exiting");
  closer?.kill();
  setTimeout(killProcess, LOG_WAIT_MS);
}

/** Closes open and new client connections, until the call with this count has returned. */
function closeConnections(count: number): void {
  const sockets = tcpSockets();
  if (sockets.length === 0) return;
  const program = fileURLToPath(new URL("../daemon/connection-closer.js", import.meta.url));
  const child = spawn(process.execPath, [program, sockets.length, ...clientPorts].map(String), {
    stdio: ["pipe", "ignore", "ignore", ...sockets],
    env: { ...process.env, NODE_OPTIONS: "" },
  });
  const timer = setInterval(() => {
    if (Atomics.load(counter, 0) !== count) child.kill();
  }, RECOVERY_CHECK_MS);
  closer = child.on("error", (error) => log("disk watchdog failed", String(error)));
  child.on("close", (code) => {
    if (code !== null) log("disk watchdog failed", `the connection closer exited with ${code}`);
    clearInterval(timer);
    closer = undefined;
  });
}

parentPort!.on("message", (json: string) => {
  peers = JSON.parse(json) as PeerAddress[];
});

setInterval(() => {
  const count = Atomics.load(counter, 0);
  stalledMs = count === seen && count % 2 === 1 ? stalledMs + CHECK_MS : 0;
  seen = count;
  if (stalledMs < stallMs) {
    replacedChecks = 0;
    return;
  }
  if (stalledMs < stallMs + CHECK_MS) log("disk stalled");
  if (stalledMs + checksMin * CHECK_MS >= diskStallExitMs) void exitIfReplaced(count);
  try {
    if (stalledMs >= replyMs && closer === undefined) closeConnections(count);
  } catch (error) {
    log("disk watchdog failed", String(error));
  }
}, CHECK_MS);
