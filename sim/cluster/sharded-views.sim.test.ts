// Tests what a cluster reports to clients and operators when different nodes lead its shards.
import { beforeAll, describe, expect, test } from "vitest";
import { viewOf } from "../../src/base/bytes.ts";
import { SLOT_COUNT, slotOf } from "../../src/base/slot.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import type { Shard } from "../../src/cluster/shard.ts";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { LocalClient } from "../../src/server/local-client.ts";
import { serverMetricsText } from "../../src/server/metrics/metrics.ts";
import type { RespServer } from "../../src/server/core/resp-server.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { generatePlan } from "../run/plan.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import { Fleet } from "./fleet.ts";

const SHARDS = 4;
const SHARE = SLOT_COUNT / SHARDS;
const KEYS = 400;

const world = new SimWorld(1);
let fleet: Fleet;
let clients: LocalClient[] = [];

function shardsAt(node: number): Shard[] {
  return [...fleet.machines[node]!.server!.cluster.node.shards.values()];
}

function serverAt(node: number): RespServer {
  return fleet.machines[node]!.server!.resp;
}

async function until(isDone: () => boolean): Promise<void> {
  expect(await world.runUntil(isDone, 60_000)).toBe(true);
}

/** Makes node 1 lead shards 1 and 4, node 2 lead shard 2, and node 3 lead shard 3. */
async function spreadLeaders(): Promise<void> {
  const leaderOf = ({ id }: Shard): number => ((id - 1) % 3) + 1;
  const isThere = (shard: Shard): boolean => shard.replica.leader === leaderOf(shard);
  await until(() => {
    for (const shard of [0, 1, 2].flatMap(shardsAt)) {
      const { raft, isLeader } = internalsOf(shard.replica);
      if (isLeader && !isThere(shard) && raft.transferee === 0) {
        raft.transferLeadership(leaderOf(shard));
        fleet.machines[raft.id - 1]!.server!.cluster.node.scheduleIteration(shard.replica);
      }
    }
    return [0, 1, 2].every((node) => shardsAt(node).every(isThere));
  });
}

beforeAll(async () => {
  await loadScripts();
  const knobs = { ...generatePlan(1, 3).knobs, ...defaultNodeOptions, iterationMs: 0.01 };
  const nobody = { onLine() {}, onExit() {}, onTerminating() {} };
  const messages = new MessageFaults(new SimRandom(1));
  fleet = new Fleet(world, { knobs, messages }, nobody);
  await fleet.form(3, false);
  await until(() => fleet.voters === 3);
  clients = fleet.machines.map(
    ({ server }) => new LocalClient(server!.resp, { remote: "test", user: "default" }),
  );
  for (let key = 0; key < KEYS; key++) await ask(key % 3, "SET", `key${key}`, "1");
  for (const { server } of fleet.machines) server!.cluster.node.policy.mayMigrate = true;
  const { sharding } = fleet.machines[0]!.server!.cluster.node;
  await world.settle(sharding.change((plan) => reshardedPlan(plan, SHARDS, [1, 2, 3])));
  await until(() =>
    [0, 1, 2].every((node) => {
      const shards = shardsAt(node).map(({ replica }) => replica.keyspace.ownership.count);
      return shards.length === SHARDS && shards.every((count) => count === SHARE);
    }),
  );
  await spreadLeaders();
  await world.advance(3_000);
});

/** Returns the first test key that belongs to a shard. */
function keyIn(id: number): string {
  const { ownership } = shardsAt(0).find((shard) => shard.id === id)!.replica.keyspace;
  const names = Array.from({ length: KEYS }, (_, key) => `key${key}`);
  return names.find((name) => ownership.has(slotOfText(name)))!;
}

function slotOfText(key: string): number {
  const bytes = Buffer.from(key);
  return slotOf(viewOf(bytes), 0, bytes.length);
}

function plain(value: ReplyValue): unknown {
  if ("items" in value) return value.items.map(plain);
  if ("bytes" in value) return value.bytes.toString();
  return value.kind === "integer" ? Number(value.text) : "text" in value ? value.text : null;
}

async function ask(node: number, ...words: string[]): Promise<unknown> {
  return plain(await world.settle(clients[node]!.call(...words)));
}

