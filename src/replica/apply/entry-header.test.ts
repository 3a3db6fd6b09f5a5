// Tests the encoding of entry headers, with and without a hybrid logical timestamp.
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import {
  emptyHeader,
  ENTRY_HEADER_BYTES,
  readEntryHeader,
  writeEntryHeader,
} from "./entry-header.ts";

const TIME_MS = 1_766_491_387_250;
const HEADER = { ...emptyHeader(), operations: 3, semantics: 5, seed1: 1, seed2: 2 };

test.each([
  [0, "0105000003000000TIMECEILING0100000002000000"],
  [0x0123_89ab_cdef, "0205000003000000TIMEe803efcdab8923010100000002000000"],
])("a header with timestamp %i matches the golden bytes", (hlcMs, golden) => {
  const header = { ...HEADER, timeMs: TIME_MS, upperBoundMs: TIME_MS + 1000, hlcMs };
  const hexOf = (ms: number): string => Buffer.from(Float64Array.of(ms).buffer).toString("hex");
  const times = golden.replace("TIME", hexOf(TIME_MS)).replace("CEILING", hexOf(TIME_MS + 1000));
  const bytes = Buffer.from(times, "hex");
  const written = Buffer.alloc(ENTRY_HEADER_BYTES);
  writeEntryHeader(viewOf(written), header);
  // The format without a timestamp is only read.
  expect(written.equals(bytes)).toBe(hlcMs > 0);
  const read = { ...emptyHeader(), hlcMs: 7 };
  readEntryHeader(viewOf(bytes), read);
  expect(read).toEqual(header);
});

test("an upper bound below the time of the entry is raised to that time", () => {
  const header = { ...HEADER, timeMs: TIME_MS + 3000, upperBoundMs: TIME_MS, hlcMs: 1 };
  const [view, read] = [new DataView(new ArrayBuffer(ENTRY_HEADER_BYTES)), emptyHeader()];
  writeEntryHeader(view, header);
  readEntryHeader(view, read);
  expect(read).toEqual({ ...header, upperBoundMs: header.timeMs });
});
