// Tests `kvorum server --workers N`, which runs several nodes as one service that survives the
// failure of any of them.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { type ListedShard, shardsIn } from "../support/sharded-mode.ts";
import { kvorumPath } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { inheritedEnv, type Program } from "../support/program.ts";
import { RespConnection } from "../support/resp-connection.ts";

const READY = /^kvorum \S+ ready on .*\(2 workers: nodes 1, 2 of cluster \w+, HTTP on \d+\)$/m;
/** The offsets from the shared port of all ports that the two workers use. */
const PORT_OFFSETS = [0, 1, 2, 2_000, 2_001, 10_000, 10_001];
const PASSWORD = "secret";
const PATIENT = { timeout: 60_000 };
const NAMES = Array.from({ length: 200 }, (_, at) => `key${at}`);

let lab: Lab;
let port: number;
let data: string;
let server: Program;

beforeAll(async () => {
  lab = new Lab();
  port = await freePort(PORT_OFFSETS);
  data = lab.freshDirectory("workers");
});

afterAll(async () => {
  await lab.close();
});

function start(...flags: string[]): Program {
  const place = ["--port", `${port}`, "--data", data, "--requirepass", PASSWORD];
  return lab.start(process.execPath, [kvorumPath, "server", ...place, ...flags]);
}

async function connect(to = port): Promise<RespConnection> {
  const connection = await RespConnection.open(to);
  await connection.call("AUTH", PASSWORD);
  return connection;
}

/** Expects all keys to be readable, whichever worker accepts the connection. */
async function expectAll(): Promise<void> {
  for (let round = 0; round < 4; round++) {
    const connection = await connect();
    const { items } = await connection.call("MGET", ...NAMES);
    expect(items.filter(({ text }) => text === "1")).toHaveLength(NAMES.length);
    connection.close();
  }
}

test("two workers share the slots, and a killed worker is restarted", async () => {
  server = start("--workers", "2");
  await server.waitFor(READY);
  const connection = await connect();
  const layout = async (): Promise<number[][]> => {
    const shards: readonly ListedShard[] = shardsIn(await connection.call("KV.SHARD", "LIST"));
    return shards
      .slice(1)
      .map(({ leader, slotCount, voters }) => [leader, slotCount, voters.length])
      .toSorted((left, right) => left[0]! - right[0]!);
  };
  // Both shards are split off on the first worker, and then one of them moves.
  await expect.poll(layout, PATIENT).toEqual([
    [1, 8192, 1],
    [2, 8192, 1],
  ]);
  await connection.pipeline(NAMES.map((name) => ["SET", name, "1"]));
  connection.close();
  await expectAll();

  const second = await connect(port + 2);
  const [first, own] = [await connect(port + 1), (await second.call("CLIENT", "ID")).text];
  expect(Number((await first.call("CLIENT", "ID")).text) % 2).toBe(1);
  expect(Number(own) % 2).toBe(0);
  expect((await first.call("CLIENT", "KILL", "ID", own)).text).toMatch(
    new RegExp(`^ERR client ${own} .* worker 2 .* port ${port + 2}$`),
  );
  first.close();
  const { text } = await second.call("INFO", "server");
  const worker = Number(/process_id:(\d+)/.exec(text)![1]);
  expect(worker).not.toBe(server.pid);
  process.kill(worker, "SIGKILL");
  await server.waitFor(/"worker process restarted"/);
  await expectAll();
});

/** Returns a connection to the shared port that the given worker accepted, and its client ID. */
async function connectAt(worker: number): Promise<[RespConnection, string]> {
  for (;;) {
    const connection = await connect();
    const { text } = await connection.call("CLIENT", "ID");
    if (Number(text) % 2 === worker % 2) return [connection, text];
    connection.close();
  }
}

async function field(connection: RespConnection, name: string): Promise<string> {
  const { text } = await connection.call("INFO", "everything");
  return new RegExp(`^${name}:(.*)\\r$`, "m").exec(text)?.[1] ?? "";
}

