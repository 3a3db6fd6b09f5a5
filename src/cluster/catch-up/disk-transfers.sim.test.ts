// Tests transfers to a node with the disk engine: crashes, a full disk, corruption and the cache.
import { afterEach, expect, test } from "vitest";
import { type Failpoint, failpoints } from "../../base/failpoints.ts";
import type { NodeOpenOptions } from "../node-environment.ts";
import type { Shard } from "../shard.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

const CACHE_BYTES = 1024 * 1024;
const DISK = { engine: "disk", cacheBytes: CACHE_BYTES, segmentBytes: 64 * 1024 } as const;
const KEYS = 300;
const VALUE_BYTES = 10_000;

afterEach(() => {
  failpoints.reached = null;
});

function shardOf(cluster: SimCluster, number: number): Shard {
  return cluster.machine(number).node!.node.system;
}

/** Returns a single node with 3 MB of data, which its Raft log no longer has. */
async function filledCluster(node: Partial<NodeOpenOptions> = DISK): Promise<SimCluster> {
  const cluster = new SimCluster(1);
  cluster.boot(1, { node });
  await cluster.untilLeader();
  for (let at = 0; at < KEYS; at++) {
    await cluster.run(1, "SET", `{${at % 7}}${at}`, `${at}`.padEnd(VALUE_BYTES, "v"));
  }
  await cluster.run(1, "HSET", "{0}hash", "stays", "1", "expires", "2");
  expect(await cluster.run(1, "HEXPIRE", "{0}hash", "9999", "FIELDS", "1", "expires")).toBe(
    "*1\r\n:1\r\n",
  );
  await cluster.world.settle(cluster.machine(1).node!.node.saveSnapshot());
  await cluster.world.advance(1_000);
  return cluster;
}

/** Waits until a node has installed a snapshot and caught up, and counts the different states. */
async function statesAfterTransfer(cluster: SimCluster, number = 2): Promise<number> {
  await cluster.until("it has started", () => cluster.machine(number).node !== null);
  await cluster.untilConverged();
  expect(cluster.machine(number).hasLogged("snapshot installed")).toBe(true);
  return new Set(cluster.digests()).size;
}

test("a replica arrives as cold leaves, and survives a power cut", async () => {
  const cluster = await filledCluster();
  let offloaded = 0;
  failpoints.reached = (name) => void (offloaded += name === "keys.offloaded" ? 1 : 0);
  cluster.boot(2, { join: [1], node: DISK });
  await cluster.until(
    "it is adopted",
    () => (cluster.machine(2).node?.node.system.snapshots.index ?? 0) > 0,
  );
  const { snapshots, values, memory, replica } = shardOf(cluster, 2);
  expect(replica.keyspace.store.tableGrowth.coldLeaves).toBeGreaterThan(7);
  expect(offloaded).toBe(0);
  expect(snapshots.newest!.bytes).toBeLessThan(10_000);
  expect(values!.diskBytes).toBeLessThan(KEYS * VALUE_BYTES * 1.02);
  expect(memory.dataBytes).toBeLessThan(CACHE_BYTES / 4);
  cluster.powerCut(2);
  cluster.boot(2, { join: [1], node: DISK });
  expect(await statesAfterTransfer(cluster)).toBe(1);
});

test("records from the memory engine use only a part of the receiver's cache", async () => {
  const cluster = await filledCluster({});
  let mostBytes = 0;
  failpoints.reached = (name) => {
    if (name !== "install.chunk.written") return;
    mostBytes = Math.max(mostBytes, shardOf(cluster, 2).transfers.receiver.memoryBytes);
  };
  cluster.boot(2, { join: [1], node: DISK });
  expect(await statesAfterTransfer(cluster)).toBe(1);
  expect(mostBytes).toBeGreaterThan(0);
  expect(mostBytes).toBeLessThan(CACHE_BYTES / 2);
});

test("a node with the memory engine gets records from the disk engine", async () => {
  const cluster = await filledCluster();
  cluster.boot(2, { join: [1] });
  expect(await statesAfterTransfer(cluster)).toBe(1);
});

