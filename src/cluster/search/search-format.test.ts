// Tests the byte layout of search requests and replies, and the check of the answers' slots.
import { expect, test } from "vitest";
import { coversEachSlotOnce, packShardReply, rangesOf, readShardReply } from "./search-format.ts";
import { readShardRequest, RETRY, searchArguments, type ShardReply } from "./search-format.ts";

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

test.each([
  [true, false, "0110270000"],
  [false, true, "0210270000"],
])("a request keeps its layout (%s, %s)", (needsQuorum, wantsProgress, header) => {
  const body = Buffer.of(1, 255);
  const request = { definition: '"ÿ"', body, needsQuorum, wantsProgress, timeLeftMs: 10_000 };
  const args = searchArguments(request);
  expect([1, 2, 3].map((at) => hex(args.bytesAt(at)))).toEqual([header, "22c3bf22", "01ff"]);
  const decoded = readShardRequest(args);
  expect({ ...decoded, body: Buffer.from(decoded.body) }).toEqual(request);
});

test("a request for a count ends with its hold", () => {
  const request = { definition: "", body: Buffer.of(), needsQuorum: false, wantsProgress: false };
  const args = searchArguments({ ...request, timeLeftMs: 1, hold: 2 });
  expect(hex(args.bytesAt(1))).toBe("04010000000000000000000040");
  expect(readShardRequest(args).hold).toBe(2);
});

test.each<[ShardReply, string]>([
  [
    { status: "answered", slots: [0, 5], answer: Buffer.of(7), count: "1 2" },
    "030100000005000300000031203207",
  ],
  [
    { status: "answered", slots: [0, 5, 9, 16_384], answer: Buffer.of(7) },
    "000200000005000900004007",
  ],
  [{ status: "failed", error: "ERR ÿ" }, "01000045525220c3bf"],
  [RETRY, "020000"],
])("a reply keeps its layout: %#", (reply, bytes) => {
  expect(hex(Buffer.concat(packShardReply(reply)))).toBe(bytes);
  expect(readShardReply(Buffer.from(bytes, "hex"))).toEqual(reply);
});

test("adjacent slots form one range", () => {
  expect(rangesOf(Uint16Array.of(0, 1, 2, 7, 16_383))).toEqual([0, 3, 7, 8, 16_383, 16_384]);
});

test("answers must have neither a gap nor an overlap", () => {
  const outer = [0, 5, 9, 16_384];
  expect(coversEachSlotOnce([outer, [], [5, 9]])).toBe(true);
  for (const inner of [[], [5, 8], [4, 9], [5, 10], [5, 9, 5, 9], [5, 9, 0, 16_384]])
    expect(coversEachSlotOnce([outer, inner])).toBe(false);
  expect(coversEachSlotOnce([])).toBe(false);
});
