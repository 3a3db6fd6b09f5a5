// Tests that idempotency tokens outlive splits and migrations, also if their write has no key.
import { describe, expect, onTestFinished, test } from "vitest";
import { failpoints } from "../../src/base/failpoints.ts";
import { limits } from "../../src/base/limits/limits.ts";
import { SLOT_COUNT } from "../../src/base/slot.ts";
import { injectBug } from "../../src/base/testing/inject-bug.ts";
import { withNewShards, withSlotsAt, withSplit } from "../../src/cluster/rebalance/shard-plan.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { ClusterFixture, plain, type PlainValue } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

/** Sends a write with an idempotency token before and after a split. Returns the second reply. */
async function retryAfterSplit(): Promise<PlainValue> {
  const site = await ClusterFixture.of(1);
  const machine = site.fleet.machines[0]!;
  const { node } = machine.server!.cluster;
  node.policy.mayMigrate = true;
  expect(await site.sendTo(machine, "KV.ONCE", "token", "INCR", "n")).toBe("1");
  await site.run(node.sharding.change((plan) => withSplit(plan, 1, [[[0, SLOT_COUNT - 1]]])));
  await site.until(() => node.shards.get(2)?.replica.serving === true);
  return site.sendTo(machine, "KV.ONCE", "token", "INCR", "n");
}

test("an idempotency token applies a write once across a split", async () => {
  expect(await retryAfterSplit()).toBe("1");
});

test("splitOmitsTokens: a write with a token is applied again after a split", async () => {
  injectBug("splitOmitsTokens");
  expect(await retryAfterSplit()).toBe("2");
});

describe.each(["split", "migration"])("after all slots change shards twice in a %s", (kind) => {
  async function start() {
    await loadScripts();
    const site = await ClusterFixture.of(1);
    const machine = site.fleet.machines[0]!;
    const { node } = machine.server!.cluster;
    node.policy.mayMigrate = true;
    const client = site.clientAt(machine);
    const send = async (...commands: string[][]) =>
      plain((await site.run(client.callAll(commands))).at(-1)!);
    let owner = 1;
    const reshard = async () => {
      const [all, source, target] = [[[0, SLOT_COUNT - 1]] as const, owner, ++owner];
      const change = node.sharding.change((plan) =>
        kind === "split"
          ? withSplit(plan, source, [all])
          : withSlotsAt(withNewShards(plan, 1, [1]), target, all)!,
      );
      await site.run(change);
      const slotsOf = (id: number) => node.shards.get(id)?.replica.keyspace.ownership.count;
      await site.until(() => slotsOf(target) === SLOT_COUNT);
      await site.advance(2_000);
    };
    return { send, reshard };
  }

  test.each([
    ["FLUSHALL", ["FLUSHALL"]],
    ["SWAPDB", ["SWAPDB", "0", "1"]],
    ["a script without declared keys", ["EVAL", "return redis.call('INCR', 'n')", "0"]],
  ])("a retry of %s does not run again", async (_, write) => {
    const { send, reshard } = await start();
    for (const token of ["first", "second"]) {
      const reply = await send(["KV.ONCE", token, ...write]);
      await send(["SET", "n", "10"]);
      await reshard();
      expect(await send(["KV.ONCE", token, ...write])).toBe(reply);
      expect(await send(["GET", "n"])).toBe("10");
    }
  });

  test("a late write does not run if a status query has used up its token", async () => {
    const { send, reshard } = await start();
    for (const token of ["first", "second"]) {
      expect(await send(["MULTI"], ["KV.ONCE", token, "EXEC"])).toEqual([]);
      await reshard();
    }
    for (const token of ["first", "second"])
      expect(await send(["MULTI"], ["INCR", "n"], ["KV.ONCE", token, "EXEC"])).toEqual([]);
  });

  test("no late write runs after more status queries than one log entry holds", async () => {
    const { send, reshard } = await start();
    const commits = Array.from({ length: 15_000 }, (_, at) => ["KV.ONCE", `token ${at}`, "EXEC"]);
    expect(await send(...commits.flatMap((commit) => [["MULTI"], commit]))).toEqual([]);
    await reshard();
    await reshard();
    const writes = commits.flatMap((commit) => [["MULTI"], ["INCR", "n"], commit]);
    expect(await send(...writes)).toEqual([]);
    expect(await send(["GET", "n"])).toBeNull();
  });
});

