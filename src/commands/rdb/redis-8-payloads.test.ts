// Tests the payloads that RESTORE accepts from `redis8` (feature level 11) on, and the
// listpack entries on which Redis releases disagree.
import { beforeEach, describe, expect, test } from "vitest";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { bytesOf, joined, listpackOf, payloadOf, stringOf } from "../testing/payloads.ts";
import { failure } from "../testing/run-lines.ts";
import { OK } from "../testing/reply-recorder.ts";

const BAD_FOOTER = failure("ERR DUMP payload version or checksum are wrong");
const BAD_FORMAT = failure("ERR Bad data format");

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
});

/**
 * Returns the replies of RESTORE with the current semantics and with the previous ones
 * (`queuesAndLocks`, release 0.3.0).
 */
function restoreNowAndBefore(payload: Uint8Array): unknown[] {
  const now = tester.run("restore", "k", 0, payload, "REPLACE");
  tester.context.semantics = SEMANTICS_OF.queuesAndLocks;
  const before = tester.run("restore", "before", 0, payload);
  tester.context.semantics = SEMANTICS_OF.redis8;
  return [now, before];
}

function dumped(key: string, ...words: string[]): Buffer {
  return Buffer.from(tester.run("dump", key, ...words) as string, "latin1");
}

const packed = (...entries: string[]): Uint8Array => stringOf(listpackOf(...entries));

test("a payload of RDB version 15 is accepted", () => {
  expect(restoreNowAndBefore(payloadOf(bytesOf("00 01'v'"), 15))).toEqual([OK, BAD_FOOTER]);
});

test("a stream of Redis 8.8 is accepted under the old version that migration tools write", () => {
  const stream = bytesOf("1b 00 00 0000 0000 0000 00 00 4064 4064 00 00 00");
  expect(restoreNowAndBefore(payloadOf(stream, 6))).toEqual([OK, BAD_FORMAT]);
  expect(tester.run("restore", "valkey", 0, payloadOf(stream, 80))).toEqual(BAD_FORMAT);
});

describe("template hashes", () => {
  const PACKED_NAMES = joined("00", packed("83'age'", "07"));
  const NAMES = bytesOf("01 02 03'age' c007");
  const PACKED_VALUES = packed("09", "2a", "83'ann'");
  const VALUES = bytesOf("c02a 03'ann'");

  test.each([
    ["both in listpacks", joined("1d", PACKED_NAMES, PACKED_VALUES)],
    ["values in a listpack", joined("1d", NAMES, PACKED_VALUES)],
    ["names in a listpack", joined("1f", PACKED_NAMES, VALUES)],
    ["both as strings", joined("1f", NAMES, VALUES)],
  ])("names and values are paired: %s", (_name, body) => {
    expect(restoreNowAndBefore(payloadOf(body, 14))).toEqual([OK, BAD_FORMAT]);
    expect(tester.run("hgetall", "k")).toEqual({
      pairs: [
        ["age", "42"],
        ["7", "ann"],
      ],
    });
  });

  test.each([
    ["too few packed values", joined("1d", NAMES, packed("00", "2a"))],
    ["too many packed values", joined("1d", NAMES, packed("00", "01", "02", "03"))],
    ["too few values", joined("1f", NAMES, "c02a")],
    ["too many values", joined("1f", NAMES, VALUES, "00")],
    ["no names", bytesOf("1f 01 00")],
    ["more names than bytes", bytesOf("1f 01 80ffffffff 01'a' 01'b'")],
    ["a repeated name", joined("1f 01 02 01'a' 01'a'", VALUES)],
    ["an unknown form of names", joined("1f 02 02 01'a' 01'b'", VALUES)],
    ["a reference to the template of a file", joined("20 00", VALUES)],
  ])("a payload with %s is rejected", (_name, body) => {
    expect(tester.run("restore", "k", 0, payloadOf(body, 15))).toEqual(BAD_FORMAT);
  });
});

describe.each([
  [16_378, "7fff", "00ffff"],
  [2_097_146, "7fffff", "00ffffff"],
])("a string of %i bytes in a listpack", (length, short, padded) => {
  const value = "x".repeat(length);
  const backLengthIn = (payload: Buffer): string =>
    payload.toString("hex", payload.lastIndexOf("xxxxxxxx") + 8);

  test("a list is read with the back length of Redis 7.0", () => {
    const listpack = Buffer.from(
      joined("00000000 0200 f0 00000000", Buffer.from(value), padded, "0101 ff"),
    );
    listpack.writeUint32LE(listpack.length);
    listpack.writeUint32LE(length, 7);
    const size = Buffer.alloc(4);
    size.writeUint32BE(listpack.length);
    const payload = payloadOf(joined("12 01 02 80", size, listpack));
    expect(restoreNowAndBefore(payload)).toEqual([OK, BAD_FORMAT]);
    expect(tester.run("lrange", "k", 0, -1)).toEqual([value, "1"]);
  });

  test("a list is dumped with a plain node, which has no back length", () => {
    tester.run("rpush", "list", "a", value, "b", value);
    const payload = dumped("list");
    expect(backLengthIn(payload)).toHaveLength(20);
    expect(restoreNowAndBefore(payload)).toEqual([OK, OK]);
    expect(tester.run("lrange", "k", 0, -1)).toEqual(["a", value, "b", value]);
  });

  test("a stream is dumped for Redis 8.8, or on request for Redis 7.0", () => {
    tester.run("xadd", "stream", "1-1", "f", value);
    const [newest, oldest] = [dumped("stream"), dumped("stream", "FOR", "REDIS7")];
    expect(backLengthIn(newest)).toMatch(new RegExp(`^${short}.*0e00.{16}$`));
    expect(backLengthIn(oldest)).toMatch(new RegExp(`^${padded}.*0a00.{16}$`));
    expect(restoreNowAndBefore(oldest)).toEqual([OK, BAD_FORMAT]);
    expect(tester.run("xrange", "k", "-", "+")).toEqual([["1-1", ["f", value]]]);
    expect(restoreNowAndBefore(newest)).toEqual([OK, OK]);
  });
});