async function infoOf(node: number, section: string): Promise<Record<string, string>> {
  const text = (await ask(node, "INFO", section)) as string;
  return Object.fromEntries(text.split("\r\n").map((line) => line.split(/:(.*)/).slice(0, 2)));
}

type SlotRow = readonly [first: number, last: number, ...nodes: (readonly unknown[])[]];

describe("CLUSTER", () => {
  test("SLOTS covers each slot once, with the leader of its shard first", async () => {
    for (const node of [0, 1, 2]) {
      const rows = (await ask(node, "CLUSTER", "SLOTS")) as SlotRow[];
      let next = 0;
      for (const [first, last, leader] of rows) {
        expect(first).toBe(next);
        next = last + 1;
        const shard = shardsAt(node).find(({ replica }) => replica.keyspace.ownership.has(first));
        expect(leader![0]).toBe(`n${shard!.replica.leader}`);
      }
      expect(next).toBe(SLOT_COUNT);
    }
  });

  test("SHARDS, NODES and INFO agree with SLOTS", async () => {
    const shards = (await ask(1, "CLUSTER", "SHARDS")) as [string, number[], string, unknown[]][];
    const counts = shards.map(([, slots]) =>
      slots.reduce((sum, slot, at) => sum + (at % 2 === 0 ? -slot : slot + 1), 0),
    );
    expect(counts).toEqual([2 * SHARE, SHARE, SHARE]);
    expect(shards.map(([, , , nodes]) => nodes.length)).toEqual([1, 1, 1]);
    const nodes = ((await ask(1, "CLUSTER", "NODES")) as string).trim().split("\n");
    expect(nodes.map((line) => line.split(" ")[2])).toEqual(["master", "myself,master", "master"]);
    const info = await ask(1, "CLUSTER", "INFO");
    expect(info).toContain("cluster_state:ok\r\ncluster_slots_assigned:16384\r\n");
    expect(info).toContain("cluster_size:4\r\n");
  });

  test("the keys of a slot can be counted and listed on any node", async () => {
    const slot = (await ask(0, "CLUSTER", "KEYSLOT", "key7")) as number;
    for (const node of [0, 1, 2]) {
      expect(await ask(node, "CLUSTER", "COUNTKEYSINSLOT", String(slot))).toBe(1);
      expect(await ask(node, "CLUSTER", "GETKEYSINSLOT", String(slot), "9")).toEqual(["key7"]);
    }
  });

  test("SLOT-STATS of all nodes together cover each slot once, and all keys", async () => {
    const range = ["SLOTSRANGE", "0", String(SLOT_COUNT - 1)];
    const all: [number, [string, number]][] = [];
    for (const node of [0, 1, 2]) {
      all.push(...((await ask(node, "CLUSTER", "SLOT-STATS", ...range)) as typeof all));
    }
    expect(new Set(all.map(([slot]) => slot)).size).toBe(SLOT_COUNT);
    expect(all).toHaveLength(SLOT_COUNT);
    expect(all.reduce((sum, [, [, keys]]) => sum + keys, 0)).toBe(KEYS);
  });
});

