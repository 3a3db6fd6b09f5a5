// Restores clusters from the data directories that survive a lost quorum, and from partial backups.
import { afterEach, describe, expect, test } from "vitest";
import { Backup } from "../../src/backup/backup.ts";
import { DirectoryStore } from "../../src/backup/directory-store.ts";
import { BackupDirectory } from "../../src/backup/backup-directory.ts";
import { restore } from "../../src/backup/restore.ts";
import type { RestoreLosses } from "../../src/backup/salvage/reconcile.ts";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { SLOT_COUNT, slotOfKey } from "../../src/base/slot.ts";
import { isComplete } from "../../src/cli/backup/restore-notices.ts";
import { CommandId } from "../../src/commands/ids.ts";
import { sleep } from "../../src/platform/clock.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { seedsFrom } from "../../test/support/scale.ts";
import { backupConnector } from "./backup-machines.ts";
import { DATA_DIRECTORY } from "./server.ts";
import {
  DisasterFixture,
  fingerprintOf,
  isKeyInRanges,
  type RestoredNode,
} from "./testing/disaster-fixture.ts";
import { holdFinalSteps, holdSteps } from "./testing/held-steps.ts";
import { TransactionWorkload } from "./testing/transaction-workload.ts";

const HOUR_MS = 3_600_000;
const SHORT_LOG = { segmentBytes: 16 * 1024, snapshotLogBytes: 8 * 1024 };
const NO_LOSSES: RestoreLosses = {
  missingShards: [],
  emptySlots: [],
  outdatedSlots: [],
  incompleteTransactions: [],
  risks: [],
};
/** With three even shards, these keys are in shards 1, 2 and 3. */
const KEYS = ["b", "c", "a"];
const OLD_KEYS = Array.from({ length: 60 }, (_, at) => `old:${at}`);

afterEach(() => changeLimits({}));

/** Hides a shard of the stopped nodes, by removing its snapshots. */
function removeSnapshots(site: DisasterFixture, number: number, shard: number): void {
  const { names } = site.fleet.machines[number - 1]!.host.storage;
  const directory = `${DATA_DIRECTORY}/snapshots/shard-${shard}`;
  for (const name of names.list(directory)) names.remove(`${directory}/${name}`);
}

/**
 * Checks that keys written long before the disaster exist, unless their slot is reported as empty.
 */
async function expectOldKeys(
  site: DisasterFixture,
  { machine, losses }: RestoredNode,
): Promise<void> {
  const expected = OLD_KEYS.map((key) =>
    isKeyInRanges(losses.emptySlots, key) ? null : key.repeat(40),
  );
  expect(await site.sendTo(machine, "MGET", ...OLD_KEYS)).toEqual(expected);
}

async function writeOldKeys(site: DisasterFixture): Promise<void> {
  await site.send("MSET", ...OLD_KEYS.flatMap((key) => [key, key.repeat(40)]));
  await site.advance(200);
}

