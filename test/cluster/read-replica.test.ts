// Tests a read replica: a node that replicates but never votes, and serves local reads within the
// staleness that the client allows.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect, type Database } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { RespConnection } from "../support/resp-connection.ts";

let lab: Lab;
let leader: KvorumServer;
let replica: KvorumServer;

beforeAll(async () => {
  lab = new Lab();
  leader = await KvorumServer.start(lab, { shards: 1, nodes: 1 });
  const join = ["--join", `127.0.0.1:${leader.peerPort}`];
  const options = { shards: 1, nodes: 1, http: true };
  replica = await KvorumServer.start(lab, { ...options, flags: [...join, "--replica", "yes"] });
  // Add a third node. If the read replica could vote, there would be three voters instead of two.
  await KvorumServer.start(lab, { shards: 1, nodes: 1, flags: join });
});

afterAll(async () => {
  await lab.close();
});

/** Polls until the reply equals `wanted`. */
async function until(ask: () => Promise<string>, wanted: string): Promise<void> {
  while ((await ask()) !== wanted) await pause(20);
}

async function readsLocally(connection: RespConnection): Promise<boolean> {
  const reply = await connection.send("KV.EXPLAIN", "GET", "a");
  return reply.includes("stale");
}

test("a read replica has the data but does not vote", async () => {
  await leader.with((connection) => connection.send("SET", "a", "1"));
  await replica.with(async (connection) => {
    expect(await connection.send("GET", "a")).toBe('"1"');
    let info = "";
    while (!(info = await connection.send("INFO", "kvorum")).includes("member_3:voter=1"))
      await pause(20);
    expect(info).toContain("role:learner");
    expect(info).toContain("voters:2");
    expect(info).toMatch(/member_2:voter=0,online=1,replica=1/);
  });
});

test("READONLY reads locally, and writes go to the leader", async () => {
  await replica.with(async (connection) => {
    expect(await readsLocally(connection)).toBe(false);
    expect(await connection.send("READONLY")).toBe("+OK");
    expect(await readsLocally(connection)).toBe(true);
    expect(await connection.send("SET", "a", "2")).toBe("+OK");
    await until(() => connection.send("GET", "a"), '"2"');
    expect(await connection.send("READWRITE")).toBe("+OK");
    expect(await readsLocally(connection)).toBe(false);
  });
});

test("the library and the HTTP API also support stale reads", async () => {
  const near: Database = await connect(`kvorum://127.0.0.1:${replica.port}`, { read: "near" });
  await near.set("b", "1");
  await until(async () => String(await near.get("b")), "1");
  await near.close();
  const url = `http://127.0.0.1:${replica.port + 2_000}/v1/keys/b`;
  const read = async (consistency: string): Promise<string> =>
    (await fetch(url, { headers: { consistency } })).text();
  expect(await read("stale; max-age=10")).toBe("1");
  expect(await read("quorum; max-age=10")).toContain("header must be one of");
});

async function post(
  server: KvorumServer,
  path: string,
  consistency: string,
  body: object,
): Promise<string> {
  const url = `http://127.0.0.1:${server.port + 2_000}/v1/${path}`;
  const headers = { consistency, "content-type": "application/json" };
  return (await fetch(url, { method: "POST", headers, body: JSON.stringify(body) })).text();
}

test.each([
  { path: "batch", command: ["XREAD", "STREAMS", "stream", "0"] },
  { path: "batch", command: ["OBJECT", "ENCODING", "a"] },
  { path: "transaction", command: ["GET", "a"] },
])("a quorum read of $command over /v1/$path is logged", async ({ path, command }) => {
  const commitIndex = async (): Promise<number> => {
    const info = await leader.with((connection) => connection.send("INFO", "kvorum"));
    return Number(/commit_index:(\d+)/.exec(info)![1]);
  };
  const before = await commitIndex();
  for (let round = 0; round < 10; round++)
    expect(await post(replica, path, "quorum", { commands: [command] })).toContain("results");
  expect((await commitIndex()) - before).toBeGreaterThanOrEqual(10);
});

test("the library does not base its own writes on near reads", async () => {
  const near = await connect(`kvorum://127.0.0.1:${replica.port}`, {
    read: "near",
    maxAgeMs: 60_000,
  });
  leader.program.signal("SIGSTOP");
  const calls = [near.prefix("none:").delete(), near.queue("jobs").progress("1-1")];
  try {
    expect(await near.get("a")).toBe("2");
    expect(await Promise.race([...calls, pause(300, "waiting")])).toBe("waiting");
  } finally {
    leader.program.signal("SIGCONT");
  }
  expect(await Promise.all(calls)).toEqual([0, undefined]);
  await near.close();
});

test("a read beyond the staleness bound goes to the leader, and fails without one", async () => {
  await replica.with(async (connection) => {
    expect(await connection.send("KV.CONSISTENCY", "stale", "3000")).toBe("+OK");
    expect(await connection.send("KV.CONSISTENCY")).toBe('"stale"');
    expect(await connection.send("KV.CONSISTENCY", "fresh")).toMatch(/^-ERR .*linearizable/);
    expect(await connection.send("KV.CONSISTENCY", "stale", "soon")).toMatch(
      /^-ERR .*milliseconds/,
    );
    leader.program.signal("SIGSTOP");
    const stoppedMs = Date.now();
    expect(await connection.send("GET", "a")).toBe('"2"');
    await until(async () => (await connection.send("GET", "a")).slice(0, 12), "-CLUSTERDOWN");
    expect(Date.now() - stoppedMs).toBeGreaterThan(1_500);
    expect(await connection.send("KV.CONSISTENCY", "stale")).toBe("+OK");
    expect(await connection.send("GET", "a")).toBe('"2"');
    leader.program.signal("SIGCONT");
  });
});
