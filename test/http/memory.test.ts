// Compares the memory analysis with known data, on both engines and across shards.
import { randomBytes } from "node:crypto";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { MemoryAnalysis } from "../../src/recipes/memory-analysis/types.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { runCli } from "../support/shards.ts";

/** All jobs share one hash slot, which a sample of random slots would miss. */
const DATA = [
  { prefix: "{jobs}:", type: "list", count: 8_000, write: ["RPUSH", "j".repeat(100)] },
  { prefix: "user:", type: "hash", count: 7_000, write: ["HSET", "name", "ada"] },
  { prefix: "cache:", type: "string", count: 6_000, write: ["SETEX", "7200", "c".repeat(400)] },
] as const;

describe.each([
  { engine: "memory", shards: 1 },
  { engine: "disk", shards: 3 },
] as const)("with the $engine engine and $shards shards", (options) => {
  const lab = new Lab();
  let server: KvorumServer;
  let client: RespConnection;
  const request = (query: string, user?: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${server.httpPort}/v1/memory?${query}`, {
      headers: user === undefined ? {} : { authorization: `Basic ${btoa(`${user}:pw`)}` },
    });
  const analyze = async (query: string, user?: string) =>
    (await (await request(query, user)).json()) as MemoryAnalysis;
  const usage = async (key: string) => Number((await client.send("MEMORY", "USAGE", key)).slice(1));

  beforeAll(async () => {
    server = await KvorumServer.start(lab, { ...options, nodes: 1, http: true });
    client = await RespConnection.open(server.port);
    await client.send("SELECT", "1");
    await client.send("MSET", "app:a:1", "x", "app:a:2", "x", "app:bbb", "x", "secret:", "x");
    await client.send("SELECT", "0");
    for (const { prefix, count, write } of DATA) {
      const keys = Array.from({ length: count }, (_, at) => `${prefix}${10_000 + at}`);
      await client.pipeline(keys.map((key) => [write[0], key].concat(write.slice(1))));
    }
  });
  afterAll(async () => {
    client?.close();
    await lab.close();
  });

  test("measures each group exactly if a sample would cost more", async () => {
    const result = await analyze("samples=2000");
    expect(result).toMatchObject({ keys: 21_000, isSampled: false, isTruncated: false });
    for (const { prefix, type, count } of DATA) {
      const group = result.prefixes.find(({ name }) => name === prefix)!;
      const bytes = count * (await usage(`${prefix}10000`));
      expect(group, `prefix ${prefix}`).toMatchObject({ keys: count, bytes });
      expect(result.types).toContainEqual({ ...group, name: type });
    }
    const strings = result.types.find(({ name }) => name === "string");
    expect(result.expiries).toMatchObject([{ name: "never" }, { ...strings, name: "day" }]);
  });

  test("measures every key of a small database, and groups below a prefix", async () => {
    expect(await analyze("db=1&prefix=app:")).toMatchObject({
      isSampled: false,
      prefixes: [
        { name: "app:a:", keys: 2 },
        { name: null, keys: 1 },
      ],
    });
    expect(await analyze("db=2")).toMatchObject({ keys: 0, bytes: 0, prefixes: [] });
  });

  test("finds the largest keys without loading them, as the CLI does", async () => {
    await client.send("SELECT", "3");
    await client.pipeline(Array.from({ length: 12_000 }, (_, at) => ["SET", `small:${at}`, "v"]));
    await client.send("RPUSH", "log:all", ...Array.from({ length: 4000 }, () => "x".repeat(1000)));
    await client.send("SET", "page:home", "x".repeat(100_000));
    const result = await analyze("db=3");
    expect(result).toMatchObject({ keys: 12_002, isSampled: false });
    expect(result.prefixes.map(({ name }) => name)).toEqual(["log:", "small:", "page:"]);
    expect(result.largestKeys[0]!.bytes / (await usage("log:all"))).toBeCloseTo(1, 1);
    const page = { name: "page:home", type: "string", bytes: await usage("page:home") };
    expect(result.largestKeys[1]).toEqual(page);
    const json = await runCli(server.port, "memory page: --db 3 --json");
    expect(JSON.parse(json)).toEqual(await analyze("db=3&prefix=page:&samples=100"));
    expect(await runCli(server.port, "memory --db 3 --full")).toMatch(
      /MiB in 12,002 keys. Every key was measured.[^]* list +"log:all"/,
    );
    expect(await analyze("db=3&samples=100&full=true")).toMatchObject({ sampledKeys: 12_002 });
  });

  test.runIf(options.engine === "disk")("leaves values on disk", async () => {
    await client.send("SELECT", "4");
    const metric = async (name: string): Promise<number> => {
      const all = await (await fetch(`http://127.0.0.1:${server.httpPort}/metrics`)).text();
      const lines = all.split("\n").filter((line) => line.startsWith(name));
      return lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
    };
    const values = Array.from({ length: 200 }, () => randomBytes(20_000).toString("base64"));
    const live = 'kvorum_value_log_bytes{state="live"}';
    const offloaded = (await metric(live)) + 200 * 20_000;
    await client.pipeline(values.map((value, at) => ["SET", `{cold}${at}`, value]));
    await expect.poll(() => metric(live), { timeout: 60_000 }).toBeGreaterThan(offloaded);
    const reads = await metric("kvorum_value_reads_total");
    const { largestKeys } = await analyze("db=4");
    // The metric also counts groups of keys, which a scan must read.
    const added = (await metric("kvorum_value_reads_total")) - reads;
    expect(added).toBeLessThan(values.length / 2);
    expect(largestKeys[0]!.bytes).toBe(await usage("{cold}0"));
  });

  test("ends an analysis when its client closes the connection", async () => {
    const socket = connect(server.httpPort, "127.0.0.1");
    socket.end("GET /v1/memory?full=true HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n");
    expect(await text(socket)).toContain("the analysis was canceled");
    expect((await request("db=2")).status).toBe(200);
  });

  test("shows only the keys that the user may list", async () => {
    await client.send("ACL", "SETUSER", "ann", "on", ">pw", "~app:*", "+@all");
    expect(await analyze("db=1", "ann")).toMatchObject({ keys: 3, prefixes: [{ name: "app:" }] });
    for (const command of ["scan", "dbsize", "pttl", "memory"]) {
      await client.send("ACL", "SETUSER", "ann", "+@all", `-${command}`);
      expect((await request("db=1", "ann")).status, `without ${command}`).toBe(403);
    }
  });
});
