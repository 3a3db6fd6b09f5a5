// Pins the bytes of the lock, commit, part and evaluate steps, which releases exchange and store.
import { expect, test } from "vitest";
import {
  commitPartsCommand,
  decidedRequestsOf,
  decisionArguments,
} from "../../commands/internal/txn-decision.ts";
import { coordinatorTxnId, NO_FLAGS } from "../../commands/internal/txn-format.ts";
import { lockArguments, lockTxnCommand, readLockReply } from "../../commands/internal/txn-lock.ts";
import {
  isPart,
  packPart,
  partArguments,
  readPartHeader,
} from "../../commands/internal/txn-part.ts";
import type { Args } from "../../resp/args.ts";
import { ShardTester } from "../testing/shard-tester.ts";
import {
  evaluateArguments,
  packEvaluations,
  readEvaluationRequest,
  readEvaluations,
} from "./evaluation-format.ts";
import { EvaluationStatus } from "./evaluator.ts";

/** Small numbers as little-endian f64. */
const [F0, F2, F3, F4, F5, F6] = ["0000", "0040", "0840", "1040", "1440", "1840"].map((end) =>
  end.padStart(16, "0"),
);
const TXN = coordinatorTxnId(2, 1, 6);
const TXN_ID = `00000800000000c2 ${F6}`;
const PINNED = { timeMs: 4, workMax: 5, semantics: 9 };
const HEADER = { ...PINNED, lockNumber: 2, lockIndex: 3, checksum: 0x0a0b0c0d, reservedVersion: 6 };
const [FIRST, SECOND] = [
  { operation: Buffer.of(0xaa), seed: 7 },
  { operation: Buffer.of(0xbb, 0xcc), seed: 8 },
];
const PART_HEAD = `${F2} ${F3} ${F4} ${F5} 0d0c0b0a 09 ${F6} 07000000 08000000`;

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
const golden = (text: string): string => text.replaceAll(" ", "");
const contentOf = (bulk: string): Buffer =>
  Buffer.from(bulk.slice(bulk.indexOf("\n") + 1, -2), "latin1");
/** Separates the arguments with bars. */
const hexOfArgs = (args: Args): string =>
  Array.from({ length: args.count - 1 }, (_, at) => hex(args.bytesAt(at + 1))).join("|");

test("a lock step and its reply", () => {
  const args = lockArguments(TXN, [0x302, 1], { ...NO_FLAGS, noWait: true });
  expect(hexOfArgs(args)).toBe(golden(`${TXN_ID} ${F0} 02000000 08 | 0100 0203`));
  const shard = Object.assign(new ShardTester(1, 1), { timeMs: 4 });
  const reply = contentOf(shard.apply(lockTxnCommand, args));
  expect(hex(reply)).toBe(golden(`01 0000000000000041 ${F2} ${F4} ${F2}`));
  expect(readLockReply(reply)).toEqual({
    lockNumber: 2 ** 17,
    index: 2,
    timeMs: 4,
    version: 2,
    owned: [],
  });
});

test("a lock of all slots and its reply", () => {
  const args = lockArguments(TXN, [], { ...NO_FLAGS, allSlots: true });
  expect(hexOfArgs(args)).toBe(golden(`${TXN_ID} ${F0} 02000000 01 |`));
  const reply = contentOf(new ShardTester(1).apply(lockTxnCommand, args));
  expect(hex(reply.subarray(33))).toMatch(/^000001000200.*ff3f$/u);
});

test("a commit step, and the replies to it and to its duplicate", () => {
  const requestId = { owner: 5, number: 3, below: 2 };
  const parts = [{ shard: 1, changes: Buffer.of(0xaa, 0xbb) }];
  const args = decisionArguments(TXN, 4, parts, [{ requestId, reply: Buffer.from(":1\r\n") }]);
  const packed = "01000000 02000000 aabb";
  expect(hexOfArgs(args)).toBe(
    golden(`${TXN_ID} ${F0} ${F4} 00 | ${packed} | ${F5} ${F3} ${F2} | 3a310d0a`),
  );
  expect(decidedRequestsOf(args)).toMatchObject([{ requestId }]);
  const shard = new ShardTester(2);
  for (const reply of ["01", `02 ${packed}`])
    expect(hex(contentOf(shard.apply(commitPartsCommand, args)))).toBe(golden(reply));
});

test.each([
  [0, "35000000", PART_HEAD],
  [6, "45000000", `${PART_HEAD} ${F0} ${F6}`],
])("a part with the writer %i, in a record and in its step", (writer, length, head) => {
  const part = packPart(HEADER, [FIRST, { ...SECOND, writer }]);
  expect(hex(part)).toBe(golden(`000000000000f0bf ${length} ${head} 01000000 aa 02000000 bbcc`));
  expect(isPart(part)).toBe(true);
  const args = partArguments({ ...TXN, below: 0 }, 5, part);
  expect(hexOfArgs(args)).toBe(golden(`${TXN_ID} ${F0} ${F5} | ${head} | aa | bbcc`));
  expect(readPartHeader(args)).toEqual(HEADER);
});

test("a part with the ranks of its events", () => {
  const writes = [
    { ...FIRST, ranks: [0, 2] },
    { ...SECOND, ranks: [4] },
  ];
  const args = partArguments({ ...TXN, below: 0 }, 5, packPart(HEADER, writes, 3));
  expect(args.bytesAt(2)[36]).toBe(0x80 + HEADER.semantics);
  expect(hex(args.bytesAt(2).subarray(53))).toBe(
    golden("03000000 02000000 00000000 02000000 01000000 04000000 07000000"),
  );
  expect(readPartHeader(args)).toEqual(HEADER);
});

test.each([
  [{ lockNumber: 2, index: 3 }, `${F2} ${F3}`],
  [null, `${F0} ${F0}`],
])("a request to evaluate under the lock %j", (lock, held) => {
  const calls = [
    { ...FIRST, isWanted: true },
    { ...SECOND, isWanted: false, undoesFrom: 0 },
    { ...FIRST, isWanted: true, undoesFrom: 1 },
  ];
  const args = evaluateArguments({ txn: TXN, lock, pinned: PINNED, calls });
  const expected = golden(
    `${TXN_ID} ${held} ${F4} ${F5} 09 | 07000000 01 08000000 02 01000000 00 07000000 01 ` +
      "| aa | bbcc | | aa",
  );
  expect(hexOfArgs(args)).toBe(expected);
  const read = readEvaluationRequest(args);
  expect(read.lock).toEqual(lock);
  expect(hexOfArgs(evaluateArguments(read))).toBe(expected);
});

test.each([
  [null, "00000000"],
  ["OOM", "03000000 4f4f4d"],
])("evaluations with the rejection %s", (rejection, text) => {
  const one = {
    status: 3,
    reply: Buffer.of(0xaa),
    hits: 7,
    missed: Buffer.of(1, 0, 0, 0, 0xbb),
    costBytes: 2,
    work: 6,
  };
  const reply = { budgetBytes: 5, rejection, evaluations: [one] };
  const bytes = packEvaluations(reply);
  expect(hex(bytes)).toBe(
    golden(`${F5} ${text} 1f000000 03 07000000 ${F2} ${F6} 01000000 aa 01000000 bb`),
  );
  expect(readEvaluations(bytes)).toEqual(reply);
  expect(EvaluationStatus).toEqual({ done: 0, wrongShard: 1, corrupt: 2, overBudget: 3, cold: 4 });
});
