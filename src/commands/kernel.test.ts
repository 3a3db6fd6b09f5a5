// Compares the commands that have tuned loops with plain versions, on random and unaligned inputs.
import { beforeEach, expect, test } from "vitest";
import { equalBytes } from "../base/bytes.ts";
import { replyDistance } from "./geo/geo-arguments.ts";
import {
  DENSE_BYTES,
  denseRegister,
  REGISTERS,
  setDenseRegister,
  writeHeader,
} from "./hyperloglog/hll-format.ts";
import { NullReplyWriter } from "../resp/reply-writer.ts";
import { CommandTester } from "./testing/command-tester.ts";

let tester: CommandTester;
let state: number;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
  state = 1;
});

function below(limit: number): number {
  state ^= state << 13;
  state ^= state >>> 17;
  state ^= state << 5;
  return (state >>> 0) % limit;
}

function randomBytes(length: number, values = 256): Buffer {
  return Buffer.from(Array.from({ length }, () => below(values)));
}

/** Stores a value under a key whose length varies, so that the value has any alignment. */
function put(prefix: string, value: Uint8Array): string {
  const key = prefix + "-".repeat(below(8));
  tester.run("set", key, Buffer.from(value));
  return key;
}

function get(key: string): Buffer {
  return Buffer.from(tester.run("get", key) as string, "latin1");
}

const LENGTHS = [1, 7, 8, 9, 31, 33, 256, 257, 16_383, 16_384, 16_385, 33_001];

test.each(LENGTHS)("BITCOUNT and BITPOS examine ranges of %d bytes", (length) => {
  for (let round = 0; round < 12; round++) {
    const bytes =
      round % 3 === 0 ? randomBytes(length) : Buffer.alloc(length, round % 3 === 1 ? 0 : 255);
    bytes[below(length)] = below(256);
    const key = put("k", bytes);
    const from = below(Math.min(200, length * 8));
    const to = Math.max(from, length * 8 - 1 - below(200));
    const bits: number[] = [];
    for (let at = from; at <= to; at++) bits.push((bytes[at >> 3]! >> (7 - (at % 8))) & 1);
    expect(tester.run("bitcount", key, from, to, "BIT")).toBe(bits.filter(Boolean).length);
    for (const bit of [0, 1]) {
      const found = bits.indexOf(bit);
      expect(tester.run("bitpos", key, bit, from, to, "BIT")).toBe(found < 0 ? -1 : from + found);
    }
  }
});

test.each<[string, (x: number, y: number, z: number) => number]>([
  ["AND", (x, y, z) => x & y & z],
  ["OR", (x, y, z) => x | y | z],
  ["XOR", (x, y, z) => x ^ y ^ z],
  ["DIFF", (x, y, z) => x & ~(y | z)],
  ["DIFF1", (x, y, z) => ~x & (y | z)],
  ["ANDOR", (x, y, z) => x & (y | z)],
  ["ONE", (x, y, z) => (x ^ y ^ z) & ~(x & y & z)],
  ["NOT", (x) => ~x],
])("BITOP %s combines values of different lengths", (name, combine) => {
  for (const length of LENGTHS) {
    const lengths = name === "NOT" ? [length] : [below(length), length, below(2 * length)];
    const sources = lengths.map((size) => randomBytes(size));
    tester.run("bitop", name, "d", ...sources.map((bytes, place) => put(`s${place}`, bytes)));
    const [x, y, z] = sources;
    const expected = Buffer.alloc(Math.max(...lengths)).map((_, at) =>
      combine(x?.[at] ?? 0, y?.[at] ?? 0, z?.[at] ?? 0),
    );
    expect(get("d").equals(expected)).toBe(true);
  }
});

function denseOf(registers: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(DENSE_BYTES);
  writeHeader(bytes, 0);
  bytes[15] = 0x80;
  registers.forEach((value, index) => setDenseRegister(bytes, 0, index, value));
  return bytes;
}

test("PFMERGE keeps the greater of any two registers", () => {
  const [one, other] = [randomBytes(REGISTERS, 64), randomBytes(REGISTERS, 64)];
  for (let pair = 0; pair < 4096; pair++) [one[pair], other[pair]] = [pair >> 6, pair & 63];
  tester.run("pfmerge", "d", put("a", denseOf(one)), put("b", denseOf(other)));
  const merged = get("d");
  expect(
    one.every((value, at) => denseRegister(merged, 0, at) === Math.max(value, other[at]!)),
  ).toBe(true);
});

