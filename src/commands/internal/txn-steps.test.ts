// Tests the steps of cross-shard transactions: their encoding, their effects, and the handling of
// corrupt steps.
import { beforeEach, describe, expect, test } from "vitest";
import { ShardTester } from "../../replica/testing/shard-tester.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { migrateSlots, slot } from "../../replica/testing/migration-scenario.ts";
import type { Args } from "../../resp/args.ts";
import { argsOf, encodeStep } from "../testing/command-tester.ts";
import { commitArguments, commitTxnCommand, readCommitReply } from "./txn-commit.ts";
import { preparedTxns, committedTxns } from "./txn-records.ts";
import { type PreparedKeys, coordinatorTxnId, TxnStatus, NO_FLAGS } from "./txn-format.ts";
import {
  abortTxnArguments,
  abortTxnCommand,
  cleanUpArguments,
  cleanUpTxnsCommand,
  prepareArguments,
  prepareTxnCommand,
  readStatusReply,
  readPrepareReply,
  finalizeArguments,
  finalizeTxnCommand,
} from "./txn-steps.ts";
import { scriptCommand } from "./script.ts";
import { txnRequestArguments } from "./leader-requests.ts";
import { lockArguments, importArguments } from "./migration-steps.ts";

const txn = { owner: 5, number: 2, below: 1 };
const namesOf = (...keys: string[]): { keys: Uint8Array[]; system: Uint8Array[] } => {
  return { keys: keys.map((key) => Buffer.from(key)), system: [] };
};

function hexOf(args: Args): string[] {
  return Array.from({ length: args.count - 1 }, (_, place) =>
    Buffer.from(args.bytesAt(place + 1)).toString("hex"),
  );
}

function bulk(reply: string): Uint8Array {
  const bytes = Buffer.from(reply, "latin1");
  return bytes.subarray(bytes.indexOf("\n") + 1, -2);
}

// These bytes are stored on disk, so a change here is a new format. The layout is in
// docs/internals/cross-shard-transactions.md.
test("the steps of a gateway-driven transaction have a fixed encoding", () => {
  const id = "00000000000014400000000000000040000000000000f03f";
  const names = { keys: [Buffer.from("a")], system: [Buffer.from("t")] };
  expect(hexOf(prepareArguments(txn, 3, names))).toEqual([`${id}0300000000`, "0100000074", "61"]);
  const changes = Uint8Array.of(1, 2);
  expect(hexOf(finalizeArguments(txn, 1, changes))).toEqual([`${id}000000000000f03f`, "0102"]);
  const asked = `${id.slice(0, 32)}0000000000000000`;
  expect(hexOf(abortTxnArguments(txn, 1))).toEqual([`${asked}01000000`]);
  expect(hexOf(cleanUpArguments([txn]))).toEqual([id.slice(0, 32)]);
  const part = { shard: 1, names, timeMs: 1, slots: 1, content: changes };
  const input = {
    requestId: txn,
    txnId: null,
    flags: NO_FLAGS,
    protocol: 3,
    own: namesOf("b"),
    parts: [part],
  };
  expect(hexOf(commitArguments(input, Uint8Array.of(9)))).toEqual([
    `${id}0003`,
    "",
    "31",
    "62",
    "010000000500000001000000740100000061",
    "01000000000000f03f010000000102",
    "09",
  ]);
});

test("the steps of a coordinator-driven transaction have a fixed encoding", () => {
  const txnId = coordinatorTxnId(3, 2, 1);
  const id = "00001000000008c2000000000000f03f";
  const requestId = "00000000000014400000000000000040000000000000f03f";
  const input = {
    requestId: txn,
    txnId,
    flags: NO_FLAGS,
    protocol: 2,
    own: namesOf("b"),
    parts: [],
  };
  expect(hexOf(commitArguments(input, Uint8Array.of(9)))[0]).toBe(`${requestId}0002${id}`);
  expect(hexOf(lockArguments(1, 3, [258], txnId))).toEqual([
    `000000000000f03f03000000${id}`,
    "0201",
  ]);
  const none = new Uint8Array(0);
  const delivery = { version: 0, timeMs: 0, arrivals: [], keys: none, tokens: none, replies: none };
  expect(hexOf(importArguments(delivery, { txn: txnId, source: 1, lock: 1 }))[0]).toBe(
    `${"00".repeat(16)}${id}01000000000000000000f03f00`,
  );
  const shards = [{ shard: 3, names: namesOf("b") }];
  const operation = new Uint8Array(16);
  const rest = { flags: NO_FLAGS, isScript: true, protocol: 3, operation };
  expect(hexOf(txnRequestArguments(txn, { shards, ...rest }))).toEqual([
    `${requestId}000301`,
    "00".repeat(16),
    "030000000100000062",
    "",
  ]);
});