test.each<[Failpoint, number]>([
  ["install.chunk.written", 8],
  ["install.values.written", 1],
  ["values.synced", 1],
  ["snapshot.file.renamed", 1],
  ["snapshot.directory.synced", 1],
  ["install.stateSwapped", 1],
  ["snapshot.metadata.durable", 1],
])("the receiver recovers from a power cut at %s", async (failpoint, times) => {
  const cluster = await filledCluster();
  let left = times;
  failpoints.reached = (name) => {
    if (name === failpoint && --left === 0) cluster.powerCut(2);
  };
  cluster.boot(2, { join: [1], node: DISK });
  await cluster.until("the power is cut", () => left <= 0);
  await cluster.world.advance(100);
  cluster.boot(2, { join: [1], node: DISK });
  await cluster.until("it has started", () => cluster.machine(2).node !== null);
  await cluster.untilConverged();
  expect(new Set(cluster.digests()).size).toBe(1);
  expect(shardOf(cluster, 2).values!.diskBytes).toBeLessThan(KEYS * VALUE_BYTES * 1.1);
});

test("the space of transfers that fail on a full disk is freed", async () => {
  const cluster = await filledCluster();
  const { storage } = cluster.world.host("n2");
  let [pieces, failures] = [0, 0];
  failpoints.reached = (name) => {
    if (name === "install.started") pieces = 0;
    if (name === "install.failed") failures++;
    if (name === "install.chunk.written" && ++pieces === 10 && failures < 3)
      storage.failNext("write", "ENOSPC", 1, ".values");
  };
  cluster.boot(2, { join: [1], node: DISK });
  expect(await statesAfterTransfer(cluster)).toBe(1);
  expect(failures).toBe(3);
  expect(shardOf(cluster, 2).values!.diskBytes).toBeLessThan(KEYS * VALUE_BYTES * 1.1);
});

test("the receiver's own snapshots delete no file of a state that is arriving", async () => {
  const cluster = await filledCluster();
  cluster.boot(2, { join: [1], node: DISK });
  expect(await statesAfterTransfer(cluster)).toBe(1);
  const { snapshots, transfers } = shardOf(cluster, 2);
  await cluster.until("the sender is done", () => shardOf(cluster, 1).transfers.isIdle);
  const saves: Promise<unknown>[] = [];
  failpoints.reached = (name) => {
    if (name === "install.chunk.written") saves.push(snapshots.save());
  };
  shardOf(cluster, 1).transfers.sender.start({ to: 2, indexMin: 0 });
  await cluster.until("it is sent", () => saves.length > 0 && transfers.isIdle);
  await cluster.world.settle(Promise.all(saves));
  cluster.powerCut(2);
  cluster.boot(2, { join: [1], node: DISK });
  expect(await statesAfterTransfer(cluster)).toBe(1);
});

test("a corrupt value at the sender is repaired without restarting the transfer", async () => {
  const cluster = await filledCluster({ ...DISK, cacheBytes: 1 });
  cluster.boot(2, { join: [1], node: DISK });
  expect(await statesAfterTransfer(cluster)).toBe(1);
  await cluster.world.advance(2_000);
  const { storage } = cluster.world.host("n1");
  for (const path of storage.names.paths().filter((each) => each.endsWith(".values"))) {
    const at = storage.contents(path).indexOf("{3}150150vvv");
    if (at !== -1) storage.flipBit(path, at + 100);
  }
  let readsOfCorrupt = 0;
  failpoints.reached = () => {
    readsOfCorrupt += shardOf(cluster, 1).valueMaintenance!.corruptEntries;
  };
  cluster.boot(3, { join: [1], node: DISK });
  expect(await statesAfterTransfer(cluster, 3)).toBe(1);
  expect(readsOfCorrupt).toBeGreaterThan(0);
  expect(cluster.machine(1).hasLogged("snapshot not sent")).toBe(false);
});
