// Tests that converting a data directory to the other storage engine is atomic, even if the power
// fails at any step.
import { afterEach, describe, expect, test } from "vitest";
import { failpoints } from "../../base/failpoints.ts";
import type { Disk } from "../../platform/disk.ts";
import type { SimHost } from "../../platform/simulated/sim-host.ts";
import { type Conversion, convertDirectory } from "./convert-directory.ts";
import { loadStoredIdentity, saveIdentity } from "./identity.ts";
import type { Engine } from "../node-environment.ts";
import { reshardedPlan } from "../rebalance/shard-plan.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

const DATA = "/data";
const OTHER = { memory: "disk", disk: "memory" } as const;

afterEach(() => {
  failpoints.reached = null;
});

/**
 * Returns a killed node with two shards, whose data is partly in snapshots and partly in the WAL.
 */
async function nodeOf(engine: Engine): Promise<{ cluster: SimCluster; digests: string[] }> {
  const cluster = new SimCluster(11);
  await cluster.form(1, 1, { engine, cacheBytes: 1 });
  const { sharding, router, policy } = cluster.machine(1).node!.node;
  policy.mayMigrate = true;
  await cluster.world.settle(sharding.change((plan) => reshardedPlan(plan, 2, [1])));
  await cluster.until("both have slots", () => router.map.owners.length === 2);
  await write(cluster, 0);
  // With the disk engine, values are offloaded during this time.
  await cluster.world.advance(1_000);
  await cluster.world.settle(cluster.machine(1).node!.node.saveSnapshot());
  await write(cluster, 20);
  const digests = digestsOf(cluster);
  cluster.kill(1);
  return { cluster, digests };
}

async function write(cluster: SimCluster, from: number): Promise<void> {
  for (let at = from; at < from + 20; at++) {
    await cluster.run(1, "set", `text:${at}`, `${at}`.repeat(500), "px", "900000000");
    await cluster.run(1, "hset", `hash:${at}`, "a", `${at}`, "b", "x".repeat(3000));
    await cluster.run(1, "rpush", `list:${at % 5}`, `${at}`.repeat(100));
  }
}

function digestsOf(cluster: SimCluster): string[] {
  const shards = [...cluster.machine(1).node!.node.shards.values()];
  return shards.map(({ replica }) => replica.keyspace.digest(true));
}

/**
 * Starts the node with the engine that its directory specifies, and returns its engine and digests.
 */
async function startedAgain(cluster: SimCluster): Promise<{ engine: Engine; digests: string[] }> {
  const machine = cluster.boot(1, { node: { engine: null, cacheBytes: 1 } });
  await cluster.until("all shards serve", () => {
    const shards = [...(machine.node?.node.shards.values() ?? [])];
    return shards.length === 2 && shards.every(({ replica }) => replica.serving);
  });
  const found = { engine: machine.node!.node.options.engine, digests: digestsOf(cluster) };
  cluster.kill(1);
  return found;
}

function begin(host: SimHost, to: Engine, change: Partial<Disk> = {}): Promise<Conversion> {
  const { clock, disk, scheduler } = host.start();
  Object.assign(disk, change);
  const home = { clock, disk, scheduler, cacheBytes: 1, onProgress: () => {} };
  return convertDirectory(home, DATA, to);
}

async function convert(
  cluster: SimCluster,
  to: Engine,
  change?: Partial<Disk>,
): Promise<Conversion> {
  const host = cluster.world.host("n1");
  try {
    return await cluster.world.settle(begin(host, to, change));
  } finally {
    host.kill();
  }
}

/** Cuts the power at the given failpoint of a conversion. Returns false if it finished earlier. */
async function isCutAt(cluster: SimCluster, to: Engine, step: number): Promise<boolean> {
  const host = cluster.world.host("n1");
  let left = step;
  const cut = new Promise<true>((resolve) => {
    failpoints.reached = () => {
      if (--left !== 0) return;
      host.powerCut();
      resolve(true);
    };
  });
  const ended = await cluster.world.settle(Promise.race([begin(host, to), cut]));
  failpoints.reached = null;
  host.kill();
  return ended === true;
}

async function filesIn(cluster: SimCluster, directory: string): Promise<string[]> {
  const host = cluster.world.host("n1");
  const names = await cluster.world.settle(host.start().disk.list(`${DATA}/${directory}`));
  host.kill();
  return names;
}

