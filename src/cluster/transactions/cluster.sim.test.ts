// Tests cross-shard transactions in a simulated cluster. Every node accepts them, and a node that
// crashes during one does not block the others.
import { afterEach, beforeAll, expect, test, vi } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { viewOf } from "../../base/bytes.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { preparedTxns, committedTxns } from "../../commands/internal/txn-records.ts";
import { evictionDefaults } from "../../replica/expiry/eviction-policy.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { reshardedPlan } from "../rebalance/shard-plan.ts";
import { type SimClient, SimCluster } from "../testing/sim-cluster.ts";
import { AtomicReads } from "./atomic-reads.ts";
import { ShardLogs } from "./shard-logs.ts";
import { moreSeeds } from "../../../test/support/scale.ts";

const VOTERS = [1, 2, 3];
const TEN = ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"];

beforeAll(loadScripts);
afterEach(() => {
  changeLimits({});
  vi.restoreAllMocks();
});

/** Returns three nodes with `count` shards that have equal numbers of slots. */
async function shardedCluster(seed: number, count: number): Promise<SimCluster> {
  const cluster = new SimCluster(seed);
  await cluster.form(3, 3);
  for (const number of VOTERS) cluster.machine(number).node!.node.policy.mayMigrate = true;
  const { sharding } = cluster.machine(cluster.leader()).node!.node;
  await cluster.world.settle(sharding.change((plan) => reshardedPlan(plan, count, VOTERS)));
  await cluster.until("all shards have their slots", () =>
    VOTERS.every((number) => {
      const shards = [...cluster.machine(number).node!.node.shards.values()];
      const slots = shards.map(({ replica }) => replica.keyspace.ownership.count);
      return slots.length === count && slots.every((has) => Math.abs(has - SLOT_COUNT / count) < 2);
    }),
  );
  return cluster;
}

test("every node accepts commands with keys in any shards", async () => {
  const cluster = await shardedCluster(3, 3);
  const pairs = Array.from({ length: 20 }, (_, key) => [`key${key}`, `${key}`]).flat();
  expect(await cluster.run(1, "mset", ...pairs)).toBe("+OK\r\n");
  expect(await cluster.run(2, "dbsize")).toBe(":20\r\n");
  expect((await cluster.run(3, "keys", "key1*")).split("\r\n")[0]).toBe("*11");
  let [cursor, count] = ["0", 0];
  do {
    const [, , next, , ...keys] = (await cluster.run(1, "scan", cursor, "count", "4")).split(
      "\r\n",
    );
    cursor = next!;
    count += (keys.length - 1) / 2;
  } while (cursor !== "0");
  expect(count).toBe(20);
  expect(await cluster.run(2, "del", "key0", "key1", "key2", "none")).toBe(":3\r\n");
  expect(await cluster.run(2, "flushall")).toBe("+OK\r\n");
  expect(await cluster.run(3, "dbsize")).toBe(":0\r\n");
});

test("blind writes do not transfer the old values, however large they are", async () => {
  const cluster = await shardedCluster(3, 3);
  const keys = TEN.map((key) => `key${key}`);
  const pairs = keys.flatMap((key) => [key, "new"]);
  for (const key of keys) await cluster.run(1, "sadd", key, "x".repeat(5000));
  await cluster.run(1, "expire", "key1", "1000");
  changeLimits({ txnPrepareBytesMax: 4096 });
  cluster.machine(2).node!.node.policy.mode = "off";
  expect(await cluster.run(2, "sunionstore", ...keys)).toMatch(
    /^-ERR .* contain more than 4.* KiB/,
  );
  expect(await cluster.run(2, "msetnx", ...pairs)).toBe(":0\r\n");
  expect(await cluster.run(3, "scard", "key0")).toBe(":1\r\n");
  expect(await cluster.run(2, "mset", ...pairs)).toBe("+OK\r\n");
  expect(await cluster.run(3, "mget", ...keys)).toBe(`*10\r\n${"$3\r\nnew\r\n".repeat(10)}`);
  expect(await cluster.run(3, "ttl", "key1")).toBe(":-1\r\n");
});

