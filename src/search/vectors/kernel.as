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

/** Multiplies `size` floats by `signs`, and applies the Hadamard transform. */
export function mix(floats: usize, signs: usize, size: usize): void {
  const end = floats + size * 4;
  for (let at = floats; at < end; at += 16, signs += 16) {
    let v = f32x4.mul(v128.load(at), v128.load(signs));
    v = f32x4.add(f32x4.mul(v, f32x4(1, -1, 1, -1)), v128.shuffle<f32>(v, v, 1, 0, 3, 2));
    v = f32x4.add(f32x4.mul(v, f32x4(1, 1, -1, -1)), v128.shuffle<f32>(v, v, 2, 3, 0, 1));
    v128.store(at, v);
  }
  for (let half: usize = 16; half < size * 4; half *= 2) {
    for (let at = floats; at < end; at += half) {
      for (const stop = at + half; at < stop; at += 16) {
        const a = v128.load(at);
        const b = v128.load(at + half);
        v128.store(at, f32x4.add(a, b));
        v128.store(at + half, f32x4.sub(a, b));
      }
    }
  }
}

/** Stores a bit for each of 512 floats, which is set if the float is less than 0. */
export function pack(floats: usize, out: usize): void {
  const zero = f32x4.splat(0);
  for (const end = out + 64; out < end; floats += 32, out++) {
    const low = i32x4.bitmask(f32x4.lt(v128.load(floats), zero));
    store<u8>(out, low | (i32x4.bitmask(f32x4.lt(v128.load(floats, 16), zero)) << 4));
  }
}

@inline
function differing(a: usize, b: usize): u64 {
  const low = popcnt(load<u64>(a) ^ load<u64>(b)) + popcnt(load<u64>(a, 8) ^ load<u64>(b, 8));
  return low + popcnt(load<u64>(a, 16) ^ load<u64>(b, 16)) + popcnt(load<u64>(a, 24) ^ load<u64>(b, 24));
}

/**
 * Stores `position << 16 | bits` for each of `count` sketches that differs from the query's in at
 * most `bitsMax` bits. Returns their number.
 */
export function compare(query: usize, at: usize, count: u32, bitsMax: u32, out: usize): usize {
  let to = out;
  for (let position: u32 = 0; position < count; position++, at += 64) {
    const bits = <u32>(differing(at, query) + differing(at + 32, query + 32));
    if (bits > bitsMax) continue;
    store<u32>(to, (position << 16) | bits);
    to += 4;
  }
  return (to - out) / 4;
}
