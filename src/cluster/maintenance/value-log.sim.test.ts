// Tests nodes with the disk engine: what they keep on disk, and how they handle corrupt values.
import { expect, test, vi } from "vitest";
import { failpoints } from "../../base/failpoints.ts";
import { SimCluster } from "../testing/sim-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

const NODE = {
  engine: "disk",
  cacheBytes: 1,
  segmentBytes: 64 * 1024,
  snapshotLogBytes: 256 * 1024,
} as const;
const KEYS = 200;
const VALUE_BYTES = 1_000;

function valueOf(key: number, round: number): string {
  return `${key}:${round}:`.padEnd(VALUE_BYTES, "x");
}

test("garbage collects overwritten values", async () => {
  const cluster = new SimCluster(1);
  await cluster.form(1, 1, NODE);
  const last = new Map<number, number>();
  for (let round = 0; round < 3_000; round++) {
    // Without garbage collection, each key that is written only once would keep a whole file
    // forever.
    const key = round % 100 === 0 ? KEYS + round : (round * 7919) % KEYS;
    await cluster.run(1, "SET", `key${key}`, valueOf(key, round));
    last.set(key, round);
  }
  await cluster.world.advance(20_000);
  const { values, replica } = cluster.machine(1).node!.node.system;
  const { logUsage } = replica.keyspace.store.arena;
  expect(logUsage.bytes).toBeGreaterThan((KEYS * VALUE_BYTES) / 2);
  expect(values!.diskBytes).toBeLessThan(logUsage.bytes * 1.5 + NODE.segmentBytes * 2);
  cluster.kill(1);
  cluster.boot(1, { node: NODE });
  await cluster.untilLeader();
  for (const [key, round] of last) {
    const reply = await cluster.run(1, "GET", `key${key}`);
    expect(reply).toBe(`$${VALUE_BYTES}\r\n${valueOf(key, round)}\r\n`);
  }
});

test("no replica reads a value from disk only to replace or delete it", async () => {
  const cluster = new SimCluster(1);
  await cluster.form(3, 3, { ...NODE, cacheBytes: 64 * 1024 });
  const leader = cluster.leader();
  for (let key = 0; key < KEYS; key++)
    await cluster.run(leader, "SET", `key${key}`, valueOf(key, 0));
  await cluster.world.advance(2_000);
  const loads = [1, 2, 3].map((number) => {
    const { store } = cluster.machine(number).node!.node.system.replica.keyspace;
    return vi.spyOn(store.residency!, "loadValue");
  });
  const loadCounts = async (): Promise<number[]> => {
    await cluster.world.advance(200);
    return loads.map(({ mock }) => mock.calls.length);
  };
  for (let key = 0; key < 10; key++) await cluster.run(leader, "SET", `key${key}`, "new");
  for (let key = 10; key < 20; key++) await cluster.run(leader, "DEL", `key${key}`);
  expect(await loadCounts()).toEqual([0, 0, 0]);
  for (let key = 20; key < 30; key++) await cluster.run(leader, "APPEND", `key${key}`, "more");
  expect(await loadCounts()).not.toContain(0);
});

test("offloads in large batches under a steady write load", async () => {
  const cacheBytes = 1024 * 1024;
  const cluster = new SimCluster(1);
  await cluster.form(1, 1, { engine: "disk", cacheBytes });
  const { offloader } = cluster.machine(1).node!.node.system.replica.keyspace;
  const offload = vi.spyOn(offloader!, "offload");
  for (let key = 0; key < 1_500; key++) await cluster.run(1, "SET", `key${key}`, valueOf(key, 0));
  const requested = offload.mock.calls.map(([bytes]) => bytes);
  expect(requested.length).toBeGreaterThan(10);
  expect(Math.min(...requested)).toBeGreaterThan(cacheBytes / 128);
});

test("short writes to uncached values postpone idle garbage collection", async () => {
  const hashes = 2_000;
  const cluster = new SimCluster(1);
  await cluster.form(1, 1, { engine: "disk", cacheBytes: 512 * 1024 });
  const { values, snapshots } = cluster.machine(1).node!.node.system;
  const fields = Array.from({ length: 10 }, (_, at) => [`field${at}`, valueOf(at, 0)]).flat();
  for (let key = 0; key < hashes; key++) await cluster.run(1, "HSET", `key${key}`, ...fields);
  await cluster.world.advance(3_000);
  const change = async (from: number, to: number): Promise<number> => {
    for (let key = from; key < to; key++) {
      await cluster.run(1, "HINCRBY", `key${key}`, "count", "1");
      await cluster.world.advance(10);
    }
    return snapshots.view(0).count;
  };
  // The shard notices the load within two seconds.
  const saved = await change(0, 200);
  expect(await change(200, 600)).toBe(saved);
  expect(values!.diskBytes).toBeGreaterThan(values!.usedBytes * 1.15);
  await cluster.world.advance(10_000);
  expect(values!.diskBytes).toBeLessThan(values!.usedBytes * 1.12);
});

