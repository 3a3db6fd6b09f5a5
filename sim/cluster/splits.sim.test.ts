// Tests that clients and operators of whole servers see no anomaly when a shard is split.
import { beforeAll, describe, expect, test } from "vitest";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import type { LocalClient } from "../../src/server/local-client.ts";
import { serverMetricsText } from "../../src/server/metrics/metrics.ts";
import { CLIENT_PORT } from "./server.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { ClusterFixture, plain, type PlainValue } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

/** After a split into three parts, the keys with these hash tags are in shards 1, 2 and 3. */
const TAGS = ["{b}", "{c}", "{a}"];
const KEYS = Array.from({ length: 200 }, (_, at) => `key:${at}`);
const FILL = ["MSET", ...KEYS.flatMap((key) => [key, key])];

// Lua loads in real time, during which simulated commands would time out.
beforeAll(loadScripts);

function isSplit({ fleet }: ClusterFixture, count: number): boolean {
  return fleet.serving.every(({ server }) => {
    const { shards } = server!.resp.node.sharding.state();
    const areDone = shards.every((each) => each.splittingFrom + each.comingSlots === 0);
    return shards.length === count && areDone;
  });
}

/** Splits the only shard into three parts, and calls `step` repeatedly until that is complete. */
async function split(site: ClusterFixture, step?: () => Promise<unknown>): Promise<void> {
  const reply = await site.sendTo(site.fleet.leader!, "KV.SHARD", "SPLIT", "1", "PARTS", "3");
  expect(reply).toContain("10922 slots to split off in place, no slots to migrate");
  const startMs = site.world.nowMs;
  while (!isSplit(site, 3)) {
    expect(site.world.nowMs - startMs).toBeLessThan(10_000);
    await step?.();
    await site.world.advance(20);
  }
}

/** Opens a connection to a follower. `ask` takes a command with arguments separated by spaces. */
function connect(site: ClusterFixture): {
  client: LocalClient;
  ask: (line: string) => Promise<PlainValue>;
  pushes: string[];
} {
  const client = site.clientAt(site.fleet.serving.find((each) => each !== site.fleet.leader)!);
  const pushes: string[] = [];
  client.onPush = (message) => void pushes.push([plain(message)].flat(2).join(" "));
  const ask = async (line: string) => plain(await site.run(client.call(...line.split(" "))));
  return { client, ask, pushes };
}

describe.each(["none", "all"] as const)("with the disk engine on %s of the nodes", (onDisk) => {
  test("transactions, scripts and scans stay consistent during a split", async () => {
    const site = await ClusterFixture.of(3, { onDisk });
    const { client, ask } = connect(site);
    await ask(FILL.join(" "));
    const counters = TAGS.map((tag) => `${tag}count`);
    const script = "local r = {} for i = 1, 3 do r[i] = redis.call('INCR', KEYS[i]) end return r";
    const round = [
      ["MULTI"],
      ...counters.map((key) => ["INCR", key]),
      ["EXEC"],
      ["EVAL", script, "3", ...counters],
      ["DBSIZE"],
    ];
    const state = { isRunning: true };
    let count = 0;
    const work = async (): Promise<void> => {
      for (; state.isRunning; count += 2) {
        const replies = (await client.callAll(round)).slice(-3).map(plain);
        const [first, second] = [1, 2].map((step) => counters.map(() => `${count + step}`));
        expect(replies).toEqual([first, second, `${KEYS.length + 3}`]);
      }
    };
    const scanner = connect(site);
    const found = new Set<string>();
    const scan = async (from: string): Promise<string> => {
      const [next, keys] = (await scanner.ask(`SCAN ${from} MATCH key:* COUNT 20`)) as string[][];
      for (const key of keys!) found.add(key);
      return String(next);
    };
    let cursor = await scan("0");
    expect(found.size).toBeLessThan(KEYS.length / 2);
    const working = work();
    await split(site);
    const countAtSplit = count;
    await site.until(() => count > countAtSplit + 4);
    state.isRunning = false;
    await site.run(working);
    while (cursor !== "0") cursor = await scan(cursor);
    expect(found).toEqual(new Set(KEYS));
    expect(await ask(`MGET ${KEYS.join(" ")}`)).toEqual(KEYS);
  });

  test("TTLs, field TTLs and delayed entries fall due in the new shards", async () => {
    const site = await ClusterFixture.of(3, { onDisk });
    const { ask } = connect(site);
    for (const tag of TAGS) {
      await ask(`SET ${tag}string 1 PX 4000`);
      await ask(`HSET ${tag}hash brief 1 lasting 2`);
      await ask(`HPEXPIRE ${tag}hash 4000 FIELDS 1 brief`);
      await ask(`XADD ${tag}stream DELAY 4000 * job 1`);
    }
    const stateOf = async (tag: string): Promise<PlainValue[]> => [
      await ask(`EXISTS ${tag}string`),
      await ask(`HLEN ${tag}hash`),
      await ask(`XLEN ${tag}stream`),
    ];
    await split(site);
    expect(await stateOf("{c}")).toEqual(["1", "2", "0"]);
    // No command touches the keys of shard 3 before they are due.
    await site.world.advance(5_000);
    expect(await ask("DBSIZE")).toBe("6");
    for (const tag of TAGS) expect(await stateOf(tag)).toEqual(["0", "1", "1"]);
  });
});