test("reads of all keys on any node see every acknowledged write", async () => {
  const cluster = await shardedCluster(8, 3);
  for (let round = 1; round <= 30; round++) {
    const keys = TEN.map((key) => `${key}:${round}`);
    await cluster.run(1, "mset", ...keys.flatMap((key) => [key, "1"]));
    const client = (): SimClient => cluster.client(1 + (round % 3));
    const all = Promise.all([client().run("dbsize"), client().run("keys", `*:${round}`)]);
    const heads = (await cluster.world.settle(all)).map((reply) => reply.split("\r\n")[0]);
    expect(heads).toEqual([`:${round * 10}`, "*10"]);
  }
});

test("reads of all keys never see part of a transaction", async () => {
  const cluster = await shardedCluster(9, 3);
  const state = { ends: false };
  const work = async (group: number): Promise<void> => {
    const client = cluster.client(1 + group);
    const keys = TEN.map((key) => `${group}:${key}`);
    while (!state.ends) {
      await client.run("mset", ...keys.flatMap((key) => [key, "1"]));
      await client.run("del", ...keys);
    }
  };
  const clients = [0, 1].map(work);
  const seen = new Set<number>();
  for (let round = 0; round < 10; round++) {
    const client = cluster.client(1 + (round % 3));
    const reply = await cluster.world.settle(
      client.run(...(round % 2 ? ["dbsize"] : ["keys", "*"])),
    );
    seen.add(Number(reply.split("\r\n")[0]!.slice(1)));
  }
  state.ends = true;
  await cluster.world.settle(Promise.all(clients));
  expect([...seen].filter((count) => ![0, 10, 20].includes(count))).toEqual([]);
  expect(seen.size).toBeGreaterThan(1);
});

test("RANDOMKEY finds the only key while it is being renamed across shards", async () => {
  const cluster = await shardedCluster(10, 3);
  await cluster.run(1, "set", "a", "1");
  const state = { ends: false };
  const rename = async (): Promise<void> => {
    const client = cluster.client(1);
    while (!state.ends) {
      await client.run("rename", "a", "b");
      await client.run("rename", "b", "a");
    }
  };
  const renaming = rename();
  const found = new Set<string>();
  for (let round = 0; round < 60; round++) {
    found.add(await cluster.run(1 + (round % 3), "randomkey"));
  }
  state.ends = true;
  await cluster.world.settle(renaming);
  expect(found).toEqual(new Set(["$1\r\na\r\n", "$1\r\nb\r\n"]));
});

test.each([4, ...moreSeeds(5, 6)])(
  "moving elements between shards is atomic while nodes crash, seed %i",
  async (seed) => {
    const cluster = await shardedCluster(seed, 3);
    const lists = Array.from({ length: 6 }, (_, list) => `list${list}`);
    for (const list of lists) await cluster.run(1, "rpush", list, ...TEN);
    for (let round = 0; round < 60; round++) {
      const number = 1 + (round % 3);
      const [from, to] = [lists[round % 6]!, lists[(round * 5 + 1) % 6]!];
      // Do not wait for the reply, because the node may crash while the command is in flight.
      void cluster.client(number).run("lmove", from, to, "left", "right");
      await cluster.world.advance((round * seed) % 7);
      if (round % 20 !== 19) continue;
      cluster.kill(number);
      await cluster.untilLeader();
      cluster.boot(number);
      await cluster.world.advance(3_000);
    }
    // A new leader measures the age of a transaction record from when it first finds it.
    await cluster.world.advance(8_000);
    let elements = 0;
    for (const list of lists) elements += Number((await cluster.run(2, "llen", list)).slice(1));
    expect(elements).toBe(60);
    for (const number of VOTERS) {
      for (const { replica } of cluster.machine(number).node!.node.shards.values()) {
        const { keyspace } = replica;
        expect([preparedTxns(keyspace), committedTxns(keyspace)]).toEqual([[], []]);
      }
    }
  },
);

