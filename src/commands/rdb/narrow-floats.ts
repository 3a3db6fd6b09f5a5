// Converts 16-bit and 32-bit floats to the short decimal numbers that JSON.GET prints for them. It
// uses only operations that ECMAScript defines exactly, so that all replicas get the same digits.

const SINGLE_DIGITS_MAX = 9;
const HALF_DIGITS_MAX = 5;
const scratch = new DataView(new ArrayBuffer(4));

/** The value of an IEEE 754 half-precision float, or NaN if it is not finite. */
export function halfOf(bits: number): number {
  scratch.setUint16(0, bits);
  const value = scratch.getFloat16(0);
  return Number.isFinite(value) ? value : NaN;
}

/** The value of a bfloat16, which is the upper half of a single-precision float. */
export function brainFloatOf(bits: number): number {
  scratch.setUint32(0, bits << 16);
  return scratch.getFloat32(0);
}

/** The number with the fewest digits that rounds to the same single-precision float. */
export function shortestSingle(value: number): number {
  if (value === 0 || !Number.isFinite(value)) return value;
  return shortest(value, SINGLE_DIGITS_MAX, (rounded) => Math.fround(rounded) === value);
}

/** Like {@link shortestSingle} for a 16-bit float, except that integers keep all their digits. */
export function shortestHalf(bits: number, valueOf: (bits: number) => number): number {
  const value = valueOf(bits);
  if (Number.isInteger(value) || !Number.isFinite(value)) return value;
  const size = Math.abs(value);
  const low = (size + Math.abs(valueOf(bits - 1))) / 2;
  const high = (size + Math.abs(valueOf(bits + 1))) / 2;
  // A number halfway between two floats rounds to the one whose last bit is zero.
  const winsTies = bits % 2 === 0;
  return shortest(value, HALF_DIGITS_MAX, (rounded) => {
    const other = Math.abs(rounded);
    return winsTies ? low <= other && other <= high : low < other && other < high;
  });
}

function shortest(value: number, digitsMax: number, isSame: (rounded: number) => boolean): number {
  for (let digits = 1; digits <= digitsMax; digits++) {
    const rounded = Number(value.toPrecision(digits));
    if (isSame(rounded)) return rounded;
  }
  return value;
}
