// Tests that eviction keeps locks and queues, and that revoked tokens are invalid in any shard.
import { beforeAll, expect, test } from "vitest";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { QUEUE_NAMES, queueKeys } from "../../src/recipes/queue/queue-keys.ts";
import { plain } from "./testing/cluster-fixture.ts";
import { DisasterFixture } from "./testing/disaster-fixture.ts";

beforeAll(loadScripts);

const VALUE = "x".repeat(10_000);
const LOCKS = 300;

test.each([
  ["volatile-ttl", "none", 1],
  ["allkeys-lru", "none", 2],
  ["allkeys-random", "all", 1],
] as const)(
  "%s keeps locks and queues (on disk: %s, shards: %i)",
  async (policy, onDisk, shards) => {
    const site = await DisasterFixture.start(1, shards, { onDisk });
    const client = site.clientAt(site.fleet.leader!);
    const sendAll = async (commands: string[][]): Promise<unknown[]> =>
      (await site.run(client.callAll(commands))).map(plain);
    const { jobs, failed, state, progress } = queueKeys("mail", "app:");
    const locks = Array.from({ length: LOCKS }, (_, at) => `lock${at}`);
    await sendAll([
      ...locks.map((key) => ["KV.LOCK", key, 'an "owner"', "600000"]),
      ...[jobs, failed, state].map((key) => ["XADD", key, "*", "data", "1"]),
      ["HSET", progress, "id", "1"],
      ["SADD", `app:${QUEUE_NAMES}`, "mail"],
      // An earlier release of the library records the token only in the counter.
      ["MSET", "lock:{old}:fence", "1700000000000"],
      ["SET", "lock:{old}", "1700000000000 ann", "EX", "600"],
    ]);
    const kept = [...locks, jobs, failed, state, progress, `app:${QUEUE_NAMES}`, "lock:{old}"];
    const limit = onDisk === "all" ? "maxdisk" : "maxmemory";
    await site.send("CONFIG", "SET", limit, "1mb", "maxmemory-policy", policy);
    const write = async (...command: string[]): Promise<string> => {
      const reply = String(await site.send(...command));
      await site.advance(20);
      return reply;
    };
    // Each page has the form and the slot of a lock, and an earlier token.
    for (let page = 0; page < 150; page++) {
      const value = `1700000000000 ${VALUE}`;
      expect(await write("SET", `page:{lock${page}}`, value, "EX", "3600")).toBe("OK");
    }
    await site.send("SAVE");
    await site.advance(1_000);
    expect(Number(await site.send("DBSIZE"))).toBeLessThan(kept.length + 150);

    // The queue displaces all pages, and then writes are rejected near the limit.
    let added = 0;
    while (added < 200 && !(await write("XADD", jobs, "*", "data", VALUE)).startsWith("OOM"))
      added++;
    expect(added).toBeLessThan(200);
    expect(await site.send("KEYS", "page:*")).toEqual([]);
    expect(await site.send("EXISTS", ...kept)).toBe(`${kept.length}`);
    expect(await site.send("XLEN", jobs)).toBe(`${added + 1}`);

    await site.send("XTRIM", jobs, "MAXLEN", "0");
    await site.send("SAVE");
    await site.advance(1_000);
    for (let page = 0; page < 120; page++)
      expect(await write("SET", `page:${page}`, VALUE, "EX", "3600")).toBe("OK");
  },
);

test("a revoked token is invalid across shards, and after a split", async () => {
  const site = await DisasterFixture.start(1, 1);
  const token = String(await site.send("KV.LOCK", "a", "ann", "600000"));
  const [node] = site.fleet.machines;
  node!.kill();
  const { machine } = await site.salvage([node!]);
  await site.reshard(2, machine);
  const client = site.clientAt(machine);
  const fence = ["KV.FENCE", "a", token];
  for (const other of ["GET", "INCR"]) {
    const replies = await site.run(client.callAll([["MULTI"], fence, [other, "b"], ["EXEC"]]));
    expect(String(plain(replies.at(-1)!))).toMatch(/^LOCK_LOST/);
  }
  const script = "redis.call('GET', KEYS[2]) return redis.call('KV.RENEW', KEYS[1], 'ann', 1000)";
  expect(await site.sendTo(machine, "EVAL", script, "2", "a", "b")).toBe("0");
  const next = await site.sendTo(machine, "KV.LOCK", "a", "ben", "1000", "COUNTER", "b");
  expect(Number(next)).toBeGreaterThan(Number(token));
});