describe("after a lost quorum", () => {
  test.each(seedsFrom(1, 4, 3))(
    "no half-applied transaction goes unreported, seed %i",
    async (seed) => {
      const random = new SimRandom(seed);
      changeLimits({ slotGroupSlotsMax: 512 });
      const hasSnapshots = seed % 3 === 0;
      const onDisk = seed % 2 === 0 ? "half" : "none";
      const site = await DisasterFixture.start(seed, 3, { onDisk, ...(hasSnapshots && SHORT_LOG) });
      await site.reshard(3);
      await writeOldKeys(site);
      site.world.fabric.delayMs = { min: 0.3, max: 3 };
      const load = new TransactionWorkload(site, random);
      await site.advance(150);
      if (seed % 4 !== 1) await site.beginResharding(seed % 4 === 2 ? 2 : 4);
      await site.advance(random.between(20, 200));
      // The survivor is partitioned from one node, so that its replicas end at different times.
      const [survivor, cutOff, other] = [0, 1, 2].map(
        (at) => site.fleet.machines[(seed + at) % 3]!,
      );
      site.world.fabric.cut(survivor!.name, cutOff!.name);
      await site.advance(random.between(50, 300));
      load.stop();
      for (const machine of [cutOff!, other!, survivor!]) machine.powerCut();

      const before = fingerprintOf(survivor!);
      const alone = await site.salvage([survivor!]);
      expect(fingerprintOf(survivor!)).toEqual(before);
      const { whole, unexplained } = await load.check(alone);
      expect(unexplained).toEqual([]);
      expect(whole).toBeGreaterThan(0);
      await expectOldKeys(site, alone);
      // The keys of a slot that has left its shard are lost only if a snapshot was taken since.
      expect(hasSnapshots || alone.losses.emptySlots.length === 0).toBe(true);
      // No lock is left, and the slots can migrate again.
      await site.reshard(2, alone.machine);
      await expectOldKeys(site, alone);
      expect(await site.sendTo(alone.machine, "FLUSHALL")).toBe("OK");
      alone.machine.kill();

      // Any two of three replicas include every committed entry.
      const quorum = await site.salvage([survivor!, other!]);
      expect(await load.check(quorum)).toMatchObject({ half: 0, acknowledgedButLost: 0 });
      expect(quorum.losses).toMatchObject({ emptySlots: [], outdatedSlots: [] });
      await expectOldKeys(site, quorum);
    },
  );

  test("the entries that were not known to be committed are restored", async () => {
    const site = await DisasterFixture.start(1, 3);
    const leader = site.fleet.leader!;
    for (const machine of site.fleet.machines) if (machine !== leader) machine.powerCut();
    void site.clientAt(leader).call("SET", "tail", "1");
    await site.advance(50);
    leader.kill();
    const { machine, losses } = await site.salvage([leader]);
    expect(await site.sendTo(machine, "GET", "tail")).toBe("1");
    expect(losses).toEqual(NO_LOSSES);
    const [old, fresh] = [site.clusterId, machine.server!.cluster.node.identity.clusterId];
    expect(fresh).not.toBe(old);
  });

  test("a replica with a later term is preferred to a longer one", async () => {
    const site = await DisasterFixture.start(1, 3);
    const deposed = site.fleet.leader!;
    const others = site.fleet.machines.filter((machine) => machine !== deposed);
    site.world.fabric.partition(
      [deposed.name],
      others.map(({ name }) => name),
    );
    for (let count = 0; count < 10; count++) {
      void site.clientAt(deposed).call("SET", "key", "never committed");
      await site.advance(10);
    }
    deposed.kill();
    await site.until(() => site.fleet.leader !== null);
    await site.sendTo(site.fleet.leader!, "SET", "key", "committed");
    for (const machine of others) machine.kill();
    const { machine } = await site.salvage([deposed, others[0]!]);
    expect(await site.sendTo(machine, "GET", "key")).toBe("committed");
  });

  test("fencing tokens and versions of the lost writes are not issued again", async () => {
    const site = await DisasterFixture.start(1, 3);
    await site.send("SET", "{a}count", `${Math.floor(site.world.clock.wallMs()) + HOUR_MS}`);
    await site.send("KV.LOCK", "a", "ann", "1", "COUNTER", "{a}count");
    await site.advance(100);
    const leader = site.fleet.leader!;
    const survivor = site.fleet.machines.find((machine) => machine !== leader)!;
    survivor.kill();
    const issued: number[] = [];
    for (const key of ["a", "b"])
      issued.push(Number(await site.sendTo(leader, "KV.LOCK", key, "ben", "1")));
    const { writeVersion } = leader.server!.cluster.node.system.replica.keyspace;
    const { machine } = await site.salvage([survivor]);
    for (const [at, key] of ["a", "b"].entries()) {
      expect(Number(await site.sendTo(machine, "KV.LOCK", key, "cy", "1"))).toBeGreaterThan(
        issued[at]!,
      );
    }
    const { keyspace } = machine.server!.cluster.node.system.replica;
    expect(keyspace.writeVersion).toBeGreaterThan(writeVersion + 1_000);
  });
});

