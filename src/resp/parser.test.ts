// Tests the request parser with valid and invalid input, at its limits, and with input that arrives
// in arbitrary chunks.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { viewOf } from "../base/bytes.ts";
import { invariant } from "../base/invariant.ts";
import { corrupt } from "../base/testing/corrupt.ts";
import { Args } from "./args.ts";
import {
  CommandParser,
  defaultLimits,
  INCOMPLETE,
  MALFORMED,
  OVERLONG,
  type RequestLimits,
  unauthenticatedLimits,
} from "./parser.ts";
import { propertyRuns } from "../../test/support/scale.ts";
import { bulk } from "./testing/encoding.ts";

/** The padding around the input, which is filled with bytes that must never be read. */
const MARGIN = 7;
const KIB = 1024;

interface Parsed {
  readonly commands: string[][];
  /** The protocol error, or the number of bytes left of an incomplete command. */
  readonly end: string | number;
}

function wordsOf(args: Args): string[] {
  return Array.from({ length: args.count }, (_, index) => args.text(index));
}

/** Parses an input that is available all at once. */
function parseAll(input: string | Uint8Array, limits: RequestLimits = defaultLimits): Parsed {
  const bytes = Buffer.alloc(input.length + 2 * MARGIN, "$");
  bytes.set(Buffer.from(input as string, "latin1"), MARGIN);
  const end = MARGIN + input.length;
  const parser = new CommandParser(limits);
  const args = new Args(1);
  const commands: string[][] = [];
  let at = MARGIN;
  for (;;) {
    args.setMemory(bytes, viewOf(bytes));
    const next = parser.parse(bytes, at, end, args);
    if (next === INCOMPLETE) {
      invariant(
        at === end || parser.neededBytes > end - at,
        "the parser needs more bytes than it has",
      );
      return { commands, end: end - at };
    }
    if (next === MALFORMED || next === OVERLONG) return { commands, end: parser.error };
    invariant(next > at && next <= end, "a command ends after its start and within the input");
    commands.push(wordsOf(args));
    at = next;
  }
}

const encode = (...words: string[]): string => `*${words.length}\r\n${words.map(bulk).join("")}`;
const protocolError = (text: string): string => `Protocol error: ${text}`;

const BAD_COUNT = protocolError("invalid multibulk length");
const LONG_COUNT = protocolError("too big mbulk count string");
const BAD_LENGTH = protocolError("invalid bulk length");