describe("a node", () => {
  test("is a master if it leads any shard, and reports sums over its shards", async () => {
    for (const node of [0, 1, 2]) {
      const role = (await ask(node, "ROLE")) as [string, number, unknown[]];
      const { master_repl_offset: offset, ...replication } = await infoOf(node, "replication");
      expect([role[0], replication["role"], role[2].length]).toEqual(["master", "master", 2]);
      expect(Number(offset)).toBe(role[1]);
      const led = shardsAt(node).filter(({ replica }) => replica.isLeader);
      expect(role[1]).toBe(led.reduce((sum, { replica }) => sum + replica.commitIndex, 0));
      expect((await infoOf(node, "keyspace"))["db0"]).toContain(`keys=${KEYS},`);
    }
  });

  test("reports each shard separately in INFO kvorum and in metrics", async () => {
    const info = await infoOf(2, "kvorum");
    expect(info["shard_2"]).toMatch(/^slots=4096,leader=2,role=follower,term=\d+,last_index=\d+/);
    expect(info["shard_3"]).toMatch(/^slots=4096,leader=3,role=leader,/);
    expect(info["member_1"]).toContain("behind=0");
    const text = serverMetricsText(serverAt(2));
    expect(text).toContain('kvorum_raft_leader{shard="3"} 1');
    expect(text).toContain('kvorum_shard_slots{shard="4"} 4096');
    expect(text).toContain(`kvorum_keys{database="0"} ${KEYS}`);
    expect(text).toMatch(/kvorum_raft_follower_lag_bytes\{shard="3",node="1"\} 0/);
  });

  test("WAIT and WAITAOF cover all shards", async () => {
    await ask(0, "MSET", "a", "1", "b", "2", "c", "3", "d", "4");
    expect(await ask(0, "WAIT", "1", "1000")).toBeGreaterThanOrEqual(1);
    expect(await ask(0, "WAITAOF", "1", "1", "1000")).toEqual([1, expect.any(Number)]);
  });

  test("SAVE saves all shards, and LASTSAVE reports the time", async () => {
    const before = (await ask(1, "LASTSAVE")) as number;
    await world.advance(2_000);
    expect(await ask(1, "SAVE")).toBe("OK");
    expect(await ask(1, "LASTSAVE")).toBeGreaterThan(before);
    expect(shardsAt(1).every(({ snapshots }) => snapshots.index > 0)).toBe(true);
  });
});

describe("redirection", () => {
  /** Returns the first test key whose shard the node leads or, if not `isLed`, does not lead. */
  function keyOf(node: number, isLed: boolean): string {
    const { node: view } = serverAt(node);
    const names = Array.from({ length: KEYS }, (_, key) => `key${key}`);
    return names.find((name) => view.report.leaderAt(slotOfText(name))!.isSelf === isLed)!;
  }

  test("points clients that queried the topology to the key's shard leader", async () => {
    const client = new LocalClient(serverAt(0), { remote: "test", user: "default" });
    const call = async (...words: string[]): Promise<unknown> =>
      plain(await world.settle(client.call(...words)));
    const [here, there] = [keyOf(0, true), keyOf(0, false)];
    expect(await call("GET", there)).toBe("1");
    await call("CLUSTER", "SLOTS");
    expect(await call("GET", here)).toBe("1");
    expect(await call("GET", there)).toMatch(/^MOVED \d+ n[23]:7000$/);
    // A node accepts any command if it leads the shard of at least one of the keys.
    expect(await call("MGET", here, there)).toEqual(["1", "1"]);
    expect(await call("MULTI")).toBe("OK");
    expect(await call("GET", here)).toBe("QUEUED");
    expect(await call("GET", there)).toBe("QUEUED");
    expect(await call("EXEC")).toEqual(["1", "1"]);
  });
});

