// The upper half of a 32 x 32-bit multiplication, for 64-bit hash functions.

/**
 * Returns the high 32 bits of the unsigned product of two words. `Math.imul` gives the low 32 bits.
 */
export function highProduct(left: number, right: number): number {
  const leftHigh = left >>> 16;
  const leftLow = left & 0xffff;
  const rightHigh = right >>> 16;
  const rightLow = right & 0xffff;
  // Each sum stays below 2^32.
  const middle = leftHigh * rightLow + ((leftLow * rightLow) >>> 16);
  const middle2 = leftLow * rightHigh + (middle & 0xffff);
  return leftHigh * rightHigh + (middle >>> 16) + (middle2 >>> 16);
}
