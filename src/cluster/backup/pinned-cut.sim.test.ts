// Tests pinned cuts on a simulated cluster while cross-shard transactions and slot migrations are
// in progress.
import { expect, test, vi } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { yieldToLoop } from "../../platform/clock.ts";
import type { KvorumNode } from "../node.ts";
import { placeReplicas } from "../rebalance/placement/place-replicas.ts";
import { reshardedPlan } from "../rebalance/shard-plan.ts";
import { ShardedCluster, MACHINES } from "../testing/sharded-cluster.ts";
import { PinnedCut } from "./pinned-cut.ts";

const groupOf = (name: string, count = 8): string[] =>
  Array.from({ length: count }, (_, at) => `${name}:${at}`);

async function start(): Promise<ShardedCluster> {
  const cluster = await ShardedCluster.of(1);
  for (const number of MACHINES) return cluster;
}

/** Reads a cut, and returns the values of all keys, grouped by key prefix. */
async function read(node: KvorumNode): Promise<Map<string, string[]>> {
  const cut = await PinnedCut.create(node);
  const groups = new Map<string, string[]>();
  await cut.walk(
    ({ keyspace }, _database, ref) => {
      const text = (at: number, length: number): string =>
        Buffer.from(keyspace.bytesOf(ref).subarray(at, at + length)).toString();
      const [group = ""] = text(keyspace.keyOffsetOf(ref), keyspace.keyLengthOf(ref)).split(":");
      const value = text(keyspace.valueOffsetOf(ref), keyspace.valueLengthOf(ref));
      groups.set(group, [...(groups.get(group) ?? []), value]);
    },
    () => yieldToLoop(node.environment.scheduler),
  );
  cut.release();
  return groups;
}

/** Runs rounds of commands in a loop, and concurrently reads and checks cuts. */
async function checkCutsDuringWrites(
  cluster: ShardedCluster,
  commandsOf: (round: number) => string[][],
  check: (groups: Map<string, string[]>, answered: number) => void,
): Promise<void> {
  const state = { answered: 0, isOver: false };
  const write = async (): Promise<void> => {
    const client = cluster.client(1);
    for (; !state.isOver; state.answered++) {
      for (const words of commandsOf(state.answered + 1)) await client.run(...words);
    }
  };
  const writing = write();
  for (let count = 0; count < 12; count++) {
    const { answered } = state;
    check(await cluster.world.settle(read(cluster.nodeOf(1 + (count % 3)))), answered);
  }
  state.isOver = true;
  await cluster.world.settle(writing);
  for (const { replica } of cluster.nodeOf(2).shards.values()) {
    expect(replica.keyspace.store.pins.count).toBe(0);
  }
}

const setAll = (keys: string[], value: number): string[] => [
  "MSET",
  ...keys.flatMap((key) => [key, String(value)]),
];

function expectAtomic(values: string[] = []): void {
  expect(values).toEqual(values.length === 0 ? [] : groupOf("").map(() => values[0]));
}

test("contains each key once and no partial transaction while slots migrate", async () => {
  const cluster = await start();
  await cluster.run(1, ...setAll(groupOf("still", 400), 0));
  await cluster.changePlan((plan) => reshardedPlan(plan, 4, MACHINES));
  await checkCutsDuringWrites(
    cluster,
    (round) => [setAll(groupOf("a"), round), setAll(groupOf("b"), 1), ["DEL", ...groupOf("b")]],
    (groups, answered) => {
      expect(groups.get("still")).toHaveLength(400);
      expectAtomic(groups.get("a"));
      expectAtomic(groups.get("b"));
      expect(Number(groups.get("a")?.[0] ?? 0)).toBeGreaterThanOrEqual(answered);
    },
  );
});

test("never contains a partly flushed database", async () => {
  await checkCutsDuringWrites(
    await start(),
    (round) => [setAll(groupOf("a"), round), ["FLUSHALL"]],
    (groups) => expect([0, 8]).toContain(groups.get("a")?.length ?? 0),
  );
});

test("announces long work for a large value, so that the node keeps its leaderships", async () => {
  const cluster = await start();
  await cluster.run(1, ...setAll(groupOf("short"), 1));
  await cluster.run(1, "SETRANGE", "long", String(limits.longWorkBytes), "x");
  const node = cluster.nodeOf(2);
  const announced = vi.spyOn(node.router, "announceLongWork");
  await cluster.world.settle(read(node));
  expect(announced).toHaveBeenCalledTimes(1);
});

test("names the alternatives on a node that does not replicate every shard", async () => {
  const cluster = await start();
  await cluster.changePlan((plan) => placeReplicas({ ...plan, copies: 1 }, MACHINES));
  const lacking = (): KvorumNode | undefined =>
    MACHINES.map((number) => cluster.nodeOf(number)).find(({ shards }) => shards.size < 3);
  await cluster.until("a copy has gone", () => lacking() !== undefined);
  await expect(PinnedCut.create(lacking()!)).rejects.toThrow(/--replica yes.*kvorum export/);
});
