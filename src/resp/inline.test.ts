// Tests the quoting and escapes of inline commands, with a table and with random input.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { splitWords } from "./inline.ts";
import { propertyRuns } from "../../test/support/scale.ts";

/** Splits a line into latin1 arguments. Returns null if the quoting is invalid. */
function split(line: string): string[] | null {
  const bytes = Buffer.from(line, "latin1");
  const words = splitWords(bytes, 0, bytes.length);
  return words?.map((word) => Buffer.from(word).toString("latin1")) ?? null;
}

describe("splitWords", () => {
  test.each([
    { line: "", words: [] },
    { line: "  \t ", words: [] },
    { line: "PING", words: ["PING"] },
    { line: "  SET  a\tb \r", words: ["SET", "a", "b"] },
    { line: 'SET a "b c"', words: ["SET", "a", "b c"] },
    { line: 'SET a ""', words: ["SET", "a", ""] },
    { line: "SET a ''", words: ["SET", "a", ""] },
    { line: '"a\\n\\r\\t\\b\\a"', words: ["a\n\r\t\b\x07"] },
    { line: '"\\x41\\x00\\xff"', words: ["A\0\xff"] },
    { line: '"\\xZZ\\x4"', words: ["xZZx4"] },
    { line: '"a\\"b\\\\c\\q"', words: ['a"b\\cq'] },
    { line: "'a\\'b\\n\\\\ '", words: ["a'b\\n\\\\ "] },
    { line: `a"b c"`, words: ["ab c"] },
    { line: "caf\xc3\xa9 \xff", words: ["caf\xc3\xa9", "\xff"] },
    { line: "a\0b", words: ["a", "b"] },
    { line: "__proto__ constructor", words: ["__proto__", "constructor"] },
  ])("splits $line", ({ line, words }) => {
    expect(split(line)).toEqual(words);
  });

  test.each(['"', "'", '"abc', "'abc", '"a"b', "'a'b", 'a"b"c', '"abc\\', '"abc\\"', "'abc\\'"])(
    "rejects %s",
    (line) => {
      expect(split(line)).toBeNull();
    },
  );

  test("splits a long line in linear time", () => {
    const words = Array.from({ length: 30_000 }, () => "x");
    expect(split(words.join(" "))).toEqual(words);
    expect(split(`"${"\\x41".repeat(15_000)}"`)).toEqual(["A".repeat(15_000)]);
  });

  test("round-trips any quoted arguments", async () => {
    const hex = (byte: number): string => `\\x${byte.toString(16).padStart(2, "0")}`;
    const quote = (text: string): string =>
      `"${Array.from(Buffer.from(text, "latin1"), hex).join("")}"`;
    const anyWord = fc.uint8Array({ maxLength: 20 }).map((b) => Buffer.from(b).toString("latin1"));
    await fc.assert(
      fc.property(fc.array(anyWord, { maxLength: 6 }), (words) => {
        expect(split(words.map(quote).join(" "))).toEqual(words);
      }),
    );
  });

  test("never throws on arbitrary input", async () => {
    const likely = fc.constantFrom(...Array.from("\"'\\x4 ab\0\xff"));
    await fc.assert(
      fc.property(fc.string({ unit: likely, maxLength: 30 }), (line) => {
        expect(split(line)?.join("").length ?? 0).toBeLessThanOrEqual(line.length);
      }),
      propertyRuns(5_000),
    );
  });
});
