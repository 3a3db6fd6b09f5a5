// Tests `redis-cli --rdb` and REPLICAOF with the real Redis programs. If REDIS8_SERVER and
// VALKEY9_SERVER give the paths of later releases, those are tested as Redis replicas too.
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { runCommands } from "../backup/helpers.ts";
import { change, fill } from "../import/all-types.ts";
import { contentsOf } from "../import/contents.ts";
import { Importer } from "../import/importer.ts";
import { ensureShards } from "../support/sharded-mode.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { save } from "../support/save.ts";
import { Transfers, transfersIn } from "./transfers.ts";

const RETENTION_FLAGS = ["--changefeed-retention", "1gb"];
const SOON = { timeout: 60_000, interval: 20 };
const { REDIS8_SERVER: redis8, VALKEY9_SERVER: valkey9 } = process.env;
const hasRedis = isInstalled("redis-server") && isInstalled("redis-cli");

const lab = new Lab();
afterAll(() => lab.close());

async function fetchFile(port: number, flag = "--rdb", ...more: string[]): Promise<string> {
  const file = join(lab.freshDirectory("rdb"), "dump.rdb");
  await promisify(execFile)("redis-cli", ["-p", String(port), ...more, flag, file]);
  return file;
}

async function startRedis(flags: string[], command?: string): Promise<RespConnection> {
  const redis = await RedisServer.start(lab, flags, command);
  onTestFinished(() => redis.stop());
  return redis.connect();
}

/**
 * Loads an RDB file into Redis 7.0 after relabeling it as version 10. Redis 7.0 rejects version 11
 * by its number, but can read all of it except idle consumers.
 */
async function load(file: string): Promise<RespConnection> {
  const bytes = readFileSync(file);
  expect(bytes.toString("latin1", 0, 9)).toBe("REDIS0011");
  bytes.write("REDIS0010");
  writeFileSync(file, bytes.fill(0, bytes.length - 8));
  return startRedis(["--dir", dirname(file), "--sanitize-dump-payload", "yes"]);
}

function startReplica(port: number, command?: string): Promise<RespConnection> {
  // Make the Redis replica exit if a replicated command fails.
  const strict = ["--propagation-error-behavior", "panic"];
  return startRedis(["--replicaof", "127.0.0.1", String(port), ...strict], command);
}

async function field(connection: RespConnection, name: string): Promise<string> {
  return new RegExp(`^${name}:(.*)\r$`, "m").exec((await connection.call("INFO")).text)?.[1] ?? "";
}

/** Returns the replication ID, which changes with every full resync. */
const replicationIdOf = (replica: RespConnection): Promise<string> =>
  field(replica, "master_replid");

async function expectSame(source: RespConnection, ...replicas: RespConnection[]): Promise<void> {
  const now = String(Math.random());
  await source.call("SET", "now", now);
  const contents = await contentsOf(source);
  for (const replica of replicas) {
    await expect.poll(async () => (await replica.call("GET", "now")).text, SOON).toBe(now);
    expect(await contentsOf(replica)).toEqual(contents);
  }
}

/** Writes all types, limited to what Redis 7.0 supports. */
async function fillForRedis7(client: RespConnection): Promise<void> {
  await fill(client, false);
  const words = Array.from({ length: 1500 }, (_, at) => `${at}`.padEnd(1000, "x"));
  await client.pipeline([
    ["DEL", "hash:timed", "hash:timed-table"],
    ["XGROUP", "DELCONSUMER", "stream", "readers", "cid"],
    ["SET", "large:string", words.join("")],
    ["RPUSH", "large:list", ...words],
    ["SADD", "large:set", ...words],
    ["ZADD", "large:zset", ...words.flatMap((word, at) => [at, word])],
    ["HSET", "large:hash", ...words.flatMap((word, at) => [at, word])],
    ...words.map((word) => ["XADD", "large:stream", "*", "word", word]),
  ]);
}

