// Tests when a node saves snapshots and releases memory automatically.
import { setImmediate as pause } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, onTestFinished, test, vi } from "vitest";
import { noteDropped } from "../../base/dropped-memory.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import { ShardedCluster } from "../testing/sharded-cluster.ts";
import { SimCluster } from "../testing/sim-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

const WRITES = 150;
const VALUE = "x".repeat(2_000);
/** A limit below the amount that is written, which must also reach half the size of the state. */
const SMALL = { snapshotLogBytes: 30_000 } as const;

async function write(cluster: SimCluster): Promise<void> {
  for (let at = 0; at < WRITES; at++) await cluster.run(1, "set", `key:${at}`, VALUE);
}

function isSaved(cluster: SimCluster): boolean {
  return cluster.machine(1).hasLogged("snapshot saved");
}

test("saves a snapshot when the log has grown enough since the last one", async () => {
  const cluster = new SimCluster(1);
  cluster.boot(1, { node: SMALL });
  await cluster.untilLeader();
  await write(cluster);
  await cluster.until("a snapshot", () => isSaved(cluster));
  expect(cluster.machine(1).fatal).toBe(null);
});

test("counts the log that it finds at startup toward the next snapshot", async () => {
  const cluster = new SimCluster(2);
  cluster.boot(1);
  await cluster.untilLeader();
  await write(cluster);
  expect(isSaved(cluster)).toBe(false);
  cluster.kill(1);
  cluster.boot(1, { node: SMALL });
  await cluster.untilLeader();
  await cluster.until("a snapshot", () => isSaved(cluster));
  expect(cluster.machine(1).fatal).toBe(null);
});

test("saves one snapshot for a shorter log when the node is quiet", async () => {
  const cluster = new SimCluster(3);
  cluster.boot(1, { node: { snapshotLogBytes: WRITES * VALUE.length * 2 } });
  await cluster.untilLeader();
  await write(cluster);
  expect(isSaved(cluster)).toBe(false);
  await cluster.world.runUntil(() => false, 10_000);
  const saved = cluster.machine(1).lines.filter(({ message }) => message === "snapshot saved");
  expect(saved).toHaveLength(1);
});

test("frees the entries that were read at startup once they are no longer needed", async () => {
  const cluster = new SimCluster(4);
  cluster.boot(1);
  await cluster.untilLeader();
  await write(cluster);
  cluster.kill(1);
  cluster.boot(1);
  await cluster.until("it has read its log", () => cluster.machine(1).node !== null);
  const { raft } = internalsOf(cluster.machine(1).node!.node.system.replica);
  const read = new WeakRef(raft.entryAt(raft.lastIndex - 1)!);
  await cluster.untilLeader();
  await write(cluster);
  expect(raft.firstIndex).toBeGreaterThan(read.deref()!.index);
  await cluster.world.settle(cluster.machine(1).node!.node.saveSnapshot());
  // A weak reference keeps its target alive until the current task ends.
  await pause();
  setFlagsFromString("--expose_gc");
  (runInNewContext("gc") as () => void)();
  expect(read.deref()).toBe(undefined);
});

test("postpones a snapshot until a backlog of expired keys has been deleted", async () => {
  const cluster = new SimCluster(5);
  cluster.boot(1);
  await cluster.untilLeader();
  const { expirer, maintenance, snapshots, replica } = cluster.machine(1).node!.node.system;
  const client = cluster.client(1);
  const keys = Array.from({ length: 10_000 }, (_, at) => `key:${at}`);
  await cluster.world.settle(
    Promise.all(keys.map((key) => client.run("set", key, "1", "EX", "1"))),
  );
  await cluster.world.runUntil(() => expirer.isBehind, 5_000);
  maintenance.saveInBackground();
  await cluster.world.runUntil(() => snapshots.saving, 5_000);
  expect([snapshots.saving, internalsOf(replica).applier.holdsExpiries]).toEqual([true, false]);
});

test("postpones a snapshot only for a limited time if keys keep expiring", async () => {
  const cluster = new SimCluster(6);
  cluster.boot(1);
  await cluster.untilLeader();
  await cluster.world.advance(1_000);
  const { expirer, maintenance } = cluster.machine(1).node!.node.system;
  vi.spyOn(expirer, "isBehind", "get").mockReturnValue(true);
  maintenance.saveInBackground();
  await cluster.world.advance(4_000);
  expect(isSaved(cluster)).toBe(false);
  await cluster.world.advance(2_000);
  expect(isSaved(cluster)).toBe(true);
});

test("triggers garbage collection only when all shards are quiet", async () => {
  const cluster = await ShardedCluster.of(1, 2);
  const key = cluster.keyIn(2);
  const work = async (): Promise<void> => {
    for (let round = 0; round < 10; round++) {
      await cluster.run(1, "set", key, "x".repeat(50_000));
      await cluster.world.advance(250);
    }
  };
  await work();
  // Any memory that other tests have dropped is collected together with this.
  noteDropped(2 ** 30);
  const allocating = vi.spyOn(Buffer, "allocUnsafeSlow");
  onTestFinished(() => allocating.mockRestore());
  const isCollected = (): boolean => allocating.mock.calls.some(([bytes]) => bytes > 100e6);
  await work();
  expect(isCollected()).toBe(false);
  await cluster.until("a collection", isCollected);
});

/** Overwrites keys with short values. Returns the most writes that a restart would replay. */
async function longestReplay(
  cacheBytes: number,
  snapshotLogBytes = 1024 * 1024,
  usesMset = false,
): Promise<number> {
  const [keys, batch] = [8_000, 50];
  const cluster = new SimCluster(5);
  const node = { engine: "disk", cacheBytes, snapshotLogBytes } as const;
  cluster.boot(1, { node });
  await cluster.untilLeader();
  const { snapshots, replica } = cluster.machine(1).node!.node.system;
  const writeFrom = (from: number, value: string): Promise<unknown> => {
    const numbers = Array.from({ length: batch }, (_, at) => ((from + at) * 7919) % keys);
    if (usesMset) return cluster.run(1, "mset", ...numbers.flatMap((key) => [`key:${key}`, value]));
    return Promise.all(numbers.map((key) => cluster.run(1, "set", `key:${key}`, value)));
  };
  for (let from = 0; from < keys; from += batch) await writeFrom(from, "x".repeat(100));
  await cluster.world.settle(cluster.machine(1).node!.node.saveSnapshot());
  const indexes: number[] = [];
  let most = 0;
  for (let from = 0; from < keys; from += batch) {
    await writeFrom(from, "y".repeat(40));
    indexes.push(replica.appliedIndex);
    most = Math.max(most, batch * indexes.filter((index) => index > snapshots.index).length);
  }
  return most;
}

test("saves snapshots early if writes go to uncached keys, to bound the replay", async () => {
  expect(await longestReplay(256 * 1024)).toBeLessThan(2_500);
  expect(await longestReplay(64 * 1024 * 1024)).toBe(8_000);
});

test.each([false, true])(
  "bounds the reads of a replay with a small cache (MSET: %s)",
  async (usesMset) => {
    changeLimits({ replayReadsMax: 2_000 });
    onTestFinished(() => changeLimits({}));
    expect(await longestReplay(256 * 1024, 128 * 1024 * 1024, usesMset)).toBeLessThanOrEqual(2_000);
  },
);
