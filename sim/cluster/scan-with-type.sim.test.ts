// Tests that SCAN WITHTYPE keeps each key with its type on every path through a sharded cluster.
import { expect, test } from "vitest";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { plain, type PlainValue } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const VALUE = "1".repeat(200);
const WRITES = {
  string: `SET KEY ${VALUE}`,
  list: `RPUSH KEY ${VALUE}`,
  set: `SADD KEY ${VALUE}`,
  zset: `ZADD KEY 1 ${VALUE}`,
  hash: `HSET KEY f ${VALUE}`,
  stream: `XADD KEY * f ${VALUE}`,
  "ReJSON-RL": `JSON.SET KEY $ "${VALUE}"`,
};
const SCRIPT = "return(redis.call('SCAN',unpack(ARGV)))";

test.each([{ onDisk: "none" }, { onDisk: "all", cacheBytes: 1 }] as const)("%j", async (knobs) => {
  await loadScripts();
  const site = await MonitoredFixture.of(3, knobs);
  const client = site.clientAt(site.fleet.machines.find((each) => each !== site.leader)!);
  const send = async (...lines: string[]): Promise<PlainValue[]> =>
    (await site.run(Promise.all(lines.map((line) => client.call(...line.split(" ")))))).map(plain);
  const wanted: string[] = [];
  for (const [type, write] of Object.entries(WRITES)) {
    const keys = [1, 2, 3].map((at) => `${type}${at}`);
    await send(...keys.map((key) => write.replace("KEY", key)));
    wanted.push(...keys.map((key) => `${key} ${type}`));
  }
  const inTransaction = async (...lines: string[]): Promise<unknown> =>
    ((await send("MULTI", ...lines, "EXEC")).at(-1) as PlainValue[])[0];
  const paths: Record<string, (args: string) => Promise<unknown>> = {
    alone: async (args) => (await send(`SCAN ${args}`))[0],
    pipeline: async (args) => (await send("DEL a", `SCAN ${args}`, "DEL b"))[1],
    readingTransaction: (args) => inTransaction(`SCAN ${args}`),
    writingTransaction: (args) => inTransaction(`SCAN ${args}`, "DEL a"),
    script: async (args) => (await send(`EVAL ${SCRIPT} 0 ${args}`))[0],
  };
  for (const shards of [1, 3]) {
    if (shards > 1) await site.reshard(shards, 3);
    for (const [path, scan] of Object.entries(paths)) {
      await site.advance(500);
      const found: string[] = [];
      let cursor = "0";
      do {
        const page = await scan(`${cursor} WITHTYPE COUNT 8`);
        expect([shards, path, page]).toEqual([shards, path, expect.any(Array)]);
        const [next, items] = page as [string, string[]];
        while (items.length > 0) found.push(items.splice(0, 2).join(" "));
        cursor = next;
      } while (cursor !== "0");
      expect([shards, path, found.toSorted()]).toEqual([shards, path, wanted.toSorted()]);
    }
  }
});