/** Flips a bit in the middle of each value in the files of a stopped node. */
function corruptValues(cluster: SimCluster, number: number): void {
  const { storage } = cluster.world.host(`n${number}`);
  for (const path of storage.names.paths().filter((each) => each.endsWith(".values"))) {
    const { length } = storage.contents(path);
    for (let at = VALUE_BYTES / 2; at < length; at += VALUE_BYTES) storage.flipBit(path, at, 1);
  }
}

async function fill(cluster: SimCluster, number: number): Promise<void> {
  for (let key = 0; key < KEYS; key++) {
    await cluster.run(number, "SET", `key${key}`, valueOf(key, 0));
  }
  await cluster.world.advance(2_000);
  for (const each of [1, 2, 3]) {
    await cluster.world.settle(cluster.machine(each).node!.node.saveSnapshot());
  }
}

test("repairs corrupt values from another replica, and never returns a wrong value", async () => {
  const cluster = new SimCluster(2);
  await cluster.form(3, 3, NODE);
  const leader = await cluster.untilLeader();
  await fill(cluster, leader);
  cluster.kill(leader);
  corruptValues(cluster, leader);
  cluster.boot(leader, { node: NODE });
  await cluster.until("it is back", () => cluster.machine(leader).node !== null);
  const { node } = cluster.machine(leader).node!;
  await cluster.untilLeader();
  internalsOf(node.system.replica).raft.campaign();
  await cluster.world.advance(3_000);
  let refusals = 0;
  for (let key = 0; key < KEYS; key++) {
    let reply = await cluster.run(leader, "GET", `key${key}`);
    for (; reply.startsWith("-ERR a key's value is corrupt"); refusals++) {
      await cluster.world.advance(1_000);
      reply = await cluster.run(leader, "GET", `key${key}`);
    }
    expect(reply).toBe(`$${VALUE_BYTES}\r\n${valueOf(key, 0)}\r\n`);
    expect(await cluster.run(leader, "APPEND", `key${key}`, "!")).toBe(`:${VALUE_BYTES + 1}\r\n`);
  }
  // Some reads fail, because this client, unlike a session, does not wait for values.
  expect(refusals).toBeLessThan(KEYS / 10);
  await cluster.untilConverged();
  expect(cluster.machine(leader).lines.map(({ message }) => message)).toContainEqual(
    expect.stringContaining("corrupt data: repaired"),
  );
  expect(cluster.machine(leader).fatal).toBeNull();
});

test("a single node rejects reads of corrupt values, and serves the other keys", async () => {
  const cluster = new SimCluster(3);
  await cluster.form(1, 1, NODE);
  for (const key of ["sound", "damaged"]) await cluster.run(1, "SET", key, valueOf(1, 0));
  await cluster.world.advance(2_000);
  await cluster.world.settle(cluster.machine(1).node!.node.saveSnapshot());
  cluster.kill(1);
  const { storage } = cluster.world.host("n1");
  const file = storage.names.paths().find((path) => path.endsWith(".values"));
  const at = storage.contents(file!).indexOf("damaged");
  storage.flipBit(file!, at + VALUE_BYTES / 2);
  cluster.boot(1, { node: NODE });
  await cluster.untilLeader();
  expect(await cluster.run(1, "GET", "damaged")).toMatch(/^-ERR a key's value is corrupt/);
  expect(await cluster.run(1, "GET", "sound")).toContain("1:0:");
  expect(await cluster.run(1, "SET", "damaged", "anew")).toBe("+OK\r\n");
  expect(await cluster.run(1, "GET", "damaged")).toBe("$4\r\nanew\r\n");
  expect(cluster.machine(1).fatal).toBeNull();
});

test("loses no value if the power fails while the same state is saved again", async () => {
  const cluster = new SimCluster(3);
  await cluster.form(1, 1, { engine: "disk" });
  await cluster.run(1, "SET", "a", "x".repeat(1_000));
  const { node } = cluster.machine(1).node!;
  await cluster.world.settle(node.saveSnapshot());
  // Offload the value without a write, so that the next snapshot has the same index.
  const { offloader } = node.system.replica.keyspace;
  for (let turn = 0; turn < 3; turn++) await cluster.world.settle(offloader!.offload(1e9));
  failpoints.reached = (name) => {
    if (name === "snapshot.directory.synced") cluster.powerCut(1);
  };
  void node.saveSnapshot();
  await cluster.world.advance(1_000);
  failpoints.reached = null;
  cluster.boot(1, { node: { engine: "disk" } });
  await cluster.untilLeader();
  expect(await cluster.run(1, "GET", "a")).toMatch(/^\$1000/);
});
