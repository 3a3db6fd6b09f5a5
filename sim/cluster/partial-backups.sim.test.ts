// Backups of a simulated cluster in which a shard has no quorum.
import { afterEach, expect, test } from "vitest";
import { checkBackup } from "../../src/backup/check.ts";
import { removeExpired } from "../../src/backup/retention.ts";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { slotOfKey } from "../../src/base/slot.ts";
import { reshardedPlan, withoutShard } from "../../src/cluster/rebalance/shard-plan.ts";
import { backupReports } from "../../src/server/report/backup-report.ts";
import type { Machine } from "./machine.ts";
import { BackupFixture } from "./testing/backup-fixture.ts";

const KEYS = Array.from({ length: 12 }, (_, at) => `key${at}`);
/** The highest feature level that release 0.3.0 restores. */
const LEVEL_OF_0_3_0 = 10;

afterEach(() => changeLimits({}));

/** Starts three nodes with three shards. The returned machine has the only replica of shard 2. */
async function sharded(): Promise<[site: BackupFixture, owner: Machine]> {
  const site = await BackupFixture.of(3);
  const { machines } = site.fleet;
  const nodes = machines.map(({ server }) => server!.cluster.node);
  await site.send("CONFIG", "SET", "replication-factor", "1");
  const { sharding } = site.fleet.leader!.server!.cluster.node;
  await site.run(sharding.change((plan) => ({ ...reshardedPlan(plan, 3, [1, 2, 3]), copies: 1 })));
  await site.advance(15_000);
  await site.send("MSET", ...KEYS.flatMap((key) => [key, "1"]));
  const owners = machines.filter((_, at) => nodes[at]!.shards.has(2));
  expect(owners).toHaveLength(1);
  expect(owners[0]!.server!.cluster.node.shards.has(3)).toBe(false);
  return [site, owners[0]!];
}

test("a partial backup saves the shards with a quorum and records the others", async () => {
  const [site, owner] = await sharded();
  owner.kill();
  await site.advance(3_000);
  await expect(site.backUp()).rejects.toMatchObject({ code: "BACKUP_FAILED" });
  const startedMs = site.nowMs;
  const backup = await site.open(false, true);
  const moment = await site.run(backup.take());
  // Only the first cut waits for the lost shard.
  expect(site.nowMs - startedMs).toBeLessThan(15_000);
  expect(moment.shards.map(({ shard }) => shard)).toEqual([1, 3]);
  expect(moment.missingShards).toEqual([2]);
  expect(moment.level).toBeGreaterThan(LEVEL_OF_0_3_0);
  expect((await site.run(checkBackup(await site.openDirectory()))).damage).toEqual([]);
  await site.run(backup.report(moment, "vault"));
  await site.advance(500);
  expect(backupReports(site.fleet.serving[0]!.server!.resp)).toEqual([]);
});

test("a backup that may be partial is complete if a shard is only briefly down", async () => {
  const [site, owner] = await sharded();
  owner.kill();
  site.world.schedule(1_000, () => owner.start());
  const backup = await site.open(false, true);
  const moment = await site.run(backup.take());
  expect(moment).not.toHaveProperty("missingShards");
  await site.run(backup.report(moment, "vault"));
  await site.advance(500);
  expect(backupReports(site.fleet.serving[0]!.server!.resp)).toHaveLength(1);
  expect(await site.queryRestored(null, "EXISTS", ...KEYS)).toBe("12");
});

test("retention keeps the last complete backup until the shard is back", async () => {
  const [site, owner] = await sharded();
  changeLimits({ backupBaseMsMax: 1 });
  const expire = async (): Promise<number> =>
    site.run(removeExpired(await site.openDirectory(), 0, site.nowMs));
  await site.backUp();
  const complete = await site.backUp();
  owner.kill();
  const partial = [await site.backUp(true), await site.backUp(true)];
  expect(await expire()).toBe(1);
  expect(await site.periods()).toMatchObject([
    { toMs: complete.timeMs },
    ...partial.map(({ timeMs }) => ({ fromMs: timeMs, toMs: timeMs, missingShards: [2] })),
  ]);
  expect(await site.queryRestored(complete.timeMs, "EXISTS", ...KEYS)).toBe("12");

  owner.start();
  await site.advance(5_000);
  await site.send("MSET", ...KEYS.flatMap((key) => [key, "2"]));
  const healed = await site.backUp();
  expect(await expire()).toBe(3);
  expect(await site.periods()).toEqual([
    { fromMs: expect.any(Number), toMs: healed.timeMs, moments: 1 },
  ]);
  expect(await site.queryRestored(null, "MGET", ...KEYS)).toEqual(KEYS.map(() => "2"));
  expect(site.damage).toEqual([]);
});

