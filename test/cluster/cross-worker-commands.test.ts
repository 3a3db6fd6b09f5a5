// Tests that with `--workers N`, client pauses, logs and MONITOR cover all workers, whichever
// worker a client is connected to.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { kvorumPath } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import type { Reply } from "../support/reply.ts";
import { RespConnection } from "../support/resp-connection.ts";

/** The offsets from the shared port of all ports that the two workers use. */
const PORT_OFFSETS = [0, 1, 2, 2_000, 2_001, 10_000, 10_001];
const PATIENT = { timeout: 30_000 };
const MIB_OF_ARGS = Array.from({ length: 16 }, () => "x".repeat(64 * 1024));

let lab: Lab;
let port: number;
let server: Program;
const opened: RespConnection[] = [];

beforeAll(async () => {
  lab = new Lab();
  port = await freePort(PORT_OFFSETS);
  const flags = ["--port", `${port}`, "--data", lab.freshDirectory("as-one"), "--workers", "2"];
  server = lab.start(process.execPath, [kvorumPath, "server", ...flags]);
  await server.waitFor(/ready on .*2 workers/);
});

afterEach(() => {
  for (const connection of opened.splice(0)) connection.close();
});

afterAll(async () => {
  await lab.close();
});

async function connect(to: number): Promise<RespConnection> {
  const connection = await RespConnection.open(to);
  opened.push(connection);
  return connection;
}

/** Returns a connection to the shared port that was accepted by the given worker. */
async function at(worker: number): Promise<RespConnection> {
  for (;;) {
    const connection = await connect(port);
    if (Number((await connection.call("CLIENT", "ID")).text) % 2 === worker % 2) return connection;
    connection.close();
  }
}

async function pidOf(connection: RespConnection): Promise<number> {
  return Number(/process_id:(\d+)/.exec((await connection.call("INFO", "server")).text)![1]);
}

async function killAndAwait(pid: number): Promise<void> {
  const returns = (): number => server.output.split("worker process restarted").length;
  const before = returns();
  process.kill(pid, "SIGKILL");
  await expect.poll(returns, PATIENT).toBeGreaterThan(before);
}

async function whileStopped<T>(pid: number, work: () => Promise<T>): Promise<T> {
  process.kill(pid, "SIGSTOP");
  return work().finally(() => process.kill(pid, "SIGCONT"));
}

/** Sends a write, and expects a pause to block it. */
async function expectBlocked(writer: RespConnection): Promise<void> {
  writer.write("SET held 1\r\n");
  await pause(300);
  expect(writer.unread).toEqual([]);
}

/** Reads the next lines of a MONITOR connection, and returns their commands. */
async function readMonitor(monitor: RespConnection, count: number): Promise<string[]> {
  const lines = await monitor.readMany(count, PATIENT.timeout);
  return lines.map(({ text }) => text.replace(/^.*?\] /, ""));
}

function echoed({ items }: Reply): string[] {
  const commands = items.map((entry) => entry.items[3]!.items.map(({ text }) => text));
  return commands.filter(([name]) => name === "ECHO").map(([, text]) => text!);
}

test("a pause blocks the clients of all workers until any worker ends it", async () => {
  const [admin, near, far, farAdmin] = [await at(1), await at(1), await at(2), await at(2)];
  expect(await admin.send("CLIENT", "PAUSE", "600000", "WRITE")).toBe("+OK");
  await Promise.all([expectBlocked(far), expectBlocked(near)]);
  expect(await farAdmin.send("CLIENT", "UNPAUSE")).toBe("+OK");
  for (const each of [near, far]) expect((await each.read()).text).toBe("OK");

  await admin.call("CLIENT", "PAUSE", "600000", "WRITE");
  await expectBlocked(far);
  await admin.pipeline([["MULTI"], ["CLIENT", "UNPAUSE"], ["EXEC"]]);
  expect((await far.read()).text).toBe("OK");

  const startMs = performance.now();
  expect(await admin.send("CLIENT", "PAUSE", "500")).toBe("+OK");
  await far.call("PING");
  expect(performance.now() - startMs).toBeGreaterThan(490);
});

