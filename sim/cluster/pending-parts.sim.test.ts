// Tests the copies of data that are made between the commit of a cross-shard transaction and its
// parts. The keys `b` and `c` are in shard 1, and `a` and `d` in shard 2, which coordinates.
import { expect, onTestFinished, test, vi } from "vitest";
import { historyOf } from "../../src/backup/history.ts";
import { viewOf } from "../../src/base/bytes.ts";
import { RecoveredShard } from "../../src/cluster/data-dir/wal-recovery.ts";
import { SurvivingReplica } from "../../src/cluster/rebalance/migration/surviving-replica.ts";
import { CommandId } from "../../src/commands/ids.ts";
import { operationCommandId } from "../../src/commands/internal/operation.ts";
import { type Entry, EntryType } from "../../src/raft/types.ts";
import { ENTRY_HEADER_BYTES } from "../../src/replica/apply/entry-header.ts";
import type { Machine } from "./machine.ts";
import { BackupFixture } from "./testing/backup-fixture.ts";
import { type ClusterFixture, plain } from "./testing/cluster-fixture.ts";
import { useSmallPages } from "./testing/corrupt-node.ts";
import { DisasterFixture } from "./testing/disaster-fixture.ts";
import { holdFinalSteps } from "./testing/held-steps.ts";

const HOUR_MS = 3_600_000;

useSmallPages();

async function run(site: ClusterFixture, lines: string, machine: Machine = site.fleet.leader!) {
  const client = site.clientAt(machine);
  const replies = await site.run(client.callAll(lines.split("; ").map((line) => line.split(" "))));
  client.close();
  return plain(replies.at(-1)!);
}

async function start(onDisk: "all" | "none" = "none"): Promise<BackupFixture> {
  const site = await BackupFixture.of(1, { onDisk });
  await site.beginResharding(2);
  await site.advance(5_000);
  return site;
}

test.each(["none", "all"] as const)(
  "a restore runs parts before it revokes locks and shifts TTLs (on disk: %s)",
  async (onDisk) => {
    const site = await start(onDisk);
    const annToken = await run(site, "KV.LOCK b ann 60000");
    await run(site, "SET d 5 PX 1");
    await site.world.advance(5);
    const held = holdFinalSteps();
    const replies = await run(
      site,
      "MULTI; SETNX b taken; INCR c; PEXPIRE c 60000; KV.LOCK a ben 9000000; INCR d; EXEC",
    );
    const [ann, ben] = [Number(annToken), Number((replies as unknown[])[3])];
    await site.backUp();
    held.release();
    const restored = await site.restored(null, HOUR_MS, true);
    // By now, the coordinator has resent the parts of its transaction record.
    await site.advance(6_000);
    const values = [`${ben} ben`, `${ann} ann`, "1", "1"];
    expect(await run(site, "MGET a b c d", restored)).toEqual(values);
    for (const [key, token] of Object.entries({ a: ben, b: ann })) {
      expect(await run(site, `KV.FENCE ${key} ${token}`, restored)).toMatch(/^LOCK_LOST/);
      expect(Number(await run(site, `KV.LOCK ${key} cy 60000`, restored))).toBeGreaterThan(token);
    }
  },
);

test("the history of a key shows a part from the time at which a restore has it", async () => {
  const site = await start();
  const backup = await site.open(true);
  const history = async () => {
    await site.run(backup.take());
    const { disk, clock, scheduler } = site.process;
    const withDirectory = <T>(use: (path: string) => Promise<T>) => use("/work");
    const host = { disk, clock, scheduler, cacheBytes: 1, withDirectory };
    const request = { database: 0, key: Buffer.from("b"), sinceMs: 0 };
    return site.run(historyOf(host, backup.directory, request));
  };
  await site.run(backup.take());
  await site.world.advance(100);
  const held = holdFinalSteps();
  await run(site, "MULTI; INCR a; RENAME a b; INCR b; EXEC");
  await site.world.advance(100);
  const { spans } = await history();
  held.release();
  await site.world.advance(100);
  const commands = (await history()).changes.filter(({ kind }) => kind === "command");
  const timeMs = spans.at(-1)!.toMs + 1;
  expect(commands).toMatchObject([1, 2].map(() => ({ timeMs, within: "transaction" })));
  expect(commands.map(({ words }) => words[0]!.text)).toEqual(["RENAME", "INCR"]);
  expect(await site.queryRestored(timeMs - 1, "GET", "b")).toBe(null);
  expect(await site.queryRestored(timeMs, "GET", "b")).toBe("2");
  await site.run(backup.close());
});

function isLockEntry({ type, data }: Entry): boolean {
  if (type !== EntryType.normal || data.length <= ENTRY_HEADER_BYTES) return false;
  return operationCommandId(viewOf(data), ENTRY_HEADER_BYTES) === CommandId.lockTxn;
}

test("a restore from data directories runs a part only if its log has the whole lock", async () => {
  const site = await DisasterFixture.start(1, 1);
  await site.reshard(2);
  const held = holdFinalSteps();
  const script = ["a", "b", "c"].map((key) => `redis.call('INCR', '${key}')`).join(" ");
  await site.send("EVAL", script, "2", "a", "b");
  const { machines } = site.fleet;
  machines[0]!.kill();
  held.drop();
  const whole = await site.salvage(machines);
  expect(await run(site, "MGET a b c", whole.machine)).toEqual(["1", "1", "1"]);
  expect(whole.losses.incompleteTransactions).toEqual([]);

  const tailAfter = Reflect.get(RecoveredShard.prototype, "tailAfter");
  const spy = vi.spyOn(RecoveredShard.prototype, "tailAfter");
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: RecoveredShard, from) {
    const entries = tailAfter.call(this, from);
    const extension = entries.filter(isLockEntry)[1]?.index ?? Infinity;
    return entries.filter(({ index }) => index < extension);
  });
  const { machine, losses } = await site.salvage(machines);
  expect(await run(site, "MGET a b c", machine)).toEqual(["1", null, null]);
  const [transaction] = losses.incompleteTransactions;
  expect(transaction!.parts.toSorted((left, right) => left.shard - right.shard)).toMatchObject([
    { shard: 1, state: "lost", keys: ["b", "c"] },
    { shard: 2, state: "applied", keys: ["a"] },
  ]);
});

test("the surviving replica of an abandoned coordinator runs its own part", async () => {
  const site = await start();
  holdFinalSteps((shard) => shard === 2);
  await run(site, "MULTI; INCR a; INCR b; EXEC");
  const { shards, identity } = site.fleet.leader!.server!.cluster.node;
  const { replica } = shards.get(2)!;
  const survivor = new SurvivingReplica([replica], site.process.clock, identity.hashSeed);
  expect([survivor.unfinished, replica.keyspace.size(0)]).toEqual([1, 1]);
});
