// Runs the watchdog thread alone, with a disk call that never returns and mocks of the other nodes.
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { Lab } from "../support/lab.ts";

const THREAD = new URL("../../dist/daemon/disk-watchdog-thread.js", import.meta.url);
const CHECKS_MIN = 3;

test("a check that waited for a peer's disk does not make a node exit sooner", async () => {
  const lab = new Lab();
  onTestFinished(() => lab.close());
  const checks: Socket[] = [];
  const peers = [
    // Like a node whose blocking call returns just before the first check would time out.
    (socket: Socket) => void pause(checks.push(socket) === 1 ? 600 : 0).then(() => socket.end()),
    (socket: Socket) => socket.end(),
  ].map((respond) =>
    createServer({ allowHalfOpen: true }, (socket) => respond(socket.on("error", () => {}))),
  );
  await Promise.all(peers.map((peer) => once(peer.listen(0, "127.0.0.1"), "listening")));
  onTestFinished(() => peers.forEach((peer) => peer.close()));
  const data = { stallMs: 1_000, diskStallExitMs: 1_000, checksMin: CHECKS_MIN, replyMs: 1e9 };
  const addresses = peers.map((peer) => ({
    host: "127.0.0.1",
    port: (peer.address() as AddressInfo).port,
  }));
  const program = lab.start(process.execPath, [
    "--eval",
    `const counter = new Int32Array(new SharedArrayBuffer(4)).fill(1);
     const workerData = { ...${JSON.stringify(data)}, counter, worker: 0, logFormat: "json" };
     new worker_threads.Worker(new URL("${THREAD.href}"), { workerData, execArgv: [] })
       .postMessage('${JSON.stringify(addresses)}');`,
  ]);
  expect(await program.exited).toEqual({ code: null, signal: "SIGKILL" });
  expect(checks.length - 1).toBeGreaterThanOrEqual(CHECKS_MIN);
});