describe.skipIf(!hasRedis)("a disk engine node without a change feed", () => {
  let server: KvorumServer;
  let client: RespConnection;

  beforeAll(async () => {
    server = await KvorumServer.start(lab, { nodes: 1, fsync: "no", engine: "disk" });
    client = await server.connect();
    await fillForRedis7(client);
    await save(client);
  });
  afterAll(() => server.stop());

  it("sends all types, databases and functions to redis-cli", async () => {
    const contents = await contentsOf(client);
    const [all, functions] = await Promise.all([
      fetchFile(server.port),
      fetchFile(server.port, "--functions-rdb"),
    ]);
    expect(await contentsOf(await load(all))).toEqual(contents);
    const libraries = Object.keys(await contentsOf(await load(functions)));
    expect(libraries.toSorted()).toEqual(["library first", "library second"]);
  });

  it("throttles for a slow reader, and serves the next one when it disconnects", async () => {
    await runCommands(
      client,
      ...Array.from({ length: 40 }, (_, at) => `SETRANGE big:${at} 1000000 x`),
    );
    const slow = connect(server.port, "127.0.0.1").pause();
    slow.write("REPLCONF capa eof\r\nSYNC\r\n");
    await expect.poll(() => field(client, "redis_replica0"), SOON).toContain("state=send_bulk");
    const next = fetchFile(server.port);
    await expect.poll(() => field(client, "redis_replica1"), SOON).toContain("state=wait_bgsave");
    await pause(200);
    const { text } = await client.call("CLIENT", "LIST", "TYPE", "replica");
    expect(text).toContain("flags=S");
    expect(Number(/omem=(\d+)/.exec(text)![1])).toBeLessThan(1_000_000);
    expect(Number(/tot-net-out=(\d+)/.exec(text)![1])).toBeLessThan(30_000_000);
    await runCommands(client, "FLUSHALL", "HSET timed a 1", "HEXPIRE timed 1000 FIELDS 1 a");
    slow.destroy();
    const file = await next;
    expect(readFileSync(file).toString("latin1", 0, 9)).toBe("REDIS0012");
    expect(await new Importer(lab, server.port).run(file, "--compare")).toMatchObject({ 0: 0 });
  });

  it("rejects unsupported requests, and users that cannot read all keys", async () => {
    const other = await server.connect();
    expect(await other.send("SYNC")).toMatch(/^-ERR .*REPLCONF capa eof.*kvorum export/);
    expect(await other.send("REPLCONF", "capa")).toContain("syntax");
    expect(await other.send("REPLCONF", "other", "1")).toContain("Unrecognized");
    await runCommands(other, "REPLCONF capa eof");
    expect(await other.send("PSYNC", "?", "x")).toContain("not an integer");
    // Redis falls back to SYNC, and would mistake the silence after the file for a lack of changes.
    const socket = connect(server.port, "127.0.0.1");
    let heard = "";
    socket.on("data", (bytes) => (heard += String(bytes)));
    socket.write("REPLCONF capa eof\r\nPSYNC ? -1\r\nSYNC\r\n");
    await expect.poll(() => heard, SOON).toMatch(/-NOFEED .*-retention.*-ERR .*requires PSYNC/s);
    socket.destroy();
    await runCommands(client, "ACL SETUSER some on nopass +@all ~some:*");
    await runCommands(client, "ACL SETUSER reader on nopass +@all -@admin ~*");
    await runCommands(other, "RESET", "REPLCONF capa eof", "AUTH some x");
    expect(await other.send("SYNC")).toMatch(/^-NOPERM .*\(%R~\*\)/);
    await client.call("ACL", "SETUSER", "some", "(+ping ~*)");
    expect(await other.send("SYNC")).toMatch(/^-NOPERM .*\(%R~\*\)/);
    expect(await other.send("PSYNC", "?", "-1")).toMatch(/^-NOPERM .*\(%R~\*\)/);
    expect((await other.call("KV.FOLLOW", "SOURCE")).items[2]!.text).toBe("read all keys");
    await runCommands(other, "AUTH reader x");
    expect(await other.send("SYNC")).toContain("NOPERM");
  });
});

