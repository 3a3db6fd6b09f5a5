// Tests reads of all keys across shards while other commands change the keys.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { CommandId } from "../../commands/ids.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { AllKeysReader, NEEDS_LOCKS } from "./all-keys.ts";
import { AtomicReads } from "./atomic-reads.ts";
import type { LogPort } from "./log-port.ts";

function readerOf(read: LogPort["read"], monotonicMs = (): number => 0): AllKeysReader {
  const run: LogPort["run"] = async () => ({ outcome: "done", reply: Buffer.from(":0\r\n") });
  const [port, random, clock] = [{ read, run }, new SimRandom(1), { monotonicMs }];
  const atomicReads = new AtomicReads(port, random, clock, { supports: () => true });
  return new AllKeysReader(port, random, clock, atomicReads);
}

/** Returns the count of a shard with one key, whose last write was a step of a transaction. */
function countReply(step: number, slots: number, quietPeriod = 0): Buffer {
  const text = `1 ${step} 0 ${step} ${slots} 0 ${quietPeriod} 0`;
  return Buffer.from(`$${text.length}\r\n${text}\r\n`);
}

const DBSIZE = {
  command: appliedCommands.byId(CommandId.dbsize)!,
  args: argsOf(["dbsize"]),
  database: 0,
  protocol: 2,
};

test.each([
  { protocol: 2, expected: "$-1\r\n" },
  { protocol: 3, expected: "_\r\n" },
])("RANDOMKEY replies with the null of RESP$protocol if every pick fails", async (row) => {
  // Each shard counts one key, which is gone when it is picked.
  const read: LogPort["read"] = async (_shard, { id }) =>
    Buffer.from(id === CommandId.dbsize ? ":1\r\n" : "$-1\r\n");
  const reader = readerOf(read);
  const command = appliedCommands.byId(CommandId.randomkey)!;
  const reply = await reader.read(
    { command, args: argsOf(["randomkey"]), database: 0, protocol: row.protocol },
    { shardOf: () => 1, shards: [1, 2], isPartial: true, version: 1 },
  );
  expect(Buffer.from(reply!).toString()).toBe(row.expected);
});

test("DBSIZE needs one round while it is undisturbed, and holds the shards otherwise", async () => {
  const sent: string[] = [];
  let [step, isWriting, period] = [1, false, 0];
  const reader = readerOf(async (shard, { id }) => {
    sent.push(`${id === CommandId.holdTxns ? "hold" : "count"} ${shard}`);
    if (id !== CommandId.holdTxns) return countReply(isWriting ? ++step : step, 8192, period);
    period = 7;
    return Buffer.from(":1\r\n");
  });
  const requests = async (): Promise<string[]> => {
    const reply = await reader.read(DBSIZE, { shardOf: () => 1, shards: [2, 1], version: 1 });
    expect(Buffer.from(reply!).toString()).toBe(":2\r\n");
    return sent.splice(0);
  };
  const twoRounds = ["count 2", "count 1", "count 2", "count 1"];
  expect(await requests()).toEqual(twoRounds);
  expect(await requests()).toEqual(["count 2", "count 1"]);
  step++;
  expect(await requests()).toEqual(twoRounds);
  isWriting = true;
  expect(await requests()).toEqual([...twoRounds, "hold 1", "hold 2", ...twoRounds]);
});

test("DBSIZE locks if holds fail, counts before it locks again, and then gives up", async () => {
  let [counts, nowMs] = [0, 0];
  const read: LogPort["read"] = async (_shard, { id }) =>
    id === CommandId.holdTxns ? Buffer.from(":0\r\n") : countReply(++counts, 16_384);
  const reader = readerOf(read, () => nowMs);
  const map = { shardOf: () => 1, shards: [1], isPartial: false, version: 1 };
  expect([await reader.read(DBSIZE, map), counts]).toEqual([NEEDS_LOCKS, 8]);
  expect([await reader.read(DBSIZE, map), counts]).toEqual([NEEDS_LOCKS, 9]);
  map.version++;
  expect([await reader.read(DBSIZE, map), counts]).toEqual([NEEDS_LOCKS, 9]);
  nowMs += limits.lockedMsMax + 1;
  expect(Buffer.from((await reader.read(DBSIZE, map))!).toString()).toMatch(/^-TRYAGAIN /u);
});
