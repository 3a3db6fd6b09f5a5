// Tests the format of the record of a node's last start.
import { expect, test } from "vitest";
import { decodeLastStart, encodeLastStart } from "./last-start.ts";

const START = { settings: { maxmemory: "1024" }, salt: "00", password: "ab", users: "" };
const TEXT =
  '{"format":1,"checksum":1123366970,"start":{"settings":{"maxmemory":"1024"},' +
  '"salt":"00","password":"ab","users":""}}\n';

test("has the documented format", () => {
  expect(encodeLastStart(START)).toBe(TEXT);
  expect(decodeLastStart(TEXT)).toEqual(START);
});

test("corruption is not mistaken for a changed configuration", () => {
  const texts = ["", "null", "{}", TEXT.replace("1024", "1025"), TEXT.replace(":1,", ":2,")];
  expect(texts.map(decodeLastStart)).toEqual(texts.map(() => null));
});