test("concurrent PAUSE and UNPAUSE leave all workers in the same state", async () => {
  const [first, second, near, far] = [await at(1), await at(2), await at(1), await at(2)];
  const own = [await connect(port + 1), await connect(port + 2)];
  // Each worker receives its own command before it is notified of the other worker's.
  await whileStopped(server.pid, async () => {
    first.write("CLIENT PAUSE 600000 WRITE\r\n");
    second.write("CLIENT UNPAUSE\r\n");
    await expect.poll(() => own[0]!.send("CLIENT", "LIST")).toContain("cmd=client|pause");
    await expect.poll(() => own[1]!.send("CLIENT", "LIST")).toContain("cmd=client|unpause");
  });
  await Promise.all([first.read(), second.read()]);
  for (const each of [near, far]) each.write("SET crossed 1\r\n");
  const settled = async (): Promise<boolean> =>
    (await first.call("INFO", "clients")).text.includes("blocked_clients:2\r") ||
    near.unread.length + far.unread.length === 2;
  await expect.poll(settled, PATIENT).toBe(true);
  await first.call("CLIENT", "UNPAUSE");
});

test("SLOWLOG merges the entries of all workers, newest first", async () => {
  const [first, second, own] = [await at(1), await at(2), await connect(port + 2)];
  expect(await first.send("CONFIG", "SET", "slowlog-log-slower-than", "0")).toBe("+OK");
  await second.call("ECHO", "forgotten");
  expect(await first.send("SLOWLOG", "RESET")).toBe("+OK");
  for (const [place, each] of [second, first, second, second, first, second].entries()) {
    await pause(5);
    await each.call("ECHO", `${place}`);
  }
  expect(echoed(await first.call("SLOWLOG", "GET", "3"))).toEqual(["5", "4", "3"]);
  await second.call("CONFIG", "SET", "slowlog-log-slower-than", "-1");
  const all = await first.call("SLOWLOG", "GET", "-1");
  expect(echoed(all)).toEqual(["5", "4", "3", "2", "1", "0"]);
  const ids = all.items.map(({ items }) => Number(items[0]!.text));
  expect(ids).toEqual([...new Set(ids)].toSorted((left, right) => right - left));
  expect(await second.send("SLOWLOG", "LEN")).toBe(`:${ids.length}`);
  expect((await first.call("SLOWLOG", "GET", "0")).items).toEqual([]);
  expect(await first.send("SLOWLOG", "GET", "-2")).toContain("count should be");

  expect(echoed(await own.call("SLOWLOG", "GET", "-1"))).toEqual(["5", "3", "2", "0"]);
  const [, , exec] = await first.pipeline([["MULTI"], ["SLOWLOG", "GET"], ["EXEC"]]);
  expect(echoed(exec!.items[0]!)).toEqual(["4", "1"]);
  expect((await first.call("EVAL", "return redis.call('SLOWLOG', 'LEN')", 0)).kind).toBe("integer");

  await first.call("CONFIG", "SET", "slowlog-max-len", "3");
  expect(await second.send("SLOWLOG", "LEN")).toBe(":3");
  expect((await second.call("SLOWLOG", "GET", "-1")).items).toHaveLength(3);
});

test("ACL LOG and LATENCY merge the entries of all workers", async () => {
  const [first, second] = [await at(1), await at(2)];
  for (const [place, each] of [second, first, second].entries()) {
    await pause(5);
    await each.call("AUTH", `user${place}`, "wrong");
  }
  const { items } = await first.call("ACL", "LOG");
  expect(items.map((entry) => entry.items[9]!.text)).toEqual(["user2", "user1", "user0"]);
  expect(new Set(items.map((entry) => entry.items[15]!.text)).size).toBe(3);
  expect((await first.call("ACL", "LOG", "2")).items).toHaveLength(2);
  expect((await first.call("ACL", "LOG", "-1")).items).toEqual([]);
  await first.call("ACL", "LOG", "RESET");
  expect((await second.call("ACL", "LOG")).items).toEqual([]);

  const pid = await pidOf(second);
  const longest = async (): Promise<number> => {
    const samples = (await first.call("LATENCY", "HISTORY", "event-loop")).items;
    return Math.max(...samples.map((sample) => Number(sample.items[1]!.text)));
  };
  // Node.js does not count a stall that begins right after its delay statistics were read.
  const afterStall = async (): Promise<number> => {
    await whileStopped(pid, () => pause(1_200));
    await pause(1_200);
    return longest();
  };
  await expect.poll(afterStall, PATIENT).toBeGreaterThan(900);
  expect(await first.send("LATENCY", "LATEST")).toContain("event-loop");
  expect(await first.send("LATENCY", "RESET", "event-loop")).toBe(":1");
  expect(await longest()).toBeLessThan(900);
});

