// Tests that snapshots reach the nodes that need them, despite slow disks, concurrent writes and
// leader changes.
import { afterEach, describe, expect, test } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { SimCluster } from "../testing/sim-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

const VALUE = "x".repeat(100_000);
/** Writes 6 MB of data, with enough overwrites that the start of the Raft log is compacted. */
async function fill(cluster: SimCluster, leader: number): Promise<void> {
  for (let at = 0; at < 150; at++) await cluster.run(leader, "SET", `key:${at % 60}`, VALUE);
}

/** Makes every access to a node's snapshot files take `ms`. */
function slowSnapshots(cluster: SimCluster, number: number, ms: number): void {
  cluster.world.host(`n${number}`).storage.faults = {
    slowChance: 1,
    slowMs: { min: ms, max: ms },
    paths: (path: string) => path.includes(".snap"),
  };
}

function countLogged(cluster: SimCluster, number: number, message: string): number {
  return cluster.machine(number).lines.filter((line) => line.message === message).length;
}

function hasData(cluster: SimCluster, number: number): boolean {
  const replica = cluster.machine(number).node?.node.system.replica;
  return (replica?.keyspace.stats().keys ?? 0) >= 60;
}

afterEach(() => changeLimits({}));

test("installs a snapshot that takes longer to load than the stall timeout", async () => {
  changeLimits({ transferStallMsMax: 3_000 });
  const cluster = new SimCluster(1);
  cluster.boot(1);
  await cluster.untilLeader();
  await fill(cluster, 1);
  // Storing the snapshot takes about 100 sequential disk accesses, and loading it takes 8.
  cluster.world.host("n2").storage.faults = {
    slowChance: 1,
    slowMs: { min: 4_000, max: 4_000 },
    paths: (path: string) => path.endsWith(".snap"),
  };
  cluster.boot(2, { join: [1] });
  await cluster.until("the data are there", () => hasData(cluster, 2), 120_000);
  expect(cluster.world.clock.monotonicMs()).toBeGreaterThan(6 * limits.transferStallMsMax);
  expect(countLogged(cluster, 1, "sending a snapshot")).toBe(1);
});

test("retains all entries that are written during a transfer", async () => {
  changeLimits({ catchUpLogBytesMin: 256 * 1024 });
  const cluster = new SimCluster(7);
  cluster.boot(1, { node: { cachedLogBytes: 256 * 1024, snapshotLogBytes: 1024 * 1024 } });
  await cluster.untilLeader();
  await fill(cluster, 1);
  slowSnapshots(cluster, 2, 200);
  cluster.boot(2, { join: [1] });
  await cluster.until(
    "it gets the data",
    () => countLogged(cluster, 2, "receiving a snapshot") > 0,
  );
  // The leader checks once per second whether a member is catching up.
  await cluster.world.advance(1_100);
  let written = 0;
  for (; !hasData(cluster, 2); written++) {
    await cluster.run(1, "SET", `key:${written % 60}`, VALUE);
    await cluster.world.advance(50);
  }
  // The writes during the transfer exceed the size of the data.
  expect(written).toBeGreaterThan(120);
  await cluster.untilConverged();
  expect(countLogged(cluster, 1, "sending a snapshot")).toBe(1);
  expect(new Set(cluster.digests()).size).toBe(1);
});

test("sends snapshots to joining nodes one at a time, and notifies those that wait", async () => {
  const cluster = new SimCluster(2);
  cluster.boot(1);
  await cluster.untilLeader();
  await fill(cluster, 1);
  const joining = [2, 3, 4, 5, 6, 7];
  for (const number of joining) {
    slowSnapshots(cluster, number, 50);
    cluster.boot(number, { join: [1] });
  }
  changeLimits({ snapshotsMax: 1 });
  const { transfers } = cluster.machine(1).node!.node.system;
  let most = 0;
  await cluster.until("all have the data", () => {
    const sent = transfers.list().filter(({ phase, bytes, totalBytes }) => {
      return phase === "sends" && bytes < totalBytes / 2;
    });
    most = Math.max(most, sent.length);
    return joining.every((number) => hasData(cluster, number));
  });
  expect(most).toBe(1);
  expect(cluster.machine(1).fatal).toBe(null);
  expect(countLogged(cluster, 1, "sending a snapshot")).toBe(joining.length);
  const waited = joining.filter(
    (number) => countLogged(cluster, number, "waiting for a snapshot") > 0,
  );
  expect(waited.length).toBeGreaterThanOrEqual(joining.length - 1);
});

