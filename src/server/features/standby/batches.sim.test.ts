// Tests how a standby builds batches from feed events, and that each change is applied exactly
// once.
import { afterEach, describe, expect, it, vi } from "vitest";
import { viewOf } from "../../../base/bytes.ts";
import { changeLimits } from "../../../base/limits/limits.ts";
import { slotOf } from "../../../base/slot.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import { reshardedPlan } from "../../../cluster/rebalance/shard-plan.ts";
import { ShardedCluster, MACHINES } from "../../../cluster/testing/sharded-cluster.ts";
import {
  BatchWriter,
  readBatch,
  roundsOf,
  type StoredChange,
  describeStoredChange,
} from "./batch.ts";
import { INITIAL_POSITION, type StandbyPosition } from "./standby-state.ts";
import { BatchBuilder } from "./batch-builder.ts";
import { StandbyApplier } from "./standby-applier.ts";
import { type FetchedKey, byteArgsOf } from "./primary-link.ts";

afterEach(() => changeLimits({}));

/** Builds stored changes. A line that ends with ` +` is followed by more of its transaction. */
function changesOf(first: number, ...lines: string[]): StoredChange[] {
  const batch = new BatchWriter();
  for (const line of lines) {
    const words = byteArgsOf(...line.replace(/ \+$/, "").split(" "));
    batch.add(0, words[1] ?? null, words, line.endsWith(" +"));
  }
  return readBatch(batch.buffer.share(), first + lines.length - 1);
}

function writerAt(cluster: ShardedCluster, machine: number) {
  const { replicas } = cluster.nodeOf(machine);
  const id = replicas.identities.allocate("following");
  const writer = new StandbyApplier(cluster.nodeOf(machine), id);
  return (changes: readonly StoredChange[], skipsFailures = false) =>
    cluster.world.settle(
      writer.apply(changes, {
        isReadable: true,
        beforeSkipping: skipsFailures ? async () => {} : null,
        rejectReads: async () => {},
      }),
      60_000,
    );
}

