// Tests RESTORE of JSON documents in each encoding of RedisJSON. The bytes are written by hand from
// the module's formats.
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { TOO_MUCH_WORK } from "../reworded-errors.ts";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { bytesOf, joined, payloadOf } from "../testing/payloads.ts";
import { ErrorText, OK } from "../testing/reply-recorder.ts";
import { brainFloatOf, halfOf, shortestHalf } from "./narrow-floats.ts";

const BAD_FORMAT = "ERR Bad data format";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});
afterEach(() => changeLimits({}));

function saved(encoding: number, ...values: (string | Uint8Array)[]): Uint8Array {
  return payloadOf(joined("07 8145e25238df912c", Uint8Array.of(encoding), ...values, "00"), 14);
}

function cbor(...parts: (string | Uint8Array)[]): Uint8Array {
  const item = joined(...parts);
  const length = Buffer.alloc(4);
  length.writeUint32BE(item.length);
  return saved(4, "05 80", length, item);
}

/** Restores a payload, and returns the document or the error. */
function restored(payload: Uint8Array): unknown {
  const reply = tester.run("restore", "k", 0, payload, "REPLACE");
  return reply instanceof ErrorText ? reply.error : tester.run("json.get", "k");
}

describe("encoding 4 (CBOR)", () => {
  test.each([
    ["a2 61'b' d848 42 01ff 61'a' f93e00", '{"b":[1,-1],"a":1.5}'],
    ["85 f4 f5 f6 80 a0", "[false,true,null,[],{}]"],
    ["85 17 1818 190100 1a00010000 20", "[23,24,256,65536,-1]"],
    ["82 1bffffffffffffffff 3b7fffffffffffffff", "[18446744073709551615,-9223372036854775808]"],
    ["84 f93c00 f98000 fa3e99999a f97c00", "[1.0,-0.0,0.30000001192092896,null]"],
    ["82 fb3e7ad7f29abcaf48 fb4341c37937e08000", "[1e-7,1e16]"],
    ["66 22 5c 0a 01 c3a4", String.raw`"\"\\\n\u0001` + '\xc3\xa4"'],
    ["83 d840 41ff d845 42feff d846 44fdffffff", "[[255],[65534],[4294967293]]"],
    ["83 d84d 42feff d84e 44fdffffff d84f 48fcffffffffffffff", "[[-2],[-3],[-4]]"],
    ["82 d847 48ffffffffffffffff d855 40", "[[18446744073709551615],[]]"],
    ["d854 46 cd34 4056 48c2", "[0.3,100.0,-3.14]"],
    ["da00010000 44 9a3e c842", "[0.3,100.0]"],
    ["d855 48 9a99993e 0000c842", "[0.3,100.0]"],
    ["d856 48 333333333333d33f", "[0.3]"],
  ])("%s is %s", (notation, text) => {
    expect(restored(cbor(notation))).toBe(text);
  });

  test.each([
    ["no item", ""],
    ["a second item", "01 01"],
    ["a truncated number", "19 01"],
    ["more elements than bytes", "9b ffffffffffffffff 01"],
    ["a string longer than the input", "7a ffffffff 'a'"],
    ["an indefinite length", "9f 01 ff"],
    ["bytes without a tag", "41 00"],
    ["an unknown tag", "d841 42 0001"],
    ["a typed array with half an element", "d855 43 000000"],
    ["a name that is not a string", "a1 01 01"],
    ["undefined", "f7"],
  ])("%s is rejected, and the key is unchanged", (_name, notation) => {
    tester.run("set", "k", "old");
    expect([restored(cbor(notation)), tester.run("get", "k")]).toEqual([BAD_FORMAT, "old"]);
  });

  test("a string must be UTF-8", () => {
    expect(restored(cbor("61 ff"))).toMatch(/valid UTF-8/);
  });

  test("decoding stops at the limits for depth, size and work", () => {
    expect(restored(cbor(Buffer.alloc(1_000_000, 0x81), "01"))).toMatch(/recursion limit/);
    expect(tester.context.work).toBeLessThan(200);
    const floats = cbor("d855 5a00100000", Buffer.alloc(0x10_00_00, 0x3e));
    tester.context.workMax = 10_000;
    expect(restored(floats)).toBe(TOO_MUCH_WORK);
    tester.context.workMax = Infinity;
    changeLimits({ jsonBytesMax: 1_000 });
    expect(restored(floats)).toMatch(/a JSON document is limited to/);
  });

  test.each([halfOf, brainFloatOf])("the digits of each 16-bit float identify it", (valueOf) => {
    const wrong: number[] = [];
    for (let bits = 1; Number.isFinite(valueOf(bits + 1)); bits++) {
      const distance = (other: number): number =>
        Math.abs(shortestHalf(bits, valueOf) - valueOf(other));
      if (distance(bits) > Math.min(distance(bits - 1), distance(bits + 1))) wrong.push(bits);
    }
    expect(wrong).toEqual([]);
  });
});

describe("encoding 0 (a tree)", () => {
  const [ARRAY, OBJECT, MEMBER] = ["02 4040", "02 20", "02 4080"];

  test("all kinds of nodes are read", () => {
    const elements = [
      "0208 02 81ffffffffffffffff",
      "0208 01 05",
      "0210 05 c001",
      "0210 05 01'0'",
      "0201",
      "0204 04 000000000000f03f",
      "0202 05 c007",
    ];
    const payload = saved(0, OBJECT, "0201", MEMBER, "05 01'a'", ARRAY, "0207", ...elements);
    expect(restored(payload)).toBe('{"a":[-1,5,true,false,null,1.0,"7"]}');
  });

  test.each([
    ["an unknown kind", "0203"],
    ["a member outside an object", `${MEMBER} 05 01'a' 0201`],
    ["an object without members", `${OBJECT} 0201 0201`],
    ["more elements than bytes", `${ARRAY} 02 80ffffffff 0201`],
    ["a missing element", `${ARRAY} 0202 0201`],
    ["a second tree", "0201 0201"],
  ])("%s is rejected", (_name, notation) => {
    expect(restored(saved(0, notation))).toBe(BAD_FORMAT);
  });

  test("decoding stops at the limit for depth", () => {
    const nested = Buffer.alloc(5 * 100_000, bytesOf(`${ARRAY} 0201`));
    expect(restored(saved(0, nested, "0201"))).toMatch(/recursion limit/);
  });
});

test("encoding 2 is text, optionally followed by an index description", () => {
  expect(restored(saved(2, "05 03'[1]' 0200"))).toBe("[1]");
  expect(restored(saved(2, "05 03'[2]' 0201 05 01'a' 05 01'b'"))).toBe("[2]");
});

test("the error for an unknown encoding gives its number and a workaround", () => {
  expect(restored(saved(5, "05 02 00f6"))).toMatch(/^ERR Bad data format: .*encoding 5.*JSON.GET/);
});

test("log entries from before feature level 11 accept only encoding 3", () => {
  tester.context.semantics = SEMANTICS_OF.queuesAndLocks;
  for (const payload of [saved(0, "0201"), saved(2, "05 03'[1]' 0200"), cbor("f6")]) {
    expect(restored(payload)).toBe(`${BAD_FORMAT}: Kvorum has no values of type ReJSON-RL`);
  }
  expect(tester.run("restore", "k", 0, saved(3, "05 03'[1]'"))).toEqual(OK);
});