test("MONITOR shows the commands of all workers once, with secrets redacted", async () => {
  const [monitor, near, far, own] = [
    await at(1),
    await at(1),
    await at(2),
    await connect(port + 1),
  ];
  expect([await monitor.send("MONITOR"), await own.send("MONITOR")]).toEqual(["+OK", "+OK"]);
  await far.pipeline([["AUTH", "ann", "secret"], ["MULTI"], ["SET", "a", "1"], ["EXEC"]]);
  expect(await readMonitor(monitor, 4)).toEqual([
    '"AUTH" "(redacted)" "(redacted)"',
    '"MULTI"',
    '"set" "a" "1"',
    '"EXEC"',
  ]);
  await near.call("ECHO", "near");
  for (const each of [monitor, own]) expect(await readMonitor(each, 1)).toEqual(['"ECHO" "near"']);

  expect(await monitor.send("RESET")).toBe("+RESET");
  await far.call("ECHO", "unseen");
  await near.call("CLIENT", "LIST");
  expect(await monitor.send("PING")).toBe("+PONG");
});

test("a monitor is disconnected if it or its worker stops reading", async () => {
  const [deaf, far] = [await at(1), await at(2)];
  const pid = await pidOf(deaf);
  const flood = async (): Promise<void> => {
    for (let count = 0; count < 60; count++) await far.call("COMMAND", "INFO", ...MIB_OF_ARGS);
  };
  await deaf.call("MONITOR");
  deaf.socket.pause();
  await flood();
  await server.waitFor(/output buffer limit/);

  for (const stopped of [pid, server.pid]) {
    // This request queues behind the rest of the previous flood. If that output were dropped later,
    // it would close the next monitor.
    await expect.poll(() => far.send("SLOWLOG", "LEN"), PATIENT).toMatch(/^:\d+$/);
    const monitor = await at(1);
    await monitor.call("MONITOR");
    await whileStopped(stopped, flood);
    await expect.poll(() => monitor.isClosed, PATIENT).toBe(true);
  }
  await server.waitFor(/MONITOR output between workers exceeded/);
});

test("a hung worker does not block any command forever", async () => {
  const [monitor, pauser, reader, far] = [await at(1), await at(1), await at(1), await at(2)];
  const answers = await whileStopped(await pidOf(far), () =>
    Promise.all([
      monitor.send("MONITOR"),
      pauser.send("CLIENT", "PAUSE", "1", "WRITE"),
      reader.send("SLOWLOG", "GET"),
    ]),
  );
  const silent: unknown = expect.stringContaining("worker 2 on this host did not respond");
  expect(answers).toEqual(["+OK", silent, silent]);
  await reader.call("SLOWLOG", "LEN");
  await far.call("ECHO", "back");
  expect(await readMonitor(monitor, 1)).toEqual(['"ECHO" "back"']);
});

test("an active pause and an active monitor also apply to a restarted worker", async () => {
  const [admin, monitor, pid] = [await at(1), await at(1), await pidOf(await at(2))];
  await admin.call("CLIENT", "PAUSE", "600000", "WRITE");
  await monitor.call("MONITOR");
  const restarted = killAndAwait(pid);
  expect((await admin.call("SLOWLOG", "LEN")).kind).toBe("integer");
  await restarted;
  const far = await connect(port + 2);
  await far.call("ECHO", "again");
  expect(await readMonitor(monitor, 1)).toEqual(['"ECHO" "again"']);
  await expectBlocked(far);
  await admin.call("CLIENT", "UNPAUSE");
  expect((await far.read()).text).toMatch(/^(OK|MOVED)/);
});

test("a password applies to all workers", async () => {
  await expect.poll(async () => (await at(1)).send("PING"), PATIENT).toBe("+PONG");
  const [first, second] = [await at(0), await at(1)];
  expect(await first.send("CONFIG", "SET", "requirepass", "for all")).toBe("+OK");
  expect(await second.send("AUTH", "for all")).toBe("+OK");
  await first.call("AUTH", "for all");
  expect(await first.send("CONFIG", "SET", "requirepass", "")).toBe("+OK");
});

test("a password from a worker's own port applies to all, even after a restart", async () => {
  const [own, pid, password] = [await connect(port + 1), await pidOf(await at(2)), "für alle"];
  await own.call("MULTI");
  await own.call("CONFIG", "SET", "requirepass", password);
  expect(await own.send("EXEC")).toContain("cannot be changed inside a transaction");
  await own.call("CONFIG", "SET", "requirepass", password);
  for (const restarts of [false, true]) {
    if (restarts) await killAndAwait(pid);
    const far = await connect(port + 2);
    expect(await far.send("PING")).toMatch(/^-NOAUTH/);
    expect(await far.send("AUTH", password)).toBe("+OK");
  }
  await own.call("CONFIG", "SET", "requirepass", "");
});
