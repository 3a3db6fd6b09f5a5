// Compares the memory analysis with known data, on both engines and across shards.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { MemoryAnalysis } from "../../src/recipes/memory-analysis/types.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RespConnection } from "../support/resp-connection.ts";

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
    (await (await request(query, user)).json()) as MemoryAnalysis<string>;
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

  test("estimates each group from a sample", async () => {
    const result = await analyze("samples=2000");
    expect(result).toMatchObject({ keys: 21_000, isSampled: true, isTruncated: false });
    for (const { prefix, type, count } of DATA) {
      const group = result.prefixes.find(({ name }) => name === prefix)!;
      const bytes = count * (await usage(`${prefix}10000`));
      // The bound is five standard errors.
      expect(Math.abs(group.bytes / bytes - 1), `prefix ${prefix}`).toBeLessThan(0.15);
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

  test("shows only the keys that the user may list", async () => {
    await client.send("ACL", "SETUSER", "ann", "on", ">pw", "~app:*", "+@all");
    expect(await analyze("db=1", "ann")).toMatchObject({ keys: 3, prefixes: [{ name: "app:" }] });
    for (const command of ["scan", "type", "memory"]) {
      await client.send("ACL", "SETUSER", "ann", "+@all", `-${command}`);
      expect((await request("db=1", "ann")).status, `without ${command}`).toBe(403);
    }
  });
});
