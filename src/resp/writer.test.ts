// Tests the encoding of replies in RESP2 and RESP3, buffer growth and reuse, and error counts.
import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import { bufferPool } from "../base/buffer-pool.ts";
import { viewOf } from "../base/bytes.ts";
import { NullReplyWriter, type ReplyWriter } from "./reply-writer.ts";
import { RespWriter } from "./writer.ts";

// A writer fills its whole buffer before it overflows, and one that an earlier test has left in the
// pool can be twice as large as requested.
beforeEach(() => {
  while (bufferPool.spareBytes > 0) bufferPool.age();
});

/** Returns the output of `write` in both protocols, decoded as latin1. */
function written(write: (reply: ReplyWriter) => void): { resp2: string; resp3: string } {
  const [resp2, resp3] = [2, 3].map((protocol) => {
    const writer = new RespWriter(16);
    writer.protocol = protocol;
    write(writer);
    return writer.take().toString("latin1");
  });
  return { resp2: resp2!, resp3: resp3! };
}

const bulkOf = (text: string) => (reply: ReplyWriter) => {
  const bytes = Buffer.from(`..${text}..`, "latin1");
  reply.bulk(bytes, viewOf(bytes), 2, text.length);
};

describe("RespWriter", () => {
  test.each<{ name: string; write: (reply: ReplyWriter) => void; resp2: string; resp3?: string }>([
    { name: "OK", write: (r) => r.ok(), resp2: "+OK\r\n" },
    { name: "a simple string", write: (r) => r.simple("PONG"), resp2: "+PONG\r\n" },
    { name: "an error", write: (r) => r.error("ERR no"), resp2: "-ERR no\r\n" },
    {
      name: "an error with line breaks on one line",
      write: (r) => r.error("ERR a\r\nb\nc"),
      resp2: "-ERR a  b c\r\n",
    },
    {
      name: "an error without its trailing line breaks",
      write: (r) => r.error("ERR a\r\n\n"),
      resp2: "-ERR a\r\n",
    },
    {
      name: "an error with non-ASCII bytes from a client",
      write: (r) => r.error("ERR caf\xc3\xa9"),
      resp2: "-ERR caf\xc3\xa9\r\n",
    },
    {
      name: "an error with characters whose low byte is CR or LF",
      write: (r) => r.error("ERR \u010d\u010a+OK"),
      resp2: "-ERR   +OK\r\n",
    },
    { name: "zero", write: (r) => r.integer(0), resp2: ":0\r\n" },
    { name: "a negative integer", write: (r) => r.integer(-1), resp2: ":-1\r\n" },
    { name: "2^31 - 1", write: (r) => r.integer(2147483647), resp2: ":2147483647\r\n" },
    { name: "2^31", write: (r) => r.integer(2147483648), resp2: ":2147483648\r\n" },
    { name: "2^53 - 1", write: (r) => r.integer(9007199254740991), resp2: ":9007199254740991\r\n" },
    {
      name: "a 64-bit integer",
      write: (r) => r.integerText("-9223372036854775808"),
      resp2: ":-9223372036854775808\r\n",
    },
    { name: "a binary bulk string", write: bulkOf("a\r\n\xff"), resp2: "$4\r\na\r\n\xff\r\n" },
    { name: "an empty bulk string", write: bulkOf(""), resp2: "$0\r\n\r\n" },
    { name: "a UTF-8 bulk string", write: (r) => r.bulkText("né"), resp2: "$3\r\nn\xc3\xa9\r\n" },
    { name: "null", write: (r) => r.nil(), resp2: "$-1\r\n", resp3: "_\r\n" },
    { name: "a null array", write: (r) => r.nilArray(), resp2: "*-1\r\n", resp3: "_\r\n" },
    { name: "an array", write: (r) => r.array(3), resp2: "*3\r\n" },
    { name: "an empty array", write: (r) => r.array(0), resp2: "*0\r\n" },
    { name: "a map", write: (r) => r.map(2), resp2: "*4\r\n", resp3: "%2\r\n" },
    { name: "a set", write: (r) => r.set(2), resp2: "*2\r\n", resp3: "~2\r\n" },
    { name: "a push message", write: (r) => r.push(2), resp2: "*2\r\n", resp3: ">2\r\n" },
    { name: "a double", write: (r) => r.double("1.5"), resp2: "$3\r\n1.5\r\n", resp3: ",1.5\r\n" },
    { name: "infinity", write: (r) => r.double("inf"), resp2: "$3\r\ninf\r\n", resp3: ",inf\r\n" },
    { name: "true", write: (r) => r.boolean(true), resp2: ":1\r\n", resp3: "#t\r\n" },
    { name: "false", write: (r) => r.boolean(false), resp2: ":0\r\n", resp3: "#f\r\n" },
    {
      name: "verbatim text",
      write: (r) => r.verbatim("txt", "hé"),
      resp2: "$3\r\nh\xc3\xa9\r\n",
      resp3: "=7\r\ntxt:h\xc3\xa9\r\n",
    },
    { name: "raw bytes", write: (r) => r.raw(Buffer.from(":5\r\n")), resp2: ":5\r\n" },
  ])("writes $name", ({ write, resp2, resp3 }) => {
    expect(written(write)).toEqual({ resp2, resp3: resp3 ?? resp2 });
  });

  test("writes integers of any size in decimal", async () => {
    await fc.assert(
      fc.property(fc.maxSafeInteger(), (value) => {
        expect(written((reply) => reply.integer(value)).resp2).toBe(`:${value}\r\n`);
      }),
    );
    for (let value = 1; value < 2 ** 31; value *= 10) {
      for (const near of [value - 1, value, value + 1]) {
        expect(written((reply) => reply.array(near)).resp2).toBe(`*${near}\r\n`);
      }
    }
  });

  test("preserves its output while the buffer grows", async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 600 }), { maxLength: 20 }), (values) => {
        const writer = new RespWriter(1);
        const expected: Buffer[] = [];
        for (const value of values) {
          writer.bulk(value, viewOf(value), 0, value.length);
          expected.push(
            Buffer.from(`$${value.length}\r\n`),
            Buffer.from(value),
            Buffer.from("\r\n"),
          );
        }
        expect(writer.take().equals(Buffer.concat(expected))).toBe(true);
      }),
    );
  });

  test("keeps the earlier output when take() is given an offset", () => {
    const writer = new RespWriter();
    writer.ok();
    const from = writer.length;
    writer.integer(1);
    expect(writer.take(from).toString()).toBe(":1\r\n");
    writer.integer(2);
    expect(writer.take().toString()).toBe("+OK\r\n:2\r\n");
    expect(writer.length).toBe(0);
  });

  test("does not overwrite a buffer that take() has returned", () => {
    const writer = new RespWriter();
    writer.bulkText("secret of one client");
    const taken = writer.take();
    writer.bulkText("another's, same size");
    expect(taken.toString()).toBe("$20\r\nsecret of one client\r\n");
  });

  test("shrinks its buffer after a large reply", () => {
    const writer = new RespWriter(1024);
    const big = new Uint8Array(8 * 1024 * 1024);
    writer.bulk(big, viewOf(big), 0, big.length);
    writer.take();
    // The pool may have a buffer of up to twice that size from an earlier test.
    expect(writer.bytes.length).toBeLessThanOrEqual(2 * 1024);
  });

  test("replaces a reply above the limit with an error, in bounded memory", () => {
    const writer = new RespWriter(64, 10_000);
    const value = Buffer.alloc(900, 0x61);
    const view = new DataView(value.buffer, value.byteOffset, value.length);
    writer.array(1_000);
    for (let item = 0; item < 1_000; item++) {
      writer.bulk(value, view, 0, value.length);
      writer.integer(item);
    }
    expect(writer.overflowed).toBe(true);
    expect(writer.bytes.length).toBeLessThan(40_000);
    expect(writer.take().toString()).toMatch(/^-ERR the reply was longer than .*\r\n$/);
    writer.ok();
    expect(writer.take().toString()).toBe("+OK\r\n");
  });

  test("keeps earlier replies after an overflow, and counts the exact size", () => {
    const [limited, whole] = [new RespWriter(64, 1_000), new RespWriter(64)];
    const value = Buffer.alloc(90, 0x61);
    for (const writer of [limited, whole]) {
      writer.ok();
      for (let item = 0; item < 100; item++) {
        writer.bulk(value, viewOf(value), 0, item % 90);
        writer.wholeDouble(item * 1_000_003);
        writer.bulkText("text");
        writer.simple("line");
        writer.raw(value);
        writer.nil();
      }
    }
    expect([limited.overflowed, limited.size]).toEqual([true, whole.length]);
    limited.rejectOverflow("+OK\r\n".length, true);
    expect(limited.take().toString()).toMatch(/^\+OK\r\n-ERR the reply is longer .*\r\n$/);
  });

  test("accepts one value above its limit, and follows the limit of its recipient", () => {
    const writer = new RespWriter(64, 1_000);
    writer.raw(Buffer.alloc(50_000));
    writer.nil();
    writer.recipient = { replyBytesMax: 100_001 };
    writer.raw(Buffer.alloc(40_000));
    expect(writer.overflowed).toBe(false);
    writer.raw(Buffer.alloc(40_000));
    expect(writer.overflowed).toBe(true);
  });

  test("encodes short and long texts as UTF-8", () => {
    for (const last of ["a", "\x7f", "\x80", "é", "Ł", "😀"]) {
      for (let length = 0; length < 70; length++) {
        const text = "x".repeat(length) + last;
        const bytes = Buffer.from(text).toString("latin1");
        expect(written((reply) => reply.bulkText(text))).toEqual(written(bulkOf(bytes)));
      }
    }
  });

  test("counts errors in total and by code, in bounded memory", () => {
    const writer = new RespWriter();
    for (const text of ["ERR a", "ERR b", "WRONGTYPE c", "LONE"]) writer.error(text);
    expect([...writer.errorsByCode]).toEqual([
      ["ERR", 2],
      ["WRONGTYPE", 1],
      ["LONE", 1],
    ]);
    for (let code = 0; code < 1000; code++) writer.error(`E${code} x`);
    expect(writer.errors).toBe(1004);
    expect(writer.errorsByCode.size).toBeLessThanOrEqual(129);
  });
});

test("the null writer discards everything", () => {
  const reply: ReplyWriter = new NullReplyWriter();
  reply.array(2);
  bulkOf("x")(reply);
  reply.error("ERR x");
  expect(reply).toEqual(new NullReplyWriter());
});
