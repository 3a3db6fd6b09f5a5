// Tests when a read that is sent to the shards as commands must give way to another method.
import { expect, test, vi } from "vitest";
import { slotOfKey } from "../../base/slot.ts";
import { execCommand } from "../../commands/internal/transaction.ts";
import { LATEST_SEMANTICS } from "../../base/features.ts";
import { EmptyShard } from "../../replica/cross-shard/empty-shard.ts";
import { callOf } from "../../replica/cross-shard/rules/testing/rule-tester.ts";
import { encodeCall } from "../../replica/cross-shard/sharded-data.ts";
import { ShardTester } from "../../replica/testing/shard-tester.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { RespWriter } from "../../resp/writer.ts";
import { CommandReads } from "./command-reads.ts";
import type { LogPort } from "./log-port.ts";

const MEMBERS = Array.from({ length: 100 }, (_, n) => `${n}`);
const SLOT_OF_A = slotOfKey(Buffer.from("a"));
const map = { shardOf: (slot: number) => (slot === SLOT_OF_A ? 1 : 2), shards: [1, 2], version: 1 };
const empty = new EmptyShard([1, 2]);

/** Returns reads of the sets `a` and `b`. One keyspace serves as both of their shards. */
function setUp(workMax: number) {
  const tester = new ShardTester(1);
  for (const key of ["a", "b"]) tester.run(0, "sadd", key, ...MEMBERS);
  const { leader, timeMs } = tester;
  const port: LogPort = {
    run(_shard, command, args) {
      const writer = new RespWriter(256);
      leader.reading.beginRead(0, timeMs, workMax);
      command.apply(leader.reading, args, writer);
      return Promise.resolve({ outcome: "done", reply: writer.take() });
    },
    read: () => Promise.resolve(null),
  };
  const clock = { wallMs: () => timeMs, monotonicMs: () => 0 };
  const reads = new CommandReads(port, { empty, clock, workMax, semantics: LATEST_SEMANTICS });
  return { tester, port, reads };
}

async function exec(workMax: number, ...lines: string[]): Promise<string | null> {
  const { reads } = setUp(workMax);
  const args = argsOf(["", "", ...lines.map((line) => encodeCall(callOf(line)))]);
  const read = reads.divide({ command: execCommand, args, database: 0, protocol: 2 }, map);
  const reply = read && (await reads.run([[read]], true))[0][0];
  return reply ? Buffer.from(reply).toString() : null;
}

test("the commands of a transaction share the work limit", async () => {
  expect(await exec(200, "sunioncard 1 a", "sunioncard 1 b")).toBe("*2\r\n:100\r\n:100\r\n");
  expect(await exec(199, "sunioncard 1 a", "sunioncard 1 b")).toBeNull();
  expect(await exec(299, ...Array<string>(3).fill("sunioncard 1 a"), "scard b")).toBeNull();
});

test("a read stops at the first call that depends on a reply", async () => {
  const evaluate = vi.spyOn(empty, "evaluate");
  expect(await exec(1000, "sort_ro a by weight*", "scard b")).toBeNull();
  expect(evaluate).toHaveBeenCalledTimes(2);
});

test("a key with an old version needs a second round if its slot has arrived since", async () => {
  const { tester, port, reads } = setUp(1000);
  const run = vi.spyOn(port, "run");
  const requestsOfRead = async (): Promise<number> => {
    run.mockClear();
    tester.run(0, "incr", "other");
    const [[reply]] = await reads.run([[reads.divide(callOf("exists a b"), map)]]);
    expect(Buffer.from(reply).toString()).toBe(":2\r\n");
    return run.mock.calls.length;
  };
  expect([await requestsOfRead(), await requestsOfRead()]).toEqual([4, 2]);
  const { ownership } = tester.leader.keyspace;
  ownership.setOwner(SLOT_OF_A, ownership.shard, 2);
  expect([await requestsOfRead(), await requestsOfRead()]).toEqual([4, 2]);
});