test("no time is listed for a shard that was missing and has then left the plan", async () => {
  const [site, owner] = await sharded();
  owner.kill();
  const partial = await site.backUp(true);
  owner.start();
  await site.advance(5_000);
  const { sharding } = site.fleet.leader!.server!.cluster.node;
  await site.run(sharding.change((plan) => withoutShard(plan, 2)!));
  await site.until(() => !owner.server!.cluster.node.shards.has(2));
  await site.advance(2_000);
  const next = await site.backUp();
  expect(await site.periods()).toEqual([
    { fromMs: partial.timeMs, toMs: partial.timeMs, moments: 1, missingShards: [2] },
    { fromMs: next.timeMs, toMs: next.timeMs, moments: 1 },
  ]);
  expect(await site.queryRestored(null, "EXISTS", ...KEYS)).toBe("12");
});

test("a partial cut rejects bad arguments and never leaves out the system shard", async () => {
  const site = await BackupFixture.of(1);
  expect(await site.send("KV.BACKUP", "CUT", "SOME")).toBe("ERR syntax error");
  for (const shard of ["1", "-2", "two"]) {
    expect(await site.send("KV.BACKUP", "CUT", "PARTIAL", shard)).toMatch(/^ERR .* above 1/);
  }
  const cut = await site.send("KV.BACKUP", "CUT", "PARTIAL", "7");
  expect(JSON.parse(String(cut))).not.toHaveProperty("missingShards");
});

test("backups continue after a shard is abandoned, and list only restorable times", async () => {
  const [site, owner] = await sharded();
  const { map } = owner.server!.cluster.node.router;
  const kept = KEYS.filter((key) => map.ownerOf(slotOfKey(Buffer.from(key))) !== 2);
  const complete = await site.backUp();
  owner.kill();
  const partial = await site.backUp(true);
  expect(await site.send("KV.SHARD", "ABANDON", "2")).not.toMatch(/^(ERR|TRYAGAIN|CLUSTERDOWN)/);
  const next = await site.backUp();
  expect(next.shards.map(({ shard }) => shard)).toEqual([1, 3, 4]);
  await site.send("MSET", ...KEYS.flatMap((key) => [key, "2"]));
  const last = await site.backUp();
  expect(await site.periods()).toMatchObject([
    { toMs: complete.timeMs },
    { fromMs: partial.timeMs, toMs: partial.timeMs, missingShards: [2] },
    { fromMs: next.timeMs, toMs: last.timeMs },
  ]);
  expect(await site.queryRestored(complete.timeMs, "DBSIZE")).toBe("12");
  for (const { timeMs } of [partial, next]) {
    expect(await site.queryRestored(timeMs, "DBSIZE")).toBe(`${kept.length}`);
  }
  expect(await site.queryRestored(null, "MGET", ...KEYS)).toEqual(KEYS.map(() => "2"));
});

test("a continuous backup waits until the slots of an abandoned shard are adopted", async () => {
  const [site, owner] = await sharded();
  const backup = await site.open(true);
  const before = await site.run(backup.take());
  owner.kill();
  await site.advance(8_000);
  const { shardSet } = site.fleet.serving[0]!.server!.cluster.node;
  await site.send("KV.SHARD", "ABANDON", "2");
  expect(shardSet.plan.recovery).toHaveLength(1);
  const after = await site.run(backup.take());
  expect(shardSet.plan.recovery).toBeUndefined();
  expect(await site.periods()).toMatchObject([{ toMs: before.timeMs }, { fromMs: after.timeMs }]);
  expect(await site.queryRestored(null, "DBSIZE")).toBe(await site.send("DBSIZE"));
});