test("CLIENT LIST, UNBLOCK and KILL on the shared port cover all workers", async () => {
  const [[admin, adminId], [near, nearId]] = [await connectAt(1), await connectAt(1)];
  const [[far, farId], [other, otherId]] = [await connectAt(2), await connectAt(2)];
  const listed = async (...words: string[]): Promise<string[]> => {
    const { text } = await admin.call("CLIENT", "LIST", ...words);
    return [...text.matchAll(/^id=(\d+)/gm)].map(([, id]) => id!);
  };
  expect(await listed()).toEqual(expect.arrayContaining([adminId, nearId, farId, otherId]));
  expect(await listed("ID", nearId, farId)).toEqual([nearId, farId]);

  far.write("BLPOP nothing 0\r\n");
  await expect.poll(() => admin.send("CLIENT", "UNBLOCK", farId, "ERROR"), PATIENT).toBe(":1");
  expect((await far.read()).text).toContain("UNBLOCKED");

  const address = /addr=(\S+)/.exec((await other.call("CLIENT", "INFO")).text)![1]!;
  expect(await admin.send("CLIENT", "KILL", address)).toBe("+OK");
  await other.closed();
  expect(await admin.send("CLIENT", "KILL", address)).toContain("No such client");

  await admin.call("ACL", "SETUSER", "app", "on", "nopass", "+@all");
  for (const each of [near, far]) {
    await expect.poll(() => each.send("ACL", "USERS"), PATIENT).toContain("app");
    await each.call("AUTH", "app", "any");
  }
  expect(await far.send("CLIENT", "KILL", "USER", "app", "SKIPME", "NO")).toBe(":2");
  await Promise.all([near.closed(), far.closed()]);
  admin.close();
});

test("INFO sums over workers for non-cluster clients, and skips a hung worker", async () => {
  const [[first], [second]] = [await connectAt(1), await connectAt(2)];
  const own = await connect(port + 1);
  await second.call("ECHO", "forgotten");
  expect(await first.send("CONFIG", "RESETSTAT")).toBe("+OK");
  await first.call("ECHO", "one");
  const [, , sum, behind] = await second.pipeline([
    ["ECHO", "two"],
    ["SET", "key0", "1"],
    ["INFO", "commandstats"],
    ["ECHO", "three"],
  ]);
  expect([sum!.text, behind!.text]).toEqual([expect.stringContaining("echo:calls=2,"), "three"]);
  expect(await field(own, "cmdstat_echo")).toMatch(/^calls=1,/);
  await expect.poll(() => field(first, "connected_clients"), PATIENT).toBe("3");
  expect(await field(own, "connected_clients")).toBe("2");
  expect(await field(first, "kvorum_workers_counted")).toBe("2");
  expect(await field(first, "db0")).toMatch(/^keys=200,/);

  // MULTI and scripts cannot wait for other workers, and cluster clients query each node
  // themselves.
  const [, , exec] = await first.pipeline([["MULTI"], ["INFO", "clients"], ["EXEC"]]);
  expect(exec!.items[0]!.text).toContain("connected_clients:2\r");
  const script = await first.call("EVAL", "return redis.call('INFO', 'clients')", "0");
  expect(script.text).toContain("connected_clients:");
  await second.call("CLUSTER", "SHARDS");
  expect(await field(second, "connected_clients")).toBe("1");
  const args = [kvorumPath, "status", "--json", "-p", `${port}`, "-a", PASSWORD];
  const status = execFileSync(process.execPath, args, { encoding: "utf8", env: inheritedEnv });
  const { nodes } = JSON.parse(status) as { nodes: { residentBytes: number }[] };
  const all = Number(await field(first, "used_memory_rss"));
  expect((nodes[0]!.residentBytes + nodes[1]!.residentBytes) / all).toBeLessThan(1.25);

  const hanging = Number(await field(second, "process_id"));
  const [asker] = await connectAt(1);
  process.kill(hanging, "SIGSTOP");
  const asked = Promise.all([field(first, "kvorum_workers_counted"), asker.send("CLIENT", "LIST")]);
  const answers = await asked.finally(() => process.kill(hanging, "SIGCONT"));
  expect(answers).toEqual(["1", expect.stringContaining("worker 2 on this host did not")]);
  expect(await field(first, "kvorum_workers_counted")).toBe("2");
  for (const each of [first, second, own, asker]) each.close();
});

test("a worker that is killed during startup is restarted", async () => {
  const own = await freePort(PORT_OFFSETS);
  const place = ["--port", `${own}`, "--data", lab.freshDirectory("killed")];
  const service = lab.start(process.execPath, [kvorumPath, "server", ...place, "--workers", "2"]);
  const children = `/proc/${service.pid}/task/${service.pid}/children`;
  let workers: string[] = [];
  while (workers.length < 2) {
    await pause(10);
    workers = readFileSync(children, "utf8").trim().split(" ").filter(Boolean);
  }
  process.kill(Number(workers[1]), "SIGKILL");
  await service.waitFor(READY);
  expect((await service.terminate()).code).toBe(0);
});

test("SHUTDOWN stops all workers, and all data is present after a restart", async () => {
  const connection = await connect();
  connection.write("SHUTDOWN\r\n");
  expect((await server.exited).code).toBe(0);

  const alone = start();
  expect((await alone.exited).code).toBe(1);
  expect(alone.output).toContain("[BAD_CONFIG]");
  expect(alone.output).toContain("Start with --workers 2");

  const again = start("--workers", "2");
  await again.waitFor(READY);
  await expectAll();
  expect((await again.terminate()).code).toBe(0);
});
