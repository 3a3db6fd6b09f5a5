// Tests reads of all keys across shards while other commands change the keys.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { CommandId } from "../../commands/ids.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { AllKeysReader, NEEDS_LOCKS } from "./all-keys.ts";
import type { LogPort } from "./log-port.ts";

test.each([
  { protocol: 2, expected: "$-1\r\n" },
  { protocol: 3, expected: "_\r\n" },
])("RANDOMKEY replies with the null of RESP$protocol if every pick fails", async (row) => {
  // Each shard counts one key, which is gone when it is picked.
  const read: LogPort["read"] = async (_shard, { id }) =>
    Buffer.from(id === CommandId.dbsize ? ":1\r\n" : "$-1\r\n");
  const reader = new AllKeysReader({ read } as LogPort, new SimRandom(1), { monotonicMs: () => 0 });
  const command = appliedCommands.byId(CommandId.randomkey)!;
  const reply = await reader.read(
    { command, args: argsOf(["randomkey"]), database: 0, protocol: row.protocol },
    { shardOf: () => 1, shards: [1, 2], isPartial: true, version: 1 },
  );
  expect(Buffer.from(reply!).toString()).toBe(row.expected);
});

test.each([
  { countMs: 10, expected: 3 },
  { countMs: 300, expected: 2 },
])("DBSIZE locks after $expected disturbed counts of $countMs ms", async (row) => {
  let counts = 0;
  const read: LogPort["read"] = async () => Buffer.from(`$7\r\n1 ${++counts} 0 ${counts}\r\n`);
  const clock = { monotonicMs: () => counts * row.countMs };
  const reader = new AllKeysReader({ read } as LogPort, new SimRandom(1), clock);
  const command = appliedCommands.byId(CommandId.dbsize)!;
  const reply = await reader.read(
    { command, args: argsOf(["dbsize"]), database: 0, protocol: 2 },
    { shardOf: () => 1, shards: [1], isPartial: false, version: 1 },
  );
  expect([reply, counts]).toEqual([NEEDS_LOCKS, row.expected]);
});

test("DBSIZE counts before it locks again unless slots have migrated, then gives up", async () => {
  let [counts, nowMs] = [0, 0];
  const read: LogPort["read"] = async () => Buffer.from(`$7\r\n1 ${++counts} 0 ${counts}\r\n`);
  const clock = { monotonicMs: () => nowMs };
  const reader = new AllKeysReader({ read } as LogPort, new SimRandom(1), clock);
  const command = appliedCommands.byId(CommandId.dbsize)!;
  const operation = { command, args: argsOf(["dbsize"]), database: 0, protocol: 2 };
  const map = { shardOf: () => 1, shards: [1], isPartial: false, version: 1 };
  expect([await reader.read(operation, map), counts]).toEqual([NEEDS_LOCKS, 3]);
  expect([await reader.read(operation, map), counts]).toEqual([NEEDS_LOCKS, 4]);
  map.version++;
  expect([await reader.read(operation, map), counts]).toEqual([NEEDS_LOCKS, 4]);
  nowMs += limits.lockedMsMax + 1;
  expect(Buffer.from((await reader.read(operation, map))!).toString()).toMatch(/^-TRYAGAIN /u);
});
