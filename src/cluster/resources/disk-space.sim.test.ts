// Tests the disk usage of nodes with the disk engine, and their behavior on a full disk.
import { describe, expect, test } from "vitest";
import { injectBug } from "../../base/testing/inject-bug.ts";
import type { SimStorage } from "../../platform/simulated/sim-storage.ts";
import type { KvorumNode } from "../node.ts";
import type { NodeOptions } from "../node-environment.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const OK = "+OK\r\n";
const DISK_FULL = /^-MISCONF the disk (on node .* )?is full or failing: delete keys/;
/** The sizes of a real server, scaled down by a factor of 2,048. */
const NODE = {
  engine: "disk",
  cacheBytes: 256 * KIB,
  segmentBytes: 32 * KIB,
  snapshotLogBytes: 64 * KIB,
} as const;

/** The keys are in few slots, so that the leaves are as full as in a large data set. */
function keyOf(key: number): string {
  return `{${key % 4}}key:${String(key).padStart(9, "0")}`;
}

function valueOf(key: number, bytes = 1_000): string {
  return `${key}:`.padEnd(bytes, "x");
}

function storageOf(cluster: SimCluster, number = 1): SimStorage {
  return cluster.world.host(`n${number}`).storage;
}

function nodeOf(cluster: SimCluster, number = 1): KvorumNode {
  return cluster.machine(number).node!.node;
}

/** Writes new keys until a write is rejected. Returns the number of keys and the error reply. */
async function fill(cluster: SimCluster, number = 1): Promise<[number, string]> {
  for (let key = 0; key < 20_000; key += 10) {
    const pairs = Array.from({ length: 10 }, (_, at) => [keyOf(key + at), valueOf(key + at)]);
    const reply = await cluster.run(number, "MSET", ...pairs.flat());
    if (reply !== OK) return [key, reply];
    await cluster.world.advance(10);
  }
  return expect.fail("nothing is refused");
}

/** Deletes every second key, so that no file becomes empty. */
async function thinOut(cluster: SimCluster, keys: number, number = 1): Promise<void> {
  for (let key = 0; key < keys; key += 10) {
    const names = [0, 2, 4, 6, 8].map((at) => keyOf(key + at));
    expect(await cluster.run(number, "DEL", ...names)).toBe(":5\r\n");
  }
}

async function untilWritable(cluster: SimCluster, number = 1): Promise<void> {
  const { router } = nodeOf(cluster, number);
  await cluster.until("writes are taken", () => router.writeRejection(true) === null);
  await cluster.world.advance(5_000);
  expect(await cluster.run(number, "SET", "new", "1")).toBe(OK);
}

async function expectKeys(cluster: SimCluster, from: number, to: number, step = 2): Promise<void> {
  for (let key = from; key < to; key += step) {
    expect(await cluster.run(1, "GET", keyOf(key))).toBe(`$1000\r\n${valueOf(key)}\r\n`);
  }
}

/** Whether any disk write of the node has failed with `ENOSPC`. */
function hasHitNoSpace(cluster: SimCluster): boolean {
  return cluster.machine(1).lines.some(({ fields }) => String(fields["error"]).includes("ENOSPC"));
}

async function singleNode(
  diskBytes: number,
  options: Partial<NodeOptions> = {},
): Promise<SimCluster> {
  const cluster = new SimCluster(1);
  storageOf(cluster).limitBytes = diskBytes;
  await cluster.form(1, 1, { ...NODE, ...options });
  await cluster.world.advance(500);
  return cluster;
}

