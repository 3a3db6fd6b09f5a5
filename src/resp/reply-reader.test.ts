// Tests parsing replies from complete and chunked input, and formatting them like redis-cli.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { DbError } from "../base/errors.ts";
import { corrupt } from "../base/testing/corrupt.ts";
import { printedParts } from "../terminal/reply-format.ts";
import { ReplyReader, type ReplyValue } from "./reply-reader.ts";
import { valueFrom } from "./values.ts";
import { propertyRuns } from "../../test/support/scale.ts";

function readAll(text: string | Buffer): ReplyValue[] {
  const reader = new ReplyReader();
  reader.push(Buffer.from(text));
  return drain(reader);
}

function drain(reader: ReplyReader): ReplyValue[] {
  const replies: ReplyValue[] = [];
  for (let reply = reader.next(); reply !== null; reply = reader.next()) replies.push(reply);
  return replies;
}

function bulk(text: string): ReplyValue {
  return { kind: "bulk", bytes: Buffer.from(text) };
}

describe("ReplyReader", () => {
  test.each<{ bytes: string; value: ReplyValue }>([
    { bytes: "+OK\r\n", value: { kind: "simple", text: "OK" } },
    { bytes: "-ERR no\r\n", value: { kind: "error", text: "ERR no" } },
    { bytes: ":-12\r\n", value: { kind: "integer", text: "-12" } },
    { bytes: "$3\r\na\r\n\r\n", value: bulk("a\r\n") },
    { bytes: "$0\r\n\r\n", value: bulk("") },
    { bytes: "$-1\r\n", value: { kind: "nil" } },
    { bytes: "*-1\r\n", value: { kind: "nil" } },
    { bytes: "_\r\n", value: { kind: "nil" } },
    { bytes: "*0\r\n", value: { kind: "array", items: [] } },
    {
      bytes: "*2\r\n:1\r\n*1\r\n+a\r\n",
      value: {
        kind: "array",
        items: [
          { kind: "integer", text: "1" },
          { kind: "array", items: [{ kind: "simple", text: "a" }] },
        ],
      },
    },
    {
      bytes: "%1\r\n+k\r\n:1\r\n",
      value: {
        kind: "map",
        items: [
          { kind: "simple", text: "k" },
          { kind: "integer", text: "1" },
        ],
      },
    },
    { bytes: "~1\r\n#t\r\n", value: { kind: "set", items: [{ kind: "boolean", value: true }] } },
    { bytes: ",1.5\r\n", value: { kind: "double", text: "1.5" } },
    { bytes: "(12345678901234567890\r\n", value: { kind: "number", text: "12345678901234567890" } },
    { bytes: "=8\r\ntxt:some\r\n", value: { kind: "verbatim", bytes: Buffer.from("some") } },
    { bytes: "!6\r\nERR no\r\n", value: { kind: "error", text: "ERR no" } },
    { bytes: "|1\r\n+ttl\r\n:3\r\n+OK\r\n", value: { kind: "simple", text: "OK" } },
  ])("parses $bytes", ({ bytes, value }) => {
    expect(readAll(bytes)).toEqual([value]);
  });

  test.each(["?x\r\n", "$x\r\n", "*-2\r\n", "$1\r\nabc", "*99999999999\r\n"])(
    "rejects %j",
    (bytes) => {
      expect(() => readAll(bytes)).toThrow("Check that it is a Redis-compatible server");
    },
  );

  test.each([false, true])("nextValue(%s) agrees with valueFrom for any split", (asBytes) => {
    const bytes = Buffer.from(
      "*4\r\n$2\r\n\xc3\xa9\r\n$1\r\n\xff\r\n$3\r\n\xef\xbf\xbd\r\n" +
        "%1\r\n+007\r\n*2\r\n:0\r\n$-1\r\n" +
        ":999999999\r\n:1234567890\r\n:-1\r\n:9007199254740993\r\n" +
        "+12\r\n-ERR x\r\n*0\r\n*-1\r\n#t\r\n" +
        "|1\r\n+a\r\n:3\r\n,1.5\r\n=5\r\ntxt:a\r\n$0\r\n\r\n",
      "latin1",
    );
    const expected = readAll(bytes).map((reply) => valueFrom(reply, asBytes));
    expect(expected).toHaveLength(13);
    for (let size = 1; size <= bytes.length; size++) {
      const reader = new ReplyReader();
      const values = [];
      for (let at = 0; at < bytes.length; at += size) {
        reader.push(bytes.subarray(at, at + size));
        for (let value; (value = reader.nextValue(asBytes)) !== undefined;) values.push(value);
      }
      expect(values).toEqual(expected);
    }
  });

  test("returns the same replies however the input is split", async () => {
    const bytes = Buffer.from(
      "*3\r\n$5\r\nhello\r\n%1\r\n+a\r\n*2\r\n:1\r\n_\r\n-ERR x\r\n+next\r\n",
    );
    const whole = readAll(bytes);
    await fc.assert(
      fc.property(fc.array(fc.nat(bytes.length)), (cuts) => {
        const reader = new ReplyReader();
        const replies: ReplyValue[] = [];
        const places = [0, ...cuts.toSorted((left, right) => left - right), bytes.length];
        for (let at = 1; at < places.length; at++) {
          reader.push(bytes.subarray(places[at - 1], places[at]));
          replies.push(...drain(reader));
        }
        expect(replies).toEqual(whole);
      }),
    );
  });
});

