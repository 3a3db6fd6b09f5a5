// Tests what stops a node and what does not: signals, unwritable output streams, and a trace
// collector that hangs.
import { setTimeout as pause } from "node:timers/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { timeLimit } from "../support/time-limit.ts";

const FORCED_EXIT_CODE = 130;
const DELAY_MS = timeLimit(1_500);
/** Enough spans for three requests to the collector. */
const SPANS = 3_000;
const DOCKER_MS_MAX = 10_000;

let lab: Lab;
beforeAll(() => {
  lab = new Lab();
});
afterAll(async () => lab.close());

test("ignores signals that do not request a shutdown", async () => {
  const server = await KvorumServer.start(lab);
  for (const signal of ["SIGHUP", "SIGUSR1", "SIGUSR2", "SIGPIPE", "SIGALRM", "SIGXFSZ"] as const) {
    server.program.signal(signal);
    await pause(50);
    expect([signal, server.program.exitStatus]).toEqual([signal, null]);
  }
  expect(await server.with(async (connection) => connection.send("SET", "k", "v"))).toBe("+OK");
  expect(server.program.output).not.toContain("Debugger");
});

test.each(["SIGTERM", "SIGINT", "SIGQUIT"] as const)(
  "%s causes a graceful shutdown",
  async (signal) => {
    const server = await KvorumServer.start(lab);
    server.program.signal(signal);
    // npm forwards the signal, so the process can receive it twice.
    server.program.signal(signal);
    expect(await server.program.waitForExit()).toEqual({ code: 0, signal: null });
    expect(server.program.output).toContain('"stopped"');
  },
);

test("closing the terminal causes a graceful shutdown", async () => {
  const inTerminal = ["sh", "-c", 'exec script -qfec "$*" /dev/null', "sh"];
  const server = await KvorumServer.start(lab, { wrapper: inTerminal });
  const info = await server.with(async (connection) => connection.send("INFO", "server"));
  process.kill(Number(/process_id:(\d+)/.exec(info)?.[1]), "SIGHUP");
  await server.program.waitFor(/\bstopped$/m);
  expect((await server.program.waitForExit()).code).toBe(0);
});

describe("a node that is shutting down", () => {
  test("keeps serving during the delay, and reports that it is stopping", async () => {
    const flags = ["--shutdown-delay-ms", String(DELAY_MS)];
    const server = await KvorumServer.start(lab, { http: true, flags });
    const ready = `http://127.0.0.1:${server.port + 2_000}/readyz`;
    expect((await fetch(ready)).status).toBe(200);
    const startMs = performance.now();
    server.program.signal("SIGTERM");
    await server.program.waitFor(/"stopping"/);
    const answer = await fetch(ready);
    expect([answer.status, await answer.json()]).toEqual([503, { status: "stopping" }]);
    expect(await server.with(async (connection) => connection.send("SET", "k", "v"))).toBe("+OK");
    expect((await server.program.waitForExit()).code).toBe(0);
    expect(performance.now() - startMs).toBeGreaterThan(DELAY_MS);
  });

  test("exits immediately on a later second signal", async () => {
    const server = await KvorumServer.start(lab, { flags: ["--shutdown-delay-ms", "60000"] });
    server.program.signal("SIGTERM");
    await server.program.waitFor(/"stopping"/);
    await pause(1_200);
    server.program.signal("SIGTERM");
    expect((await server.program.waitForExit()).code).toBe(FORCED_EXIT_CODE);
  });

  test("does not wait for a hung trace collector", async () => {
    const collector = createServer(() => {});
    await new Promise<void>((resolve) => {
      collector.listen(0, "127.0.0.1", resolve);
    });
    const url = `http://127.0.0.1:${(collector.address() as AddressInfo).port}`;
    const flags = ["--trace-endpoint", url, "--trace-sample", "1"];
    const server = await KvorumServer.start(lab, { flags });
    await server.with(async (connection) => {
      for (let at = 0; at < SPANS; at++) await connection.call("PING");
    });
    const startMs = performance.now();
    expect((await server.stop()).code).toBe(0);
    expect(performance.now() - startMs).toBeLessThan(timeLimit(DOCKER_MS_MAX));
    collector.closeAllConnections();
    collector.close();
  });
});

test("a node with unwritable stdout and stderr keeps running and stops cleanly", async () => {
  const full = ["sh", "-c", 'exec "$@" >/dev/full 2>/dev/full', "sh"];
  const server = await KvorumServer.prepare(lab, { wrapper: full });
  server.launch();
  const set = async (): Promise<string> =>
    server.with(async (connection) => connection.send("SET", "k", "v")).catch(String);
  await expect.poll(set, { timeout: 20_000 }).toBe("+OK");
  expect((await server.stop()).code).toBe(0);
});
