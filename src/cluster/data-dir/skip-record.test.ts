// Tests the encoding of skip records.
import { expect, test } from "vitest";
import { decodeSkipRecord, encodeSkipRecord } from "./skip-record.ts";

const RECORD = { index: 2 ** 32 + 7, entryChecksum: 0xdeadbeef, offsets: new Set([48, 300]) };
const GOLDEN = Buffer.from("1f63bcb4010000000700000001000000efbeadde300000002c010000", "hex");

test("a skip record has stable bytes", () => {
  expect(Buffer.from(encodeSkipRecord(RECORD))).toEqual(GOLDEN);
  expect(decodeSkipRecord(GOLDEN)).toEqual(RECORD);
});

test("a changed or truncated skip record is rejected", () => {
  for (let at = 0; at < GOLDEN.length; at++) {
    expect(decodeSkipRecord(GOLDEN.with(at, GOLDEN[at]! ^ 1))).toBeNull();
    expect(decodeSkipRecord(GOLDEN.subarray(0, at))).toBeNull();
  }
});

test("a skip record with a later format is rejected", () => {
  const later = Buffer.from("243837e8020000000700000001000000efbeadde", "hex");
  expect(decodeSkipRecord(later)).toBeNull();
});
