// Tests a node whose snapshots are deltas: when it writes them, and everything that reads them.
import { afterEach, beforeEach, expect, test } from "vitest";
import { failpoints } from "../../base/failpoints.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import { SectionParser } from "../../replica/snapshots/snapshot-file.ts";
import { SNAPSHOT_FILE } from "../backup/backup-types.ts";
import { HeldBase } from "../backup/held-base.ts";
import { ColdNode, valueOf } from "../testing/cold-node.ts";
import { convertDirectory } from "./convert-directory.ts";

const KEYS = 60;
const VALUES = Array.from({ length: KEYS }, (_, at) => (at === 0 ? "changed" : valueOf(at)));
let cold: ColdNode;

function bases(): string[] {
  return cold.storage.names.paths().filter((path) => path.endsWith(".base"));
}

async function restart(): Promise<void> {
  await cold.kill();
  expect((await cold.check()).findings).toEqual([]);
  await cold.start();
}

function data(): string[] {
  return VALUES.map((_, at) => cold.read(`key:${at}`));
}

beforeEach(async () => {
  changeLimits({ deltaLeavesMin: 10 });
  cold = new ColdNode();
  await cold.start();
  await cold.fill(KEYS);
  await cold.save();
  await cold.run("set", "key:0", "changed");
  await cold.save();
});

afterEach(() => {
  changeLimits({});
  failpoints.reached = null;
});

test("restarts from a small delta", async () => {
  const { base, bytes } = cold.node.system.snapshots.newest!;
  expect(base!.deltaBytes).toBeGreaterThan(0);
  expect(base!.deltaBytes).toBeLessThan(bytes / 3);
  await restart();
  expect(data()).toEqual(VALUES);
});

test("removes the base after a flush", async () => {
  await cold.run("flushall");
  await cold.save();
  expect(bases()).toEqual([]);
  await restart();
  expect(await cold.run("dbsize")).toBe(":0\r\n");
});

test("restores swapped databases", async () => {
  await cold.run("swapdb", "0", "1");
  await cold.save();
  await restart();
  await cold.run("swapdb", "0", "1");
  expect(data()).toEqual(VALUES);
});

test("serves the full snapshot to a backup, even after its base was replaced", async () => {
  const [{ world }, { environment, system }] = [cold.cluster, cold.node];
  const { bytes } = system.snapshots.newest!;
  const [first] = bases();
  const held = await world.settle(HeldBase.of(environment.disk, system));
  for (let round = 0; round < 10; round++) await cold.save();
  expect(bases()).toHaveLength(1);
  expect(bases()).not.toContain(first);
  const parser = new SectionParser({ onSection: () => {} });
  parser.add(await world.settle(held.read(SNAPSHOT_FILE, 0, bytes)));
  expect([parser.complete, held.files.snapshot!.bytes]).toEqual([true, bytes]);
});

test("converts a delta for the memory engine", async () => {
  await cold.kill();
  const { clock, disk, scheduler } = cold.cluster.world.host("n1").start();
  const host = { clock, disk, scheduler, cacheBytes: 1, onProgress: () => {} };
  for (const engine of ["memory", "disk"] as const)
    await cold.cluster.world.settle(convertDirectory(host, "/data", engine));
  await restart();
  expect(data()).toEqual(VALUES);
});

test("reports a missing base", async () => {
  await cold.kill();
  cold.storage.names.remove(cold.file(".base"));
  const [finding] = (await cold.check()).findings;
  expect(finding).toEqual({ code: "SNAPSHOT_MISSING", message: expect.stringContaining(".base") });
});

test("writes a new base if the last one has been lost", async () => {
  cold.storage.names.remove(bases()[0]!);
  await expect(cold.save()).rejects.toMatchObject({ code: "SNAPSHOT_MISSING" });
  await cold.save();
  await restart();
  expect(data()).toEqual(VALUES);
});

test.each(["snapshot.base.saved", "snapshot.delta.written", "snapshot.old.removed"])(
  "recovers from a crash at %s",
  async (point) => {
    let hasCrashed = false;
    failpoints.reached = (name) => {
      if (name !== point || hasCrashed) return;
      hasCrashed = true;
      cold.cluster.kill(1);
    };
    for (let round = 0; round < 10; round++) {
      if (!hasCrashed) cold.node.system.maintenance.saveInBackground();
      await cold.cluster.world.advance(1_000);
    }
    expect(hasCrashed).toBe(true);
    await restart();
    await cold.save();
    expect(bases()).toHaveLength(1);
    expect(data()).toEqual(VALUES);
  },
);