describe("CommandParser with complete input", () => {
  test.each([
    { name: "one command", input: encode("GET", "a"), commands: [["GET", "a"]] },
    { name: "empty arguments", input: encode("SET", "", ""), commands: [["SET", "", ""]] },
    {
      name: "arguments with CR LF inside",
      input: encode("SET", "a\r\nb", "$3\r\n"),
      commands: [["SET", "a\r\nb", "$3\r\n"]],
    },
    {
      name: "pipelined commands",
      input: encode("A") + encode("B", "1") + "C 2\r\n",
      commands: [["A"], ["B", "1"], ["C", "2"]],
    },
    { name: "leading zeros in counts", input: "*01\r\n$0004\r\nPING\r\n", commands: [["PING"]] },
    { name: "an inline command", input: "PING x\r\n", commands: [["PING", "x"]] },
    { name: "an inline command ended by only LF", input: "PING\n", commands: [["PING"]] },
  ])("parses $name", ({ input, commands }) => {
    expect(parseAll(input)).toEqual({ commands, end: 0 });
  });

  test.each(["\r\n", "\n", "   \r\n", "*0\r\n", "*-1\r\n", "*-10\r\n", "*00\r\n"])(
    "treats %j as an empty request that does not affect the next command",
    (empty) => {
      const commands = [[], [], ["SET", "a", "b"], [], ["PING"]];
      const input = empty + empty + encode("SET", "a", "b") + empty + "PING\r\n";
      expect(parseAll(input)).toEqual({ commands, end: 0 });
    },
  );

  test.each([
    { count: "+1", end: BAD_COUNT },
    { count: " 1", end: BAD_COUNT },
    { count: "1 ", end: BAD_COUNT },
    { count: "", end: BAD_COUNT },
    { count: "-", end: BAD_COUNT },
    { count: "--1", end: BAD_COUNT },
    { count: "abc", end: BAD_COUNT },
    { count: "1.5", end: BAD_COUNT },
    { count: "0x1", end: BAD_COUNT },
    { count: "2147483649", end: BAD_COUNT },
    { count: String(2 ** 31), end: BAD_COUNT },
    { count: String(2 ** 32 + 1), end: BAD_COUNT },
    { count: "9223372036854775808", end: BAD_COUNT },
    { count: "18446744073709551617", end: BAD_COUNT },
    { count: "1".repeat(40), end: LONG_COUNT },
    { count: "-".repeat(40), end: LONG_COUNT },
  ])("rejects the count $count", ({ count, end }) => {
    const parsed = parseAll(`*${count}\r\n$4\r\nPING\r\n`);
    expect(parsed.commands).toEqual([]);
    expect([end, BAD_COUNT]).toContain(parsed.end);
  });

  test.each(["*1\n$4\r\nPING\r\n", "*1\rX$4\r\nPING\r\n", "*1\r\r\n$4\r\nPING\r\n", "*\r\n"])(
    "rejects the line ending of the count in %j",
    (input) => {
      expect(parseAll(input)).toEqual({ commands: [], end: BAD_COUNT });
    },
  );

  test.each([
    "-1",
    "+4",
    " 4",
    "4 ",
    "",
    "-0",
    "abc",
    "4.0",
    String(512 * KIB * KIB + 1),
    String(2 ** 31),
    String(2 ** 32 + 4),
    "9223372036854775808",
    "18446744073709551620",
    "4".repeat(40),
  ])("rejects the length %s", (length) => {
    const parsed = parseAll(`*1\r\n$${length}\r\nPING\r\n`);
    expect(parsed).toEqual({ commands: [], end: BAD_LENGTH });
  });

  test.each(["*1\r\n$4\nPING\r\n", "*1\r\n$4\rPING\r\n", "*1\r\n$\r\n"])(
    "rejects the line ending of the length in %j",
    (input) => {
      expect(parseAll(input)).toEqual({ commands: [], end: BAD_LENGTH });
    },
  );

  test.each([
    { type: ":", shown: ":" },
    { type: "*", shown: "*" },
    { type: "%", shown: "%" },
    { type: " ", shown: " " },
    { type: "\r", shown: "\\xd" },
    { type: "\0", shown: "\\x0" },
    { type: "\xff", shown: "\\xff" },
  ])("rejects an argument that starts with $shown", ({ type, shown }) => {
    const end = protocolError(`expected '$', got '${shown}'`);
    expect(parseAll(`*2\r\n$3\r\nGET\r\n${type}1\r\na\r\n`)).toEqual({ commands: [], end });
  });

  test.each(["*1\r\n$4\r\nPINGX\r\n", "*1\r\n$4\r\nPING\n\n", "*1\r\n$4\r\nPING\r\r"])(
    "rejects data that does not match its length: %j",
    (input) => {
      const end = protocolError("expected CRLF after bulk data");
      expect(parseAll(input)).toEqual({ commands: [], end });
    },
  );

  test.each(["*1\r\n$5\r\nPING\r\n", "*2\r\n$4\r\nPING\r\n", "*1\r\n$4\r\nPI", "*1", "*", "PING"])(
    "waits for the rest of %j",
    (input) => {
      expect(parseAll(input)).toEqual({ commands: [], end: input.length });
    },
  );

  test("does not parse RESP3 types or nested arrays from a client", () => {
    for (const input of ["%1\r\n", "~1\r\n", ">1\r\n", "|1\r\n", ",inf\r\n", "#t\r\n", "_\r\n"]) {
      const { commands, end } = parseAll(input + "PING\r\n");
      expect(end).toBe(0);
      expect(commands).toEqual([[input.trimEnd()], ["PING"]]);
    }
    const nested = parseAll("*1\r\n".repeat(100_000));
    expect(nested).toEqual({ commands: [], end: protocolError("expected '$', got '*'") });
  });
});

