// Tests WAITAOF on nodes that do not sync every write.
import { expect, test } from "vitest";
import { slowDisk } from "../faults/sickness.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { plain } from "./testing/cluster-fixture.ts";

const KEYS = ["a", "b", "c"];

test.each([
  ["everysec", 1],
  ["no", 3],
] as const)("with --fsync %s and %i shards, WAITAOF makes writes durable", async (sync, shards) => {
  const site = await ChangeFeedFixture.withRetention(3, shards, "no", 1, { sync });
  const { machines } = site.fleet;
  for (const [round, machine] of machines.entries()) {
    const client = site.clientAt(machine);
    const send = async (line: string) => plain(await site.run(client.call(...line.split(" "))));
    for (const key of KEYS) expect(await send(`INCR ${key}`)).toBe(`${round + 1}`);
    expect(await send("WAITAOF 1 2 500")).toEqual(["1", "2"]);
    for (const each of machines) each.powerCut();
    for (const each of machines) each.start();
    await site.advance(8_000);
  }
  expect(await site.send("MGET", ...KEYS)).toEqual(["3", "3", "3"]);
});

test("WAITAOF does not count a replica that has received a write but not synced it", async () => {
  const site = await ChangeFeedFixture.withRetention(3, 1, "no", 1, { sync: "no" });
  const { leader, machines } = site.fleet;
  slowDisk(900)(
    site.fleet,
    machines.find((each) => each !== leader)!,
    0,
  );
  const lines = ["SET a 1", "WAIT 2 200", "WAITAOF 1 2 200", "WAITAOF 1 2 0"];
  const replies = await site.run(site.clientAt(leader!).callAll(lines.map((it) => it.split(" "))));
  expect(replies.map(plain)).toEqual(["OK", "2", ["1", "1"], ["1", "2"]]);
});

test("WAITAOF on a node that syncs every write makes relaxed peers sync", async () => {
  const site = await ChangeFeedFixture.withRetention(3, 1, "no", 1, { sync: "always" });
  const { leader, machines } = site.fleet;
  const relaxed = machines.find((each) => each !== leader)!;
  relaxed.powerCut();
  Object.assign(relaxed.knobs, { sync: "no" });
  relaxed.start();
  await site.advance(5_000);
  slowDisk(900)(site.fleet, relaxed, 0);
  const lines = ["SET a 1", "WAIT 2 200", "WAITAOF 1 2 200", "WAITAOF 1 2 0"];
  const replies = await site.run(site.clientAt(leader!).callAll(lines.map((it) => it.split(" "))));
  expect(replies.map(plain)).toEqual(["OK", "2", ["1", "1"], ["1", "2"]]);
});
