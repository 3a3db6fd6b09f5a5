// Checks that `kvorum import --follow` does not harm a real Redis that fails over, shuts down or
// cannot save, and does not report success while that Redis is disconnected from its master.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import { isInstalled, newerPeer, RedisServer } from "../support/redis-server.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { Importer, outcomeOf } from "./importer.ts";
import { repeats } from "../support/scale.ts";

const POLL_OPTIONS = { timeout: 60_000 };
const CUTOVER_MESSAGE = "Clients can now switch to Kvorum.";

const lab = new Lab();
let target: RespConnection;
let importer: Importer;

beforeAll(async () => {
  const kvorum = await KvorumServer.start(lab, { fsync: "no" });
  target = await kvorum.connect();
  await target.call("KV.IMPORT", "WRITE");
  importer = new Importer(lab, kvorum.port);
});
beforeEach(() => target.call("FLUSHALL"));
afterAll(() => lab.close());

interface Redis {
  readonly server: RedisServer;
  readonly client: RespConnection;
  readonly url: string;
}

async function fieldOf({ client }: Redis, name: string): Promise<string | undefined> {
  return new RegExp(`^${name}:(.*)\r$`, "m").exec((await client.call("INFO")).text)?.[1];
}

async function startRedis(program: string, ...flags: readonly string[]): Promise<Redis> {
  const server = await RedisServer.start(
    lab,
    ["--repl-diskless-sync-delay", "0", ...flags],
    program,
  );
  onTestFinished(() => server.stop());
  return { server, client: await server.connect(), url: `redis://127.0.0.1:${server.port}` };
}

async function startReplica(program: string, master: Redis): Promise<Redis> {
  const replica = await startRedis(program, "--replicaof", "127.0.0.1", `${master.server.port}`);
  await expect.poll(() => fieldOf(replica, "master_link_status"), POLL_OPTIONS).toBe("up");
  return replica;
}

async function follow({ url }: Redis): Promise<Program> {
  const program = importer.launch(url, "--follow");
  await program.waitFor(/Kvorum is replicating/);
  return program;
}

/** Writes to a master, and waits until the write is in Kvorum. */
async function writeThrough({ client }: Redis): Promise<void> {
  const { text } = await client.call("INCR", "n");
  await expect.poll(async () => (await target.call("GET", "n")).text, POLL_OPTIONS).toBe(text);
}

async function startSentinel(program: string, master: Redis): Promise<RespConnection> {
  const [port, directory] = [await freePort(), lab.freshDirectory("sentinel")];
  const path = join(directory, "sentinel.conf");
  const lines = [`port ${port}`, "bind 127.0.0.1", `dir ${directory}`];
  lines.push(`sentinel monitor shop 127.0.0.1 ${master.server.port} 1`);
  lines.push("sentinel down-after-milliseconds shop 2000", "sentinel failover-timeout shop 5000");
  writeFileSync(path, `${lines.join("\n")}\n`);
  const sentinel = lab.start(program, [path, "--sentinel"]);
  onTestFinished(async () => void (await sentinel.kill()));
  await sentinel.waitFor(/\+slave slave 127.0.0.1:0 /);
  return RespConnection.open(port);
}

const programs = [isInstalled("redis-server") ? "redis-server" : null, newerPeer("redis-server")]
  .filter((program) => program !== null)
  .map((program) => [program === "redis-server" ? "the installed Redis" : "Redis 8.8", program]);

const sources = [...repeats(...programs.slice(0, -1)), ...programs.slice(-1)];

