// Tests stream IDs as text, as numbers and as map keys, and tests varints and 64-bit counters.
import * as fc from "fast-check";
import { varintBytes, writeVarint } from "../../storage/collections/entry-cursor.ts";
import { readVarint, varintEnd } from "./stream-cursor.ts";
import { beforeEach, describe, expect, test } from "vitest";
import { compareBytes } from "../../base/bytes.ts";
import { argsOf } from "../testing/command-tester.ts";
import { ReplyRecorder } from "../testing/reply-recorder.ts";
import { IdForm, idText, parseId, replyId } from "./id-text.ts";
import { Int64 } from "./int64.ts";
import { idAt, StreamMapKey, varNumberAt } from "./stream-map-key.ts";
import { IdList, StreamId } from "./stream-id.ts";

const MAX = 2n ** 64n - 1n;
const word = fc.oneof(
  fc.bigInt(0n, MAX),
  fc.bigInt(0n, 300n),
  fc.constantFrom(0n, 1n, 2n ** 32n - 1n, 2n ** 32n, 2n ** 53n, 2n ** 63n, MAX - 1n, MAX),
);
const pair = fc.tuple(word, word);

function idOf(ms: bigint, seq: bigint): StreamId {
  const id = new StreamId();
  const high = (value: bigint): number => Number(value >> 32n);
  const low = (value: bigint): number => Number(value & 0xffff_ffffn);
  id.set(high(ms), low(ms), high(seq), low(seq));
  return id;
}

function parse(text: string, syntax = {}): string {
  const bytes = Buffer.from(`x${text}x`, "latin1");
  const id = new StreamId();
  const form = parseId(bytes, 1, bytes.length - 2, syntax, id);
  if (form === IdForm.invalid) return "invalid";
  return idText(id) + (form === IdForm.anySequence ? " any" : "");
}

describe("IDs as text", () => {
  test.each([
    ["0", "0-0"],
    ["5-7", "5-7"],
    ["007-08", "7-8"],
    ["123456789012345-123456789012345", "123456789012345-123456789012345"],
    ["9007199254740993-9007199254740993", "9007199254740993-9007199254740993"],
    [`${MAX}-${MAX}`, `${MAX}-${MAX}`],
    ["18446744073709551616", "invalid"],
    ["1-18446744073709551616", "invalid"],
    // Forms that C's `strtoull` accepts.
    [" 5-1", "5-1"],
    ["\t\n\v\f\r 5", "5-0"],
    ["+5-+2", "5-2"],
    ["5--1", "invalid"],
    ["5--9223372036854775808", "invalid"],
    ["5--9223372036854775809", "5-9223372036854775807"],
    ["5--01", `5-${MAX}`],
    ["5- -7", `5-${MAX - 6n}`],
    ["5--0", "5-0"],
    // The text ends at a NUL byte.
    ["5\0-7", "5-0"],
    ["5-7\0x", "5-7"],
    ["\0", "invalid"],
    ["", "invalid"],
    ["-", "invalid"],
    ["+", "invalid"],
    ["*", "invalid"],
    ["5-", "invalid"],
    ["-5", "invalid"],
    ["5-*", "invalid"],
    ["5-1-2", "invalid"],
    ["5 -1", "invalid"],
    ["5-1 ", "invalid"],
    ["1e3", "invalid"],
    ["0x10", "invalid"],
    ["5-a", "invalid"],
    [`${"0".repeat(126)}7`, "7-0"],
    [`${"0".repeat(127)}7`, "invalid"],
  ])("%j is %s", (text, expected) => {
    expect(parse(text)).toBe(expected);
  });

  test.each([
    ["-", { allowsEnds: true }, "0-0"],
    ["+", { allowsEnds: true }, `${MAX}-${MAX}`],
    ["-\0", { allowsEnds: true }, "0-0"],
    ["5", { missingSequenceIsMax: true }, `5-${MAX}`],
    ["5-*", { allowsAnySequence: true }, "5-0 any"],
    ["5-**", { allowsAnySequence: true }, "invalid"],
  ])("%j with %o is %s", (text, syntax, expected) => {
    expect(parse(text, syntax)).toBe(expected);
  });

  test("every ID survives formatting and parsing", async () => {
    await fc.assert(
      fc.property(pair, ([ms, seq]) => {
        const reply = new ReplyRecorder();
        replyId(idOf(ms, seq), reply);
        expect(reply.take()).toBe(`${ms}-${seq}`);
        expect(parse(`${ms}-${seq}`)).toBe(`${ms}-${seq}`);
      }),
    );
  });
});