describe.skipIf(!hasRedis)("a node with a change feed", () => {
  let server: KvorumServer;
  let client: RespConnection;

  beforeAll(async () => {
    server = await KvorumServer.start(lab, { nodes: 1, fsync: "no", flags: RETENTION_FLAGS });
    client = await server.connect();
    await fillForRedis7(client);
  });
  afterAll(() => server.stop());

  it("resumes replication after disconnects, and resyncs after an oversized change", async () => {
    const transfers = new Transfers([server.port, server.port]);
    const replica = await startReplica(server.port);
    await expect.poll(() => field(replica, "master_link_status"), SOON).toBe("up");
    const stream = await replicationIdOf(replica);
    for (let breaks = 0; breaks < 2; breaks++) {
      await expect.poll(() => field(client, "redis_replica0"), SOON).toContain("state=online");
      await runCommands(client, "SELECT 2", `INCR breaks`, "FUNCTION FLUSH", "SELECT 0");
      await runCommands(replica, "SELECT 2");
      await expect.poll(() => replica.send("GET", "breaks"), SOON).toBe(`"${breaks + 1}"`);
      await runCommands(replica, "SELECT 0", "CLIENT KILL TYPE master");
      await runCommands(client, "SELECT 2", `RPUSH list ${breaks}`, "SELECT 0");
      await expect.poll(() => field(replica, "master_link_status"), SOON).toBe("up");
    }
    await transfers.stop();
    // Redis 7.0 cannot represent a stream with a consumer that has never received an entry.
    await runCommands(client, "XGROUP CREATECONSUMER stream readers idle", "RENAME stream renamed");
    await runCommands(
      client,
      "SPOP set:table 3",
      "INCRBYFLOAT float 0.1",
      "SWAPDB 3 4",
      "SET brief 1 PX 1",
    );
    await runCommands(client, "XREADGROUP GROUP readers eve COUNT 2 STREAMS renamed >");
    const [first] = (await client.call("XPENDING", "renamed", "readers", "-", "+", 1)).items;
    await runCommands(client, `XACKDEL renamed readers DELREF IDS 1 ${first!.items[0]!.text}`);
    await expect.poll(async () => (await replica.call("KEYS", "brief")).items, SOON).toEqual([]);
    await expectSame(client, replica);
    expect(await replicationIdOf(replica)).toBe(stream);
    expect([await field(client, "connected_slaves"), await client.send("WAIT", 1, 1)]).toEqual([
      "0",
      ":0",
    ]);

    await runCommands(client, "SETRANGE long 17000000 x", "RENAME long longer", "DEL longer");
    await expect.poll(() => replicationIdOf(replica), SOON).not.toBe(stream);
    await expectSame(client, replica);
    expect(server.program.output).toContain("too large for the change feed");
  });

  it.each([false, true])(
    "disconnects a Redis replica that loses its permissions (through AUTH: %s)",
    async (logsIn) => {
      await runCommands(client, "ACL SETUSER follower reset on nopass +psync +replconf %R~*");
      await runCommands(client, "ACL SETUSER nobody on nopass");
      const socket = connect(server.port, "127.0.0.1").resume();
      socket.write("AUTH follower x\r\nREPLCONF capa eof\r\nPSYNC ? -1\r\n");
      await expect.poll(() => field(client, "redis_replica0"), SOON).toContain("state=loading");
      const closed = once(socket, "close");
      if (logsIn) socket.write("AUTH nobody x\r\n");
      else await client.call("ACL", "SETUSER", "follower", "resetkeys", "%R~some:*", "(+ping ~*)");
      await closed;
    },
  );

  it("replicates to kvorum import and later releases, including expiring fields", async () => {
    const target = await KvorumServer.start(lab, { fsync: "no" });
    const importer = new Importer(lab, target.port);
    const url = `redis://127.0.0.1:${server.port}`;
    const commands = [redis8, valkey9].filter((command) => command !== undefined);
    await runCommands(client, "FLUSHALL", "FUNCTION FLUSH");
    await fill(client, false);
    const replicas = await Promise.all(
      commands.map((command) => startReplica(server.port, command)),
    );
    await importer.launch(url, "--follow").waitFor(/Kvorum is replicating/);
    await expectSame(client, ...replicas);
    const streams = await Promise.all(replicas.map(replicationIdOf));
    await change(client);
    await expectSame(client, ...replicas);
    expect(await Promise.all(replicas.map(replicationIdOf))).toEqual(streams);
    const [code, output] = await importer.run(url, "--finish");
    expect([code, output]).toEqual([0, expect.stringContaining("resuming at offset")]);
    expect(await contentsOf(await target.connect())).toEqual(await contentsOf(client));
  });
});

describe.skipIf(!hasRedis)("a sharded cluster", () => {
  it("keeps transactions whole during slot migration, and replicates from any node", async () => {
    const cluster = await ProcessCluster.start(lab, { formation: "join", fsync: "no" });
    const { ports } = cluster;
    const client = await RespConnection.open(ports[0]!);
    await ensureShards(ports[0]!, 3);
    await runCommands(client, ...Array.from({ length: 2000 }, (_, at) => `SET still:${at} ${at}`));
    const transfers = new Transfers(ports);
    await runCommands(client, "CONFIG SET changefeed-retention 1gb");
    const moved = ensureShards(ports[0]!, 4);
    const replica = await startReplica(ports[1]!);
    const files: [string, number][] = [];
    for (const port of ports.slice(1)) {
      const answered = transfers.count;
      files.push([await fetchFile(port), answered]);
    }
    await moved;
    await expect.poll(() => field(replica, "master_link_status"), SOON).toBe("up");
    const stream = await replicationIdOf(replica);
    await runCommands(replica, "CLIENT KILL TYPE master");
    await expect.poll(() => field(replica, "master_link_status"), SOON).toBe("up");
    await transfers.stop();
    await expectSame(client, replica);
    expect(await replicationIdOf(replica)).toBe(stream);
    for (const [file, answered] of files) {
      const redis = await load(file);
      expect(await transfersIn(redis)).toBeGreaterThanOrEqual(answered);
      expect((await redis.call("KEYS", "still:*")).items).toHaveLength(2000);
    }

    await runCommands(replica, `REPLICAOF 127.0.0.1 ${ports[2]}`);
    await expect.poll(() => replicationIdOf(replica), SOON).not.toBe(stream);
    await runCommands(client, "FLUSHALL", "MSET a 1 b 2 c 3 d 4");
    await expectSame(client, replica);
    await cluster.killAll();
  });
});
