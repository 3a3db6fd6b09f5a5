// Tests that `kvorum check` reports nothing for an intact directory, even after a crash, and
// reports corruption precisely.
import { afterEach, describe, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import type { Disk } from "../../platform/disk.ts";
import { makeDirectories } from "../../platform/disk-file.ts";
import { type CheckReport, checkDirectory } from "./check-directory.ts";
import { newIdentity, saveIdentity } from "./identity.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

/** Returns a node that wrote keys, saved a snapshot, wrote more keys, and was killed. */
async function killedNode(): Promise<SimCluster> {
  const cluster = new SimCluster(7);
  await cluster.form(1, 1);
  for (let i = 0; i < 20; i++) await cluster.run(1, "set", `key:${i}`, "value".repeat(20));
  const saved = cluster.machine(1).node!.node.saveSnapshot();
  await cluster.world.settle(saved);
  for (let i = 20; i < 40; i++) await cluster.run(1, "set", `key:${i}`, "value".repeat(20));
  cluster.kill(1);
  return cluster;
}

async function check(cluster: SimCluster): Promise<CheckReport> {
  const { disk, scheduler } = cluster.world.host("n1").start();
  return cluster.world.settle(checkDirectory(disk, scheduler, "/data"));
}

async function fileIn(cluster: SimCluster, directory: string): Promise<string> {
  const host = cluster.world.host("n1");
  const names = await cluster.world.settle(host.start().disk.list(directory));
  host.kill();
  return `${directory}/${names[0]!}`;
}

async function removeAll(disk: Disk, gone: readonly string[]): Promise<void> {
  for (const name of gone) {
    if (name !== "log") await disk.remove(name);
    else for (const file of await disk.list("/data/log")) await disk.remove(`/data/log/${file}`);
  }
}

describe("checkDirectory", () => {
  test("reports no problem after a kill, and counts the contents", async () => {
    const report = await check(await killedNode());
    expect(report.findings).toEqual([]);
    expect(report.snapshots).toMatchObject([{ keys: 20 }]);
    expect(report.log.operations).toBeGreaterThanOrEqual(20);
    expect(report.identity?.nodeId).toBe(1);
  });

  test.each([
    { what: "a snapshot", directory: "/data/snapshots/shard-1", at: 700, code: "SNAPSHOT_CORRUPT" },
    { what: "a WAL frame", directory: "/data/log", at: 1600, code: "WAL_CORRUPT" },
  ])("reports the file and offset of a flipped bit in $what", async ({ directory, at, code }) => {
    const cluster = await killedNode();
    const path = await fileIn(cluster, directory);
    cluster.world.host("n1").storage.flipBit(path, at);
    const { findings } = await check(cluster);
    const finding = findings.find((each) => each.code === code);
    expect(finding?.message).toContain(path);
    expect(finding?.message).toMatch(/offset \d+/);
  });

  test("reports a missing snapshot even if another shard has one with the same index", async () => {
    const cluster = await killedNode();
    const path = await fileIn(cluster, "/data/snapshots/shard-1");
    const { disk } = cluster.world.host("n1").start();
    await cluster.world.settle(makeDirectories(disk, "/data/snapshots/shard-2"));
    await cluster.world.settle(disk.rename(path, path.replace("shard-1", "shard-2")));
    cluster.world.host("n1").kill();
    const { findings, snapshots } = await check(cluster);
    expect(snapshots).toHaveLength(1);
    expect(findings.map(({ code }) => code)).toEqual(["SNAPSHOT_MISSING"]);
  });

  test.each([{ left: "all but the log" }, { left: "snapshots alone" }])(
    "reports a missing WAL when these files remain: $left",
    async ({ left }) => {
      const cluster = await killedNode();
      const { disk } = cluster.world.host("n1").start();
      const gone = left === "snapshots alone" ? ["log", "/data/run.json"] : ["log"];
      await cluster.world.settle(removeAll(disk, gone));
      cluster.world.host("n1").kill();
      const { findings } = await check(cluster);
      expect(findings.map(({ code }) => code)).toContain("LOG_LOST");
    },
  );

  test("rejects a directory that is not a data directory", async () => {
    const cluster = new SimCluster(8);
    const { disk } = cluster.world.host("n1").start();
    await cluster.world.settle(makeDirectories(disk, "/home/photos"));
    cluster.world.host("n1").kill();
    const { disk: later, scheduler } = cluster.world.host("n1").start();
    const checking = checkDirectory(later, scheduler, "/home");
    await expect(cluster.world.settle(checking)).rejects.toMatchObject({
      code: "NOT_A_DATA_DIRECTORY",
      message: "/home is not a Kvorum data directory",
    });
  });

  test("reports no problem for a node that never ran", async () => {
    const cluster = new SimCluster(9);
    const { disk, random } = cluster.world.host("n1").start();
    await cluster.world.settle(makeDirectories(disk, "/data"));
    await cluster.world.settle(saveIdentity(disk, "/data", newIdentity(random)));
    cluster.world.host("n1").kill();
    expect((await check(cluster)).findings).toEqual([]);
  });

  test("rejects a directory that does not exist", async () => {
    const cluster = new SimCluster(8);
    const { disk, scheduler } = cluster.world.host("n1").start();
    await expect(
      cluster.world.settle(checkDirectory(disk, scheduler, "/nowhere")),
    ).rejects.toMatchObject({
      code: "NOT_A_DATA_DIRECTORY",
      message: expect.stringMatching(/^\/nowhere .*empty/),
    });
  });
});

describe("large values", () => {
  const ELEMENT = 600 * 1024;
  const COUNT = 8;

  afterEach(() => changeLimits({}));

  /**
   * Writes one value of each type that is larger than a piece, a chunk, a section and a WAL frame.
   */
  async function fill(cluster: SimCluster): Promise<void> {
    const elements = Array.from({ length: COUNT }, (_, at) => `${at}`.padEnd(ELEMENT, "e"));
    const replies = [await cluster.run(1, "set", "string", elements.join(""))];
    for (const [at, element] of elements.entries()) {
      replies.push(
        await cluster.run(1, "rpush", "list", element),
        await cluster.run(1, "sadd", "set", element),
        await cluster.run(1, "hset", "hash", `${at}`, element),
        await cluster.run(1, "zadd", "zset", `${at}`, element),
        await cluster.run(1, "xadd", "stream", `1-${at + 1}`, "field", element),
      );
    }
    expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
  }

  test.each(["memory", "disk"] as const)(
    "pass the check for every type, even with a low memory limit: %s engine",
    async (engine) => {
      changeLimits({ checkMemoryBytesMax: 64 * 1024 });
      const cluster = new SimCluster(7);
      cluster.boot(1, { node: { engine, cacheBytes: engine === "disk" ? 1024 * 1024 : 0 } });
      await cluster.untilLeader();
      await fill(cluster);
      await cluster.world.settle(cluster.machine(1).node!.node.saveSnapshot());
      cluster.kill(1);
      const { findings, snapshots } = await check(cluster);
      expect(findings).toEqual([]);
      expect(snapshots).toMatchObject([{ keys: 6 }]);
    },
  );
});
