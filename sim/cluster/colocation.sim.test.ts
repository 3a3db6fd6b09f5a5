// Tests on simulated clusters how the balancer responds to the way in which clients use keys: it
// unites related slots, undoes costly splits, and splits for clients that can route.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { slotOfKey } from "../../src/base/slot.ts";
import { LIBRARY_NAME } from "../../src/resp/library-name.ts";
import { LocalClient } from "../../src/server/local-client.ts";
import { serverMetricsText } from "../../src/server/metrics/metrics.ts";
import type { Machine } from "./machine.ts";
import { plain } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const WAIT_FACTOR = 0.01;
const SMALL_LIMITS = { txnPrepareBytesMax: 20_000, slotBytesMax: 100_000, joinCopyBytesMax: 1 };

afterEach(() => changeLimits({}));

const nodeOf = (site: MonitoredFixture) => site.leader.server!.cluster.node;
const viewOf = (site: MonitoredFixture) => site.leader.server!.resp.node.sharding;
const followerOf = (site: MonitoredFixture): Machine =>
  site.fleet.machines.find((machine) => machine !== site.leader)!;
const shardOf = (site: MonitoredFixture, key: string): number =>
  nodeOf(site).router.map.ownerOf(slotOfKey(Buffer.from(key)));
const ownerCount = (site: MonitoredFixture): number => nodeOf(site).router.map.owners.length;
const linesOf = (text: string): string[][] => text.split(";").map((line) => line.split(" "));

async function impatientCluster(
  nodes: number,
  onDisk: "none" | "all" = "none",
): Promise<MonitoredFixture> {
  const site = await MonitoredFixture.of(nodes, { onDisk });
  for (const { server } of site.fleet.machines)
    server!.cluster.node.policy.waitFactor = WAIT_FACTOR;
  return site;
}

/** Returns four hosts that have split by themselves. The keys a, b and c are in three shards. */
async function grownCluster(onDisk?: "all"): Promise<MonitoredFixture> {
  changeLimits(SMALL_LIMITS);
  const site = await impatientCluster(4, onDisk);
  await site.command("SET first 1");
  await site.waitFor(() => site.isSettled && ownerCount(site) === 4);
  expect(new Set(["a", "b", "c"].map((key) => shardOf(site, key))).size).toBe(3);
  return site;
}

async function runFor(
  site: MonitoredFixture,
  ms: number,
  step: () => Promise<unknown>,
): Promise<void> {
  const endMs = site.world.nowMs + ms;
  await site.waitFor(() => site.world.nowMs > endMs, step);
}

/** Returns a step that reads pairs of keys that never repeat, as the keys of jobs do. */
function scatteredReads(site: MonitoredFixture): () => Promise<unknown> {
  let id = 0;
  const read = (): string[] => ["MGET", `job:${id++}`, `log:${id++}`];
  return () => site.pipeline(Array.from({ length: 12 }, read), followerOf(site));
}

test("the keys of a transaction and a script move to the largest of them", async () => {
  const site = await grownCluster();
  await site.command(`SET {c}large ${"v".repeat(200_000)}`);
  const home = shardOf(site, "c");
  const lines = linesOf("MULTI;INCR a;INCR b;EXEC;EVAL redis.call('incr','c') 1 b");
  let rounds = 0;
  await site.waitFor(
    () => ["a", "b", "c"].every((key) => shardOf(site, key) === home),
    async () => {
      rounds++;
      expect(await site.pipeline(lines, followerOf(site))).toBe(lines.length);
    },
  );
  expect(await site.sendTo(site.leader, "MGET", "a", "b", "c")).toEqual(Array(3).fill(`${rounds}`));
  expect(nodeOf(site).shardSet.plan.sets).toEqual([[3300, 7365, 15495]]);
});

test.each([10, 200_000])("a costly split is undone around a value of %i bytes", async (bytes) => {
  const site = await grownCluster();
  await site.command(`SET c ${"v".repeat(bytes)}`);
  const home = bytes > SMALL_LIMITS.slotBytesMax ? shardOf(site, "c") : 1;
  await site.waitFor(() => nodeOf(site).shardSet.plan.undone !== undefined, scatteredReads(site));
  const { leader } = site;
  leader.kill();
  leader.start();
  await site.waitFor(() => site.isSettled && ownerCount(site) === 1);
  await site.advance(3_000);
  expect(nodeOf(site).router.map.owners).toEqual([home]);
  expect(viewOf(site).advice().reason).toContain("the next one waits 24 h");
  expect(await site.sendTo(site.leader, "STRLEN", "c")).toBe(`${bytes}`);
  await site.command("KV.SHARD COPIES 3");
  await site.waitFor(() => site.isSettled && ownerCount(site) > 1);
  expect(nodeOf(site).shardSet.plan.chosen).toBe("shards");
});