describe("IDs as numbers", () => {
  const asNumber = ([ms, seq]: [bigint, bigint]): bigint => (ms << 64n) + seq;

  test("compare numerically, and their map keys have the same order", async () => {
    await fc.assert(
      fc.property(pair, pair, (left, right) => {
        const [a, b] = [idOf(...left), idOf(...right)];
        const order = Math.sign(a.compare(b));
        const difference = asNumber(left) - asNumber(right);
        expect(order).toBe(difference === 0n ? 0 : difference < 0n ? -1 : 1);
        const [x, y] = [new StreamMapKey().entry(a), new StreamMapKey().entry(b)];
        const keys = compareBytes(x.bytes, 0, x.length, y.bytes, 0, y.length);
        expect(Math.sign(keys)).toBe(order);
        const read = new StreamId();
        idAt(x.bytes, 0, read);
        expect(idText(read)).toBe(idText(a));
      }),
    );
  });

  test.each([
    [5n, 7n, "5-8", "5-6"],
    [5n, 0n, "5-1", `4-${MAX}`],
    [5n, MAX, "6-0", `5-${MAX - 1n}`],
    [2n ** 32n - 1n, MAX, `${2n ** 32n}-0`, `${2n ** 32n - 1n}-${MAX - 1n}`],
    [2n ** 32n, 0n, `${2n ** 32n}-1`, `${2n ** 32n - 1n}-${MAX}`],
    [5n, 2n ** 32n - 1n, `5-${2n ** 32n}`, `5-${2n ** 32n - 2n}`],
    [5n, 2n ** 32n, `5-${2n ** 32n + 1n}`, `5-${2n ** 32n - 1n}`],
  ])("%d-%d comes before %s and after %s", (ms, seq, next, previous) => {
    const id = idOf(ms, seq);
    expect([id.increment(), idText(id)]).toEqual([true, next]);
    id.copy(idOf(ms, seq));
    expect([id.decrement(), idText(id)]).toEqual([true, previous]);
  });

  test("wrap around at the maximum and the minimum", () => {
    const id = new StreamId();
    id.setMax();
    expect([id.isMax, id.increment(), id.isZero]).toEqual([true, false, true]);
    expect([id.decrement(), id.isMax]).toEqual([false, true]);
  });

  test("can be stored in a growing IdList", () => {
    const ids = new IdList();
    const id = new StreamId();
    for (let seq = 0n; seq < 100n; seq++) ids.push(idOf(MAX - seq, seq));
    ids.get(77, id);
    expect([ids.count, idText(id)]).toEqual([100, `${MAX - 77n}-77`]);
  });
});

describe("map keys", () => {
  const id = idOf(5n, 7n);
  const name = Buffer.from("__\0_");
  const view = new DataView(name.buffer, name.byteOffset, name.length);
  let key: StreamMapKey;
  beforeEach(() => {
    key = new StreamMapKey();
  });

  /** Golden bytes. These are stored on disk, so they must never change. */
  test.each<[string, () => StreamMapKey, string]>([
    ["an entry", () => key.entry(id), "1105 0107"],
    ["the entry 0-1", () => key.entry(idOf(0n, 1n)), "10 0101"],
    [
      "the entry 2^32-2^40",
      () => key.entry(idOf(2n ** 32n, 2n ** 40n)),
      "150100000000 06010000000000",
    ],
    ["the last entry", () => key.entry(idOf(MAX, MAX)), `18${"ff".repeat(8)} 08${"ff".repeat(8)}`],
    ["a group's name", () => key.groupName(name, view, 0, 4), "00 5f5f005f"],
    ["a group's number", () => key.section(258, 0), "01 f20102 00"],
    ["a consumer's name", () => key.consumerByName(1, name, view, 0, 4), "01 01 01 5f5f005f"],
    ["a consumer's number", () => key.consumerName(1, 2), "01 01 02 02"],
    ["a consumer's pending entry", () => key.owned(1, 2, id), "02 01 02 1105 0107"],
    ["a pending entry", () => key.pending(1, id), "01 01 1105 0107"],
  ])("%s", (_name, build, hex) => {
    const { bytes, length } = build();
    expect(Buffer.from(bytes.subarray(0, length)).toString("hex")).toBe(hex.replaceAll(" ", ""));
  });

  test("group numbers can be decoded", () => {
    for (const number of [0, 1, 239, 240, 255, 256, 65_536, 2 ** 32 - 1]) {
      key.groupStart(number);
      expect(varNumberAt(key.bytes, 1)).toBe(number);
    }
  });

  test("long names fit", () => {
    const long = Buffer.alloc(1000, "n");
    key.groupName(long, new DataView(long.buffer, long.byteOffset, 1000), 0, 1000);
    expect(key.length).toBe(1001);
  });
});

test.each([0, 1, 127, 128, 16_383, 16_384, 2_097_151, 2_097_152, 536_870_912, 2 ** 32])(
  "the varint %d survives a round trip",
  (value) => {
    const bytes = new Uint8Array(8);
    const end = writeVarint(bytes, 1, value);
    expect(end).toBe(1 + varintBytes(value));
    expect([readVarint(bytes, 1), varintEnd(bytes, 1)]).toEqual([value, end]);
  },
);

describe("64-bit integers", () => {
  const value = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n);
  const read = (number: bigint): Int64 => {
    const int = new Int64();
    expect(int.parse(argsOf([number]), 1)).toBe(true);
    return int;
  };
  const shown = (int: Int64): bigint => {
    const reply = new ReplyRecorder();
    int.reply(reply);
    return BigInt(reply.take() as number | bigint);
  };

  test("support parsing, serialization, addition and subtraction", async () => {
    await fc.assert(
      fc.property(value, value, fc.integer(), (left, right, more) => {
        const int = read(left);
        expect(shown(int)).toBe(left);
        const view = new DataView(new ArrayBuffer(8));
        int.write(view, 0);
        expect(view.getBigInt64(0)).toBe(left);
        int.add(more);
        expect(shown(int)).toBe(BigInt.asIntN(64, left + BigInt(more)));
        int.read(view, 0);
        int.subtractFrom(read(right));
        expect(shown(int)).toBe(BigInt.asIntN(64, right - left));
      }),
    );
  });

  test.each([
    [-1, [false, true, true]],
    [0, [true, false, false]],
    [-(2 ** 53), [false, false, true]],
    [2 ** 53 - 1, [false, false, false]],
  ])("classifies %d correctly", (number, facts) => {
    const int = new Int64();
    int.setNumber(number);
    expect([int.isZero, int.isMinusOne, int.isNegative]).toEqual(facts);
    expect(shown(int)).toBe(BigInt(number));
  });

  test.each(["", "a", "01", "+1", " 1", "1.5", "9223372036854775808", "-9223372036854775809"])(
    "rejects %j",
    (text) => {
      expect(new Int64().parse(argsOf([text]), 1)).toBe(false);
    },
  );
});
