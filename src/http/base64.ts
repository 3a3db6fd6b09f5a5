// Encodes short strings as base64 in place, which is faster than two calls into C++.
const DIGITS = Buffer.from("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");
/** The two digits for each value of 12 bits. */
const PAIRS = new Uint16Array(4096).map((_, at) => (DIGITS[at >> 6]! << 8) | DIGITS[at & 63]!);
const PADDING = 0x3d;

/** Encodes `source[from, end)` at offset `to`, and returns the offset after it. */
export function putBase64(
  source: DataView,
  from: number,
  end: number,
  target: DataView,
  to: number,
): number {
  let [next, at] = [from, to];
  for (; next + 4 <= end; next += 3, at += 4) {
    const bits = source.getInt32(next);
    target.setInt32(at, (PAIRS[bits >>> 20]! << 16) | PAIRS[(bits >> 8) & 0xfff]!);
  }
  if (next === end) return at;
  let bits = 0;
  for (let index = next; index < end; index++)
    bits |= source.getUint8(index) << (16 - 8 * (index - next));
  target.setInt32(at, (PAIRS[bits >> 12]! << 16) | PAIRS[bits & 0xfff]!);
  for (let digit = end - next + 1; digit < 4; digit++) target.setUint8(at + digit, PADDING);
  return at + 4;
}
