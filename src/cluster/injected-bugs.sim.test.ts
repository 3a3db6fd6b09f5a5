// Verifies that injected bugs cause failures that clients or operators can observe in a simulated
// cluster. See docs/internals/simulation.md.
import { afterEach, describe, expect, test } from "vitest";
import { viewOf } from "../base/bytes.ts";
import { type Failpoint, failpoints } from "../base/failpoints.ts";
import { injectBug } from "../base/testing/inject-bug.ts";
import type { Replica } from "../replica/replica.ts";
import { internalsOf } from "../replica/testing/internals.ts";
import { type SimMachine, SimCluster } from "./testing/sim-cluster.ts";

const OK = "+OK\r\n";
/** Some bugs appear only by chance, so one of this many seeds must reveal them. */
const SEEDS_MAX = 20;

/** Starts a single-node cluster, and waits until its startup work is done. */
async function singleNode(): Promise<SimCluster> {
  const cluster = new SimCluster(1);
  await cluster.form(1, 1, { segmentBytes: 64 * 1024 });
  await cluster.world.advance(500);
  return cluster;
}

async function threeNodes(seed: number): Promise<SimCluster> {
  const cluster = new SimCluster(seed);
  await cluster.form(3, 3);
  await cluster.world.advance(500);
  await cluster.untilConverged();
  return cluster;
}

/** Kills the node with `kill -9`, and waits until its restart succeeds or fails. */
async function restart(cluster: SimCluster): Promise<SimMachine> {
  cluster.kill(1);
  const machine = cluster.boot(1);
  await cluster.until("a start", () => machine.node !== null || machine.failure !== null);
  return machine;
}

function othersThan(number: number): number[] {
  return [1, 2, 3].filter((each) => each !== number);
}

/**
 * Whether node `old` can serve lease reads while another node serves, at any time within `limitMs`.
 */
async function hasOverlappingLease(
  cluster: SimCluster,
  old: number,
  limitMs: number,
): Promise<boolean> {
  const replica = (number: number): Replica => cluster.machine(number).node!.node.system.replica;
  return cluster.world.runUntil(() => {
    return replica(old).readable() && othersThan(old).some((other) => replica(other).serving);
  }, limitMs);
}

describe("snapshots", () => {
  afterEach(() => {
    failpoints.reached = null;
  });

  test("snapshotIndexTooLow: the last write is applied twice after a restart", async () => {
    injectBug("snapshotIndexTooLow");
    const cluster = await singleNode();
    expect(await cluster.run(1, "INCR", "n")).toBe(":1\r\n");
    await cluster.world.settle(cluster.machine(1).node!.node.saveSnapshot());
    await restart(cluster);
    await cluster.untilLeader();
    expect(await cluster.run(1, "GET", "n")).toBe("$1\r\n2\r\n");
  });

  test("snapshotWithoutTerm: writes during a snapshot are lost after a restart", async () => {
    injectBug("snapshotWithoutTerm");
    const cluster = await singleNode();
    await cluster.run(1, "SET", "a", "1");
    const saved = cluster.machine(1).node!.node.saveSnapshot();
    expect(await cluster.run(1, "SET", "b", "2")).toBe(OK);
    await cluster.world.settle(saved);
    await restart(cluster);
    await cluster.untilLeader();
    expect(await cluster.run(1, "GET", "b")).toBe("$-1\r\n");
  });

  test("snapshotMissesTail: a node killed during a snapshot cannot restart", async () => {
    injectBug("snapshotMissesTail");
    const cluster = await singleNode();
    for (let i = 0; i < 40; i++) await cluster.run(1, "SET", `k${i}`, "v".repeat(4096));
    const { node } = cluster.machine(1).node!;
    const dies: Failpoint = "snapshot.file.synced";
    let died = false;
    failpoints.reached = (name) => {
      if (name !== dies || died) return;
      died = true;
      cluster.kill(1);
    };
    void node.saveSnapshot();
    void cluster.client(1).run("SET", "last", "1");
    await cluster.until("its death", () => died);
    expect((await restart(cluster)).failure).toMatchObject({ code: "RAFT_STATE_DAMAGED" });
  });
});

describe("leaders", () => {
  test("leaseFromLatestHeartbeat: a partitioned leader serves stale reads", async () => {
    injectBug("leaseFromLatestHeartbeat");
    let found = false;
    for (let seed = 1; seed <= SEEDS_MAX && !found; seed++) {
      const cluster = await threeNodes(seed);
      const old = cluster.leader();
      for (const other of othersThan(old)) cluster.world.fabric.cut(`n${old}`, `n${other}`);
      found = await hasOverlappingLease(cluster, old, 3_000);
    }
    expect(found).toBe(true);
  });

  test("leaseKeptAfterTransfer: a leader serves reads after a transfer", async () => {
    injectBug("leaseKeptAfterTransfer");
    const cluster = await threeNodes(3);
    const old = cluster.leader();
    const [transferTarget] = othersThan(old);
    for (const other of othersThan(old)) cluster.world.fabric.cutOneWay(`n${other}`, `n${old}`);
    internalsOf(cluster.machine(old).node!.node.system.replica).raft.transferLeadership(
      transferTarget!,
    );
    expect(await hasOverlappingLease(cluster, old, 1_000)).toBe(true);
  });

  test("readBeforeNoop: a new leader serves without the last acknowledged write", async () => {
    injectBug("readBeforeNoop");
    const cluster = await threeNodes(4);
    const old = cluster.leader();
    // The followers receive the write, but not the message that it is committed.
    for (const other of othersThan(old)) {
      cluster.world.fabric.setDelay(`n${old}`, `n${other}`, { min: 20, max: 20 });
    }
    expect(await cluster.run(old, "SET", "k", "1")).toBe(OK);
    for (const other of othersThan(old)) cluster.world.fabric.cut(`n${old}`, `n${other}`);
    cluster.kill(old);
    const next = await cluster.untilLeader(old);
    const { keyspace } = cluster.machine(next).node!.node.system.replica;
    const key = Buffer.from("k");
    expect(keyspace.find(0, viewOf(key), 0, key.length)).toBe(0);
  });
});
