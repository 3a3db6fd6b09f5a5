// Tests RESTORE of payloads from Redis 8.6, Redis 8.8 and Valkey 9.1, and DUMP FOR, which targets
// other servers.
import { beforeEach, describe, expect, test } from "vitest";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { bytesOf, joined, payloadOf } from "../testing/payloads.ts";
import { failure, runLines } from "../testing/run-lines.ts";
import { OK } from "../testing/reply-recorder.ts";

const BAD_FOOTER = failure("ERR DUMP payload version or checksum are wrong");
const BAD_FORMAT = failure("ERR Bad data format");
const FAR_MS = 4_102_444_800_000;

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
});

/** Payloads from Redis 8.8.0, 8.6.2 and Valkey 9.1.0, with a query of key `k` and its reply. */
const PAYLOADS: readonly (readonly [name: string, hex: string, ask: string, answer: unknown])[] = [
  ["Redis 8.8, string", "000568656c6c6f0e00112907093607347b", "GET k", "hello"],
  [
    "Redis 8.8, list",
    "1201020d0d0000000200816102816202ff0e001ab0d2f64072afc0",
    "LRANGE k 0 -1",
    ["a", "b"],
  ],
  [
    "Redis 8.8, hash with a field that expires",
    "1900d8c32cbb0300001f1f0000000600816602817602f400d8c32cbb030000098167028177020001ff0e003d" +
      "1b3537211f66a1",
    "HPEXPIRETIME k FIELDS 2 f g",
    [FAR_MS, -1],
  ],
  [
    "Redis 8.8, stream with producers and released entries",
    "1b0110000001a2a199e42e0000000000000000c32d3311330000001400030100010101816602000102200a05" +
      "000181760204200a001a400a0077600a0027a00a0101ff0381000001a2a199e4550081000001a2a199e42e00" +
      "00000301016781000001a2a199e455000303000001a2a199e42e000000000000000000000000000000000000" +
      "0001a2a199e4480000000000000000000000000000000001000001a2a199e4550000000000000000a9e499a1" +
      "a2010000010201638de499a1a20100008de499a1a2010000000164a9e499a1a2010000a9e499a1a201000001" +
      "000001a2a199e455000000000000000002000001a2a199e4480000000000000000000001a2a199e42e000000" +
      "000000000040644064020470726f640202693181000001a2a199e42e0002693281000001a2a199e448000171" +
      "0102693181000001a2a199e4550003000e0033f18a6442e1575e",
    "XPENDING k g",
    [3, "1798007546926-0", "1798007546965-0", [["d", "1"]]],
  ],
  [
    "Redis 8.6, stream with a producer",
    "1a0110000000000000000100000000000000013c3c0000001400030100010101816602000102010001000181" +
      "7602040102010101000181770204010201f410e899a1a201000009dfff028176020401ff0381000001a2a199" +
      "e8110001010000030101670201020200000000000000010000000000000001e3e799a1a20100000100000000" +
      "000000020000000000000001e3e799a1a201000001010163e3e799a1a2010000e3e799a1a201000002000000" +
      "000000000100000000000000010000000000000002000000000000000140644064010470726f640102693181" +
      "000001a2a199e8110001000d005819f12a8b98642d",
    "XPENDING k g",
    [2, "1-1", "2-1", [["c", "2"]]],
  ],
  ["Valkey 9.1, string", "000568656c6c6f5000ac5816e7fb6647fe", "GET k", "hello"],
  [
    "Valkey 9.1, hash with a field that expires",
    "16020166017600d8c32cbb03000001670177ffffffffffffffff5000e60a2f75e1b45a59",
    "HPEXPIRETIME k FIELDS 2 f g",
    [FAR_MS, -1],
  ],
  [
    "Valkey 9.1, stream with a group",
    "150110000000000000000100000000000000011d1d0000000a00010100010101816602000102010001000181" +
      "76020401ff0101010101000001010167010101010000000000000001000000000000000178cc41a0a2010000" +
      "0101016378cc41a0a201000078cc41a0a201000001000000000000000100000000000000015000faaf1273f5" +
      "21add3",
    "XPENDING k g",
    [1, "1-1", "1-1", [["c", "1"]]],
  ],
];

test.each(PAYLOADS)("RESTORE accepts a payload from %s", (_name, hex, query, expected) => {
  const payload = bytesOf(hex);
  expect(
    runLines(tester, [
      [["RESTORE", "k", 0, payload], "+OK"],
      [query, expected as never],
    ]),
  ).toEqual([]);
  // Log entries that an earlier release wrote keep the semantics of that release.
  tester.context.semantics = SEMANTICS_OF.hashInsertionOrder;
  expect(tester.run("restore", "old", 0, payload)).toEqual(BAD_FOOTER);
});

test("released entries can be claimed immediately", () => {
  const payload = bytesOf(PAYLOADS[3]![1]);
  tester.run("restore", "k", 0, payload);
  tester.advance(200_000_000_000);
  const lines = runLines(tester, [
    ["XAUTOCLAIM k g e 999999999999 - JUSTID", ["0-0", ["1798007546926-0", "1798007546952-0"], []]],
  ]);
  expect(lines).toEqual([]);
});

describe("RESTORE reports the name of an unsupported type", () => {
  test.each([
    ["array", "1c 01 00", 14],
    ["vectorset", "07 81 bde72da2bb1eb401 00", 14],
    ["module", "06 00", 9],
  ])("%s", (name, body, version) => {
    const payload = payloadOf(bytesOf(body), version);
    const error = `ERR Bad data format: Kvorum has no values of type ${name}`;
    expect(tester.run("restore", "k", 0, payload)).toEqual(failure(error));
  });
});

test("RESTORE rejects a Redis-only type in a Valkey payload", () => {
  const payload = payloadOf(bytesOf("18 0000000000000000 01 00 01'f' 01'v'"), 80);
  expect(tester.run("restore", "k", 0, payload)).toEqual(BAD_FORMAT);
});

test("DUMP FOR writes the formats of Redis 7.0 and Valkey 9", () => {
  const replies = runLines(tester, [
    ["HSET h f v", 1],
    [`HPEXPIREAT h ${FAR_MS} FIELDS 1 f`, [1]],
    ["XADD s 5-1 n 1", "5-1"],
    ["XGROUP CREATE s g 0", "+OK"],
    ["XGROUP CREATECONSUMER s g c", 1],
    ["DUMP h FOR REDIS8", "-ERR syntax error"],
    ["DUMP h REDIS7", "-ERR syntax error"],
  ]);
  expect(replies).toEqual([]);
  const dumped = (key: string, ...words: string[]): Uint8Array =>
    Buffer.from(tester.run("dump", key, ...words) as string, "latin1");
  const body = joined("04 01 01'f' 01'v'");
  expect(dumped("h", "FOR", "redis7")).toEqual(Buffer.from(payloadOf(body, 10)));
  const timed = joined("16 01 01'f' 01'v' 00d8c32cbb030000");
  expect(dumped("h", "FOR", "valkey9")).toEqual(Buffer.from(payloadOf(timed, 80)));
  expect([dumped("s")[0], dumped("s", "FOR", "redis7")[0]]).toEqual([21, 19]);
  for (const reader of ["redis7", "valkey9"]) {
    for (const key of ["h", "s"]) {
      expect(tester.run("restore", "back", 0, dumped(key, "FOR", reader), "REPLACE")).toEqual(OK);
    }
  }
});
