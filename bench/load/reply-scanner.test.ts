// Tests that the scanner counts replies however the stream is split, and detects wrong replies.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { ReplyScanner, type ReplyErrors } from "./reply-scanner.ts";

function scan(
  chunks: readonly string[],
  bulkBytes = -1,
  integerMin = 0,
): ReplyErrors & { replies: number } {
  const tally: ReplyErrors = { errors: 0, firstError: "" };
  const scanner = new ReplyScanner(tally, { bulkBytes, integerMin });
  const counts = chunks.map((text) => scanner.feed(Buffer.from(text, "latin1"), text.length));
  return { ...tally, replies: counts.reduce((sum, count) => sum + count, 0) };
}

describe("ReplyScanner", () => {
  test.each([
    { name: "counts simple strings", text: "+OK\r\n+QUEUED\r\n", replies: 2, errors: 0, first: "" },
    { name: "counts integers", text: ":0\r\n:12\r\n", replies: 2, errors: 0, first: "" },
    { name: "counts a bulk string", text: "$5\r\n+a\r\nb\r\n", replies: 1, errors: 0, first: "" },
    { name: "counts an empty bulk string", text: "$0\r\n\r\n", replies: 1, errors: 0, first: "" },
    {
      name: "reports a null reply",
      text: "$-1\r\n",
      replies: 1,
      errors: 1,
      first: "missing value",
    },
    {
      name: "reports an error reply",
      text: "-OOM no\r\n+OK\r\n",
      replies: 2,
      errors: 1,
      first: "-OOM no",
    },
    {
      name: "keeps the text of the first error",
      text: "-A\r\n-B\r\n",
      replies: 2,
      errors: 2,
      first: "-A",
    },
    {
      name: "does not count an incomplete reply",
      text: "+OK\r\n$100\r\nabc",
      replies: 1,
      errors: 0,
      first: "",
    },
  ])("$name", ({ text, replies, errors, first }) => {
    expect(scan([text])).toEqual({ replies, errors, firstError: first });
  });

  test("reports a value with an unexpected length", () => {
    expect(scan(["$3\r\nabc\r\n"], 3).errors).toBe(0);
    expect(scan(["$3\r\nabc\r\n"], 100)).toMatchObject({ errors: 1, replies: 1 });
  });

  test("reports a WAIT that reached no replica", () => {
    expect(scan([":1\r\n"], -1, 1).errors).toBe(0);
    expect(scan([":0\r\n"], -1, 1)).toMatchObject({ errors: 1, firstError: "integer reply 0" });
  });

  test("counts a nested array as one reply", () => {
    const chunks = ["*2\r\n*2\r\n:1\r\n$1\r", "\na\r\n*0\r\n", "*0\r\n*2\r\n+OK\r\n"];
    expect(scan(chunks)).toMatchObject({ errors: 0, replies: 2 });
  });

  test("rejects input that is not a RESP reply", () => {
    expect(() => scan(["HTTP/1.1 400 Bad Request\r\n"])).toThrow(RangeError);
  });

  test("returns the same counts however the stream is split", async () => {
    const reply = fc.oneof(
      fc.constantFrom("+OK\r\n", ":7\r\n", "$-1\r\n", "-ERR no\r\n"),
      fc.string({ maxLength: 40 }).map((text) => {
        const bytes = Buffer.from(text).toString("latin1");
        return `$${bytes.length}\r\n${bytes}\r\n`;
      }),
    );
    const cuts = fc.array(fc.integer({ min: 1, max: 7 }), { minLength: 1, maxLength: 20 });
    await fc.assert(
      fc.property(fc.array(reply, { maxLength: 20 }), cuts, (replies, sizes) => {
        const text = replies.join("");
        const chunks: string[] = [];
        for (let at = 0, turn = 0; at < text.length; turn++) {
          const size = sizes[turn % sizes.length]!;
          chunks.push(text.slice(at, at + size));
          at += size;
        }
        expect(scan(chunks)).toEqual(scan([text]));
        expect(scan(chunks).replies).toBe(replies.length);
      }),
    );
  });
});