test("sends a snapshot even while the node continuously saves local snapshots", async () => {
  changeLimits({ snapshotsMax: 1 });
  const cluster = new SimCluster(3);
  cluster.boot(1);
  await cluster.untilLeader();
  await fill(cluster, 1);
  slowSnapshots(cluster, 1, 10);
  const { node } = cluster.machine(1).node!;
  const saveOn = async (): Promise<void> => {
    while (!hasData(cluster, 2)) await node.saveSnapshot();
  };
  const saving = saveOn();
  cluster.boot(2, { join: [1] });
  await cluster.until("it has the data", () => hasData(cluster, 2), 5_000);
  await cluster.world.settle(saving);
  expect(countLogged(cluster, 1, "snapshot sent")).toBe(1);
});

test("starts the next transfer while a slow one is running", async () => {
  changeLimits({ transferSlowBytes: 1_000_000 });
  const cluster = new SimCluster(3);
  cluster.boot(1);
  await cluster.untilLeader();
  await fill(cluster, 1);
  slowSnapshots(cluster, 2, 5_000);
  cluster.boot(2, { join: [1] });
  await cluster.until(
    "it gets the data",
    () => countLogged(cluster, 2, "receiving a snapshot") > 0,
  );
  cluster.boot(3, { join: [1] });
  await cluster.until("the third has the data", () => hasData(cluster, 3));
  expect(hasData(cluster, 2)).toBe(false);
});

describe("a transfer in progress", () => {
  /**
   * Returns a cluster of three voters whose leader has started to send a snapshot to a fourth node.
   */
  async function joining(seed: number): Promise<{ cluster: SimCluster; leader: number }> {
    const cluster = new SimCluster(seed);
    await cluster.form(3, 3, { cachedLogBytes: 1024 * 1024 });
    const leader = cluster.leader();
    await fill(cluster, leader);
    await cluster.untilConverged();
    slowSnapshots(cluster, 4, 100);
    cluster.boot(4, { join: [1, 2, 3] });
    await cluster.until(
      "it gets the data",
      () => countLogged(cluster, 4, "receiving a snapshot") > 0,
    );
    return { cluster, leader };
  }

  const begun = (cluster: SimCluster): number => countLogged(cluster, 4, "receiving a snapshot");

  /** Transfers leadership to another voter, and returns its number. */
  function handOver(cluster: SimCluster, leader: number): Promise<number> {
    const transferTarget = [1, 2, 3].find((number) => number !== leader)!;
    const { node } = cluster.machine(leader).node!;
    internalsOf(node.system.replica).raft.transferLeadership(
      cluster.machine(transferTarget).node!.node.identity.nodeId,
    );
    node.scheduleIteration();
    return cluster.untilLeader(leader);
  }

  test("is not restarted when the leader changes", async () => {
    const { cluster, leader } = await joining(4);
    const next = await handOver(cluster, leader);
    expect(await cluster.run(next, "SET", "meanwhile", "1")).toBe("+OK\r\n");
    expect(hasData(cluster, 4)).toBe(false);
    await cluster.untilConverged();
    expect(begun(cluster)).toBe(1);
    expect(new Set(cluster.digests()).size).toBe(1);
  });

  test("is not restarted when its sender stops after the last chunk", async () => {
    const { cluster, leader } = await joining(5);
    const { transfers } = cluster.machine(4).node!.node.system;
    slowSnapshots(cluster, 4, 1_000);
    await cluster.until("it loads them", () => transfers.list()[0]?.phase === "loads", 300_000);
    cluster.kill(leader);
    const next = await cluster.untilLeader(leader);
    expect(await cluster.run(next, "SET", "meanwhile", "1")).toBe("+OK\r\n");
    expect(hasData(cluster, 4)).toBe(false);
    await cluster.untilConverged();
    expect(begun(cluster)).toBe(1);
    expect(new Set(cluster.digests()).size).toBe(1);
  });

  test("is restarted promptly by the next leader when its sender stops earlier", async () => {
    const { cluster, leader } = await joining(6);
    const since = cluster.world.clock.monotonicMs();
    cluster.kill(leader);
    await cluster.until("the transfer restarts", () => begun(cluster) === 2, 10_000);
    expect(cluster.world.clock.monotonicMs() - since).toBeLessThan(limits.transferStallMsMax / 3);
    await cluster.until("the data are there", () => hasData(cluster, 4));
  });

  test("is restarted promptly when its sender stops after the next leader's offer", async () => {
    const { cluster, leader } = await joining(4);
    const next = await handOver(cluster, leader);
    const skipped = "snapshot skipped: another node is sending one";
    await cluster.until("the offer is declined", () => countLogged(cluster, next, skipped) > 0);
    cluster.kill(leader);
    await cluster.until(
      "the transfer restarts",
      () => begun(cluster) === 2,
      limits.transferStallMsMax / 3,
    );
    await cluster.until("the data are there", () => hasData(cluster, 4));
    expect(begun(cluster)).toBe(2);
  });
});