describe("a full disk", () => {
  test("is reported to clients, and accepts writes again after keys are deleted", async () => {
    const cluster = await singleNode(2 * MIB);
    const [keys, refusal] = await fill(cluster);
    expect(refusal).toMatch(DISK_FULL);
    expect(keys).toBeGreaterThan(800);
    await thinOut(cluster, keys);
    await untilWritable(cluster);
    expect(nodeOf(cluster).system.values!.diskBytes).toBeLessThan(keys * 1_000 * 0.75);
    await expectKeys(cluster, 1, keys);
    expect(hasHitNoSpace(cluster)).toBe(false);
  });

  test("dataUsesDiskReserve: leaves no space for the node's own work", async () => {
    injectBug("dataUsesDiskReserve");
    const cluster = await singleNode(2 * MIB);
    await fill(cluster);
    expect(hasHitNoSpace(cluster)).toBe(true);
  });

  test("accepts writes again when space becomes available", async () => {
    const cluster = await singleNode(MIB);
    const [keys, refusal] = await fill(cluster);
    expect(refusal).toMatch(DISK_FULL);
    await cluster.world.advance(5_000);
    storageOf(cluster).limitBytes += MIB;
    await untilWritable(cluster);
    await expectKeys(cluster, 0, keys, 7);
  });

  test("that other programs have filled completely recovers when keys are deleted", async () => {
    const cluster = await singleNode(Infinity, { cacheBytes: 32 * KIB });
    for (let key = 0; key < 1_000; key++) await cluster.run(1, "SET", keyOf(key), valueOf(key));
    await cluster.world.advance(3_000);
    await cluster.world.settle(nodeOf(cluster).saveSnapshot());
    storageOf(cluster).limitBytes = storageOf(cluster).usedBytes;
    await cluster.world.advance(1_500);
    expect(await cluster.run(1, "SET", "new", "1")).toMatch(DISK_FULL);
    await thinOut(cluster, 1_000);
    await untilWritable(cluster);
    await expectKeys(cluster, 1, 1_000);
  });

  test("allows the node to start and serve reads after each power failure", async () => {
    const cluster = await singleNode(MIB, { sync: "everysec" });
    const [keys] = await fill(cluster);
    for (let start = 0; start < 3; start++) {
      await cluster.world.advance(3_000);
      cluster.powerCut(1);
      storageOf(cluster).limitBytes = storageOf(cluster).usedBytes;
      cluster.boot(1, { node: { ...NODE, sync: "everysec", cacheBytes: 1 } });
      await cluster.untilLeader();
      await expectKeys(cluster, 0, keys, 7);
      expect(cluster.machine(1).fatal).toBeNull();
    }
  });

  test("moves leadership away, and on a quorum rejects new data but not deletions", async () => {
    const cluster = new SimCluster(2);
    await cluster.form(3, 3, NODE);
    await cluster.world.advance(2_000);
    const first = cluster.leader();
    const shorten = (number: number): void => {
      const { neededBytes } = nodeOf(cluster, number).diskSpace;
      storageOf(cluster, number).limitBytes =
        storageOf(cluster, number).usedBytes + neededBytes / 2;
    };
    shorten(first);
    const second = await cluster.untilLeader(first);
    expect(await cluster.run(first, "SET", "a", "1")).toBe(OK);
    shorten(6 - first - second);
    await cluster.world.advance(3_000);
    const refusal = await cluster.run(first, "SET", "b", "1");
    expect(refusal).toMatch(DISK_FULL);
    expect(refusal).toContain(`n${first}:7000`);
    expect(await cluster.run(first, "DEL", "a")).toBe(":1\r\n");
  });
});

test("rejects writes while the value log cannot be written, and then recovers", async () => {
  const cluster = await singleNode(Infinity);
  storageOf(cluster).failNext("write", "EIO", 8, ".values");
  const [keys, refusal] = await fill(cluster);
  expect(refusal).toMatch(DISK_FULL);
  await untilWritable(cluster);
  await expectKeys(cluster, 0, keys, 7);
});

test("estimates the time left from the trend, ignoring temporary disk usage", async () => {
  const cluster = new SimCluster(1);
  await cluster.form(1, 1);
  const [storage, { diskSpace }] = [storageOf(cluster), nodeOf(cluster)];
  diskSpace.isWatched = true;
  const pass = async (seconds: number, freeMibAt: (second: number) => number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      const passingMib = second % 10 < 3 ? 50 : 0;
      storage.limitBytes = storage.usedBytes + (freeMibAt(second) - passingMib) * MIB;
      await cluster.world.advance(1_000);
    }
  };
  await pass(320, (second) => 1_320 - second);
  expect(diskSpace.freeBytes / MIB).toBeCloseTo(1_001, -1);
  expect(diskSpace.leftMs! / 1_000_000).toBeCloseTo(1, 0.5);
  await pass(10, () => 5_000);
  expect(diskSpace.leftMs).toBeNull();
});

