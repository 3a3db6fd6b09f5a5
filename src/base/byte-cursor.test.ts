// Tests the bytes of each kind of field, and the results for truncated input.
import { expect, test } from "vitest";
import { ByteReader, ByteWriter, pack } from "./byte-cursor.ts";

const GOLDEN = "01 0302 07060504 ffffffffffff1f00 000000000000f8bf 020000000809 0200000061e9 0a0b";
const golden = Buffer.from(GOLDEN.replaceAll(" ", ""), "hex");

function readAll(input: ByteReader): unknown[] {
  const numbers = [input.u8(), input.u16(), input.u32(), input.u53(), input.f64()];
  return [...numbers, [...input.sized()], input.text(), input.list(2, () => input.u8())];
}

test("writes and reads each kind of field", () => {
  const bytes = pack((out) => {
    out.u8(1).u16(0x203).u32(0x4050607).u53(Number.MAX_SAFE_INTEGER).f64(-1.5);
    out.sized(Uint8Array.of(8, 9)).sized("aé");
    out.each([10, 11], (byte) => out.u8(byte));
  });
  expect(bytes).toEqual(golden);
  const input = new ByteReader(Uint8Array.of(0, 0, ...bytes).subarray(1), 1);
  const numbers = [1, 0x203, 0x4050607, Number.MAX_SAFE_INTEGER, -1.5];
  expect(readAll(input)).toEqual([...numbers, [8, 9], "aé", [10, 11]]);
  expect(input.left).toBe(0);
});

test("writes into existing memory, and rejects a field that does not fit", () => {
  const bytes = new Uint8Array(6);
  const out = new ByteWriter(bytes.subarray(1, 5), 1).u16(0x201);
  expect([out.at, ...bytes]).toEqual([3, 0, 0, 1, 2, 0, 0]);
  expect(() => out.u16(1)).toThrow(RangeError);
  expect(() => out.u8(256)).toThrow(RangeError);
  expect(() => out.u8(-1)).toThrow(RangeError);
});

test("throws the caller's error for every truncation", () => {
  for (let length = 0; length < golden.length; length++) {
    const input = new ByteReader(golden.subarray(0, length), 0, () => new Error("truncated"));
    expect(() => readAll(input)).toThrow("truncated");
  }
});

test("without such an error, rejects a truncated number and cuts bytes short", () => {
  const bytes = golden.subarray(0, 3);
  expect(() => new ByteReader(bytes).u32()).toThrow(RangeError);
  const input = new ByteReader(bytes, 1);
  expect([[...input.bytes(5)], [...input.rest()]]).toEqual([[3, 2], []]);
});

test("leaves an incomplete last item unread if its size is given", () => {
  const input = new ByteReader(golden.subarray(1, 6));
  expect(input.toEnd(() => input.u16(), 2)).toEqual([0x203, 0x607]);
  expect([...input.rest()]).toEqual([5]);
});
