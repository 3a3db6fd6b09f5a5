// Tests the decoding and rounding of vectors, and distances at extreme magnitudes.
import { Buffer } from "node:buffer";
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { hashDocument, jsonDocument, vectorField } from "./testing/fields.ts";
import { distanceOf, vectorOfBytes, vectorsOf } from "./vector-values.ts";

test.each([
  ["FLOAT32", "0000c03f000000c0", [1.5, -2]],
  ["FLOAT64", "000000000000f83f00000000000000c0", [1.5, -2]],
  ["FLOAT16", "003e0180", [1.5, -(2 ** -24)]],
  ["BFLOAT16", "c03f00c0", [1.5, -2]],
  ["INT8", "7f80", [127, -128]],
  ["UINT8", "7f80", [127, 128]],
] as const)("decodes %s at any alignment, and only at its size", (type, hex, values) => {
  const bytes = Buffer.from(`00${hex}`, "hex");
  expect([...vectorOfBytes(vectorField(2, type), bytes.subarray(1))!]).toEqual(values);
  expect(vectorOfBytes(vectorField(2, type), bytes)).toBeNull();
});

test.each([
  ["FLOAT32", "0000807f"],
  ["FLOAT64", "000000000000f87f"],
  ["FLOAT16", "00fc"],
  ["BFLOAT16", "c07f"],
] as const)("rejects a %s that is not finite", (type, hex) => {
  expect(vectorsOf(vectorField(1, type), hashDocument(Buffer.from(hex, "hex")))).toBeNull();
});

test.each([
  ["FLOAT16", 0x7bff],
  ["BFLOAT16", 0x7f7f],
] as const)("rounds JSON numbers to the nearest %s, and ties to even", (type, last) => {
  const valueOf = (bits: number): number =>
    vectorOfBytes(vectorField(1, type), Uint8Array.of(bits, bits >> 8))![0]!;
  for (let bits = 1; bits < last; bits += 31) {
    const [low, high] = [valueOf(bits), valueOf(bits + 1)];
    const numbers = [0, 0.49, 0.5, 0.51].map((share) => low + share * (high - low));
    const [rounded] = vectorsOf(vectorField(5, type), jsonDocument([...numbers, -high]))!;
    expect([...rounded!]).toEqual([low, low, bits % 2 === 0 ? low : high, high, -high]);
  }
});

test.each([
  ["FLOAT32", 0.1, Math.fround(0.1)],
  ["FLOAT32", 1e39, null],
  ["FLOAT16", 65_519, 65_504],
  ["FLOAT16", 65_520, null],
  ["BFLOAT16", 1e308, null],
  ["INT8", -128.2, -128],
  ["INT8", 128, null],
  ["UINT8", 255, 255],
  ["UINT8", -1, null],
] as const)("as a %s, the JSON number %d is %s", (type, value, expected) => {
  expect(vectorsOf(vectorField(1, type), jsonDocument([value]))?.[0]![0] ?? null).toBe(expected);
});

test.each(["FLOAT32", "FLOAT64"] as const)("parses JSON numbers exactly as %s", (type) => {
  // The last three are next to the middle between two 32-bit floats.
  const texts = `0 -0 -0.0 7 1e-7 -2.5E+3 9007199254740993 123456789012345678901234567890
    0.0000000000000000000001 0.00000000000000000000001234 1.00000005960464477539062
    1.0000000596046447 1.0000000596046449`.split(/\s+/);
  for (let at = 1; at < 500; at++) texts.push(Math.sin(at).toFixed(at % 26));
  const select = (): Buffer[] => [Buffer.from(`[${texts.join(",")}]`)];
  const [vector] = vectorsOf(vectorField(texts.length, type), { on: "JSON", select })!;
  expect([...vector!]).toEqual(texts.map(Number).map(type === "FLOAT32" ? Math.fround : Number));
});

test("tells missing vectors from invalid ones", () => {
  const field = vectorField(2);
  expect(vectorsOf(field, hashDocument(null))).toEqual([]);
  expect(vectorsOf(field, jsonDocument())).toEqual([]);
  expect(vectorsOf(field, jsonDocument([1, 2], null, [3, 4]))).toHaveLength(2);
  for (const value of [
    [],
    [1],
    [1, 2, 3],
    [1, 2, null],
    [1, "2"],
    [1, null],
    [[1, 2]],
    "12",
    1,
    { length: 2 },
  ]) {
    expect(vectorsOf(field, jsonDocument([1, 2], value))).toBeNull();
  }
});

test("limits the numbers in one document", () => {
  const vector = new Array(1_024).fill(1);
  const all = new Array(limits.searchVectorNumbersMax / 1_024).fill(vector);
  expect(vectorsOf(vectorField(1_024), jsonDocument(...all))).toHaveLength(all.length);
  expect(vectorsOf(vectorField(1_024), jsonDocument(...all, vector))).toBeNull();
});

test.each([
  ["L2", [1, 2], [4, 6], 25],
  ["L2", [1e300, 0], [-1e300, 0], Infinity],
  ["IP", [1, 2], [4, 6], -15],
  ["IP", [1e300, 1e300], [1e300, -1e300], 1],
  ["IP", [1e300, 1e300], [1e300, 0], -Infinity],
  ["COSINE", [0.1, 0.7], [0.1, 0.7], 0],
  ["COSINE", [3, 4], [-6, -8], 2],
  ["COSINE", [0, 0], [1, 2], 1],
  ["COSINE", [1e308, 1e308], [5e-324, 5e-324], 0],
] as const)("the %s distance from %j to %j is %d", (metric, a, b, expected) => {
  const field = vectorField(2, "FLOAT64", metric);
  expect(distanceOf(field, Float64Array.from(a), Float64Array.from(b))).toBe(expected);
});