describe("disk usage", () => {
  /** The usage that is independent of the data: 1 GiB on a real server, plus the reserve file. */
  const floorOf = (segmentBytes: number): number => 16 * segmentBytes + 6 * segmentBytes;

  /**
   * Overwrites random keys.
   *
   * @returns Two multiples of the data size: the peak size of all files without the fixed usage,
   *   and the size of the value log and the snapshot when idle.
   */
  async function overwrite(
    valueBytes: number,
    keys: number,
    writes: number,
    scale = 1,
  ): Promise<number[]> {
    const cluster = new SimCluster(3);
    const segmentBytes = 16 * KIB * scale;
    const sizes = { segmentBytes, snapshotLogBytes: 2 * segmentBytes, cacheBytes: 1024 * MIB };
    await cluster.form(1, 1, { ...NODE, ...sizes });
    const storage = storageOf(cluster);
    const together = Math.ceil(Math.min(10, 4_000 / valueBytes));
    const write = async (count: number, keyAt: (at: number) => number): Promise<void> => {
      let next = 0;
      const writer = async (): Promise<void> => {
        const client = cluster.client(1);
        while (next < count) {
          const from = next;
          next += together;
          const names = Array.from({ length: together }, (_, at) => keyOf(keyAt(from + at) % keys));
          const pairs = names.flatMap((name) => [name, valueOf(next, valueBytes)]);
          expect(await client.run("MSET", ...pairs)).toBe(OK);
          mostBytes = Math.max(mostBytes, storage.usedBytes);
        }
      };
      await cluster.world.settle(Promise.all([writer(), writer()]), 600_000);
    };
    let mostBytes = 0;
    const pairs = Array.from({ length: keys }, (_, key) => [keyOf(key), valueOf(key, valueBytes)]);
    const perCommand = Math.ceil(MIB / (valueBytes + 64));
    for (let key = 0; key < keys; key += perCommand) {
      expect(await cluster.run(1, "MSET", ...pairs.slice(key, key + perCommand).flat())).toBe(OK);
    }
    await cluster.world.settle(nodeOf(cluster).saveSnapshot());
    cluster.kill(1);
    cluster.boot(1, { node: { ...NODE, ...sizes, cacheBytes: 8 * segmentBytes } });
    await cluster.untilLeader();
    const node = nodeOf(cluster);
    await cluster.world.advance(5_000);
    await cluster.world.settle(node.saveSnapshot());
    const dataBytes = node.system.values!.usedBytes + node.system.snapshots.view(0).lastBytes;
    await write(writes, (at) => Math.imul(at, 0x9e3779b1) >>> 8);
    await cluster.world.advance(10_000);
    const { count } = node.system.snapshots.view(0);
    await cluster.world.advance(12_000);
    expect(node.system.snapshots.view(0).count, "at rest nothing is written").toBe(count);
    const restBytes = node.system.values!.diskBytes + node.system.snapshots.view(0).lastBytes;
    return [(mostBytes - floorOf(segmentBytes)) / dataBytes, restBytes / dataBytes];
  }

  test.each([
    [32, 48_000, 6_000, 1],
    [100, 32_000, 4_000, 1],
    [1_000, 3_000, 3_000, 1],
    [MIB, 30, 50, 32],
  ])(
    "with values of %i bytes peaks below twice the data, and is 1.3 times when idle",
    async (...load) => {
      const [worst, atRest] = await overwrite(...load);
      expect(worst).toBeLessThan(2);
      expect(atRest).toBeLessThan(1.3);
    },
  );

  test("writesNeverThrottled: small values exceed twice the data", async () => {
    injectBug("writesNeverThrottled");
    const [worst] = await overwrite(100, 32_000, 4_000);
    expect(worst).toBeGreaterThan(2);
  });
});