/**
 * Parses `bytes` in chunks of `length` bytes. If the input is invalid, the last item is "refused".
 */
function readInPieces(bytes: Uint8Array, length: number): (ReplyValue | "refused")[] {
  const reader = new ReplyReader();
  const replies: (ReplyValue | "refused")[] = [];
  try {
    for (let at = 0; at < bytes.length; at += length) {
      reader.push(Buffer.from(bytes.subarray(at, at + length)));
      for (let reply = reader.next(); reply !== null; reply = reader.next()) replies.push(reply);
    }
  } catch (error) {
    if (!(error instanceof DbError) || error.code !== "BAD_REPLY") throw error;
    replies.push("refused");
  }
  return replies;
}

test("parses or rejects corrupt replies the same way for any chunk size", async () => {
  const replies = [
    "+OK",
    "-ERR x",
    ":5",
    "$3\r\nabc",
    "$0\r\n",
    "$-1",
    "*-1",
    "*0",
    "_",
    "#t",
    "=7\r\ntxt:abc",
  ]
    .concat([
      "!5\r\nERR a",
      "*2\r\n:1\r\n*1\r\n+a",
      "%1\r\n+a\r\n:1",
      "~2\r\n:1\r\n:2",
      ",inf",
      "(12345678901234567890",
    ])
    .concat([
      "|1\r\n+k\r\n+v\r\n:7",
      "*2\r\n|1\r\n+k\r\n+v\r\n:2\r\n:3",
      ">2\r\n+message\r\n+x",
      "|0\r\n:1",
    ])
    .concat(["*2147483648", "$2147483648", "*1\r\n".repeat(1025) + ":1"]);
  const stream = fc
    .array(fc.constantFrom(...replies), { minLength: 1, maxLength: 4 })
    .map((lines) => Buffer.from(lines.map((line) => `${line}\r\n`).join("")));
  let read = 0;
  let refused = 0;
  await fc.assert(
    fc.property(
      fc.oneof(stream, corrupt(stream)),
      fc.integer({ min: 2, max: 40 }),
      (bytes, length) => {
        const whole = readInPieces(bytes, bytes.length);
        expect(readInPieces(bytes, 1)).toEqual(whole);
        expect(readInPieces(bytes, length)).toEqual(whole);
        read += whole.length;
        if (whole.at(-1) === "refused") refused++;
      },
    ),
    propertyRuns(1_200, 30),
  );
  expect(refused).toBeGreaterThan(100);
  expect(read).toBeGreaterThan(3 * refused);
});

describe("a printed reply matches the output of redis-cli", () => {
  test.each([
    { bytes: "+OK\r\n", shown: "OK" },
    { bytes: "-ERR no\r\n", shown: "(error) ERR no" },
    { bytes: "-ERR \x1b[2J\u202eno\r\n", shown: "(error) ERR \\x1b[2J\\u{202e}no" },
    { bytes: "+\x1b]0;a\x07\r\n", shown: "\\x1b]0;a\\a" },
    { bytes: ":12\r\n", shown: "(integer) 12" },
    { bytes: "$-1\r\n", shown: "(nil)" },
    { bytes: '$6\r\na"\\\n\x07z\r\n', shown: '"a\\"\\\\\\n\\az"' },
    { bytes: "$2\r\n\u00e9\r\n", shown: '"\\xc3\\xa9"' },
    { bytes: ",3.25\r\n", shown: "(double) 3.25" },
    { bytes: "#t\r\n", shown: "(true)" },
    { bytes: '=8\r\ntxt:a"b\n\r\n', shown: 'a"b\n' },
    { bytes: "*0\r\n", shown: "(empty array)" },
    { bytes: "~0\r\n", shown: "(empty set)" },
    { bytes: "%0\r\n", shown: "(empty hash)" },
    { bytes: "*2\r\n:1\r\n$1\r\na\r\n", shown: '1) (integer) 1\n2) "a"' },
    {
      bytes: "*2\r\n*2\r\n+a\r\n*1\r\n+b\r\n:3\r\n",
      shown: "1) 1) a\n   2) 1) b\n2) (integer) 3",
    },
    {
      bytes: "%2\r\n+a\r\n:1\r\n+b\r\n*2\r\n:2\r\n:3\r\n",
      shown: "1# a => (integer) 1\n2# b => \n   1) (integer) 2\n   2) (integer) 3",
    },
    { bytes: "~1\r\n+a\r\n", shown: "1~ a" },
    {
      bytes: `*10\r\n${"+x\r\n".repeat(10)}`,
      shown: " 1) x\n 2) x\n 3) x\n 4) x\n 5) x\n 6) x\n 7) x\n 8) x\n 9) x\n10) x",
    },
  ])("$shown", ({ bytes, shown }) => {
    const parts = [...printedParts([], readAll(bytes)[0]!, false)];
    expect(parts.map((part) => Buffer.from(part as Uint8Array)).join("")).toBe(`${shown}\n`);
  });
});

test("a long string shares the input only if it fills most of it", () => {
  const value = Buffer.alloc(100_000, "v");
  const reply = Buffer.concat([Buffer.from(`$${value.length}\r\n`), value, Buffer.from("\r\n")]);
  for (const count of [1, 2]) {
    const [reader, input] = [new ReplyReader(), Buffer.concat(Array(count).fill(reply))];
    reader.push(input);
    const { bytes } = reader.next() as { bytes: Buffer };
    expect([bytes.equals(value), bytes.buffer === input.buffer]).toEqual([true, count === 1]);
  }
});
