// Tests the encoding of a split in a Raft log entry.
import { expect, test } from "vitest";
import { argsOfParts } from "../../resp/args-builder.ts";
import { OperationBuffer, encodeOperation } from "./operation.ts";
import { readSplit, splitArguments, splitShardCommand } from "./split-shard.ts";

const SPLIT = {
  version: 0x1_00_00_07,
  voters: [1, 2, 5],
  targets: [
    { shard: 2, slots: [0, 1, 2, 16_383] },
    { shard: 3, slots: [] },
  ],
};
const GOLDEN = [
  "07000001",
  "01000000 02000000 05000000",
  "02000000 00000000 02000000 ff3f0000 ff3f0000",
  "03000000",
];

function bytesOf(hex: string): Buffer {
  return Buffer.from(hex.replaceAll(" ", ""), "hex");
}

function encoded(id: number, args: ReturnType<typeof splitArguments>): string {
  const buffer = new OperationBuffer();
  encodeOperation(buffer, id, 0, 0, args);
  return Buffer.from(buffer.bytes.subarray(0, buffer.length)).toString("hex");
}

// A change here breaks every existing Raft log that has a split.
test("a split is operation 242, and its arguments match the golden bytes", () => {
  const golden = argsOfParts(GOLDEN.map(bytesOf));
  expect(encoded(splitShardCommand.id, splitArguments(SPLIT))).toBe(encoded(242, golden));
  expect(readSplit(golden)).toEqual(SPLIT);
});

test.each([
  ["no shard number", ""],
  ["a partial number", "020000"],
  ["a range without an end", "02000000 05000000"],
  ["a slot above 16383", "02000000 00000000 00400000"],
])("a target with %s is corrupt", (_, target) => {
  const args = argsOfParts([...GOLDEN.slice(0, 2), target].map(bytesOf));
  expect(() => readSplit(args)).toThrow(expect.objectContaining({ code: "BAD_ENTRY" }));
});
