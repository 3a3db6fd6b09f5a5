// Tests CRC-64/Jones against its standard check value and a payload from redis-server.
import { expect, test } from "vitest";
import { crc64 } from "./crc64.ts";

test.each([
  ["", "0000000000000000"],
  ["123456789", "e9c6d914c4b8d9ca"],
  ["\x00\xc0\xf4\x0a\x00", "82efa75ad7ce7444"],
])("computes the checksum of %j", (text, expected) => {
  const bytes = Buffer.from(`x${text}x`, "latin1");
  const { high, low } = crc64(bytes, 1, bytes.length - 2);
  const digits = [high, low].map((half) => (half >>> 0).toString(16).padStart(8, "0"));
  expect(digits.join("")).toBe(expected);
});

test("gives the same checksum for any division of the input", () => {
  const bytes = Uint8Array.from({ length: 100 }, (_, at) => at * 167 + 13).subarray(3);
  const byByte = bytes.reduce((sum, _, at) => crc64(bytes, at, 1, sum), crc64(bytes, 0, 0));
  for (let at = 0; at <= bytes.length; at++)
    expect(crc64(bytes, at, bytes.length - at, crc64(bytes, 0, at))).toEqual(byByte);
});