describe("request limits", () => {
  test.each([
    { limits: defaultLimits, more: 2 ** 31, text: "invalid multibulk length" },
    { limits: unauthenticatedLimits, more: 1, text: "unauthenticated multibulk length" },
  ])("apply to the argument count: $text", ({ limits, more, text }) => {
    const most = limits.argumentsMax;
    expect(parseAll(`*${most}\r\n`, limits).end).toBe(`*${most}\r\n`.length);
    expect(parseAll(`*${most + more}\r\n`, limits).end).toBe(protocolError(text));
  });

  test.each([
    { limits: defaultLimits, more: 2 ** 30, text: "invalid bulk length" },
    { limits: unauthenticatedLimits, more: 1, text: "unauthenticated bulk length" },
  ])("apply to the argument length: $text", ({ limits, more, text }) => {
    const most = limits.argumentBytesMax;
    const input = `*1\r\n$${most}\r\n`;
    expect(parseAll(input, limits).end).toBe(input.length);
    expect(parseAll(`*1\r\n$${most + more}\r\n`, limits).end).toBe(protocolError(text));
  });

  test("apply to the request size before the last argument has arrived", () => {
    const limits = { ...defaultLimits, argumentBytesMax: 100, requestBytesMax: 250 };
    const value = bulk("x".repeat(100));
    expect(parseAll(`*2\r\n${value}${value}`, limits).commands.length).toBe(1);
    expect(parseAll(`*3\r\n${value}${value}$100\r\n`, limits).end).toBe(
      "the command is larger than 250 bytes and must be split up; it was not executed",
    );
  });

  test("apply to the length of an inline command", () => {
    const most = "x".repeat(defaultLimits.inlineBytesMax - 1);
    expect(parseAll(`${most}\n`).commands).toEqual([[most]]);
    const tooBig = protocolError("too big inline request");
    expect(parseAll(`${most}xx\n`).end).toBe(tooBig);
    expect(parseAll(`${most}xx`).end).toBe(tooBig);
  });
});

/** Feeds an input in chunks, as a session does, so that the parser has to resume. */
function parseInPieces(
  input: Uint8Array,
  cuts: readonly number[],
  limits: RequestLimits = defaultLimits,
): Parsed {
  const bytes = Buffer.alloc(input.length, 0xdd);
  const parser = new CommandParser(limits);
  const args = new Args(1);
  const commands: string[][] = [];
  let at = 0;
  for (const end of [...cuts, input.length]) {
    bytes.set(input.subarray(0, end));
    for (;;) {
      args.setMemory(bytes, viewOf(bytes));
      const next = parser.parse(bytes, at, end, args);
      if (next === MALFORMED || next === OVERLONG) return { commands, end: parser.error };
      if (next === INCOMPLETE) break;
      commands.push(wordsOf(args));
      at = next;
      if (at === end) break;
    }
  }
  return { commands, end: input.length - at };
}

const anyWord = fc.string({ unit: "binary-ascii", maxLength: 40 });
const anyCommand = fc.array(anyWord, { minLength: 1, maxLength: 5 });
const anyRequest = fc.oneof(
  { weight: 4, arbitrary: anyCommand.map((words) => encode(...words)) },
  fc.constantFrom("PING\r\n", "SET 'a b' \"c\\n\"\n", "\r\n", "*0\r\n", "*-1\r\n"),
);
/** Generates pipelined requests, in some of which one byte is changed or removed. */
const anyInput = fc
  .tuple(
    fc.array(anyRequest, { maxLength: 6 }).map((requests) => requests.join("")),
    fc.nat(),
    fc.option(fc.constantFrom("\r", "\n", "$", "*", "-", "9", "\0", "")),
  )
  .map(([text, place, change]) => {
    if (change === null || text === "") return Buffer.from(text, "latin1");
    const at = place % text.length;
    return Buffer.from(text.slice(0, at) + change + text.slice(at + 1), "latin1");
  });