test("WATCH fails only if the key changed, before or after the split", async () => {
  const site = await ClusterFixture.of(3);
  const writer = connect(site);
  await writer.ask("MSET {a}same 1 {a}before 1 {a}after 1 {a}deleted 1");
  const watchers = [];
  for (const name of ["same", "before", "after", "deleted"]) {
    watchers.push(connect(site));
    await watchers.at(-1)!.ask(`WATCH {a}${name}`);
  }
  await writer.ask("SET {a}before 2");
  await writer.ask("DEL {a}deleted");
  await split(site);
  await writer.ask("SET {a}after 2");
  const results = [];
  for (const { ask } of watchers) {
    await ask("MULTI");
    await ask("INCR {c}count");
    results.push(await ask("EXEC"));
  }
  expect(results).toEqual([["1"], null, null, null]);
});

test("idempotency tokens and fencing tokens follow their slots", async () => {
  const site = await ClusterFixture.of(3);
  const { ask } = connect(site);
  expect(await ask("KV.ONCE order INCR {a}sold")).toBe("1");
  const held = await ask("KV.LOCK {c}held ann 60000");
  // The counter puts this token far ahead of the clock, so only stored state can exceed it.
  await ask("SET {a}counter 4000000000000000");
  const released = Number(await ask("KV.LOCK {a}lock ann 60000 COUNTER {a}counter"));
  expect(released).toBeGreaterThan(4e15);
  await ask("DEL {a}lock {a}counter");
  await split(site);
  expect(await ask("KV.ONCE order INCR {a}sold")).toBe("1");
  expect(await ask("GET {a}sold")).toBe("1");
  expect(await ask("KV.LOCK {c}held bob 60000")).toBeNull();
  expect(await ask(`KV.FENCE {c}held ${String(held)}`)).toBe("OK");
  expect(Number(await ask("KV.LOCK {a}lock bob 60000"))).toBeGreaterThan(released);
});

test("blocked clients, subscribers and tracking clients learn of later writes", async () => {
  const site = await ClusterFixture.of(3);
  const [writer, subscriber, tracker] = [connect(site), connect(site), connect(site)];
  await writer.ask("CONFIG SET notify-keyspace-events E$");
  await subscriber.ask("HELLO 3");
  await site.run(subscriber.client.subscribe("SUBSCRIBE", ["__keyevent@0__:set"]));
  await tracker.ask("HELLO 3");
  await tracker.ask("CLIENT TRACKING ON");
  await tracker.ask("GET {a}cached");
  const popped = connect(site).client.call("BLPOP", "{a}list", "0");
  const read = connect(site).client.call("XREAD", "BLOCK", "0", "STREAMS", "{c}stream", "$");
  const written: string[] = [];
  const write = async (): Promise<void> => {
    written.push(`{c}${written.length}`);
    await writer.ask(`SET ${written.at(-1)} 1`);
  };
  await split(site, write);
  await write();
  await site.world.advance(100);
  const events = subscriber.pushes.filter((push) => push.startsWith("message"));
  expect(events).toEqual(written.map((key) => `message __keyevent@0__:set ${key}`));
  await writer.ask("SET {a}cached 1");
  await writer.ask("RPUSH {a}list job");
  await writer.ask("XADD {c}stream 1-1 job 1");
  expect(plain(await site.run(popped))).toEqual(["{a}list", "job"]);
  expect(plain(await site.run(read))).toEqual([["{c}stream", [["1-1", ["job", "1"]]]]]);
  await site.world.advance(100);
  expect(tracker.pushes).toEqual(["invalidate {a}cached"]);
});