test.each([2, 9, 30, 50])("PFCOUNT counts registers with %d different nonzero values", (values) => {
  // Without zeros and maximal values, the estimator is a harmonic mean.
  const registers = randomBytes(REGISTERS, values).map((value) => value + 1);
  const sum = registers.reduce((total, value) => total + 2 ** -value, 0);
  expect(tester.run("pfcount", put("a", denseOf(registers)))).toBe(
    Math.round(((0.5 / Math.LN2) * REGISTERS ** 2) / sum),
  );
});

test("PFCOUNT of one key never returns the estimate of other bytes", () => {
  for (let round = 0; round < 600; round++) {
    const key = `k${below(300)}`;
    if (round % 5 === 0) tester.run("set", key, Buffer.from(denseOf(new Uint8Array(0))));
    for (let step = 0; step < 2; step++) {
      tester.run("pfadd", key, below(1e9));
      const expected = tester.run("pfcount", key, "missing");
      expect([tester.run("pfcount", key), tester.run("pfcount", key)]).toEqual([
        expected,
        expected,
      ]);
    }
  }
});

function plainLcs(first: Buffer, second: Buffer): string {
  const table = Array.from({ length: first.length + 1 }, () => new Int32Array(second.length + 1));
  for (let i = 1; i <= first.length; i++) {
    for (let j = 1; j <= second.length; j++) {
      table[i]![j] =
        first[i - 1] === second[j - 1]
          ? table[i - 1]![j - 1]! + 1
          : Math.max(table[i - 1]![j]!, table[i]![j - 1]!);
    }
  }
  let text = "";
  for (let i = first.length, j = second.length; i > 0 && j > 0;) {
    if (first[i - 1] === second[j - 1]) {
      text = String.fromCharCode(first[--i]!) + text;
      j--;
    } else if (table[i - 1]![j]! > table[i]![j - 1]!) i--;
    else j--;
  }
  return text;
}

test("LCS chooses the same subsequence as a full table", () => {
  for (let round = 0; round < 400; round++) {
    const values = [1, 2, 4, 26, 256][round % 5];
    const [first, second] = [randomBytes(below(80), values), randomBytes(below(80), values)];
    expect(tester.run("lcs", put("a", first), put("b", second))).toBe(plainLcs(first, second));
  }
});

test("GEOSEARCH orders its matches like a stable sort", () => {
  for (let size = 1; size < 70; size++) {
    tester.run("geoadd", "g", below(9) / 10, below(3) / 10, `m${size}`);
    const area = ["g", "fromlonlat", 0.33, 0.11, "byradius", 500, "km"];
    const all = tester.run("geosearch", ...area, "withdist") as [string, string][];
    for (const [order, sign] of [
      ["asc", 1],
      ["desc", -1],
    ] as const) {
      const sorted = all.toSorted((a, b) => sign * (Number(a[1]) - Number(b[1])));
      const count = 1 + below(size + 2);
      expect(tester.run("geosearch", ...area, "withdist", order)).toEqual(sorted);
      expect(tester.run("geosearch", ...area, "withdist", order, "count", count)).toEqual(
        sorted.slice(0, count),
      );
    }
  }
});

test("distances are formatted like toFixed, also near ties", () => {
  const reply = new NullReplyWriter();
  const texts: string[] = [];
  reply.bulkText = (text) => void texts.push(text);
  const distances = Array.from(
    { length: 20_000 },
    (_, at) => (below(10 ** (at % 8)) * 1e5 + below(1e5)) / (at % 3 === 0 ? 99_991 : 1e5),
  );
  for (const distance of distances) replyDistance(distance, reply);
  expect(texts).toEqual(distances.map((distance) => distance.toFixed(4)));
});

test.each(LENGTHS)("equalBytes compares exactly %d bytes", (length) => {
  const left = randomBytes(length + 4);
  for (const changed of [0, 1, 1 + below(length), length, length + 1]) {
    const right = Uint8Array.from(left.subarray(2));
    right[changed]! ^= 1;
    expect(equalBytes(left, 3, right, 1, length)).toBe(changed === 0 || changed > length);
  }
});