describe("CommandParser with random input", () => {
  test("round-trips encoded commands", async () => {
    await fc.assert(
      fc.property(fc.array(anyCommand, { maxLength: 8 }), (commands) => {
        const input = commands.map((words) => encode(...words)).join("");
        expect(parseAll(input)).toEqual({ commands, end: 0 });
      }),
      { seed: 1 },
    );
  });

  test("returns the same result however the input is split", async () => {
    const anyCuts = fc.array(fc.nat({ max: 400 }), { maxLength: 12 });
    await fc.assert(
      fc.property(anyInput, anyCuts, (input, cuts) => {
        const ordered = cuts.filter((cut) => cut < input.length).sort((a, b) => a - b);
        expect(parseInPieces(input, ordered)).toEqual(parseAll(input));
      }),
      propertyRuns(2_000, 2),
    );
  });

  test("returns the same result if the input arrives byte by byte", async () => {
    await fc.assert(
      fc.property(anyInput, (input) => {
        const cuts = Array.from({ length: input.length }, (_, index) => index);
        expect(parseInPieces(input, cuts)).toEqual(parseAll(input));
      }),
      propertyRuns(500, 3),
    );
  });

  test.each([
    { who: "default limits", limits: defaultLimits, seed: 5 },
    { who: "unauthenticated limits", limits: unauthenticatedLimits, seed: 6 },
  ])("parses corrupt input the same byte by byte with $who", async ({ limits, seed }) => {
    const odd = fc.constantFrom(
      ...["*1000000000\r\n", "*2000000\r\n", "*00001\r\n$1\r\na\r\n", "*+1\r\n", '"open\r\n'],
      ...["*1\r\n$99999999999\r\n", "*1\r\n$99999999\r\n", "*2\r\n$0\r\n\r\n$-1\r\n"],
    );
    const right = fc
      .array(fc.oneof({ weight: 4, arbitrary: anyRequest }, odd), { minLength: 1, maxLength: 3 })
      .map((requests) => Buffer.from(requests.join(""), "latin1"));
    await fc.assert(
      fc.property(corrupt(right), (input) => {
        const cuts = Array.from({ length: input.length }, (_, index) => index);
        expect(parseInPieces(input, cuts, limits)).toEqual(parseAll(input, limits));
      }),
      propertyRuns(3_000, seed),
    );
  });

  test.each(["1".repeat(40), "1".padStart(40, "0")])(
    "rejects the count %s whether or not the input is split",
    (count) => {
      const input = Buffer.from(`*${count}\r\n$4\r\nPING\r\n`);
      const refused = { commands: [], end: LONG_COUNT };
      expect([parseAll(input), parseInPieces(input, [38])]).toEqual([refused, refused]);
    },
  );

  test("never throws on garbage", async () => {
    const likely = fc.constantFrom(...Array.from("*$-+0123456789\r\n \"'\\x\0\xff"));
    await fc.assert(
      fc.property(
        fc.oneof(fc.uint8Array({ maxLength: 200 }), fc.string({ unit: likely, maxLength: 60 })),
        (garbage) => {
          const { end } = parseAll(garbage);
          expect(String(end)).toMatch(/^(Protocol error: \S.*|\d+)$/s);
        },
      ),
      propertyRuns(20_000, 4),
    );
  });

  test("takes linear time if the input arrives byte by byte", () => {
    const words = Array.from({ length: 2_000 }, (_, index) => `value-${index}`);
    const input = Buffer.from(encode(...words), "latin1");
    const bytes = Buffer.alloc(input.length);
    const parser = new CommandParser(defaultLimits);
    const args = new Args();
    let looks = 0;
    let next = INCOMPLETE;
    for (let end = 1; end <= input.length && next === INCOMPLETE; end++) {
      bytes[end - 1] = input[end - 1]!;
      // Like a session, do not parse again until enough bytes have arrived.
      if (end < parser.neededBytes) continue;
      looks++;
      next = parser.parse(bytes, 0, end, args);
    }
    expect(next).toBe(input.length);
    expect(args.count).toBe(2_000);
    expect(looks).toBeLessThan(2_000 * 6);
  });
});