describe("a cross-shard transaction", () => {
  let participant: ShardTester;
  let coordinatorShard: ShardTester;
  beforeEach(() => {
    participant = new ShardTester(1, 500);
    coordinatorShard = new ShardTester(2);
    migrateSlots(participant, coordinatorShard, [slot("b")]);
  });

  const prepare = (...keys: string[]): Uint8Array =>
    bulk(participant.apply(prepareTxnCommand, prepareArguments(txn, 2, namesOf(...keys))));

  const commit = (prepared: Uint8Array, ...words: string[]): ReturnType<typeof readCommitReply> => {
    const keys = readPrepareReply(prepared);
    if (typeof keys === "number") throw new Error(`status ${keys}`);
    const parts = [{ shard: 1, names: namesOf("a"), ...keys }];
    const input = {
      requestId: txn,
      txnId: null,
      flags: NO_FLAGS,
      protocol: 2,
      own: namesOf("b"),
      parts,
    };
    const args = commitArguments(input, encodeStep(words));
    return readCommitReply(bulk(coordinatorShard.apply(commitTxnCommand, args)));
  };

  test("applies its changes to the participant exactly once", () => {
    participant.run(0, "set", "a", "1");
    const prepared = prepare("a");
    expect(prepare("a")).toEqual(prepared);
    expect(() => participant.run(0, "set", "a", "2")).toThrow("are not locked");
    const done = commit(prepared, "rename", "a", "b");
    expect(commit(prepared, "rename", "a", "b")).toEqual(done);
    expect([coordinatorShard.run(0, "get", "b"), coordinatorShard.leader.keyspace.size(0)]).toEqual(
      ["$1\r\n1\r\n", 1],
    );
    const asked = bulk(coordinatorShard.apply(abortTxnCommand, abortTxnArguments(txn, 1)));
    const [outcome] = done.outcomes;
    expect(Buffer.from(readStatusReply(asked).changes)).toEqual(Buffer.from(outcome!.changes));
    coordinatorShard.restart();
    expect(committedTxns(coordinatorShard.leader.keyspace)).toHaveLength(1);
    const back = finalizeArguments(txn, done.timeMs, outcome!.changes);
    const replies = [1, 2].map(() => participant.apply(finalizeTxnCommand, back));
    expect(replies).toEqual([":1\r\n", ":0\r\n"]);
    expect(participant.run(0, "exists", "a")).toBe(":0\r\n");
    expect([prepare("a")[0], preparedTxns(participant.leader.keyspace)]).toEqual([
      TxnStatus.finished,
      [],
    ]);
    coordinatorShard.apply(cleanUpTxnsCommand, cleanUpArguments([txn]));
    expect(committedTxns(coordinatorShard.leader.keyspace)).toEqual([]);
    participant.check();
    coordinatorShard.check();
  });

  test("never commits after a participant has aborted it", () => {
    participant.run(0, "set", "a", "1");
    const prepared = prepare("a");
    participant.restart();
    expect(preparedTxns(participant.leader.keyspace)).toMatchObject([{ owner: 5, number: 2 }]);
    coordinatorShard.apply(abortTxnCommand, abortTxnArguments(txn, 1));
    expect(commit(prepared, "rename", "a", "b").status).toBe(TxnStatus.finished);
    participant.apply(finalizeTxnCommand, finalizeArguments(txn, 0, new Uint8Array(0)));
    expect(participant.run(0, "incr", "a")).toBe(":2\r\n");
    expect(coordinatorShard.run(0, "exists", "b")).toBe(":0\r\n");
    participant.check();
  });

  test("is rejected if a slot is not owned or is locked, or if the keys are too large", () => {
    expect(prepare("a", "b")).toEqual(Buffer.of(TxnStatus.wrongShard));
    const other = { ...txn, number: 3 };
    participant.run(0, "set", "c", "x".repeat(17 * 1024 * 1024));
    expect(prepare("c")).toEqual(Buffer.of(TxnStatus.tooLarge));
    expect(prepare("a")[0]).toBe(TxnStatus.done);
    const again = participant.apply(prepareTxnCommand, prepareArguments(other, 2, namesOf("a")));
    expect(bulk(again)).toEqual(Buffer.of(TxnStatus.locked));
  });

  test("propagates time, so a key that has expired for one shard has expired for all", () => {
    participant.run(0, "set", "a", "5", "px", 100);
    participant.timeMs += 99;
    const prepared = prepare("a");
    coordinatorShard.timeMs = participant.timeMs + 1;
    const { reply, outcomes, timeMs } = commit(prepared, "mget", "a", "b");
    expect(Buffer.from(reply).toString()).toBe("*2\r\n$-1\r\n$-1\r\n");
    expect(outcomes).toEqual([]);
    participant.apply(finalizeTxnCommand, finalizeArguments(txn, timeMs, new Uint8Array(0)));
    expect(participant.run(0, "exists", "a")).toBe(":0\r\n");
    expect(participant.leader.timeMs).toBe(coordinatorShard.timeMs);
  });

  test("advances the clock for later scripts in the same entry", async () => {
    await loadScripts();
    coordinatorShard.run(0, "set", "b", "5", "px", 100);
    participant.timeMs += 1_000;
    const keys = readPrepareReply(prepare("a")) as PreparedKeys;
    const parts = [{ shard: 1, names: namesOf("a"), ...keys }];
    const input = {
      requestId: txn,
      txnId: null,
      flags: NO_FLAGS,
      protocol: 2,
      own: namesOf(),
      parts,
    };
    const script = "if redis.call('exists', KEYS[1]) == 1 then redis.call('incr', KEYS[1]) end";
    const before = {
      command: commitTxnCommand,
      args: commitArguments(input, encodeStep(["get", "a"])),
    };
    coordinatorShard.applyAll([
      before,
      { command: scriptCommand, args: argsOf(["", "", script, 1, "b"]) },
    ]);
    // The script saw the key as expired. Otherwise, INCR would have created a key without a TTL.
    expect(coordinatorShard.run(0, "exists", "b")).toBe(":0\r\n");
  });

  test("stops the replica if a step is corrupt", () => {
    const args = prepareArguments(txn, 2, namesOf("a"));
    args.lengths[1]!--;
    expect(() => participant.apply(prepareTxnCommand, args)).toThrow("corrupt");
    const changes = Uint8Array.of(0, 0, 0, 0, 1, 0, 0, 0, 0, 9, 0, 0, 0);
    prepare("a");
    const back = finalizeArguments(txn, 0, changes);
    expect(() => participant.apply(finalizeTxnCommand, back)).toThrow("corrupt");
  });
});
