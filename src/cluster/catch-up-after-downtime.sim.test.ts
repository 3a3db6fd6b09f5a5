// Tests that a node that was down for a while catches up from the retained WAL instead of a
// snapshot, even if the leader has changed or restarted in the meantime.
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { changeLimits } from "../base/limits/limits.ts";
import type { Replica } from "../replica/replica.ts";
import { internalsOf } from "../replica/testing/internals.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const NODE = { segmentBytes: 16 * 1024, snapshotLogBytes: 16 * 1024, cachedLogBytes: 4 * 1024 };
const VALUE = "x".repeat(2_000);
const RETAINED_BYTES = 1024 * 1024;

beforeEach(() => changeLimits({ catchUpLogBytesMin: RETAINED_BYTES }));
afterEach(() => changeLimits({}));

/** Forms a cluster of three nodes, and kills the third. */
async function withoutThird(seed: number): Promise<SimCluster> {
  const cluster = new SimCluster(seed);
  await cluster.form(3, 3, NODE);
  await write(cluster, 20);
  await cluster.untilConverged();
  cluster.kill(3);
  await cluster.untilLeader();
  return cluster;
}

function replicaOf(cluster: SimCluster, machine: number): Replica {
  return cluster.machine(machine).node!.node.system.replica;
}

/** 200 writes far exceed both the log cache and the log between two snapshots. */
async function write(cluster: SimCluster, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    await cluster.run(cluster.leader(), "SET", `key:${at % 20}`, VALUE);
  }
}

/** Restarts the third node, and returns whether it needed a snapshot to catch up. */
async function needsSnapshot(cluster: SimCluster): Promise<boolean> {
  const before = cluster.machine(3).lines.length;
  cluster.boot(3, { node: NODE });
  await cluster.until("node 3", () => cluster.machine(3).node !== null);
  await cluster.untilConverged();
  const { lines } = cluster.machine(3);
  return lines.slice(before).some(({ message }) => message === "receiving a snapshot");
}

/** Returns the WAL files that a node retains for lagging members. */
function retainedFiles(cluster: SimCluster, machine: number): string[] {
  const { names } = cluster.world.host(`n${machine}`).storage;
  return names
    .list("/data/log")
    .flatMap((name) => (name.startsWith("old-") ? [`/data/log/${name}`] : []));
}

describe("a node that was down", () => {
  test("catches up from the log, and the retained files are then deleted", async () => {
    const cluster = await withoutThird(1);
    await write(cluster, 200);
    const leader = cluster.leader();
    expect(internalsOf(replicaOf(cluster, leader)).raft.logBytes).toBeLessThan(
      NODE.cachedLogBytes + 3_000,
    );
    expect(retainedFiles(cluster, leader).length).toBeGreaterThan(5);
    expect(await needsSnapshot(cluster)).toBe(false);
    await write(cluster, 30);
    await cluster.world.advance(3_000);
    expect(retainedFiles(cluster, leader)).toEqual([]);
  });

  test("catches up from the log of a leader that has restarted", async () => {
    const cluster = await withoutThird(3);
    await write(cluster, 200);
    for (const machine of [1, 2]) {
      cluster.kill(machine);
      cluster.boot(machine, { node: NODE });
      await cluster.until("it is up", () => cluster.machine(machine).node !== null);
      await cluster.untilLeader();
    }
    await write(cluster, 20);
    expect(await needsSnapshot(cluster)).toBe(false);
  });

  test("gets a snapshot if a WAL file that it needs is corrupt", async () => {
    const cluster = await withoutThird(4);
    await write(cluster, 200);
    const leader = cluster.leader();
    const { storage } = cluster.world.host(`n${leader}`);
    for (const path of retainedFiles(cluster, leader)) {
      const bytes = Buffer.from(storage.contents(path));
      bytes[1_000]! ^= 1;
      storage.putFile(path, bytes);
    }
    expect(await needsSnapshot(cluster)).toBe(true);
    const line = cluster.machine(leader).lines.find(({ level }) => level === "warn");
    expect(line!.fields["error"]).toContain("/data/log/old-");
  });

  test("gets a snapshot if it is further behind than the log is retained", async () => {
    changeLimits({ catchUpLogBytesMin: 32 * 1024 });
    const cluster = await withoutThird(5);
    await write(cluster, 200);
    expect(retainedFiles(cluster, cluster.leader()).length).toBeLessThan(10);
    expect(await needsSnapshot(cluster)).toBe(true);
  });
});
