// Tests the limits of the disk engine. `maxmemory` is enforced without rejecting writes or evicting
// keys, whereas `maxdisk` rejects or evicts.
import { afterEach, expect, test, vi } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import type { KvorumNode } from "../../src/cluster/node.ts";
import { WorkloadConnection } from "../workloads/connection.ts";
import type { Machine } from "./machine.ts";
import { CLIENT_PORT, type ServerKnobs } from "./server.ts";
import { type PlainValue, plain, ClusterFixture } from "./testing/cluster-fixture.ts";

const MIB = 1024 * 1024;
const LIMIT_BYTES = 2 * MIB;
/** Twice the limit in data, in few slots, so that leaves are full as with millions of keys. */
const KEYS = 30_000;
const VALUE = "v".repeat(100);
const CLIENTS = 8;

afterEach(() => changeLimits({}));

const keyOf = (number: number): string => `{${number % 16}}${number}`;
/** Visits every key once, and never two neighboring keys in a row. */
const scattered = (at: number): string => keyOf((at * 7_919) % KEYS);
const nodeOf = ({ server }: Machine): KvorumNode => server!.cluster.node;

async function siteOf(nodes: number, knobs: Partial<ServerKnobs> = {}): Promise<ClusterFixture> {
  changeLimits({ cacheMarginBytesMin: 1, unappliedLogBytesMax: 128 * 1024 });
  const site = await ClusterFixture.of(nodes, { onDisk: "all", sync: "always", ...knobs });
  await configure(site, "maxmemory", `${LIMIT_BYTES}`);
  return site;
}

async function configure(site: ClusterFixture, ...words: string[]): Promise<void> {
  expect(await site.sendTo(site.fleet.leader!, "CONFIG", "SET", ...words)).toBe("OK");
}

/** Runs the simulation until `isDone`. Returns the peak memory use of any node. */
async function peakUntil(site: ClusterFixture, isDone: () => boolean): Promise<number> {
  let peakBytes = 0;
  await site.until(() => {
    for (const machine of site.fleet.serving) {
      peakBytes = Math.max(peakBytes, nodeOf(machine).shards.dataBytesExcept(null));
    }
    return isDone();
  });
  return peakBytes;
}

/** Sends `count` commands to the leader, in pipelines from several clients. */
async function load(
  site: ClusterFixture,
  count: number,
  commandOf: (at: number) => string[],
  pipeline = 250,
): Promise<{ replies: Set<PlainValue>; peakBytes: number }> {
  const replies = new Set<PlainValue>();
  let next = 0;
  let ended = 0;
  const send = async (): Promise<void> => {
    const connection = new WorkloadConnection(site.process);
    await connection.connect(site.fleet.leader!.name, CLIENT_PORT, 1_000);
    while (next < count) {
      const length = Math.min(pipeline, count - next);
      const from = next;
      next += length;
      const commands = Array.from({ length }, (_, at) => commandOf(from + at));
      for (const reply of (await connection.send(commands, 30_000))!) replies.add(plain(reply));
    }
    connection.close();
  };
  const sending = Array.from({ length: CLIENTS }, () => send().finally(() => ended++));
  const peakBytes = await peakUntil(site, () => ended === CLIENTS);
  await Promise.all(sending);
  return { replies, peakBytes };
}

async function fill(site: ClusterFixture, ...options: string[]): Promise<void> {
  const { replies } = await load(site, KEYS, (at) => ["SET", keyOf(at), VALUE, ...options]);
  expect([...replies]).toEqual(["OK"]);
}

test("small keys stay within the limit when they are written, read and replayed", async () => {
  const site = await siteOf(1);
  const machine = site.fleet.leader!;
  await configure(site, "maxmemory-policy", "allkeys-lru");
  await fill(site);
  await site.sendTo(machine, "SAVE");
  machine.host.storage.latencyMs = { min: 2, max: 5 };
  const reads = await load(site, KEYS / 4, (at) => ["GET", scattered(at)]);
  const writes = await load(site, KEYS / 4, (at) => ["SET", scattered(at), VALUE]);
  expect([[...reads.replies], [...writes.replies]]).toEqual([[VALUE], ["OK"]]);
  expect(nodeOf(machine).cache!.waits).toBeGreaterThan(0);
  expect(Math.max(reads.peakBytes, writes.peakBytes)).toBeLessThan(1.1 * LIMIT_BYTES);
  machine.kill();
  machine.start();
  // Replay may exceed the limit by the memory that one log entry needs.
  expect(await peakUntil(site, () => site.fleet.leader !== null)).toBeLessThan(1.5 * LIMIT_BYTES);
  expect(await site.sendTo(machine, "DBSIZE")).toBe(`${KEYS}`);
});

test("reads of uncached collections stay within the limit, and leave hot ones cached", async () => {
  const [hashes, hot, reads] = [2_000, 20, 4_000];
  const site = await siteOf(1);
  const fields = Array.from({ length: 50 }, (_, at) => [`field${at}`, VALUE]).flat();
  await load(site, hashes, (at) => ["HSET", keyOf(at), ...fields], 5);
  await site.advance(3_000);
  const { residency } = nodeOf(site.fleet.leader!).system.replica.keyspace.store;
  const loads = vi.spyOn(residency!, "loadValue");
  const readOf = (at: number): string[] => {
    const key = at % 2 === 0 ? (at / 2) % hot : (at >> 1) % hashes;
    return ["HGET", keyOf(key), "field7"];
  };
  const { replies, peakBytes } = await load(site, reads, readOf, 1);
  expect([...replies]).toEqual([VALUE]);
  expect.soft(peakBytes).toBeLessThan(1.1 * LIMIT_BYTES);
  // Half of the reads are for the hot hashes.
  expect(loads.mock.calls.length).toBeLessThan(0.55 * reads);
});