describe("a batch", () => {
  it("rejects a command that the log could not apply", () => {
    for (const line of ["NEWER a", "GET a", "SET a", "RENAME a b", "SORT a BY w*"]) {
      expect(() => changesOf(1, line)).toThrow(/does not support [A-Z]+ "a" in database 0/);
    }
  });

  it("is never too large to be stored as one value", () => {
    changeLimits({ valueBytesMax: 4096 });
    expect(changesOf(1, `SET a ${"x".repeat(2048)}`)).toHaveLength(1);
    expect(() => changesOf(1, `SET a ${"x".repeat(4090)}`)).toThrow(/SET "a" .* is too large/);
  });

  it("goes across shards only for the slots of cross-shard transactions", () => {
    const b = slotOf(viewOf(Buffer.from("b")), 0, 1);
    const lines = ["DEL d", "DEL a +", "DEL c", "DEL c +", "DEL b", "DEL a", "FLUSHALL", "DEL b"];
    const rounds = roundsOf(changesOf(1, ...lines), (slot) => (slot === b ? 1 : 2));
    expect(rounds.map((parts) => parts.map((part) => part.map(({ number }) => number)))).toEqual([
      [[1], [2, 3, 4, 5, 6]],
      [[7]],
      [[8]],
    ]);
  });

  it("is applied once, wherever and whenever", async () => {
    const cluster = await ShardedCluster.of(1);
    const [one, other] = [writerAt(cluster, 1), writerAt(cluster, 2)];
    const keys = [1, 2, 3].map((shard) => cluster.keyIn(shard));
    const pushes = keys.map((key) => `RPUSH ${key} x`);
    const first = changesOf(1, "FLUSHALL", ...pushes, `${pushes[0]} +`, pushes[2]!);
    await one(first.slice(0, 3));
    await other(first);
    await one(changesOf(7, pushes[1]!, `PEXPIREAT ${keys[1]} 5`, `PERSIST ${keys[1]}`));
    await cluster.changePlan((plan) => reshardedPlan(plan, 2, MACHINES));
    await cluster.until("slots have moved", () => cluster.slotsAt(1, 3) === 0);
    for (const shard of [1, 2]) {
      cluster.replicaAt(cluster.leaderOf(shard), shard).clock.nowMs = () => 4e12;
    }
    await other(first);
    const lengths = [];
    for (const key of keys) lengths.push(await cluster.run(3, "LLEN", key));
    expect(lengths).toEqual([":2\r\n", ":2\r\n", ":2\r\n"]);
  });

  it("copies no values across shards, and reports the earliest failure", async () => {
    changeLimits({ txnPrepareBytesMax: 4096 });
    const cluster = await ShardedCluster.of(2, 2);
    const apply = writerAt(cluster, 1);
    const [a, b] = [cluster.keyIn(1), cluster.keyIn(2)];
    await apply(changesOf(1, `SET ${a} ${"x".repeat(5000)}`));
    const submit = vi.spyOn(cluster.nodeOf(1).transactions.gateway, "run");
    await apply(changesOf(2, `APPEND ${a} y +`, `APPEND ${b} y`));
    expect(submit).toHaveBeenCalledOnce();
    const lines = [`APPEND ${a} z +`, `RPUSH ${b} 1 +`, `SADD ${a} 1 +`, `APPEND ${b} z`];
    await expect(apply(changesOf(4, ...lines))).rejects.toThrow(`RPUSH "${b}"`);
    await apply(changesOf(4, ...lines), true);
    expect(await cluster.run(1, "GET", b)).toBe("$2\r\nyz\r\n");
    expect(await cluster.run(1, "STRLEN", a)).toBe(":5002\r\n");
  });

  it.each(MACHINES)(
    "is split on node %i if its cross-shard transaction is too large",
    async (machine) => {
      changeLimits({ txnPrepareBytesMax: 4096 });
      const cluster = await ShardedCluster.of(2, 2);
      const apply = writerAt(cluster, machine);
      const [a, b] = [cluster.keyIn(1), cluster.keyIn(2)];
      await apply(changesOf(1, `SET ${a} ${"x".repeat(5000)}`));
      const pair = [`APPEND ${a} y +`, `APPEND ${b} y`];
      await apply(changesOf(2, ...pair, ...pair));
      const failing = changesOf(6, `RPUSH ${b} 1`, `APPEND ${b} z`);
      await expect(apply(failing)).rejects.toThrow(
        `RPUSH "${b}" in database 0 failed on the standby cluster: WRONG`,
      );
      expect(await cluster.run(1, "GET", b)).toContain("yy\r");
      await apply(failing, true);
      expect(await cluster.run(1, "GET", b)).toContain("yyz");
      expect(await cluster.run(1, "STRLEN", a)).toBe(":5002\r\n");
    },
  );
});

/** Parses `TIME event key command...`. The time is also used as the version. */
function eventOf(line: string): FeedEvent {
  const [time, event = "", key = "-", ...words] = line.replace(/ \+$/, "").split(" ");
  return {
    id: `${time}-0`,
    event,
    database: 0,
    key: key === "-" ? null : Buffer.from(key),
    command: words.length === 0 ? null : byteArgsOf(...words),
    version: `${time}.0`,
    more: line.endsWith(" +"),
  };
}

const WHOLE: StandbyPosition = { id: "1-0", copiedKeys: null, isWhole: true, ahead: [] };

function builderOf(read: FetchedKey = { command: [], version: null }, from = WHOLE) {
  const stored: { names: string[]; position: StandbyPosition }[] = [];
  const link = { readKey: async () => read, nowMs: async () => 20, closeSiblings: () => {} };
  const intake = new BatchBuilder(from, link, async ({ buffer }, position) => {
    const names = readBatch(buffer.share(), 0).map(
      (each) => describeStoredChange(each).split(" ")[0]!,
    );
    stored.push({ names, position });
  });
  return { stored, intake, take: (...lines: string[]) => intake.addEvents(lines.map(eventOf)) };
}

