// Tests the offline tools and `shard abandon` on clusters that fail in the middle of a split.
import { describe, expect, test } from "vitest";
import { checkDirectory } from "../../src/cluster/data-dir/check-directory.ts";
import { convertDirectory } from "../../src/cluster/data-dir/convert-directory.ts";
import { type LostKeys, repairDirectory } from "../../src/cluster/data-dir/repair-directory.ts";
import { splitIndexOf } from "../../src/commands/internal/txn-records.ts";
import { syncFile, writeAll } from "../../src/platform/disk-file.ts";
import { splitIn } from "../../src/replica/apply/split-state.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import { startOnDirectory } from "./backup-machines.ts";
import type { Machine } from "./machine.ts";
import { DATA_DIRECTORY } from "./server.ts";
import type { ClusterFixture } from "./testing/cluster-fixture.ts";
import { DisasterFixture } from "./testing/disaster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";
import {
  beginSplit,
  holdFirstSnapshots,
  isSplitDone,
  nodeOf,
  SPLIT_KNOBS,
  THIRDS,
  valueBytesOf,
} from "./testing/split-steps.ts";

const KEYS = Array.from({ length: 60 }, (_, at) => `k${at}`);
const VALUE = "a".repeat(1024);
/** The steps of a split at which a node fails. */
type Step = "planned" | "logged" | "unsaved";

async function fill(site: ClusterFixture): Promise<void> {
  for (const key of KEYS) await site.sendTo(site.fleet.leader!, "SET", key, VALUE);
  for (const machine of site.fleet.machines) await site.sendTo(machine, "SAVE");
}

/** Returns the keys that do not have their value. */
async function wrongKeysAt(site: ClusterFixture, machine: Machine): Promise<string[]> {
  const values = (await site.sendTo(machine, "MGET", ...KEYS)) as (string | null)[];
  return KEYS.filter((_, at) => values[at] !== VALUE);
}

/** Whether the last entry in a replica's log is a split. */
function hasLoggedSplit(machine: Machine, shard: number): boolean {
  const { raft } = internalsOf(nodeOf(machine).shards.get(shard)!.replica);
  const data = raft.entryAt(raft.lastIndex)?.data;
  return data !== undefined && data.length > 0 && splitIn(data) !== null;
}