test("a change feed cursor from before a split yields every change in order", async () => {
  const site = await ChangeFeedFixture.withRetention(3);
  const { ask } = connect(site);
  let cursor = ((await ask("KV.CHANGES")) as string[][])[0]![0]!;
  const written: string[] = [];
  const write = async (): Promise<void> => {
    for (const tag of TAGS) {
      written.push(`SET ${tag}key ${written.length}`);
      await ask(written.at(-1)!);
    }
  };
  await write();
  await split(site, write);
  await write();
  const commands: string[] = [];
  for (;;) {
    const events = (await ask(`KV.CHANGES FROM ${cursor}`)) as PlainValue[][];
    expect(events).toBeInstanceOf(Array);
    if (events.length === 0) break;
    commands.push(...events.map((event) => (event[4] as string[]).join(" ")));
    cursor = events.at(-1)![0] as string;
  }
  expect(commands).toEqual(written);
});

test("a standby applies each change once while it and its primary are split", async () => {
  const primary = await ChangeFeedFixture.withRetention(3);
  const standby = await primary.addCluster(3);
  const hosts = primary.fleet.names.map((name) => `${name}:${CLIENT_PORT}`).join();
  expect(await standby.send("KV.FOLLOW", "START", hosts)).toBe("OK");
  const pushed: string[] = [];
  const write = async (): Promise<void> => {
    pushed.push(`${pushed.length}`);
    for (const tag of TAGS) await primary.send("RPUSH", `${tag}list`, pushed.at(-1)!);
  };
  for (const site of [primary, standby]) {
    await split(site, write);
    await write();
    const hasAll = async () => Number(await standby.send("LLEN", "{a}list")) >= pushed.length;
    await standby.poll("the changes arrive", hasAll);
    for (const tag of TAGS) {
      expect(await standby.send("LRANGE", `${tag}list`, "0", "-1")).toEqual(pushed);
    }
  }
});

describe("while a split is pending", () => {
  /** Returns a cluster whose split into three parts stays pending until `resume` is called. */
  async function pendingSplit(): Promise<{ site: MonitoredFixture; resume: () => void }> {
    const site = await MonitoredFixture.of(3);
    await site.command(FILL.join(" "));
    const all = site.fleet.machines.map(({ server }) => server!.cluster.node.splits);
    for (const splits of all) splits.isSettled = () => false;
    await site.command("KV.SHARD SPLIT 1 PARTS 3");
    await site.world.advance(1_000);
    const resume = (): void => {
      for (const splits of all) Reflect.deleteProperty(splits, "isSettled");
    };
    return { site, resume };
  }

  test("no shard appears to be down", async () => {
    const { site } = await pendingSplit();
    const { resp } = site.leader.server!;
    expect(site.shardingReport.shards.map(({ splittingFrom }) => splittingFrom)).toEqual([0, 1, 1]);
    expect(site.shardingReport.comingCopies).toBe(0);
    expect(resp.node.report.shards().map(({ number }) => number)).toEqual([1]);
    expect(resp.node.report.allShardsHaveLeaders()).toBe(true);
    const metrics = serverMetricsText(resp);
    expect(metrics).toMatch(/^kvorum_shards_without_leader 0$/m);
    expect(metrics).toMatch(/^kvorum_copies_missing 0$/m);
    expect(metrics).not.toMatch(/^kvorum_raft_leader_id\S* 0$/m);
  });

  test.each([
    ["ADD", [5462, 5461, 5461, 0]],
    ["MOVE 2 0-99 16383", [5362, 5562, 5460]],
    ["REMOVE 2", [8192, 8192]],
    ["SPREAD 1", [16_384]],
    ["SPREAD 4", [4096, 4096, 4096, 4096]],
    ["SPLIT 1", [2731, 5461, 5461, 2731]],
  ])("KV.SHARD %s reaches its layout", async (line, slotCounts) => {
    const { site, resume } = await pendingSplit();
    await site.command(`KV.SHARD ${line}`);
    await site.world.advance(3_000);
    resume();
    await site.waitFor(() => site.isSettled && isSplit(site, slotCounts.length));
    expect(site.shardingReport.shards.map(({ slotCount }) => slotCount)).toEqual(slotCounts);
    expect(await site.sendTo(site.leader, "MGET", ...KEYS)).toEqual(KEYS);
  });
});