test("an operator's split stays, and only permitted users see the keys that cross it", async () => {
  const site = await grownCluster();
  await site.command(`KV.SHARD SPLIT ${shardOf(site, "a")} SLOTS 15495`);
  const read = scatteredReads(site);
  await runFor(site, 14_000, () => site.command("MGET a b").then(read));
  const { permille, remedy } = viewOf(site).crossShard!;
  expect(permille).toBeGreaterThan(600);
  expect(remedy).toMatch(/stay apart, because an operator.*not merged, because an operator/);
  expect(nodeOf(site).planWriter.balanceChanges()).toMatchObject([{ change: "grow" }]);
  const metrics = serverMetricsText(site.leader.server!.resp);
  expect(metrics).toContain(`kvorum_cross_shard_ratio ${permille / 1000}`);
  expect(metrics + String(await site.sendTo(site.leader, "INFO", "REPORT"))).not.toContain("job:");
  const seenBy = async (user: string, rules: string): Promise<string> => {
    await site.command(`ACL SETUSER ${user} on nopass ${rules}`);
    const client = new LocalClient(site.leader.server!.resp, { remote: "test", user });
    return String(plain(await site.run(client.call("KV.SHARD", "PREFIXES"))));
  };
  expect(await seenBy("jobs", "+@all ~job:*")).toMatch(/^prefix,job:\*,permille,\d+$/);
  expect(await seenBy("app", "+@all -@admin ~*")).toContain("NOPERM");
});

test("a command with large values waits for its slots, unless they cannot move", async () => {
  const site = await grownCluster("all");
  const send = (line: string) => site.sendTo(followerOf(site), ...line.split(" "));
  for (const [key, bytes] of Object.entries({ a: 50_000, b: 200_000, c: 150_000 }))
    await site.command(`SET ${key} ${key.repeat(bytes)}`);
  const failure = async (line: string): Promise<string> => {
    expect(await send(line)).toMatch(/^ERR .*shards/);
    await site.advance(2_500);
    return viewOf(site).crossShard!.gatherFailure;
  };
  expect(await failure("BITOP OR b b c")).toContain("the slots to migrate contain more than");
  await site.command("CONFIG SET balance off", followerOf(site));
  expect(await failure("BITOP OR a a b")).toContain("balance is off");
  await site.command("CONFIG SET balance on", followerOf(site));
  const home = shardOf(site, "b");
  const client = site.clientAt(followerOf(site));
  const replies = await site.run(client.callAll(linesOf("BITOP OR a a b;APPEND a x;GET first")));
  expect(replies.map(plain)).toEqual(["200000", "200001", "1"]);
  expect(shardOf(site, "a")).toBe(home);
  changeLimits({ ...SMALL_LIMITS, gatherWaitMsMax: 0 });
  expect(await failure("BITOP OR b b c")).toContain("did not migrate in time");
});

test("a busy leader splits for a shared connection only if its client can route", async () => {
  const site = await impatientCluster(3);
  const reads = Array.from({ length: 50 }, (_, at) => ["GET", `key:${at}`]);
  site.busy.set(site.leader, 0.9);
  await site.command("CLUSTER SLOTS");
  await site.pipeline(reads);
  await site.advance(13_000);
  expect(viewOf(site).advice().reason).toContain("its clients connect only to that node");
  await site.waitFor(
    () => ownerCount(site) === 3,
    () => site.pipeline([["CLIENT", "SETINFO", "LIB-NAME", LIBRARY_NAME], ...reads]),
  );
});

test("shard-split-size splits a single node", async () => {
  const site = await impatientCluster(1);
  await site.pipeline(Array.from({ length: 140 }, (_, at) => ["SET", `${at}`, "v".repeat(10_000)]));
  expect(await site.sendTo(site.leader, "CONFIG", "SET", "shard-split-size", "1")).toMatch(
    /^ERR .*'shard-split-size'.* between 1048576 /,
  );
  await site.command("CONFIG SET shard-split-size 1mb");
  await site.advance(10_000);
  expect(ownerCount(site)).toBe(2);
});