describe.each(["memory", "disk"] as const)("data of the %s engine", (from) => {
  const to = OTHER[from];

  test("is converted to the other engine and back", async () => {
    const { cluster, digests } = await nodeOf(from);
    for (const engine of [to, from]) {
      expect(await convert(cluster, engine)).toMatchObject({ from: OTHER[engine], to: engine });
      expect(await startedAgain(cluster)).toEqual({ engine, digests });
    }
  });

  test("survives a power failure at any step, and is converted by a retry", async () => {
    const { cluster, digests } = await nodeOf(from);
    let steps = 0;
    for (let isCut = true; isCut; steps++) {
      isCut = await isCutAt(cluster, to, steps + 1);
      const found = await startedAgain(cluster);
      expect(found.digests).toEqual(digests);
      // The last step may have completed before the power failed.
      if (isCut && found.engine === to) await convert(cluster, from);
    }
    expect(steps).toBeGreaterThan(from === "disk" ? 10 : 3);
    expect(await startedAgain(cluster)).toEqual({ engine: to, digests });
  });
});

test("a conversion to memory deletes the value log, even after an interrupted one", async () => {
  const { cluster } = await nodeOf("disk");
  expect(await filesIn(cluster, "values/shard-1")).not.toEqual([]);
  const remove = (): Promise<void> => Promise.reject(new Error("killed"));
  await expect(convert(cluster, "memory", { remove })).rejects.toThrow("killed");
  expect(await filesIn(cluster, "values/shard-1")).not.toEqual([]);
  expect(await convert(cluster, "memory")).toMatchObject({ from: "memory", to: "memory" });
  expect(await filesIn(cluster, "values/shard-1")).toEqual([]);
  expect(await convert(cluster, "memory")).toMatchObject({ writtenBytes: 0 });
});

test.each(["memory", "disk"] as const)(
  "converts to %s after an older kvorum.json was restored",
  async (to) => {
    const { cluster, digests } = await nodeOf("disk");
    const host = cluster.world.host("n1");
    const { disk } = host.start();
    const { identity } = (await cluster.world.settle(loadStoredIdentity(disk, DATA)))!;
    await cluster.world.settle(saveIdentity(disk, DATA, identity, "memory"));
    host.kill();
    await convert(cluster, to);
    expect(await startedAgain(cluster)).toEqual({ engine: to, digests });
  },
);

describe("a conversion fails without changing anything", () => {
  test("if a value is corrupt", async () => {
    const { cluster } = await nodeOf("disk");
    const [name] = await filesIn(cluster, "values/shard-1");
    const path = `${DATA}/values/shard-1/${name}`;
    const snapshots = await filesIn(cluster, "snapshots/shard-1");
    cluster.world.host("n1").storage.flipBit(path, 300);
    await expect(convert(cluster, "memory")).rejects.toMatchObject({
      code: "VALUE_CORRUPT",
      message: expect.stringMatching(
        `${path} is corrupt at offset \\d+ \\(key ".+" in database 0\\)`,
      ) as string,
    });
    expect(await filesIn(cluster, "snapshots/shard-1")).toEqual(snapshots);
    const { disk } = cluster.world.host("n1").start();
    expect(await cluster.world.settle(loadStoredIdentity(disk, DATA))).toMatchObject({
      engine: "disk",
    });
  });

  test("if the disk has no space for the new snapshots", async () => {
    const { cluster, digests } = await nodeOf("disk");
    const freeBytes = async (): Promise<number> => 1000;
    await expect(convert(cluster, "memory", { freeBytes })).rejects.toMatchObject({
      code: "NO_ROOM",
    });
    expect(await startedAgain(cluster)).toEqual({ engine: "disk", digests });
  });

  test("if the directory is not writable", async () => {
    const { cluster } = await nodeOf("memory");
    const lock = (path: string): Promise<never> =>
      Promise.reject(Object.assign(new Error("no"), { code: "EACCES", path }));
    await expect(convert(cluster, "disk", { lock })).rejects.toMatchObject({
      code: "NOT_WRITABLE",
      message: expect.stringContaining("chown") as string,
    });
  });

  test("if the WAL is missing", async () => {
    const { cluster } = await nodeOf("disk");
    const files = await filesIn(cluster, "log");
    const host = cluster.world.host("n1");
    const { disk } = host.start();
    for (const name of files) await cluster.world.settle(disk.remove(`${DATA}/log/${name}`));
    host.kill();
    await expect(convert(cluster, "memory")).rejects.toMatchObject({ code: "LOG_LOST" });
  });
});
