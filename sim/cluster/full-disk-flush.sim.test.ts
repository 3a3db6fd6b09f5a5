// FLUSHALL frees a disk that is full to the last byte, through the server's own admission checks.
import { assert, expect, test } from "vitest";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { ClusterFixture } from "./testing/cluster-fixture.ts";
import { repeats } from "../../test/support/scale.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const VALUE = "x".repeat(8 * KIB);
const KEYS = 500;

class SmallDisks extends ClusterFixture {
  static async filled(
    engine: "memory" | "disk",
    nodes: number,
    shards: number,
  ): Promise<SmallDisks> {
    const sizes = {
      segmentBytes: 256 * KIB,
      snapshotLogBytes: 512 * KIB,
      smallCacheBytes: 512 * KIB,
    };
    const site = new SmallDisks({ onDisk: engine === "disk" ? "all" : "none", ...sizes });
    for (let left = nodes; left > 0; left--) site.fleet.add().host.storage.limitBytes = 64 * MIB;
    await site.fleet.form(nodes, false);
    await site.advance(1_000);
    const { sharding, system } = site.fleet.leader!.server!.cluster.node;
    await site.run(
      sharding.change((plan) => reshardedPlan(plan, shards, system.replica.conf.voters)),
    );
    await site.advance(shards > 1 ? 10_000 : 0);
    for (let key = 0; key < KEYS; key++)
      assert.equal(await site.send("SET", `k${key}`, VALUE), "OK");
    await site.advance(5_000);
    await site.takeFreeSpace();
    return site;
  }

  override async advance(ms: number): Promise<void> {
    await this.world.advance(ms);
  }

  send(...words: string[]): Promise<unknown> {
    return this.sendTo(this.fleet.serving.at(-1)!, ...words);
  }

  /** Simulates another program that uses every free byte, including any that the nodes release. */
  async takeFreeSpace(): Promise<void> {
    for (let round = 0; round < 3; round++) {
      for (const { host } of this.fleet.machines) host.storage.limitBytes = host.storage.usedBytes;
      await this.advance(1_500);
    }
  }

  async writeUntilRejected(): Promise<void> {
    let reply: unknown = "OK";
    for (let key = KEYS; reply === "OK"; key++) reply = await this.send("SET", `k${key}`, VALUE);
    assert.match(String(reply), /^MISCONF /);
    await this.takeFreeSpace();
  }

  async cutPower(): Promise<void> {
    for (const machine of this.fleet.machines) {
      machine.kill();
      machine.host.powerCut();
      machine.host.storage.limitBytes = machine.host.storage.usedBytes;
      machine.start();
    }
    await this.until(() => this.fleet.allVotersUp);
    await this.advance(3_000);
  }

  async expectFreed(): Promise<void> {
    await this.advance(20_000);
    for (const { host } of this.fleet.machines) {
      const freeBytes = host.storage.limitBytes - host.storage.usedBytes;
      assert.isAbove(freeBytes, (KEYS * VALUE.length) / 2);
    }
    assert.equal(await this.send("DBSIZE"), "0");
    assert.equal(await this.send("SET", "new", VALUE), "OK");
  }
}

const CLUSTERS = [
  { engine: "memory", nodes: 1, shards: 3 },
  { engine: "disk", nodes: 1, shards: 1 },
  { engine: "disk", nodes: 3, shards: 3 },
  ...repeats(
    { engine: "memory", nodes: 1, shards: 1 },
    { engine: "memory", nodes: 3, shards: 3 },
    { engine: "disk", nodes: 1, shards: 3 },
  ),
] as const;

for (const { engine, nodes, shards } of CLUSTERS) {
  const title = `${engine} engine, ${nodes} nodes, ${shards} shards: FLUSHALL frees a full disk`;

  test(`${title} before the log is full`, async () => {
    const site = await SmallDisks.filled(engine, nodes, shards);
    expect(await site.send("FLUSHALL")).toBe("OK");
    await site.expectFreed();
  });

  test(`${title} when writes are rejected`, async () => {
    const site = await SmallDisks.filled(engine, nodes, shards);
    await site.writeUntilRejected();
    expect(await site.send("FLUSHALL")).toBe("OK");
    await site.expectFreed();
  });

  test(`${title} after a restart`, async () => {
    const site = await SmallDisks.filled(engine, nodes, shards);
    await site.writeUntilRejected();
    await site.cutPower();
    await site.writeUntilRejected();
    expect(await site.send("GET", "k1")).toBe(VALUE);
    expect(await site.send("FLUSHALL")).toBe("OK");
    await site.expectFreed();
  });

  test(`${title} if a restart follows it`, async () => {
    const site = await SmallDisks.filled(engine, nodes, shards);
    await site.writeUntilRejected();
    expect(await site.send("FLUSHALL")).toBe("OK");
    await site.cutPower();
    await site.expectFreed();
  });
}

test("disk engine: FLUSHALL frees the disk if no snapshot was saved since the start", async () => {
  const site = await SmallDisks.filled("disk", 1, 1);
  // The first start frees some space, which garbage collection uses.
  await site.cutPower();
  await site.takeFreeSpace();
  await site.cutPower();
  await site.takeFreeSpace();
  const { shards } = site.fleet.leader!.server!.cluster.node;
  for (const { snapshots } of shards.values()) expect(snapshots.view(0).count).toBe(0);
  expect(await site.send("FLUSHALL")).toBe("OK");
  await site.expectFreed();
});

test.each(["memory", "disk"] as const)(
  "%s engine: FLUSHALL frees the disk after deletions have filled the log",
  async (engine) => {
    const site = await SmallDisks.filled(engine, 1, 1);
    const { storage } = site.fleet.machines[0]!.host;
    let reply: unknown = "0";
    for (let count = 0; reply === "0" && count < 2_000; count++) {
      storage.limitBytes = storage.usedBytes;
      reply = await site.send("DEL", VALUE);
    }
    expect(reply).toMatch(/^MISCONF the write-ahead log disk/);
    await site.takeFreeSpace();
    expect(await site.send("FLUSHDB")).toBe("OK");
    await site.expectFreed();
  },
);
