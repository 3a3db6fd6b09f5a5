// Tests a simulated standby cluster that replicates from a primary cluster and reaches its limits.
import { afterEach, assert, beforeAll, expect, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { itemsOf, textOf } from "../../src/resp/reply-reader.ts";
import {
  type StandbyState,
  StandbyStateStore,
} from "../../src/server/features/standby/standby-state.ts";
import type { Promotion, StandbyReport } from "../../src/server/report/types.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { Machine } from "./machine.ts";
import { CLIENT_PORT, type ServerKnobs } from "./server.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import type { PlainValue } from "./testing/cluster-fixture.ts";

/** The number of nodes and the number of shards. */
type Shape = readonly [number, number];

const KEYS = Array.from({ length: 60 }, (_, at) => `key:${at}`);
/** These keys are in slots 3300 and 7365. */
const PAIR = ["{b}list", "{c}list"];
const DATABASES = Array.from({ length: 16 }, (_, at) => at);

beforeAll(loadScripts);
afterEach(() => changeLimits({}));

class Regions {
  readonly primary: ChangeFeedFixture;
  readonly standby: ChangeFeedFixture;
  #rounds = 0;

  private constructor(primary: ChangeFeedFixture, standby: ChangeFeedFixture) {
    this.primary = primary;
    this.standby = standby;
  }

  static async of(
    primaryShape: Shape,
    standbyShape: Shape,
    seed = 1,
    standbyKnobs: Partial<ServerKnobs> = {},
  ): Promise<Regions> {
    const primary = await ChangeFeedFixture.withRetention(...primaryShape, "10mb", seed);
    const regions = new Regions(primary, await primary.addCluster(...standbyShape, standbyKnobs));
    await primary.send("MSET", ...KEYS.flatMap((key) => [key, "x".repeat(50)]));
    const hosts = primary.fleet.names.map((name) => `${name}:${CLIENT_PORT}`).join();
    assert.equal(await regions.standby.send("KV.FOLLOW", "START", hosts), "OK");
    await regions.replicateMarker();
    return regions;
  }

  /** Writes on the primary and waits until the standby has the write. Returns the delay in ms. */
  async replicateMarker(): Promise<number> {
    const { primary, standby } = this;
    const value = `${this.#rounds++}`;
    await primary.poll(
      "it is written",
      async () => (await primary.send("SET", "m", value)) === "OK",
    );
    return standby.poll("it arrives", async () => (await standby.send("GET", "m")) === value);
  }

  /** Pipelines transactions and single writes. None is idempotent, so duplicates are detectable. */
  async write(count: number): Promise<void> {
    const client = this.primary.client();
    const commands = Array.from({ length: count }, () => {
      const round = this.#rounds++;
      const pushes = PAIR.map((key) => ["RPUSH", key, `${round}`]);
      return [["MULTI"], ...pushes, ["EXEC"], ["APPEND", KEYS[round % KEYS.length]!, `,${round}`]];
    });
    await this.primary.world.settle(client.callAll(commands.flat()));
    client.close();
  }

  /** Returns the lengths of both lists, as one transaction on the standby sees them. */
  async lengths(): Promise<string[]> {
    const client = this.standby.client();
    const commands = [["MULTI"], ...PAIR.map((key) => ["LLEN", key]), ["EXEC"]];
    const replies = await this.standby.world.settle(client.callAll(commands));
    client.close();
    return itemsOf(replies.at(-1)).map(textOf);
  }

  async promote(): Promise<Promotion> {
    const reply = (await this.standby.send("KV.FOLLOW", "PROMOTE")) as string;
    assert.match(reply, /^\{/);
    return JSON.parse(reply) as Promotion;
  }
}

async function contentsOf(site: ChangeFeedFixture): Promise<PlainValue[]> {
  const contents = [await site.send("DBSIZE"), await site.send("MGET", ...KEYS)];
  for (const key of PAIR) contents.push(await site.send("LRANGE", key, "0", "-1"));
  return contents;
}

function leaderOf({ fleet }: ChangeFeedFixture, shard: number): Machine {
  return fleet.serving.find(
    ({ server }) => server!.cluster.node.shards.get(shard)?.replica.serving,
  )!;
}

test("a full batch ends at a transaction boundary", async () => {
  changeLimits({ standbyBatchBytes: 1 });
  const regions = await Regions.of([1, 1], [1, 3]);
  const { map } = regions.standby.fleet.leader!.server!.cluster.node.router;
  expect(map.ownerOf(3_300)).not.toBe(map.ownerOf(7_365));
  await regions.write(40);
  const seen = new Set<string>();
  while (!seen.has("40")) {
    const [one, other] = await regions.lengths();
    expect(one).toBe(other);
    seen.add(one!);
  }
  expect(seen.size).toBeGreaterThan(10);
  await regions.replicateMarker();
  expect(await contentsOf(regions.standby)).toEqual(await contentsOf(regions.primary));
});

test("a standby lags an idle primary by one heartbeat, unless the primary hangs", async () => {
  changeLimits({ standbyHeartbeatMs: 50 });
  const { primary, standby } = await Regions.of([1, 2], [1, 1]);
  const behindMs = async (): Promise<number> =>
    Number(await standby.replicationField("following_behind_ms"));
  // Wait for the first heartbeat after the initial snapshot.
  await standby.advance(100);
  for (let round = 0; round < 50; round++) {
    await standby.advance(37);
    expect(await behindMs()).toBeLessThan(100);
  }
  primary.fleet.machines[0]!.host.suspend();
  await standby.advance(2_000);
  expect(await behindMs()).toBeGreaterThanOrEqual(2_000);
});

test("if a primary node stops, the standby switches to the next after a pause", async () => {
  changeLimits({ standbyRetryMs: 2_000 });
  const regions = await Regions.of([3, 1], [1, 1]);
  const { primary, standby } = regions;
  const [read] = primary.fleet.machines;
  await primary.world.settle(new Promise<void>((resolve) => read!.stop(resolve)));
  await standby.advance(100);
  expect(await standby.replicationField("following_connected")).toBe("0");
  const tookMs = await regions.replicateMarker();
  expect(tookMs).toBeGreaterThan(1_000);
  expect(tookMs).toBeLessThan(2_200);
  expect(await standby.replicationField("following_connected")).toBe("1");
});

/** Writes on the primary while its feed is disabled, so that the standby needs a full resync. */
async function missChanges({ primary }: Regions, ...commands: string[][]): Promise<void> {
  await primary.send("CONFIG", "SET", "changefeed-retention", "no");
  await callAll(primary, ...commands);
  await primary.send("CONFIG", "SET", "changefeed-retention", "10mb");
}

async function callAll(site: ChangeFeedFixture, ...commands: string[][]): Promise<string[]> {
  const client = site.client();
  const replies = await site.world.settle(client.callAll(commands), 5_000);
  client.close();
  return replies.map(textOf);
}

function reportOf({ fleet }: ChangeFeedFixture): StandbyReport {
  return fleet.leader!.server!.resp.standby!.report();
}

/** Returns the commands that set `k` to the database's number in each of these databases. */
function marks(...databases: number[]): string[][] {
  return databases.flatMap((each) => [
    ["SELECT", `${each}`],
    ["SET", "k", `${each}`],
  ]);
}

async function databaseSizesOf(site: ChangeFeedFixture): Promise<string[]> {
  return callAll(
    site,
    ...Array.from({ length: 16 }, (_, at) => [["SELECT", `${at}`], ["DBSIZE"]]).flat(),
  );
}

test("during a resync every read sees a whole state, and a down node is not awaited", async () => {
  changeLimits({ standbyResyncNoticeMs: 300, standbyBatchBytes: 200 });
  const regions = await Regions.of([1, 1], [3, 3]);
  const { primary, standby } = regions;
  const late = standby.fleet.machines.find((machine) => machine !== standby.fleet.leader)!;
  late.kill();
  await standby.advance(4_000);
  // Databases 15 and 14 are also the first that stage others.
  await missChanges(
    regions,
    ["MSET", ...KEYS.flatMap((key) => [key, "new"])],
    ["DEL", "m"],
    ...marks(14, 15),
  );
  const isNewAt = async (machine: Machine): Promise<boolean> => {
    const reply = await standby.sendTo(machine, "MGET", ...KEYS);
    if (machine === late && typeof reply === "string") return false;
    const values = [...new Set(reply as PlainValue[])];
    assert.match(String(values), /^(x{50}|new)$/);
    return values[0] === "new";
  };
  for (let [round, isNew] = [0, false]; !isNew; round++) {
    isNew = await isNewAt(standby.fleet.serving[round % 2]!);
    await standby.advance(10);
    assert.isBelow(round, 2_000);
  }
  late.start();
  await standby.poll("it is back", async () => late.server !== null && (await isNewAt(late)));
  expect(await databaseSizesOf(standby)).toEqual(await databaseSizesOf(primary));
  expect(await callAll(standby, ["SELECT", "14"], ["GET", "k"])).toEqual(["OK", "14"]);
});

test("a standby that loses its primary during a resync is promoted with its data", async () => {
  changeLimits({ standbyBatchBytes: 200, catchUpMsMax: 300, feedSnapshotKeysMax: 2 });
  const regions = await Regions.of([1, 1], [1, 2]);
  const { primary, standby } = regions;
  const before = [await contentsOf(standby), await databaseSizesOf(standby)];
  await missChanges(regions, ["DEL", KEYS[0]!], ["SET", KEYS[1]!, "new"]);
  await standby.until(() => (reportOf(standby).copiedKeys ?? 0) >= 10);
  primary.fleet.machines[0]!.kill();
  const script = ["EVAL", "redis.call('SELECT', 15) return redis.call('DBSIZE')", "0"];
  const [inScript, , direct] = await callAll(standby, script, ["SELECT", "15"], ["KEYS", "*"]);
  for (const reply of [inScript, direct]) expect(reply).toMatch(/^LOADING .* full resync/);
  standby.fleet.machines[0]!.kill();
  standby.fleet.machines[0]!.start();
  await standby.until(() => standby.fleet.serving.length > 0);
  await standby.poll("it serves", async () => (await standby.send("GET", "m")) === "0");
  expect((await regions.promote()).timeMs).not.toBeNull();
  expect([await contentsOf(standby), await databaseSizesOf(standby)]).toEqual(before);
});

test("the first snapshot needs no empty database", async () => {
  const primary = await ChangeFeedFixture.withRetention(1, 1, "10mb");
  const standby = await primary.addCluster(1);
  await callAll(primary, ...marks(...DATABASES));
  await standby.send("KV.FOLLOW", "START", `${primary.fleet.names[0]}:${CLIENT_PORT}`);
  await standby.poll("it is complete", async () => (await standby.send("GET", "k")) === "0");
  expect(await databaseSizesOf(standby)).toEqual(await databaseSizesOf(primary));
});

function stateOf({ fleet }: ChangeFeedFixture): StandbyState {
  return new StandbyStateStore(fleet.leader!.server!.resp.systemData).state!;
}

async function allContentsOf(site: ChangeFeedFixture): Promise<unknown[]> {
  const values = await callAll(
    site,
    ...DATABASES.flatMap((at) => [
      ["SELECT", `${at}`],
      ["GET", "k"],
    ]),
  );
  return [await contentsOf(site), await databaseSizesOf(site), values];
}

/** Returns regions that use `count` databases, and whose resyncs take many batches. */
async function regionsUsing(
  count: number,
  standbyShape: Shape,
  onDisk: ServerKnobs["onDisk"] = "none",
): Promise<Regions> {
  changeLimits({ standbyBatchBytes: 200, catchUpMsMax: 300, feedSnapshotKeysMax: 2 });
  const regions = await Regions.of([1, 1], standbyShape, 1, { onDisk });
  await callAll(regions.primary, ...marks(...DATABASES.slice(0, count)));
  await regions.write(5);
  await regions.replicateMarker();
  return regions;
}

async function untilResynced({ standby }: Regions): Promise<void> {
  await standby.until(() => stateOf(standby).hidden !== undefined);
  await standby.until(() => stateOf(standby).hidden === undefined);
}

test.each([
  [2, 2, "all"],
  [9, 1, "none"],
  [16, 2, "all"],
] as const)(
  "a resync of %i databases into %i shards, %s on disk, shows only whole data, also in searches",
  async (count, shards, onDisk) => {
    const regions = await regionsUsing(count, [1, shards], onDisk);
    const { primary, standby } = regions;
    await callAll(primary, ["HSET", "b:1", "year", "1"], ["HSET", "b:2", "year", "2"]);
    await regions.replicateMarker();
    await standby.send(..."FT.CREATE books PREFIX 1 b: SCHEMA year NUMERIC".split(" "));
    const read = async (...words: string[]): Promise<string> =>
      String(await standby.send(...words)).replace(/^LOADING .*/, "LOADING");
    const [found, counted] = [new Set<string>(), new Set<string>()];
    const readBoth = async (): Promise<void> => {
      found.add(await read("FT.SEARCH", "books", "@year:[1 9]", "NOCONTENT"));
      counted.add(await read("EXISTS", ...KEYS));
    };
    await readBoth();
    await missChanges(regions, ["DEL", "b:1"], ["HSET", "b:3", "year", "3"], ["SWAPDB", "1", "15"]);
    await standby.until(() => stateOf(standby).hidden !== undefined);
    await standby.poll("it has switched", async () => {
      await readBoth();
      return stateOf(standby).hidden === undefined;
    });
    await readBoth();
    if (count > 8) for (const seen of [found, counted]) seen.delete("LOADING");
    expect([[...found], [...counted]]).toEqual([["2,b:1,b:2", "2,b:2,b:3"], ["60"]]);
    expect(await allContentsOf(standby)).toEqual(await allContentsOf(primary));
  },
);

test.each(["FLUSHDB", "FLUSHALL", "SWAPDB 0 15"])("a spooled resync includes %s", async (line) => {
  const regions = await regionsUsing(16, [1, 1]);
  const { primary, standby } = regions;
  await missChanges(regions, ["DEL", KEYS[0]!]);
  await standby.until(() => (stateOf(standby).resync?.spool?.chunks ?? 0) > 15);
  await callAll(primary, line.split(" "), ["MSET", ...KEYS.slice(30).flatMap((key) => [key, "1"])]);
  expect(stateOf(standby).resync).toBeDefined();
  await untilResynced(regions);
  await regions.replicateMarker();
  expect(await allContentsOf(standby)).toEqual(await allContentsOf(primary));
});

test.each([
  ["earlier", "while it spools", ({ resync }) => (resync?.spool?.chunks ?? 0) > 5],
  ["new", "while it moves the spool", ({ replay }) => (replay?.step ?? 0) > 2],
  ["new", "in the replay", ({ replay }) => !!replay && replay.step > replay.spool.chunks + 5],
] as [string, string, (state: StandbyState) => boolean][])(
  "a standby of 16 databases has the %s data if both clusters crash %s",
  async (kept, _when, isReached) => {
    const regions = await regionsUsing(16, [1, 2]);
    const { primary, standby } = regions;
    const earlier = await allContentsOf(standby);
    await missChanges(regions, ["DEL", KEYS[0]!], ["SELECT", "15"], ["SET", "k", "new"]);
    const expected = kept === "new" ? await allContentsOf(primary) : earlier;
    await standby.until(() => isReached(stateOf(standby)));
    for (const { fleet } of [primary, standby]) fleet.machines[0]!.kill();
    standby.fleet.machines[0]!.start();
    await standby.until(() => standby.fleet.leader !== null);
    await standby.poll("it is up", async () => (await standby.send("PING")) === "PONG");
    expect((await regions.promote()).timeMs).not.toBeNull();
    expect(await allContentsOf(standby)).toEqual(expected);
  },
);

test.each([
  [2, 1],
  [2, 2],
  [16, 1],
])("a feed reader misses no resync of %i databases into %i shards", async (count, shards) => {
  const regions = await regionsUsing(count, [1, shards]);
  const { standby } = regions;
  await standby.send("CONFIG", "SET", "changefeed-retention", "10mb");
  const changes = (...words: string[]) => standby.send("KV.CHANGES", ...words);
  /** Returns the events after an ID as text, up to the present or an error. */
  const readFrom = async (id: string, ...options: string[]): Promise<string> => {
    const reply = await changes("FROM", id, ...options);
    if (!Array.isArray(reply) || reply.length === 0) return String(reply);
    return `${String(reply)},${await readFrom((reply.at(-1) as string[])[0]!, ...options)}`;
  };
  const start = ((await changes()) as string[][])[0]![0]!;
  await missChanges(regions, ["SET", "missed", "1"]);
  await untilResynced(regions);
  expect(await readFrom(start, "COPY")).toContain("SET,missed,1");
  const expected = count > 8 ? /SET,missed,1/ : /TOOOLD changes before (\S+) .* resync/;
  expect(await readFrom(start)).toMatch(expected);
  await regions.promote();
  await standby.advance(10);
  await standby.send("SWAPDB", "0", "1");
  const events = await readFrom(start);
  expect(events).toMatch(expected);
  expect(await readFrom(expected.exec(events)![1] ?? start)).toMatch(/SWAPDB,0,1(?!.*TOOOLD)/);
});

test("KV.PREVIEW is rejected if its database was locked during the transaction", async () => {
  const site = await ChangeFeedFixture.withRetention(1, 1, "10mb");
  const client = site.client();
  await site.world.settle(
    client.callAll([
      ["MULTI", "ATOMIC"],
      ["GET", "k"],
    ]),
  );
  await site.send("KV.IMPORT", "LOCK", "0");
  const replies = await site.world.settle(client.callAll([["KV.PREVIEW"], ["PING"]]));
  expect(replies.map(textOf)).toEqual([expect.stringMatching(/^LOADING an import/), "PONG"]);
});

test("a resync that lacks memory stalls, keeps the data, and resumes", async () => {
  const regions = await Regions.of([1, 1], [1, 1]);
  const { primary, standby } = regions;
  const before = await contentsOf(standby);
  await standby.send("CONFIG", "SET", "maxmemory", "1");
  await missChanges(regions, ["DEL", KEYS[0]!]);
  await standby.poll("it stalls", async () =>
    /OOM.*both copies/.test(`${reportOf(standby).problem}`),
  );
  expect(await contentsOf(standby)).toEqual(before);
  await standby.send("CONFIG", "SET", "maxmemory", "0");
  await regions.replicateMarker();
  expect(await contentsOf(standby)).toEqual(await contentsOf(primary));
});

test("an import's lock keeps other clients out of its database on every node", async () => {
  const site = await ChangeFeedFixture.withRetention(3, 2, "10mb");
  const blocked = site.client();
  const pop = [
    ["SELECT", "2"],
    ["BLPOP", "list", "0"],
  ];
  const popped = [blocked.callAll(pop), site.client().callAll([["KV.IMPORT", "READ"], ...pop])];
  await site.advance(100);
  expect(await site.send("KV.IMPORT", "LOCK", "2")).toBe("OK");
  await site.send("KV.IMPORT", "LOCK", "2", "READABLE");
  for (const replies of await site.world.settle(Promise.all(popped), 5_000))
    expect(textOf(replies.at(-1))).toMatch(/^READONLY/);
  const script = "redis.call('SELECT', 2) return redis.call('SET', 'k', 1)";
  const writes = [
    ...["SELECT 2;SET k 1", "SELECT 2;KV.ONCE t SET k 1", "FLUSHALL", "SWAPDB 1 2", "MOVE k 2"],
    ...["COPY k l DB 2", "KV.ONCE t MOVE k 2", "MULTI;SELECT 2;SET k 1;EXEC"],
  ].map((lines) => lines.split(";").map((line) => line.split(" ")));
  for (const commands of [...writes, [["EVAL", script, "0"]]])
    expect((await callAll(site, ...commands)).at(-1)).toMatch(/READONLY .* --detach --db 2/);
  expect(await callAll(site, ["SET", "k", "1"], ["SELECT", "2"], ["EXISTS", "k"])).toEqual([
    "OK",
    "OK",
    "0",
  ]);
  await site.send("KV.IMPORT", "LOCK", "ALL");
  for (const machine of site.fleet.machines)
    expect(await site.sendTo(machine, "GET", "k")).toMatch(/^LOADING an import/);
  await site.send("KV.IMPORT", "UNLOCK", "ALL");
  for (const machine of site.fleet.machines)
    expect(await site.sendTo(machine, "GET", "k")).toBe("1");
});

test("promotion times out on an unresponsive primary and reports a correct time", async () => {
  changeLimits({ catchUpMsMax: 300 });
  const regions = await Regions.of([1, 1], [3, 2]);
  const { primary, standby } = regions;
  const { world } = primary;
  const contents = await contentsOf(primary);
  await world.advance(100);
  const reading = standby.fleet.leader!;
  world.fabric.cut("n1", reading.name);
  await world.advance(10);
  const lostMs = world.clock.wallMs();
  await regions.write(3);
  const { isCaughtUp, timeMs } = await regions.promote();
  expect(world.clock.wallMs() - lostMs).toBeGreaterThan(300);
  expect(world.clock.wallMs() - lostMs).toBeLessThan(1_000);
  expect(isCaughtUp).toBe(false);
  expect(timeMs).toBeLessThan(lostMs);
  world.fabric.healAll();
  await standby.advance(3_000);
  expect(await contentsOf(standby)).toEqual(contents);
  expect(await standby.send("SET", "own", "1")).toBe("OK");
});

test("a promotion waits for the last writes while replication is briefly stalled", async () => {
  const regions = await Regions.of([1, 1], [1, 1]);
  const { primary, standby } = regions;
  const [machine] = primary.fleet.machines;
  machine!.kill();
  const isStalled = async () => (await standby.replicationField("following_connected")) === "0";
  await standby.poll("it is stalled", isStalled);
  machine!.start();
  await primary.until(() => primary.fleet.leader !== null);
  expect(await primary.send("SET", "last", "write")).toBe("OK");
  expect(await isStalled()).toBe(true);
  expect(await regions.promote()).toMatchObject({ isCaughtUp: true });
  expect(await standby.send("GET", "last")).toBe("write");
});

test("a lagging standby is promoted between two transactions and reports its lag", async () => {
  changeLimits({ catchUpMsMax: 20, standbyBatchBytes: 1, standbyRetryMs: 10 });
  const regions = await Regions.of([1, 1], [3, 3]);
  const { primary, standby } = regions;
  await regions.write(300);
  expect(await regions.promote()).toMatchObject({ isCaughtUp: false });
  const contents = await contentsOf(standby);
  const [one, other] = contents.slice(2) as string[][];
  expect(one!.length).toBeGreaterThan(0);
  expect(one!.length).toBeLessThan(300);
  expect(other).toEqual(one);
  expect(await primary.send("LRANGE", PAIR[0]!, "0", `${one!.length - 1}`)).toEqual(one);
  await standby.advance(2_000);
  expect(await contentsOf(standby)).toEqual(contents);
});

test("a promotion that waits for a shard is uncertain, and completes when it returns", async () => {
  changeLimits({ catchUpMsMax: 100, promoteMsMax: 1_000 });
  const regions = await Regions.of([1, 1], [3, 3]);
  const { primary, standby } = regions;
  const { sharding } = standby.fleet.leader!.server!.cluster.node;
  await standby.world.settle(sharding.change((plan) => ({ ...plan, copies: 1 })));
  const having = (shard: number): Machine[] =>
    standby.fleet.serving.filter(({ server }) => server!.cluster.node.shards.has(shard));
  const alone = (): Machine[] => [2, 3].flatMap(having);
  await standby.poll("each has one copy", async () => alone().length === 2);
  await standby.advance(2_000);
  const away = alone().find((machine) => machine !== standby.fleet.leader)!;
  away.kill();
  await primary.send("MSET", ...KEYS.flatMap((key) => [key, "new"]));
  await primary.advance(100);
  for (let round = 0; round < 2; round++) {
    expect(await standby.send("KV.FOLLOW", "PROMOTE")).toMatch(
      /^UNCERTAIN the promotion is still pending/,
    );
    expect(await standby.send("SET", "b", "1")).toMatch(/^READONLY/);
    await standby.advance(20_000);
  }
  away.start();
  await standby.poll("promoted", async () => (await standby.send("SET", "b", "1")) === "OK");
  expect(await standby.send("MGET", ...KEYS)).toEqual(KEYS.map(() => "new"));
});

test.each([1, 2])(
  "leader failures and migrations in both clusters lose nothing (%i)",
  async (seed) => {
    changeLimits({ standbyBatchBytes: 200 });
    const regions = await Regions.of([3, 2], [3, 3], seed);
    const { primary, standby } = regions;
    // Each step has the cluster, the shard whose leader fails, the target shard, and the slot
    // range.
    const steps = [
      [primary, 1, 2, 0, 2_000],
      [standby, 1, 3, 2_000, 6_000],
      [primary, 2, 1, 9_000, 12_000],
      [standby, 2, 1, 7_000, 9_000],
    ] as const;
    for (const [site, shard, targetShard, first, last] of steps) {
      const hasMoved = async (): Promise<boolean> => {
        const { map } = site.fleet.serving[0]!.server!.cluster.node.router;
        return map.ownerOf(first) === targetShard && map.ownerOf(last) === targetShard;
      };
      await regions.write(30);
      await site.sendTo(
        site.fleet.leader!,
        "KV.SHARD",
        "MOVE",
        `${targetShard}`,
        `${first}-${last}`,
      );
      expect(await hasMoved()).toBe(false);
      const killed = leaderOf(site, shard);
      killed.powerCut();
      await regions.write(10);
      await regions.replicateMarker();
      const [one, other] = await regions.lengths();
      expect(one).toBe(other);
      killed.start();
      await site.poll("it is back", async () => site.fleet.isCaughtUp(killed));
      await site.poll("the slots have moved", hasMoved);
      await site.advance(3_000);
    }
    await regions.write(30);
    expect(await regions.promote()).toMatchObject({ isCaughtUp: true, newerKeys: 0 });
    expect(Number((await regions.lengths())[0])).toBeGreaterThanOrEqual(150);
    expect(await contentsOf(standby)).toEqual(await contentsOf(primary));
  },
);

test("splits and leader failures in both clusters lose nothing", async () => {
  changeLimits({ standbyBatchBytes: 200 });
  const regions = await Regions.of([3, 1], [3, 1]);
  const { primary, standby } = regions;
  // The second split in each cluster divides a target of the first.
  for (const shard of [1, 2]) {
    for (const site of [primary, standby]) {
      const slots = shard === 1 ? "3000-9999" : "7000-7999";
      const reply = await site.send("KV.SHARD", "SPLIT", `${shard}`, "SLOTS", slots);
      expect(reply).toContain("to split off in place");
      await site.poll("the split is applied", async () => {
        await regions.write(3);
        return leaderOf(site, shard + 1) !== undefined;
      });
      const killed = leaderOf(site, shard + 1);
      killed.powerCut();
      await regions.write(10);
      await regions.replicateMarker();
      const [one, other] = await regions.lengths();
      expect(one).toBe(other);
      killed.start();
      await site.poll("it is back", async () => site.fleet.isCaughtUp(killed));
      await site.poll("it serves", async () => (await site.sendTo(killed, "EXISTS", "m")) === "1");
    }
  }
  expect(await regions.promote()).toMatchObject({ isCaughtUp: true, newerKeys: 0 });
  expect(await contentsOf(standby)).toEqual(await contentsOf(primary));
});

test.each([1, 2])("a standby of %i shards has only whole cross-shard transactions", async (n) => {
  changeLimits({ standbyBatchBytes: 1 });
  const regions = await Regions.of([1, 3], [1, n]);
  const { primary, standby } = regions;
  for (const client of [primary.client(), primary.client()]) {
    const commands = Array.from({ length: 40 }, (_, round) => [
      ["MSET", "a", `${round}`, "f", `${round}`],
      ["MULTI"],
      ...PAIR.map((key) => ["RPUSH", key, "x"]),
      ["EXEC"],
    ]);
    void client.callAll(commands.flat());
  }
  const readWhole = async (): Promise<number> => {
    const [one, other] = await regions.lengths();
    expect(one).toBe(other);
    expect(new Set((await standby.send("MGET", "a", "f")) as string[]).size).toBe(1);
    return Number(one);
  };
  while ((await readWhole()) < 10) await standby.advance(1);
  for (const machine of primary.fleet.machines) machine.kill();
  await regions.promote();
  await readWhole();
});

test("a node that lags in the system shard serves no partial data during a resync", async () => {
  changeLimits({ standbyBatchBytes: 200 });
  const { primary, standby } = await Regions.of([1, 1], [3, 3]);
  const late = standby.fleet.machines.find((machine) => machine !== standby.fleet.leader)!;
  const { raft } = internalsOf(late.server!.cluster.node.system.replica);
  const untilMs = standby.world.nowMs + 3_000;
  raft.pauseApplying();
  await primary.send("CONFIG", "SET", "changefeed-retention", "no");
  await primary.send("SET", KEYS[0]!, "new");
  await primary.send("CONFIG", "SET", "changefeed-retention", "10mb");
  const seen = new Set<PlainValue>();
  while (!seen.has("new") && standby.world.nowMs < untilMs + 5_000) {
    if (standby.world.nowMs > untilMs) raft.resumeApplying();
    seen.add(await standby.sendTo(late, "GET", KEYS[0]!));
    await standby.advance(2);
  }
  expect(seen).toContain("new");
  expect(seen).not.toContain(null);
});
