// The SIMD kernel of vector search, in AssemblyScript. It allocates nothing. The build compiles it
// into generated/kernel-code.ts if it has changed.

/**
 * Stores the dot product of a 16-bit query with each of `count` 8-bit vectors. `stride` is a
 * multiple of 16. The caller scales the query so that no sum overflows.
 */
export function multiply(query: usize, codes: usize, count: usize, stride: usize, out: usize): void {
  for (const outEnd = out + count * 4; out < outEnd; out += 4) {
    let low = i32x4.splat(0);
    let high = low;
    let at = query;
    for (const end = codes + stride; codes < end; codes += 16, at += 32) {
      low = i32x4.add(low, i32x4.dot_i16x8_s(v128.load8x8_s(codes), v128.load(at)));
      high = i32x4.add(high, i32x4.dot_i16x8_s(v128.load8x8_s(codes, 8), v128.load(at, 16)));
    }
    const sums = i32x4.add(low, high);
    const first = i32x4.extract_lane(sums, 0) + i32x4.extract_lane(sums, 1);
    store<i32>(out, first + i32x4.extract_lane(sums, 2) + i32x4.extract_lane(sums, 3));
  }
}
