// Tests the effects of commands whose clients wait for data, or do not wait for their replies.
import { expect, test } from "vitest";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { beginSplit, nodeOf, THIRDS } from "./testing/split-steps.ts";

test("XREADGROUP creates and refreshes its consumer before it blocks, on every node", async () => {
  const site = await ChangeFeedFixture.withRetention(3, 1, "no");
  for (const machine of site.fleet.serving) {
    const key = machine.name;
    await site.send("XGROUP", "CREATE", key, "g", "$", "MKSTREAM");
    for (let round = 0; round < 2; round++) {
      await site.advance(3_000);
      await site.sendTo(machine, ...`XREADGROUP GROUP g c BLOCK 10 STREAMS ${key} >`.split(" "));
      const consumers = (await site.send("XINFO", "CONSUMERS", key, "g")) as string[][];
      const idleSeconds = consumers.map((fields) => Math.floor(Number(fields[5]) / 1_000));
      expect(idleSeconds).toEqual([0]);
    }
  }
});

test("a split does not discard the commands of clients that have half-closed", async () => {
  const site = await ChangeFeedFixture.withRetention(3, 1, "no");
  const { serving } = site.fleet;
  await beginSplit(site, 1, THIRDS);
  const replies: Promise<unknown>[] = [];
  while (!serving.every((machine) => (nodeOf(machine).shards.get(2)?.replica.leader ?? 0) > 0)) {
    for (const machine of serving) {
      const client = site.clientAt(machine);
      replies.push(client.call("INCR", "b"));
      client.finish();
    }
    await site.advance(1);
  }
  await site.run(Promise.all(replies));
  expect(Number(await site.send("GET", "b"))).toBe(replies.length);
});