test("a follower with a slow disk stays within the limit and catches up", async () => {
  const site = await siteOf(3, { cachedLogBytes: 64 * 1024 });
  await fill(site);
  const slow = site.fleet.machines.find((machine) => machine !== site.fleet.leader)!;
  slow.host.storage.latencyMs = { min: 30, max: 40 };
  const { replies, peakBytes } = await load(site, KEYS / 4, (at) => ["SET", scattered(at), "new"]);
  expect([...replies]).toEqual(["OK"]);
  const laterBytes = await peakUntil(site, () => site.fleet.isConverged);
  expect(Math.max(peakBytes, laterBytes)).toBeLessThan(2 * LIMIT_BYTES);
});

test.each(["noeviction", "allkeys-lru"])(
  "hot values that exceed the cache cause no eviction or rejection, with %s",
  async (policy) => {
    const site = await siteOf(1);
    await configure(site, "maxmemory-policy", policy);
    await fill(site);
    const long = "x".repeat(MIB / 2);
    await load(site, 6, (at) => ["SET", `long${at}`, long], 1);
    const { replies } = await load(
      site,
      400,
      (at) => (at % 10 === 0 ? ["SET", keyOf(at), "new"] : ["GETRANGE", `long${at % 6}`, "0", "0"]),
      1,
    );
    expect(replies).toEqual(new Set(["OK", "x"]));
    await site.advance(3_000);
    expect(await site.sendTo(site.fleet.leader!, "DBSIZE")).toBe(`${KEYS + 6}`);
  },
);

test("data that cannot be offloaded causes an OOM error, never an eviction", async () => {
  const site = await siteOf(1);
  const machine = site.fleet.leader!;
  await configure(site, "maxmemory-policy", "allkeys-random");
  await fill(site);
  await configure(site, "maxmemory", "100kb");
  await site.advance(3_000);
  expect(await site.sendTo(machine, "SET", "a", "1")).toMatch(/^OOM .* must keep .* in memory/);
  expect(await site.sendTo(machine, "GET", keyOf(5))).toBe(VALUE);
  expect(await site.sendTo(machine, "DBSIZE")).toBe(`${KEYS}`);
  await configure(site, "maxmemory", `${LIMIT_BYTES}`);
  expect(await site.sendTo(machine, "SET", "a", "1")).toBe("OK");
});

test("maxdisk rejects writes, or with a policy evicts no more than necessary", async () => {
  const site = await siteOf(1);
  const machine = site.fleet.leader!;
  const { memory } = nodeOf(machine).system;
  const long = "x".repeat(1_000);
  await load(site, 12_000, (at) => ["SET", keyOf(at), long]);
  await site.sendTo(machine, "SAVE");
  await configure(site, "maxdisk", "8mb");
  expect(await site.sendTo(machine, "SET", "a", "1")).toMatch(/^OOM .* 'maxdisk'/);
  expect(await site.sendTo(machine, "DBSIZE")).toBe("12000");

  // A pin, as for a snapshot transfer, keeps evicted data on disk.
  const pin = nodeOf(machine).system.replica.keyspace.pin();
  await configure(site, "maxmemory-policy", "allkeys-lru");
  await site.advance(5_000);
  pin.release();
  await site.sendTo(machine, "SAVE");
  await site.advance(5_000);
  expect(memory.diskBytes).toBeLessThanOrEqual(8 * MIB);
  expect(Number(await site.sendTo(machine, "DBSIZE")) * long.length).toBeGreaterThan(6.5 * MIB);
  expect(await site.sendTo(machine, "SET", "a", "1")).toBe("OK");
});

test("cold keys that expire together are removed quickly and within the limit", async () => {
  const site = await siteOf(1);
  const { keyspace } = nodeOf(site.fleet.leader!).system.replica;
  await fill(site, "PXAT", `${Math.ceil(site.process.clock.wallMs()) + 10_000}`);
  await site.until(() => keyspace.size(0) < KEYS - 15_000);
  const fromMs = site.process.clock.monotonicMs();
  expect(await peakUntil(site, () => keyspace.size(0) === 0)).toBeLessThan(1.1 * LIMIT_BYTES);
  expect(site.process.clock.monotonicMs() - fromMs).toBeLessThan(500);
});

test("SCAN reads its leaves without blocking other commands", async () => {
  const site = await siteOf(1);
  const machine = site.fleet.leader!;
  await fill(site);
  await site.advance(2_000);
  const { stats } = nodeOf(machine).system.replica.keyspace.store.residency!;
  const { awaited } = stats;
  const found = new Set<PlainValue>();
  let cursor = "0";
  do {
    const reply = await site.sendTo(machine, "SCAN", cursor, "COUNT", "500");
    const [next, keys] = reply as [string, PlainValue[]];
    for (const key of keys) found.add(key);
    cursor = next;
  } while (cursor !== "0");
  expect(found.size).toBe(KEYS);
  // Of about 2,000 reads a few block, because a leaf can be offloaded while others are loaded.
  expect(stats.awaited - awaited).toBeLessThan(20);
});