test("a read after a cross-shard command does not see later writes of its connection", async () => {
  const cluster = await shardedCluster(9, 3);
  for (let round = 0; round < 30; round++) {
    const client = cluster.client(1 + (round % 3));
    const key = TEN[round % 10]!;
    await cluster.world.settle(client.run("del", key));
    const replies = [client.run("del", ...TEN), client.run("hlen", key)];
    replies.push(client.run("hset", key, "field", "value"));
    expect(await cluster.world.settle(Promise.all(replies))).toEqual(
      [round === 0 ? 0 : 1, 0, 1].map((count) => `:${count}\r\n`),
    );
  }
});

test("FLUSHALL is not starved by concurrent transactions", async () => {
  const cluster = await shardedCluster(7, 3);
  const counts = { answered: 0, isFlushed: false };
  const work = async (client: SimClient, from: number): Promise<void> => {
    while (!counts.isFlushed) {
      await client.run("mset", `key${from}`, "1", `key${from + 7}`, "1", `key${from + 19}`, "1");
      counts.answered++;
    }
  };
  for (let from = 0; from < 12; from++) void work(cluster.client(1 + (from % 3)), from);
  await cluster.world.advance(50);
  const before = counts.answered;
  expect(await cluster.run(2, "flushall")).toBe("+OK\r\n");
  counts.isFlushed = true;
  expect(before).toBeGreaterThan(0);
});

test("blind writes share their locks once they queue for them", async () => {
  const cluster = await shardedCluster(7, 3);
  for (const number of VOTERS)
    cluster.world.host(`n${number}`).storage.latencyMs = { min: 10, max: 10 };
  const steps = vi.spyOn(ShardLogs.prototype, "run");
  const write = async (client: SimClient): Promise<void> => {
    for (const value of TEN)
      expect(await client.run("mset", ...TEN.flatMap((key) => [key, value]))).toBe("+OK\r\n");
  };
  await cluster.world.settle(
    Promise.all(Array.from({ length: 30 }, () => write(cluster.client(1)))),
  );
  const commits = steps.mock.calls.filter(([, { name }]) => name.startsWith("kvorum.commit-"));
  expect(commits.length).toBeLessThan(200);
});

test("the wait for hot keys stops growing if requests arrive faster than commits", async () => {
  const cluster = await shardedCluster(7, 2);
  changeLimits({ txnGroupWaitMsMax: 20 });
  const { world } = cluster;
  for (const number of VOTERS) world.host(`n${number}`).storage.latencyMs = { min: 10, max: 10 };
  const replies: Promise<string>[] = [];
  const backlogs: number[] = [];
  let open = 0;
  for (let nth = 0; nth < 100; nth++) {
    backlogs.push(open++);
    replies.push(
      cluster
        .client(1)
        .run("mset", "a", "1", "b", "2")
        .finally(() => open--),
    );
    await world.advance(10);
  }
  expect(new Set(await world.settle(Promise.all(replies)))).toEqual(new Set(["+OK\r\n"]));
  expect(Math.max(...backlogs)).toBeLessThan(25);
});

test("cross-shard commands update the access time of their keys", async () => {
  const cluster = await shardedCluster(31, 3);
  for (const machine of [1, 2, 3]) {
    const settings = { ...evictionDefaults, maxMemoryPolicy: "allkeys-lru" } as const;
    const { shardSet } = cluster.machine(machine).node!.node;
    shardSet.configureMemory({ ...settings, maxMemoryBytes: 2 ** 30 });
  }
  const leader = cluster.leader();
  const names = ["a", "b", "c", "d", "e", "f"];
  /** Returns the idle seconds of the keys on the shard leaders, which choose the keys to evict. */
  const idle = (): number[] => {
    const found: number[] = [];
    for (const machine of VOTERS) {
      for (const { replica } of cluster.machine(machine).node!.node.shards.values()) {
        const { keyspace } = replica;
        for (const name of replica.isLeader ? names : []) {
          const ref = keyspace.peek(0, viewOf(Buffer.from(name)), 0, name.length);
          if (ref !== 0) found.push(keyspace.idleSecondsOf(ref));
        }
      }
    }
    expect(found).toHaveLength(names.length);
    return found;
  };
  const pairs = names.flatMap((name) => [name, "1"]);
  await cluster.run(leader, "mset", ...pairs);
  await cluster.world.advance(20_000);
  await cluster.run(leader, "exists", ...names);
  expect(Math.min(...idle())).toBeGreaterThan(18);
  for (const command of [
    ["touch", ...names],
    ["mget", ...names],
    ["mset", ...pairs],
  ]) {
    await cluster.run(leader, ...command);
    // A participant's keys are not updated until it is finalized.
    await cluster.world.advance(100);
    expect(Math.max(...idle())).toBeLessThan(2);
    await cluster.world.advance(20_000);
  }
});