describe("feed events", () => {
  it("wait for the end of their transaction, or are marked as inconsistent", async () => {
    const { stored, take } = builderOf();
    await take("2 del a DEL a +");
    expect(stored).toEqual([]);
    await take("3 del b DEL b");
    changeLimits({ transactionBytesMax: 10 });
    await take("4 del a DEL a +", "5 del b DEL b");
    expect(stored.map(({ position: { id, isWhole } }) => `${id} ${isWhole}`)).toEqual([
      "3-0 true",
      "4-0 false",
      "5-0 true",
    ]);
  });

  it("of a new snapshot mark the data as incomplete, even if all arrive together", async () => {
    const { stored, take } = builderOf();
    await take("2 reset", "2 copy a SET a 1", "2 copied");
    expect(stored).toMatchObject([
      { names: ["FLUSHALL"], position: { isWhole: false } },
      { names: ["SET"], position: { isWhole: true } },
    ]);
  });

  it("of a fetched key are skipped up to its version, also by a later reader", async () => {
    const first = builderOf({ command: byteArgsOf("SET", "a", "long"), version: "10.0" });
    changeLimits({ transactionCommandsMax: 1 });
    await first.take("2 restore a", "9 append a APPEND a x");
    expect(first.stored).toMatchObject([{ names: ["SET"], position: { isWhole: false } }]);
    const { stored, take } = builderOf(undefined, first.stored[0]!.position);
    await take("10 del a DEL a", "11 incr a INCR a");
    expect(stored).toMatchObject([
      { names: [], position: { isWhole: true } },
      { names: ["INCR"], position: { ahead: [] } },
    ]);
  });

  it.each(["10 append a APPEND a x", "21 position", "9 flushall - FLUSHALL"])(
    "wait for a fetched key until %s",
    async (line) => {
      const { stored, take } = builderOf({ command: byteArgsOf("SET", "a", "x"), version: "10.0" });
      await take("2 restore a", "3 del b DEL b");
      expect(stored).toEqual([]);
      await take(line);
      expect(stored).toMatchObject([{ position: { isWhole: true } }]);
    },
  );

  it("do not wait for a fetched key that has not changed since", async () => {
    const { stored, take } = builderOf({ command: byteArgsOf("SET", "a", "x"), version: "2.0" });
    await take("2 restore a");
    expect(stored).toMatchObject([{ names: ["SET"], position: { isWhole: true } }]);
  });

  it("of a snapshot are incomplete while a key is ahead, until a reader catches up", async () => {
    const first = builderOf({ command: byteArgsOf("DEL", "a"), version: null });
    await first.take("2 reset", "2 copy a", "2 copied");
    const { position } = first.stored.at(-1)!;
    expect(position).toMatchObject({ copiedKeys: null, isWhole: false });
    const { stored, intake } = builderOf(undefined, position);
    await intake.addEvents([], true);
    expect(stored).toMatchObject([{ position: { isWhole: true, ahead: [] } }]);
  });

  it("of a key that was fetched as missing are skipped until its deletion", async () => {
    const { stored, take } = builderOf({ command: byteArgsOf("DEL", "a"), version: null });
    await take("2 restore a", "3 lset a LSET a 0 x", "4 del a DEL a", "5 incr a INCR a");
    expect(stored[0]!.names).toEqual(["DEL", "DEL", "INCR"]);
  });

  it("restart the snapshot if SWAPDB may have affected a fetched key", async () => {
    const { stored, take } = builderOf({ command: byteArgsOf("SET", "a", "long"), version: "1.0" });
    expect(await take("2 restore a", "3 swapdb - SWAPDB 0 1")).toBe(false);
    expect(stored).toEqual([{ names: [], position: INITIAL_POSITION }]);
  });
});