describe("with replicas from different times", () => {
  test.each(seedsFrom(3, 4, 2))(
    "every gap is reported, wherever the logs end, seed %i",
    async (seed) => {
      const random = new SimRandom(seed);
      changeLimits({ slotGroupSlotsMax: 512 });
      const hasSnapshots = seed % 3 === 0;
      const site = await DisasterFixture.start(seed, 3);
      await writeOldKeys(site);
      await site.reshard(3);
      await site.send("SAVE");
      site.world.fabric.delayMs = { min: 0.3, max: 3 };
      const load = new TransactionWorkload(site, random);
      await site.beginResharding(seed % 2 === 0 ? 2 : 4);
      await site.advance(random.between(150, 300));
      // The leader of a shard is isolated, and appends entries that are never committed.
      const { machines } = site.fleet;
      const deposed = machines.find(
        ({ server }) => server!.cluster.node.shards.get(2 + ((seed >> 1) % 2))!.replica.serving,
      )!;
      const others = machines.filter((machine) => machine !== deposed);
      site.world.fabric.partition(
        [deposed.name],
        others.map(({ name }) => name),
      );
      await site.advance(30);
      deposed.kill();
      await site.until(() =>
        [1, 2, 3].every((shard) =>
          others.some(({ server }) => server!.cluster.node.shards.get(shard)!.replica.serving),
        ),
      );
      load.addClients(others);
      await site.advance(200);
      if (hasSnapshots) await site.sendTo(others[0]!, "SAVE");
      await site.advance(200);
      load.stop();
      for (const machine of others) machine.kill();
      let half = 0;
      for (let round = 0; round < 8; round++) {
        const salvaged = await site.salvageAtRandom(random);
        const verdict = await load.check(salvaged);
        expect(verdict.unexplained).toEqual([]);
        await expectOldKeys(site, salvaged);
        half += verdict.half;
        salvaged.machine.kill();
      }
      expect(half).toBeGreaterThan(0);
    },
  );

  /** Node 1 stops before `work`, and node 2 after it. Only node 1 still has shard 3. */
  async function withOldShard(
    work: (site: DisasterFixture) => Promise<unknown>,
  ): Promise<[DisasterFixture, RestoredNode]> {
    const site = await DisasterFixture.start(1, 3);
    await site.reshard(3);
    await writeOldKeys(site);
    const [first, second, third] = site.fleet.machines;
    await site.sendTo(second!, "SAVE");
    first!.kill();
    await site.advance(5_000);
    await work(site);
    await site.advance(500);
    for (const machine of [second!, third!]) machine.kill();
    removeSnapshots(site, 2, 3);
    return [site, await site.salvage([first!, second!])];
  }

  test("a transaction that one shard lacks is reported with its keys", async () => {
    const [site, salvaged] = await withOldShard((old) =>
      old.send("MSET", ...KEYS.flatMap((key) => [key, "1"])),
    );
    expect(await site.sendTo(salvaged.machine, "MGET", ...KEYS)).toEqual(["1", "1", null]);
    expect(salvaged.skippedReplicas).toMatchObject([{ shard: 3 }]);
    expect(salvaged.losses.incompleteTransactions).toMatchObject([
      {
        parts: [
          { shard: 1, state: "applied", keys: ["b"] },
          { shard: 2, state: "applied", keys: ["c"] },
          { shard: 3, state: "lost", keys: [] },
        ],
      },
    ]);
  });

  test("a failed commit is reported if one of its slots has migrated since", async () => {
    const site = await DisasterFixture.start(1, 3);
    await site.reshard(3);
    const { machines } = site.fleet;
    const deposed = machines.find(
      ({ server }) => server!.cluster.node.shards.get(3)!.replica.serving,
    )!;
    const others = machines.filter((machine) => machine !== deposed);
    const held = holdSteps((_shard, commandId) => commandId === CommandId.commitTxn);
    void site.clientAt(deposed).call("MSET", "b", "1", "a", "1");
    await site.advance(100);
    site.world.fabric.partition(
      [deposed.name],
      others.map(({ name }) => name),
    );
    held.release();
    await site.advance(30);
    deposed.kill();
    await site.advance(5_000);
    const slot = slotOfKey(Buffer.from("a"));
    await site.moveSlots(2, [slot, slot]);
    await site.sendTo(others[0]!, "SAVE");
    for (const machine of others) machine.kill();
    // Only shard 2 comes from after the migration.
    for (const shard of [1, 3]) removeSnapshots(site, machines.indexOf(others[0]!) + 1, shard);
    const { machine, losses } = await site.salvage([deposed, others[0]!]);
    expect(await site.sendTo(machine, "MGET", "b", "a")).toEqual(["1", null]);
    expect(losses.incompleteTransactions).toMatchObject([
      {
        parts: [
          { shard: 1, state: "applied", keys: ["b"] },
          { shard: 3, state: "unknown", keys: ["a"] },
        ],
      },
    ]);
  });

  test("a transaction inside a snapshot is covered by a period at risk", async () => {
    let timeMs = 0;
    const [, { losses }] = await withOldShard(async (site) => {
      await site.send("MSET", ...KEYS.flatMap((key) => [key, "1"]));
      timeMs = site.fleet.leader!.server!.cluster.node.replicas.hlc.latestMs;
      await site.advance(500);
      await site.sendTo(site.fleet.machines[1]!, "SAVE");
    });
    const risk = losses.risks.find(({ shard }) => shard === 3)!;
    expect(risk.fromMs).toBeLessThan(timeMs - 4_000);
    expect(risk.toMs).toBeGreaterThanOrEqual(timeMs - 10);
  });

  test("an aborted lock is reported if another shard's snapshot may have its writes", async () => {
    const [site, { machine, losses }] = await withOldShard(async (old) => {
      holdFinalSteps((shard) => shard === 1);
      await old.send("MSETNX", ...KEYS.flatMap((key) => [key, "1"]));
      await old.advance(500);
      await old.run(old.fleet.machines[1]!.server!.cluster.node.saveSnapshot());
    });
    expect(await site.sendTo(machine, "MGET", ...KEYS)).toEqual([null, "1", null]);
    expect(losses.incompleteTransactions).toMatchObject([
      {
        parts: [
          { shard: 1, state: "lost", slots: [3_300] },
          { shard: 3, state: "unknown" },
        ],
      },
    ]);
  });

  test("slots that had left one shard and not yet reached the other keep their keys", async () => {
    const [site, salvaged] = await withOldShard((old) => old.moveSlots(3, [0, 5_000]));
    expect(salvaged.losses.emptySlots).toEqual([]);
    await expectOldKeys(site, salvaged);
  });

  test("slots that two shards claim go to the one with the newer keys", async () => {
    const [site, salvaged] = await withOldShard(async (old) => {
      await old.moveSlots(1, [11_000, SLOT_COUNT - 1]);
      await old.send("SET", "a", "after the migration");
    });
    expect(await site.sendTo(salvaged.machine, "GET", "a")).toBe("after the migration");
    expect(await site.sendTo(salvaged.machine, "DBSIZE")).toBe(`${OLD_KEYS.length + 1}`);
    await expectOldKeys(site, salvaged);
  });
});

