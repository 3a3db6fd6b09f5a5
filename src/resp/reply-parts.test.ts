// Tests that RESP replies are split at the boundaries of their values.
import { expect, test } from "vitest";
import { filterStrings, itemsOf } from "./reply-parts.ts";

test.each([
  ["+OK\r\n", ":12\r\n", "$3\r\na\r\n\r\n", "$-1\r\n", "-ERR no\r\n", "*-1\r\n"],
  ["*2\r\n*1\r\n:1\r\n$2\r\n*9\r\n", "*0\r\n", "$0\r\n\r\n"],
  ["%2\r\n+a\r\n:1\r\n+b\r\n~1\r\n,1.5\r\n", "_\r\n", "#t\r\n", "=5\r\ntxt:a\r\n", "(99\r\n"],
])("splits an array that starts with %j", (...items) => {
  const reply = Buffer.from(`*${items.length}\r\n${items.join("")}`);
  expect(itemsOf(reply).map((item) => Buffer.from(item).toString())).toEqual(items);
});

test("filterStrings keeps the accepted strings, which may be empty or contain line breaks", () => {
  const reply = Buffer.from("*3\r\n$0\r\n\r\n$1\r\na\r\n$10\r\n$1\r\nb\r\nccc\r\n");
  const kept = filterStrings(reply, (offset, length) => length === 0 || reply[offset] === 0x24);
  expect(String(kept)).toBe("*2\r\n$0\r\n\r\n$10\r\n$1\r\nb\r\nccc\r\n");
});
