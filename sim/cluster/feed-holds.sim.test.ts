// Tests consumers of the change feed whose transfers outlast the retention of a simulated cluster.
import { afterEach, assert, beforeEach, expect, test } from "vitest";
import { failpoints } from "../../src/base/failpoints.ts";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { CLIENT_PORT } from "./server.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";

const RETENTION_BYTES = 16_384;
const ELEMENTS = 4_000;
const LIMITS = {
  changeValueBytesMax: 1_024,
  standbyBatchBytes: 1_024,
  pagedValueBytesMin: 1_024,
  pageBytesMax: 512,
  valuePartArgumentsMax: 1,
  feedSnapshotKeysMax: 5,
  feedFetchBytes: 4_096,
  standbyResyncNoticeMs: 1,
};

beforeEach(() => changeLimits(LIMITS));
afterEach(() => {
  changeLimits({});
  failpoints.reached = null;
});

/** Writes about 1 KB of changes `count` times, and advances the time after each. */
async function write(site: ChangeFeedFixture, count: number, pauseMs = 10): Promise<void> {
  for (let left = count; left > 0; left--) {
    assert.equal(await site.send("SET", `key:${left % 7}`, "x".repeat(900)), "OK");
    await site.send("INCR", "writes");
    await site.advance(pauseMs);
  }
}

function retainedBytes({ fleet }: ChangeFeedFixture): number {
  return Math.max(...fleet.serving.map(({ server }) => server!.cluster.node.retainedChanges.bytes));
}

/** Returns a primary with a large list and the smallest retention, and its new standby. */
async function startStandby(nodes: number) {
  const primary = await ChangeFeedFixture.withRetention(nodes, nodes, "16kb");
  const standby = await primary.addCluster(1);
  if (nodes > 1) {
    const { sharding } = primary.fleet.leader!.server!.cluster.node;
    await primary.world.settle(sharding.change((plan) => ({ ...plan, copies: 1 })));
    const { shards } = primary.fleet.machines.at(-1)!.server!.cluster.node;
    await primary.poll("replicas are removed", async () => shards.size < nodes);
    await primary.advance(2_000);
  }
  const elements = Array.from({ length: 100 }, () => "e".repeat(200));
  for (let at = 0; at < ELEMENTS; at += 100) await primary.send("RPUSH", "list", ...elements);
  const transfers = { count: 0 };
  failpoints.reached = (name) => void (transfers.count += Number(name === "standby.value.staged"));
  const host = `${primary.fleet.names.at(-1)}:${CLIENT_PORT}`;
  assert.equal(await standby.send("KV.FOLLOW", "START", host), "OK");
  return { primary, standby, transfers };
}

async function catchUp(standby: ChangeFeedFixture, primary: ChangeFeedFixture): Promise<void> {
  const writes = await primary.send("GET", "writes");
  await standby.poll("it arrives", async () => (await standby.send("GET", "writes")) === writes);
}

test.each([
  ["one node", 1],
  ["a node that lacks some shards", 3],
])("a standby of %s converges during writes, with one transfer", async (_, nodes) => {
  // A transfer takes longer than this, so it must renew the hold.
  if (nodes === 1) changeLimits({ ...LIMITS, feedHoldIdleMsMax: 100 });
  const { primary, standby, transfers } = await startStandby(nodes);
  await write(primary, 250, 1);
  await catchUp(standby, primary);
  expect([await standby.replicationField("following_state"), transfers.count]).toEqual([
    "following",
    1,
  ]);
  // A burst and a later transfer do not cause a resync either.
  await primary.send("RENAME", "list", "moved");
  await write(primary, 100, 0);
  await catchUp(standby, primary);
  expect([await standby.send("LLEN", "moved"), transfers.count]).toEqual([`${ELEMENTS}`, 2]);
  await primary.advance(3_000);
  expect(retainedBytes(primary)).toBeLessThanOrEqual(RETENTION_BYTES);
});

test("a standby that restarts during a transfer keeps its position", async () => {
  const { primary, standby, transfers } = await startStandby(1);
  await write(primary, 1);
  await catchUp(standby, primary);
  await primary.send("RENAME", "list", "moved");
  await write(primary, 40, 0);
  expect(transfers.count).toBe(1);
  const machine = standby.fleet.machines[0]!;
  machine.kill();
  await write(primary, 40);
  machine.start();
  await standby.poll("it serves", async () => standby.fleet.serving.length > 0);
  await standby.poll("the list arrives", async () => {
    expect(await standby.replicationField("following_state")).not.toBe("copying");
    return (await standby.send("LLEN", "moved")) === `${ELEMENTS}`;
  });
});

test("a standby that cannot converge backs off, says why, and recovers", async () => {
  changeLimits({ ...LIMITS, feedHeldBytesFallback: 0 });
  const { primary, standby, transfers } = await startStandby(1);
  await write(primary, 1_200, 1);
  expect(transfers.count).toBeLessThanOrEqual(5);
  expect(await standby.replicationField("following_connected")).toBe("0");
  const { problem } = standby.fleet.machines[0]!.server!.resp.standby!.report();
  expect(problem).toMatch(/full resyncs in a row.*changefeed-retention/);
  await catchUp(standby, primary);
  expect(await standby.replicationField("following_connected")).toBe("1");
});

/** Reads an initial snapshot on one connection, as `db.changes({ copy: true })` does. */
async function startCopy() {
  const site = await ChangeFeedFixture.withRetention(1, 1, "16kb");
  for (let at = 0; at < 40; at++) await site.send("SET", `old:${at}`, "x");
  const [client, events] = [site.client(), [] as string[]];
  let from: string[] = [];
  const read = async (): Promise<number> => {
    const call = client.call("KV.CHANGES", ...from, "COPY", "COUNT", "500");
    const rows = (await site.reply(call)) as string[][];
    events.push(...rows.map((row) => row[1]!));
    if (rows.length > 0) from = ["FROM", rows.at(-1)![0]!];
    return rows.length;
  };
  await read();
  return { site, client, read, resets: () => events.filter((each) => each === "reset").length };
}

test("a slow reader gets one initial snapshot, and then the retention applies", async () => {
  const { site, read, resets } = await startCopy();
  for (let round = 0; round < 5; round++) {
    await write(site, 40);
    await read();
  }
  while ((await read()) > 0);
  expect(resets()).toBe(1);
  await write(site, 40);
  expect(retainedBytes(site)).toBeLessThanOrEqual(RETENTION_BYTES);
});

test.each(["idle", "closed"])("the hold of a reader that is %s expires", async (state) => {
  changeLimits({ ...LIMITS, feedHoldIdleMsMax: 3_000 });
  const { site, client } = await startCopy();
  if (state === "closed") client.close();
  await write(site, 60);
  expect(retainedBytes(site)).toBeGreaterThan(3 * RETENTION_BYTES);
  await site.advance(4_000);
  expect(retainedBytes(site)).toBeLessThanOrEqual(RETENTION_BYTES);
});

test("held changes give way when disk space is low", async () => {
  const { site } = await startCopy();
  const { host, server } = site.fleet.machines[0]!;
  const { diskSpace } = server!.cluster.node;
  diskSpace.isWatched = true;
  host.storage.limitBytes = host.storage.usedBytes + 2 ** 30;
  await write(site, 200);
  expect(retainedBytes(site)).toBeGreaterThan(180_000);
  host.storage.limitBytes = host.storage.usedBytes + 2 * diskSpace.neededBytes;
  await site.advance(5_000);
  expect(retainedBytes(site)).toBeLessThan(RETENTION_BYTES + 110_000);
  expect(await site.send("SET", "key", "value")).toBe("OK");
});