describe.each(["memory", "disk"] as const)("with the %s engine", (engine) => {
  /** Returns a node that was killed at a step. The key `k2` is in the target shard 2. */
  async function stoppedAt(step: Step, nodes: number): Promise<[DisasterFixture, Machine]> {
    const site = await DisasterFixture.start(1, nodes, SPLIT_KNOBS[engine]);
    await fill(site);
    const machine = site.fleet.machines.find((each) => nodes === 1 || each !== site.fleet.leader)!;
    const node = nodeOf(machine);
    holdFirstSnapshots(machine);
    if (step !== "unsaved")
      node.splits.mayApply = (_shard, { data }) => !data.length || !splitIn(data);
    await site.send("SET", "{k2}late", "before");
    await beginSplit(site, 1, THIRDS);
    await site.until(() => node.shards.size === 3);
    if (step === "logged") {
      await site.until(() => hasLoggedSplit(machine, 1));
      await site.advance(50);
    } else if (step === "unsaved") {
      await site.until(() => node.shards.get(3)!.replica.leader !== 0);
      await site.send("SET", "{k2}late", "after");
      await site.advance(50);
    }
    expect(node.shards.get(2)!.snapshots.index).toBe(0);
    for (const each of site.fleet.machines) each.kill();
    return [site, machine];
  }

  test.each(["planned", "logged", "unsaved"] as const)(
    "a restore from a data directory has all keys of a split that is %s",
    async (step) => {
      const [site, stopped] = await stoppedAt(step, 3);
      const { machine, losses, corruptValues } = await site.salvage([stopped]);
      expect(losses).toMatchObject({ missingShards: [], emptySlots: [], outdatedSlots: [] });
      expect(corruptValues).toEqual([]);
      expect(await wrongKeysAt(site, machine)).toEqual([]);
      const late = step === "unsaved" ? "after" : "before";
      expect(await site.sendTo(machine, "GET", "{k2}late")).toBe(late);
      const bytes = await site.run(valueBytesOf(machine.host.process!.disk));
      expect(bytes).toBeLessThan(1.5 * KEYS.length * VALUE.length);
    },
  );

  test("a directory with unsaved targets is checked, repaired and converted", async () => {
    const [site, { host }] = await stoppedAt("unsaved", 1);
    const { disk, clock, scheduler } = host.start();
    expect((await site.run(checkDirectory(disk, scheduler, DATA_DIRECTORY))).findings).toEqual([]);
    const onLoss = (): void => expect.fail("no key is corrupt");
    const tool = { disk, clock, scheduler, cacheBytes: 1, onProgress: () => {}, onLoss };
    await site.run(repairDirectory(tool, DATA_DIRECTORY));
    const other = engine === "disk" ? "memory" : "disk";
    await site.run(convertDirectory(tool, DATA_DIRECTORY, other));
    const machine = startOnDirectory(host, other, site.knobs, ({ stack }) => expect.fail(stack));
    await site.until(
      () => machine.server?.resp.systemData.isLoaded === true && isSplitDone(machine),
    );
    expect(await wrongKeysAt(site, machine)).toEqual([]);
    expect(await site.sendTo(machine, "GET", "{k2}late")).toBe("after");
  });

  test.each(["planned", "logged", "unsaved"] as const)(
    "abandoning recovers all keys of a split that is %s",
    async (step) => {
      const site = await MonitoredFixture.of(5, SPLIT_KNOBS[engine]);
      await site.command("CONFIG SET balance off");
      await site.reshard(2, 3);
      await site.advance(5_000);
      await fill(site);
      const { voterIds, leaderId, slots } = site.shardingReport.shards[1]!;
      const idOf = (machine: Machine): number => nodeOf(machine).identity.nodeId;
      const voters = site.fleet.machines.filter((each) => voterIds.includes(idOf(each)));
      const survivor = voters.find((each) => idOf(each) !== leaderId)!;
      const node = nodeOf(survivor);
      holdFirstSnapshots(survivor);
      const [first, last] = slots[0]!;
      await beginSplit(site, 2, [[[first, (first + last) >> 1]]]);
      if (step === "logged") await site.until(() => hasLoggedSplit(survivor, 2));
      if (step === "unsaved") await site.until(() => !!node.shards.get(3)?.replica.appliedIndex);
      for (const machine of voters) if (machine !== survivor) machine.kill();
      await site.advance(6_000);
      expect(node.shards.get(3)!.replica.appliedIndex > 0).toBe(step === "unsaved");
      const abandon = (...args: string[]) => site.sendTo(survivor, "KV.SHARD", "ABANDON", ...args);
      expect(await abandon("3")).toMatch(/^ERR .* abandon shard 2 first$/);
      const isRejected = String(await abandon("3", "KEEP")).endsWith("abandon shard 2 first");
      expect(isRejected).toBe(step !== "unsaved");
      await site.command("KV.SHARD ABANDON 2 KEEP", survivor);
      // The recovery must not depend on any state that only the running process has.
      survivor.powerCut();
      survivor.start();
      await site.waitFor(() => site.isSettled && !nodeOf(site.leader).shardSet.plan.recovery);
      expect(await wrongKeysAt(site, site.leader)).toEqual([]);
    },
  );
});

test("a repair of a shared value log file discards only the corrupt keys", async () => {
  const site = await DisasterFixture.start(1, 1, SPLIT_KNOBS.disk);
  await fill(site);
  const [{ host }] = site.fleet.machines as [Machine];
  await beginSplit(site, 1, THIRDS);
  await site.until(() => isSplitDone(site.fleet.leader!));
  const { system } = nodeOf(site.fleet.leader!);
  const { keyspace } = system.replica;
  await site.until(() => system.snapshots.index >= splitIndexOf(keyspace, 2));
  site.fleet.leader!.kill();
  const { disk, clock, scheduler } = host.start();
  const values = `${DATA_DIRECTORY}/values`;
  const [name] = await site.run(disk.list(`${values}/shard-2`));
  expect(await site.run(disk.list(`${values}/shard-3`))).toContain(name);
  const shared = `${values}/shard-3/${name}`;
  const file = await site.run(disk.open(shared, { mode: "write" }));
  await site.run(writeAll(file, Buffer.alloc(5_000), 2_000));
  await site.run(syncFile(file));
  await site.run(file.close());
  const before = Buffer.from(host.storage.contents(shared));
  let lost = 0;
  const onLoss = ({ count }: LostKeys): void => void (lost += count);
  const tool = { disk, clock, scheduler, cacheBytes: 1, onProgress: () => {}, onLoss };
  await site.run(repairDirectory(tool, DATA_DIRECTORY));
  expect(before.equals(host.storage.contents(shared))).toBe(true);
  expect((await site.run(checkDirectory(disk, scheduler, DATA_DIRECTORY))).findings).toEqual([]);
  const machine = startOnDirectory(host, "disk", site.knobs, ({ stack }) => expect.fail(stack));
  await site.until(() => machine.server?.resp.systemData.isLoaded === true);
  expect(lost).toBeGreaterThan(0);
  expect(await wrongKeysAt(site, machine)).toHaveLength(lost);
  expect(await site.sendTo(machine, "DBSIZE")).toBe(`${KEYS.length - lost}`);
});