describe("a missing shard comes back empty and writable", () => {
  test.each(["none", "all"] as const)("from a data directory, with %s on disk", async (onDisk) => {
    const site = await DisasterFixture.start(1, 1, {
      onDisk,
      ...(onDisk === "all" && { compression: "lz4" }),
    });
    await site.reshard(3);
    await writeOldKeys(site);
    await site.send("SAVE");
    const [node] = site.fleet.machines;
    await expect(site.salvage([node!])).rejects.toMatchObject({ code: "EBUSY" });
    node!.kill();
    const whole = await site.salvage([node!]);
    expect(whole.losses).toEqual(NO_LOSSES);
    await expectOldKeys(site, whole);
    whole.machine.kill();
    await expect(site.salvage([node!, whole.machine])).rejects.toMatchObject({
      code: "BAD_CONFIG",
    });
    removeSnapshots(site, 1, 2);
    const salvaged = await site.salvage([node!]);
    expect(salvaged.losses).toMatchObject({ missingShards: [2], emptySlots: [[5_462, 10_922]] });
    await expectOldKeys(site, salvaged);
    expect(await site.sendTo(salvaged.machine, "MSET", ...KEYS.flatMap((key) => [key, "1"]))).toBe(
      "OK",
    );
  });

  test("from a partial backup that was taken under load", async () => {
    const site = await DisasterFixture.start(1, 3, { onDisk: "all" });
    await site.reshard(3);
    await writeOldKeys(site);
    const load = new TransactionWorkload(site, new SimRandom(1));
    await site.advance(100);
    const { clock, scheduler, random, disk } = site.process;
    const shelf = new DirectoryStore(disk, "/backup", null);
    const connect = backupConnector(site.process, site.fleet.leader!.name);
    const host = { clock, scheduler, random, connect, isContinuous: false, retryTimeoutMs: 5_000 };
    const moment = await site.run((await site.run(Backup.open(host, shelf))).take());
    load.stop();
    const directory = await site.run(BackupDirectory.open(shelf));
    const shards = moment.shards.filter(({ shard }) => shard !== 3);
    directory.recoveryPoint = async () => ({ ...moment, shards, missingShards: [3] });
    const restored = await site.startFrom((on, wish) =>
      restore(on, directory, { ...wish, atMs: null }),
    );
    const salvaged = { machine: restored.machine, losses: restored.losses! };
    expect(salvaged.losses).toMatchObject({
      missingShards: [3],
      emptySlots: [[10_923, 16_383]],
      risks: [],
    });
    const { half, unexplained } = await load.check(salvaged);
    expect([half > 0, unexplained]).toEqual([true, []]);
    await expectOldKeys(site, salvaged);
    expect(await site.sendTo(salvaged.machine, "MSET", ...KEYS.flatMap((key) => [key, "1"]))).toBe(
      "OK",
    );
  });
});