describe("a cluster client that queries every master and merges the results", () => {
  type Ask = (...words: string[]) => Promise<unknown>;
  const open = (node: number): Ask => {
    const client = new LocalClient(serverAt(node), { remote: "test", user: "default" });
    return async (...words) => plain(await world.settle(client.call(...words)));
  };
  let masters: Ask[];
  let all: string[];

  beforeAll(async () => {
    masters = [0, 1, 2].map(open);
    all = ((await open(0)("KEYS", "*")) as string[]).toSorted();
    for (const call of masters) await call("CLUSTER", "SLOTS");
  });

  /** Scans from a cursor to the end, and returns the keys. */
  async function walk(call: Ask, from: string): Promise<string[]> {
    const found: string[] = [];
    for (let cursor = from; ;) {
      const [next, keys] = (await call("SCAN", cursor, "COUNT", "7")) as [string, string[]];
      found.push(...keys);
      if (next === "0") return found;
      expect(Number.isSafeInteger(Number(next))).toBe(true);
      cursor = next;
    }
  }

  test("counts, lists and scans each key once", async () => {
    expect(await open(1)("DBSIZE")).toBe(all.length);
    const sizes = (await Promise.all(masters.map((call) => call("DBSIZE")))) as number[];
    expect(sizes.every((size) => size > 0)).toBe(true);
    expect(sizes.reduce((sum, size) => sum + size)).toBe(all.length);
    const lists = await Promise.all(masters.map((call) => call("KEYS", "*")));
    expect((lists.flat() as string[]).toSorted()).toEqual(all);
    const walks = await Promise.all(masters.map((call) => walk(call, "0")));
    expect(walks.flat().toSorted()).toEqual(all);
    for (const [node, call] of masters.entries()) {
      const key = (await call("RANDOMKEY")) as string;
      expect(serverAt(node).node.report.leaderAt(slotOfText(key))!.isSelf).toBe(true);
    }
  });

  test("misses no key if a shard changes its leader during a scan", async () => {
    const begun = await Promise.all(masters.map((call) => call("SCAN", "0")));
    const shard = shardsAt(1).find(({ replica }) => replica.isLeader)!;
    internalsOf(shard.replica).raft.transferLeadership(1);
    fleet.machines[1]!.server!.cluster.node.scheduleIteration(shard.replica);
    await until(() => !shard.replica.isLeader && shard.replica.leader === 1);
    const rest = await Promise.all(
      (begun as [string, string[]][]).map(async ([cursor, keys], node) => {
        return keys.concat(await walk(masters[node]!, cursor));
      }),
    );
    expect(rest.flat().toSorted()).toEqual(all);
    // A node that does not recognize the cursor scans all keys.
    const foreign = String(2 ** 46 * 126);
    expect((await walk(open(0), foreign)).toSorted()).toEqual(all);
    await spreadLeaders();
  });

  test("counts each subscriber once", async () => {
    const listener = new LocalClient(serverAt(2), { remote: "test", user: "default" });
    void listener.call("SUBSCRIBE", "news");
    void listener.call("PSUBSCRIBE", "n*");
    await world.advance(1_000);
    const sum = async (...words: string[]): Promise<unknown[]> =>
      (await Promise.all(masters.map((call) => call("PUBSUB", ...words)))).flat();
    expect(await sum("NUMSUB", "news")).toEqual(["news", 0, "news", 0, "news", 1]);
    expect(await sum("CHANNELS")).toEqual(["news"]);
    expect(await sum("NUMPAT")).toEqual([0, 0, 1]);
    expect(await open(0)("PUBSUB", "NUMSUB", "news")).toEqual(["news", 1]);
    listener.close();
  });
});

test("scripts have exactly their user's permissions in every shard", async () => {
  await ask(0, "ACL", "SETUSER", "limited", "on", "nopass", "~*", "+eval", "+get");
  await world.advance(200);
  const limited = new LocalClient(serverAt(0), { remote: "test", user: "limited" });
  const write = "return redis.call('SET', KEYS[1], 'x')";
  for (const { id } of shardsAt(0)) {
    const key = keyIn(id);
    const reply = plain(await world.settle(limited.call("EVAL", write, "1", key)));
    expect(reply).toMatch(/permission|NOPERM/i);
    expect(await ask(0, "EVAL", write, "1", key)).toBe("OK");
  }
});

test("KV.EXPLAIN reports the shards of the given command", async () => {
  const route = async (...words: string[]): Promise<Map<unknown, unknown>> => {
    const reply = (await ask(0, "KV.EXPLAIN", ...words)) as unknown[][];
    const facts = reply[3]!;
    return new Map(facts.flatMap((fact, at) => (at % 2 === 0 ? [[fact, facts[at + 1]]] : [])));
  };
  for (const key of ["key1", "key2", "key3", "key4"]) {
    const shard = shardsAt(0).find(({ replica }) =>
      replica.keyspace.ownership.has(slotOfText(key)),
    )!;
    const facts = await route("SET", key, "1");
    expect(facts.get("shard")).toBe(shard.id);
    expect(facts.get("leader")).toBe(shard.replica.leader);
    expect(facts.get("way")).toBe(shard.replica.isLeader ? "log" : "forwarded");
    expect(facts.has("shards")).toBe(false);
  }
  const names = Array.from({ length: 40 }, (_, key) => `key${key}`);
  const facts = await route("MGET", ...names);
  expect(facts.get("way")).toBe("shards");
  expect(new Set(facts.get("shards") as number[])).toEqual(new Set([1, 2, 3, 4]));
});