test("reads of many keys finish in a few attempts despite concurrent writes", async () => {
  const cluster = await shardedCluster(9, 3);
  const pairs = Array.from({ length: 30 }, (_, key) => [`still:${key}`, "1"]).flat();
  await cluster.run(1, "mset", ...pairs);
  const state = { ends: false };
  const work = async (group: number): Promise<void> => {
    const client = cluster.client(1 + group);
    const keys = TEN.map((key) => `${group}:${key}`);
    while (!state.ends) await client.run("mset", ...keys.flatMap((key) => [key, "1"]));
  };
  const clients = [0, 1].map(work);
  await cluster.world.advance(200);
  const read = vi.spyOn(ShardLogs.prototype, "read");
  for (const node of VOTERS) {
    expect((await cluster.run(node, "keys", "still:*")).split("\r\n")[0]).toBe("*30");
    expect(await cluster.run(node, "dbsize")).toBe(":50\r\n");
  }
  // On each of three shards, each command needs two reads, two counts and a hold.
  expect(read.mock.calls.length).toBeLessThanOrEqual(VOTERS.length * 3 * 2 * 5);
  state.ends = true;
  await cluster.world.settle(Promise.all(clients));
});

test.each([
  { longReadKeys: 1, atomicReads: true },
  { longReadKeys: 1_000, atomicReads: true },
  { longReadKeys: 1, atomicReads: false },
])("DBSIZE and KEYS see no part of a transaction: %j", async ({ longReadKeys, atomicReads }) => {
  changeLimits({ longReadKeys, longReadStepKeys: 2 });
  const cluster = await shardedCluster(9, 3);
  vi.spyOn(AtomicReads.prototype, "isSupported", "get").mockReturnValue(atomicReads);
  await cluster.run(1, "mset", ...TEN.flatMap((key) => [key, "1"]));
  const state = { ends: false };
  const work = async (group: number): Promise<void> => {
    const client = cluster.client(1 + (group % 3));
    const keys = TEN.map((key) => `${group}:${key}`);
    while (!state.ends) {
      await client.run("mset", ...keys.flatMap((key) => [key, "1"]));
      await client.run("del", ...keys);
    }
  };
  const clients = [0, 1, 2, 3].map(work);
  for (let round = 0; round < 30; round++) {
    expect(await cluster.run(1 + (round % 3), "dbsize")).toMatch(/^:\d0\r\n/);
    expect(await cluster.run(1 + (round % 3), "keys", "*")).toMatch(/^\*\d0\r\n/);
  }
  state.ends = true;
  await cluster.world.settle(Promise.all(clients));
});

test("KEYS stops in all shards when its client disconnects", async () => {
  const cluster = await shardedCluster(3, 3);
  await cluster.run(1, "mset", ...TEN.flatMap((key) => [key, "1"]));
  cluster.iterationMs = 1;
  const read = appliedCommands.byName("keys")!.long!;
  const begin = read.begin.bind(read);
  const counts = { begun: 0, steps: 0 };
  vi.spyOn(read, "isLong").mockReturnValue(true);
  // Make the reads run forever unless they are canceled.
  vi.spyOn(read, "begin").mockImplementation((context, args) => {
    counts.begun++;
    return Object.assign(begin(context, args), { step: () => ++counts.steps > 0 });
  });
  const client = cluster.client(2);
  void client.run("keys", "*");
  await cluster.until("all shards read", () => counts.begun === 3 && counts.steps > 100);
  client.isClosed = true;
  await cluster.world.advance(2_000);
  const { steps } = counts;
  await cluster.world.advance(2_000);
  expect(counts).toEqual({ begun: 3, steps });
});