test.each(["none", "all"] as const)(
  "the tokens of held locks are revoked, and similar strings stay (on disk: %s)",
  async (onDisk) => {
    const site = await DisasterFixture.start(1, 1, { onDisk });
    const nowMs = Math.floor(site.world.clock.wallMs());
    const lock = (key: string, owner: string) => site.send("KV.LOCK", key, owner, `${HOUR_MS}`);
    const strings = {
      "{a}code": `${nowMs} 483920`,
      "{a}sentence": `${nowMs} a line of a log`,
      "{a}json": `${nowMs} {"a":1}`,
      "{a}future": `${nowMs + HOUR_MS} ann`,
      "{b}no-lock-in-its-slot": `${nowMs} ann`,
    };
    for (const [key, value] of Object.entries(strings)) {
      await site.send("SET", key, value, "EX", "600");
    }
    await site.send("SET", "{a}permanent", `${nowMs} ann`);
    await site.world.advance(100);
    // This is the format in which the library stored a lock before KV.LOCK existed.
    await site.send("SET", "lock:{c}", `${nowMs} ann`, "EX", "600");
    await site.send("SET", "lock:{c}:fence", `${nowMs}`);
    await site.send("SET", "{d}imported", `${nowMs} ann`, "EX", "600");
    const tokens = {
      "lock:{c}": `${nowMs}`,
      "{a}first": await lock("{a}first", 'worker "6"'),
      "{a}last": await lock("{a}last", "worker 7"),
    };
    const result = `${String(tokens["{a}last"])} {"written":"by the holder"}`;
    await site.send("SET", "{a}result", result, "EX", "600");
    await site.advance(2_000);
    await site.send("SAVE");
    const [node] = site.fleet.machines;
    node!.kill();
    const { machine, revokedLocks } = await site.salvage([node!]);
    const listed = revokedLocks.map(({ key }) => String(key));
    expect(listed.toSorted()).toEqual(Object.keys(tokens).toSorted());
    for (const [key, token] of Object.entries({ ...tokens, "{d}imported": nowMs })) {
      expect(await site.sendTo(machine, "KV.FENCE", key, String(token))).toMatch(/^LOCK_LOST/);
      const next = await site.sendTo(machine, "KV.LOCK", key, "ben", "60000");
      expect(Number(next)).toBeGreaterThan(Number(token));
      expect(await site.sendTo(machine, "KV.FENCE", key, String(next))).toBe("OK");
    }
    expect(await site.sendTo(machine, "MGET", ...Object.keys(strings), "{a}permanent")).toEqual([
      ...Object.values(strings),
      `${nowMs} ann`,
    ]);
    expect(await site.sendTo(machine, "GET", "{a}result")).toBe(result);
  },
);

test("the keys that have expired since the node stopped are counted", async () => {
  const site = await DisasterFixture.start(1, 1);
  await site.send("SET", "short", "1", "EX", "1");
  await site.send("SET", "long", "1", "EX", "600");
  const [node] = site.fleet.machines;
  node!.kill();
  await site.run(sleep(site.process.scheduler, 2_000));
  expect(await site.salvage([node!])).toMatchObject({ keys: 2, expiredKeys: 1 });
});

test("a log whose newest file is missing is restored, and reported as truncated", async () => {
  const site = await DisasterFixture.start(1, 1, { segmentBytes: 64 * 1024 });
  for (let round = 0; round < 4; round++) await writeOldKeys(site);
  await site.send("SET", "last", "the last write");
  await site.advance(200);
  const [node] = site.fleet.machines;
  node!.kill();
  const whole = await site.salvage([node!]);
  expect([whole.truncatedLogs, isComplete(whole)]).toEqual([[], true]);

  const { storage } = node!.host;
  const paths = storage.names.paths().filter((path) => path.endsWith(".log"));
  storage.names.remove(paths.find((path) => storage.contents(path).includes("the last write"))!);
  const restored = await site.salvage([node!]);
  expect([restored.truncatedLogs, isComplete(restored)]).toEqual([[DATA_DIRECTORY], false]);
  await expectOldKeys(site, restored);
  expect(await site.sendTo(restored.machine, "GET", "last")).toBeNull();
});

test("corrupt values that are copied from a value log are reported", async () => {
  const site = await DisasterFixture.start(1, 1, { onDisk: "all", ...SHORT_LOG });
  await writeOldKeys(site);
  await site.advance(2_000);
  await site.send("SAVE");
  const [node] = site.fleet.machines;
  node!.kill();
  const { storage } = node!.host;
  const paths = storage.names.paths().filter((path) => path.endsWith(".values"));
  const path = paths.find((each) => storage.contents(each).includes("old:7old:7"))!;
  storage.flipBit(path, storage.contents(path).indexOf("old:7old:7"));
  const { corruptValues } = await site.salvage([node!]);
  expect(corruptValues).toEqual([expect.stringContaining("old:7")]);
});
