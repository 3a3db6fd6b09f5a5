// Tests locks on a cluster: waiting, and fencing tokens across leader changes and slot migrations.
import { beforeAll, expect, test } from "vitest";
import { SLOT_COUNT } from "../../src/base/slot.ts";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { sleep } from "../../src/platform/clock.ts";
import { type PlainValue, plain, ClusterFixture } from "./testing/cluster-fixture.ts";
import { counts } from "../../test/support/scale.ts";

/** One key in the first half of the slots, and one in the second half. */
const KEYS = ["b", "a"] as const;
const FAR_AHEAD = 2 ** 50;
const WAITERS = counts.lockWaiters;

let site: ClusterFixture;

beforeAll(async () => {
  await loadScripts();
  site = await ClusterFixture.of(3);
});

function ask(...words: readonly (string | number)[]): Promise<PlainValue> {
  return site.sendTo(site.fleet.machines[0]!, ...words.map(String));
}

test("waiters get the lock in order when it is released or its lease expires", async () => {
  const follower = site.fleet.machines.find((machine) => machine !== site.fleet.leader)!;
  const got: { owner: string; fence: number }[] = [];
  const first = Number(await ask("KV.LOCK", "turns", "ann", 60_000));
  for (const owner of ["ben", "cid", "dan"]) {
    const waiting = site.clientAt(follower).call("KV.LOCK", "turns", owner, "300", "WAIT", "0");
    void waiting.then((reply) => got.push({ owner, fence: Number(plain(reply)) }));
    await site.advance(20);
  }
  expect(await ask("KV.LOCK", "turns", "eve", 300, "WAIT", 50)).toBe(null);
  expect(got).toEqual([]);
  expect(await ask("KV.UNLOCK", "turns", "ann")).toBe("1");
  await site.until(() => got.length === 3);
  expect(got.map(({ owner }) => owner)).toEqual(["ben", "cid", "dan"]);
  const [ben, cid, dan] = got.map(({ fence }) => fence) as [number, number, number];
  expect(ben).toBeGreaterThan(first);
  // The fencing tokens are timestamps in this case.
  for (const betweenMs of [cid - ben, dan - cid]) {
    expect(betweenMs).toBeGreaterThanOrEqual(300);
    expect(betweenMs).toBeLessThan(330);
  }
});

test("a waiter gets the lock earlier if the lease is shortened", async () => {
  await ask("KV.LOCK", "short", "ann", 60_000);
  const waiting = site
    .clientAt(site.fleet.leader!)
    .call(..."KV.LOCK short ben 9 WAIT 900".split(" "));
  await site.advance(20);
  await ask("KV.RENEW", "short", "ann", 100);
  expect(await site.run(waiting)).toMatchObject({ kind: "integer" });
});

test("a waiter that disconnects does not get the lock", async () => {
  await ask("KV.LOCK", "gone", "ann", 60_000);
  const [ben, cid] = [1, 2].map((at) => site.clientAt(site.fleet.machines[at]!));
  const lost = ben!.call("KV.LOCK", "gone", "ben", "60000", "WAIT", "0");
  await site.advance(20);
  const waiting = cid!.call("KV.LOCK", "gone", "cid", "60000", "WAIT", "0");
  ben!.close();
  await expect(lost).rejects.toMatchObject({ code: "DISCONNECTED" });
  await ask("KV.UNLOCK", "gone", "ann");
  const fence = plain(await site.run(waiting));
  expect(await ask("GET", "gone")).toBe(`${String(fence)} cid`);
});

test("many waiters add few entries while the holder renews, and are served in order", async () => {
  const follower = site.fleet.machines.find((machine) => machine !== site.fleet.leader)!;
  const { replica } = follower.server!.cluster.node.system;
  await ask("KV.LOCK", "crowd", "ann", 3_000);
  const turns: number[] = [];
  const all = Array.from({ length: WAITERS }, async (_, at) => {
    const client = site.clientAt(follower);
    await client.call("KV.LOCK", "crowd", `${at}`, "60000", "WAIT", "0");
    turns.push(at);
    await client.call("KV.UNLOCK", "crowd", `${at}`);
    client.close();
  });
  await site.advance(500);
  const before = replica.appliedIndex;
  for (let round = 0; round < 8; round++) {
    expect(await ask("KV.RENEW", "crowd", "ann", 3_000)).toBe("1");
    await site.advance(1_000);
  }
  expect(replica.appliedIndex - before).toBeLessThan(50);
  await ask("KV.UNLOCK", "crowd", "ann");
  await site.run(Promise.all(all));
  expect(turns).toEqual([...all.keys()]);
});