test("a shard copies the tokens of queries once, and again if it has had no slots", async () => {
  const site = await ClusterFixture.of(1);
  const machine = site.fleet.machines[0]!;
  const { node } = machine.server!.cluster;
  node.policy.mayMigrate = true;
  const client = site.clientAt(machine);
  const commit = async (token: string, ...writes: string[][]) => {
    const commands = [["MULTI"], ...writes, ["KV.ONCE", token, "EXEC"]];
    return plain((await site.run(client.callAll(commands))).at(-1)!);
  };
  let pages = 0;
  failpoints.reached = (name) => void (pages += Number(name === "slots.tokens.copied"));
  onTestFinished(() => void (failpoints.reached = null));
  await site.run(node.sharding.change((plan) => withNewShards(plan, 1, [1])));
  for (const [round, target] of [2, 1, 2].entries()) {
    expect(await commit(`token ${round}`)).toEqual([]);
    await site.run(
      node.sharding.change((plan) => withSlotsAt(plan, target, [[0, SLOT_COUNT - 1]])!),
    );
    await site.until(
      () => node.shards.get(target)?.replica.keyspace.ownership.count === SLOT_COUNT,
    );
    await site.advance(2_000);
    expect(await commit(`token ${round}`, ["INCR", "n"])).toEqual([]);
    expect(pages).toBe(round + 1);
  }
});

test.each([1, 3])("concurrent status queries share their locks (%i replicas)", async (replicas) => {
  const site = await MonitoredFixture.of(3);
  await site.reshard(4, replicas);
  await site.world.advance(5_000);
  const clients = Array.from({ length: 300 }, (_, at) =>
    site.clientAt(site.fleet.machines[at % 3]!),
  );
  const commit = async (at: number, ...writes: string[][]) => {
    const commands = [["MULTI"], ...writes, ["KV.ONCE", `token ${at}`, "EXEC"]];
    return plain((await clients[at]!.callAll(commands)).at(-1)!);
  };
  const write = (at: number) => commit(at, ["INCRBY", `key ${at}`, `${at}`]);
  const outcomes = await site.run(
    Promise.all(clients.map(async (_, at) => (at % 10 === 1 ? [] : write(at)))),
  );
  expect(outcomes.slice(1, 3)).toEqual([[], ["2"]]);
  let commits = 0;
  failpoints.reached = (name) => void (commits += Number(name === "txn.committed"));
  onTestFinished(() => void (failpoints.reached = null));
  expect.soft(await site.run(Promise.all(clients.map((_, at) => commit(at))))).toEqual(outcomes);
  expect(commits).toBeLessThan(10);
  expect(await site.run(Promise.all(clients.map((_, at) => write(at))))).toEqual(outcomes);
});

test("a cross-shard transfer runs once through resharding, until its token expires", async () => {
  const site = await ClusterFixture.of(1);
  const machine = site.fleet.machines[0]!;
  const { node } = machine.server!.cluster;
  node.policy.mayMigrate = true;
  const client = site.clientAt(machine);
  const commands = [["MULTI"], ["DECR", "a"], ["INCR", "b"], ["KV.ONCE", "token", "EXEC"]];
  const transfer = async () => plain((await site.run(client.callAll(commands))).at(-1)!);
  // "a" is in the upper half of the slots, and "b" is in the lower half.
  const [lower, upper] = [[[0, 8_191]], [[8_192, SLOT_COUNT - 1]]] as const;
  const steps: [number, Parameters<typeof node.sharding.change>[0]][] = [
    [2, (plan) => withSplit(plan, 1, [lower])],
    [3, (plan) => withSplit(plan, 1, [upper])],
    [4, (plan) => withSlotsAt(withNewShards(plan, 1, [1]), 4, lower)!],
    [2, (plan) => withSlotsAt(plan, 2, upper)!],
  ];
  let expiryMs: number | undefined;
  for (const [target, change] of steps) {
    await site.run(node.sharding.change(change));
    do {
      await site.advance(200);
      expiryMs ??= site.world.nowMs + limits.tokenMsMax;
      expect(await transfer()).toEqual(["-1", "1"]);
    } while (node.shards.get(target)?.replica.keyspace.ownership.count !== SLOT_COUNT / 2);
    await site.advance(2_000);
  }
  await site.advance(expiryMs! - 2_000 - site.world.nowMs);
  expect(await transfer()).toEqual(["-1", "1"]);
  await site.advance(4_000);
  expect(await transfer()).toEqual(["-2", "2"]);
});