describe.each(sources)("%s", (_name, program) => {
  test("FAILOVER promotes the real replica, even if the import attached first", async () => {
    const master = await startRedis(program);
    await follow(master);
    const replica = await startReplica(program, master);
    await writeThrough(master);
    await pause(300);
    expect((await master.client.call("FAILOVER")).text).toBe("OK");
    await expect.poll(() => fieldOf(replica, "role"), POLL_OPTIONS).toBe("master");
    expect(await fieldOf(master, "master_port")).toBe(`${replica.server.port}`);
    await writeThrough(replica);
  });

  test("FAILOVER without a real replica promotes nothing, even at offset 0", async () => {
    const master = await startRedis(program, "--repl-ping-replica-period", "3600");
    const following = await follow(master);
    expect(await fieldOf(master, "master_repl_offset")).toBe("0");
    await master.client.call("FAILOVER");
    await following.waitFor(/send FAILOVER ABORT/);
    expect(await fieldOf(master, "role")).toBe("master");
    await master.client.call("FAILOVER", "ABORT");
    await writeThrough(master);
  });

  test("Sentinel promotes only a real replica, from which the import can resume", async () => {
    const master = await startRedis(program);
    await follow(master);
    const alone = await startSentinel(program, master);
    expect((await alone.call("SENTINEL", "FAILOVER", "shop")).text).toMatch(/^NOGOODSLAVE/);
    await alone.call("SENTINEL", "REMOVE", "shop");
    const replica = await startReplica(program, master);
    const sentinel = await startSentinel(program, master);
    await writeThrough(master);
    await expect
      .poll(async () => (await replica.client.call("GET", "n")).text, POLL_OPTIONS)
      .toBe("1");
    await master.server.stop();
    const masterPort = async (): Promise<string | undefined> =>
      (await sentinel.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop")).items[1]?.text;
    await expect.poll(masterPort, POLL_OPTIONS).toBe(`${replica.server.port}`);
    // Sentinel disconnects the clients of the replica that it promotes.
    await (await replica.server.connect()).call("INCR", "n");
    expect(await importer.run(replica.url, "--finish")).toEqual([
      0,
      expect.stringMatching(/resuming at offset[^]*can now switch/),
    ]);
    expect((await target.call("GET", "n")).text).toBe("2");
  });

  test("SHUTDOWN does not wait for the import, and WAIT counts it", async () => {
    const master = await startRedis(program, "--shutdown-timeout", "3600");
    await follow(master);
    await master.client.call("SET", "last", 1);
    expect((await master.client.call("WAIT", 1, 60_000)).text).toBe("1");
    await expect(master.client.call("SHUTDOWN")).rejects.toThrow(/closed|ECONNRESET/);
    expect((await target.call("GET", "last")).text).toBe("1");
  });
});

describe.skipIf(programs.length === 0)("an unhealthy source", () => {
  const program = programs[0]?.[1] ?? "";

  test("backs off between full syncs if the source cannot save", async () => {
    const master = await startRedis(program, "--repl-diskless-sync", "no");
    await master.client.call("SET", "n", 1);
    mkdirSync(join(master.server.directory, "dump.rdb"));
    const following = importer.launch(master.url, "--follow");
    await following.waitFor(/retrying in 4 s/);
    expect(await fieldOf(master, "total_forks")).toBe("3");
    expect(following.output).toContain("Check the Redis log for the cause");
    await master.client.call("CONFIG", "SET", "repl-diskless-sync", "yes");
    await following.waitFor(/Kvorum is replicating/);
  });

  test("writes that FAILOVER has paused do not count as stopped", async () => {
    const master = await startRedis(program);
    const writer = await master.server.connect();
    const writing = setInterval(() => void writer.call("INCR", "n"), 50);
    onTestFinished(() => clearInterval(writing));
    const finishing = importer.launch(master.url, "--finish");
    await finishing.waitFor(/still receiving writes/);
    await master.client.call("FAILOVER");
    await finishing.waitFor(/waiting, because .*FAILOVER/);
    clearInterval(writing);
    await master.client.call("FAILOVER", "ABORT");
    expect(await outcomeOf(finishing)).toEqual([0, expect.stringContaining(CUTOVER_MESSAGE)]);
    expect(await target.send("GET", "n")).toBe(await writer.send("GET", "n"));
  });

  test("a replica that has lost its master does not count as idle", async () => {
    const master = await startRedis(program, "--repl-ping-replica-period", "1");
    const replica = await startReplica(program, master);
    await master.client.call("SET", "n", 0);
    const writing = setInterval(() => void master.client.call("INCR", "n"), 50);
    onTestFinished(() => clearInterval(writing));
    const finishing = importer.launch(replica.url, "--finish");
    await finishing.waitFor(/still receiving writes/);
    await master.client.pipeline([
      ["ACL", "SETUSER", "default", "-psync", "-sync"],
      ["CLIENT", "KILL", "TYPE", "replica"],
    ]);
    await finishing.waitFor(/waiting, because .*has lost its master/);
    clearInterval(writing);
    await master.client.call("ACL", "SETUSER", "default", "+@all");
    expect(await outcomeOf(finishing)).toEqual([0, expect.stringContaining(CUTOVER_MESSAGE)]);
    expect(await target.send("GET", "n")).toBe(await master.client.send("GET", "n"));
  });

  test("a replica whose link is up but silent does not count as idle", async () => {
    const master = await startRedis(program, "--repl-ping-replica-period", "3600");
    const replica = await startReplica(program, master);
    const finishing = importer.launch(replica.url, "--finish", "--quick");
    await finishing.waitFor(/waiting for a ping from its master/);
    await pause(1_500);
    expect(finishing.exitStatus).toBeNull();
    await master.client.call("CONFIG", "SET", "repl-ping-replica-period", "1");
    expect(await outcomeOf(finishing)).toEqual([0, expect.stringContaining(CUTOVER_MESSAGE)]);
  });

  test("a plain import from a replica that has lost its master fails", async () => {
    const master = await startRedis(program);
    await master.client.call("SET", "n", 1);
    const replica = await startReplica(program, master);
    await master.server.stop();
    expect(await importer.run(replica.url)).toEqual([
      1,
      expect.stringContaining("lost its master"),
    ]);
    expect((await importer.run(replica.url, "--compare"))[0]).toBe(0);
  });
});