test("the holder, the waiters and the last fencing token survive a leader failure", async () => {
  const leader = site.fleet.leader!;
  const other = site.fleet.machines.find((machine) => machine !== leader)!;
  await ask("SET", "{over}count", FAR_AHEAD);
  await ask("KV.LOCK", "over", "ann", 60_000, "COUNTER", "{over}count");
  const waiting = site.clientAt(other).call("KV.LOCK", "over", "ben", "60000", "WAIT", "0");
  await site.advance(20);
  leader.kill();
  await site.until(() => site.fleet.leader !== null);
  expect(await site.sendTo(other, "KV.UNLOCK", "over", "ann")).toBe("1");
  expect(plain(await site.run(waiting))).toBe(`${FAR_AHEAD + 2}`);
  leader.start();
  await site.until(() => site.fleet.allVotersUp && site.fleet.isConverged);
});

test("far-future tokens keep growing across flushes, migrations and transactions", async () => {
  // This simulates tokens that were issued by a shard with a wrong clock.
  for (const key of KEYS) {
    await ask("SET", `{${key}}count`, FAR_AHEAD);
    await ask("KV.LOCK", key, "ann", 60_000, "COUNTER", `{${key}}count`);
  }
  let last = FAR_AHEAD + 1;
  const expectNext = async (take: () => Promise<PlainValue>): Promise<void> => {
    await ask("FLUSHALL");
    last++;
    expect(await take()).toEqual(KEYS.map(() => `${last}`));
  };
  const oneByOne = async (): Promise<PlainValue> => [
    await ask("KV.LOCK", KEYS[0], "ben", 60_000),
    await ask("KV.LOCK", KEYS[1], "ben", 60_000),
  ];
  await expectNext(oneByOne);

  const nodes = site.fleet.machines.map(({ server }) => server!.cluster.node);
  for (const { policy } of nodes) policy.mayMigrate = true;
  await site.run(nodes[0]!.sharding.change((plan) => reshardedPlan(plan, 2, [1, 2, 3])));
  await site.until(() =>
    nodes.every(({ shards }) => shards.get(2)?.replica.keyspace.ownership.count === SLOT_COUNT / 2),
  );
  await expectNext(oneByOne);

  await expectNext(async () => {
    const client = site.clientAt(site.fleet.machines[1]!);
    const steps = [["MULTI"], ...KEYS.map((key) => ["KV.LOCK", key, "cid", "60000"]), ["EXEC"]];
    const replies = await site.run(Promise.all(steps.map((words) => client.call(...words))));
    return plain(replies.at(-1)!);
  });
  await expectNext(oneByOne);
  const calls = KEYS.map((key) => `redis.call('kv.lock', '${key}', 'dan', 60000)`);
  await expectNext(() => ask("EVAL", `return {${calls.join(", ")}}`, 2, ...KEYS));
  await expectNext(() => ask("EVAL", `return {${calls.join(", ")}}`, 0));
  await expectNext(oneByOne);
  expect(await ask("DBSIZE")).toBe("2");
});

test("a script writes only while its fencing token is valid", async () => {
  const script = "redis.call('kv.fence', KEYS[1], ARGV[1]) return redis.call('incr', KEYS[2])";
  const fence = Number(await ask("KV.LOCK", "report", "ann", 100));
  expect(await ask("EVAL", script, 2, "report", "pages", fence)).toBe("1");
  // The shard clock of a new leader may run 10% slower.
  await site.run(sleep(site.process.scheduler, 120));
  expect(await ask("EVAL", script, 2, "report", "pages", fence)).toMatch(/^LOCK_LOST /);
  expect(await ask("GET", "pages")).toBe("1");
});

test("an atomic cross-shard transaction writes only while its token is valid", async () => {
  const fence = Number(await ask("KV.LOCK", `{${KEYS[0]}}lock`, "ann", 60_000));
  const counter = `{${KEYS[1]}}pages`;
  const client = site.clientAt(site.fleet.machines[1]!);
  for (const given of [fence, fence - 1]) {
    const guard = ["KV.FENCE", `{${KEYS[0]}}lock`, `${given}`];
    await site.run(client.callAll([["MULTI", "ATOMIC"], guard, ["INCR", counter], ["EXEC"]]));
    expect(await ask("GET", counter)).toBe("1");
  }
});

test("a waiter's counter may be in another shard", async () => {
  const [key, counter] = KEYS.map((tag) => `{${tag}}apart`) as [string, string];
  await ask("SET", counter, FAR_AHEAD);
  const first = Number(await ask("KV.LOCK", key, "ann", 100, "COUNTER", counter));
  expect(await ask("KV.LOCK", key, "ben", 100, "WAIT", 0, "COUNTER", counter)).toBe(`${first + 1}`);
  expect(await ask("GET", counter)).toBe(`${first + 1}`);
});
