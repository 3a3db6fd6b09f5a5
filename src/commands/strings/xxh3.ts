// XXH3 with seed 0 and the default secret, written from the xxHash specification. The 64-bit hash
// serves DIGEST, and the 128-bit hash XADD's IDMPAUTO. The inner loops are in the kernel.
// Sums are reduced modulo 2^64 only where it matters, so they may be negative.
import { viewOf } from "../../base/bytes.ts";
import { BLOCK_BYTES as WINDOW_BYTES, kernel, SUMS_AT } from "../kernel.ts";

const secret: DataView = viewOf(
  Buffer.from(
    "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f" +
      "cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c" +
      "3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8" +
      "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364" +
      "eac5ac8334d3ebc3c581a0fffa1363eb170ddd51b7f0da49d316552629d4689e" +
      "2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e",
    "hex",
  ),
);
const SECRET_BYTES = 192;

const PRIME32_2 = 0x85ebca77n;
const PRIME64_1 = 0x9e3779b185ebca87n;
const PRIME64_2 = 0xc2b2ae3d27d4eb4fn;
const PRIME64_3 = 0x165667b19e3779f9n;
const PRIME64_4 = 0x85ebca77c2b2ae63n;
const PRIME_MX1 = 0x165667919e3779f9n;
const PRIME_MX2 = 0x9fb21c651e98df25n;

const MASK = 0xffff_ffff_ffff_ffffn;

/** The maximum input length for the algorithms that do not use stripes. */
const SHORT_BYTES_MAX = 240;
const STRIPE_BYTES = 64;
const STRIPES_PER_BLOCK = (SECRET_BYTES - STRIPE_BYTES) / 8;
const BLOCK_BYTES = STRIPE_BYTES * STRIPES_PER_BLOCK;

/**
 * Returns the 64-bit hash of a byte range.
 *
 * @example
 * xxh3(viewOf(Buffer.from("")), 0, 0) === 0x2d06800538d394c2n; // true
 */
export function xxh3(view: DataView, at: number, length: number): bigint {
  if (length > SHORT_BYTES_MAX) return hashLong(view, at, length);
  if (length > 16) return hashMedium(view, at, length);
  if (length > 8) return hash9To16(view, at, length);
  if (length >= 4) return hash4To8(view, at, length);
  return length > 0 ? hash1To3(view, at, length) : avalanche64(secretPair(56));
}

function hash1To3(view: DataView, at: number, length: number): bigint {
  const first = view.getUint8(at);
  const middle = view.getUint8(at + (length >>> 1));
  const last = view.getUint8(at + length - 1);
  const combined = (last | (length << 8) | (first << 16) | (middle << 24)) >>> 0;
  const key = (secret.getUint32(0, true) ^ secret.getUint32(4, true)) >>> 0;
  return avalanche64(BigInt(key) ^ BigInt(combined));
}

function hash4To8(view: DataView, at: number, length: number): bigint {
  const first = BigInt(view.getUint32(at, true));
  const last = BigInt(view.getUint32(at + length - 4, true));
  let value = secretPair(8) ^ (last | (first << 32n));
  value ^= rotate(value, 49n) ^ rotate(value, 24n);
  value = (value * PRIME_MX2) & MASK;
  value ^= (value >> 35n) + BigInt(length);
  value = (value * PRIME_MX2) & MASK;
  return value ^ (value >> 28n);
}

function hash9To16(view: DataView, at: number, length: number): bigint {
  const low = secretPair(24) ^ view.getBigUint64(at, true);
  const high = secretPair(40) ^ view.getBigUint64(at + length - 8, true);
  return avalanche(BigInt(length) + swapBytes(low) + high + foldProduct(low, high));
}

function hashMedium(view: DataView, at: number, length: number): bigint {
  begin(view, at, length);
  let sum = BigInt(length) * PRIME64_1;
  if (length <= 128) {
    for (let place = (length - 1) >>> 5; place >= 0; place--) {
      sum += mix(place * 16, place * 32);
      sum += mix(length - place * 16 - 16, place * 32 + 16);
    }
    return avalanche(sum);
  }
  for (let place = 0; place < 8; place++) sum += mix(place * 16, place * 16);
  sum = avalanche(sum);
  for (let place = 8; place < length >>> 4; place++) {
    sum += mix(place * 16, (place - 8) * 16 + 3);
  }
  return avalanche(sum + mix(length - 16, 119));
}

/** Returns the 128-bit hash of a byte range, which must have at least four bytes. */
export function xxh128(view: DataView, at: number, length: number): bigint {
  if (length <= 8) return wide4To8(view, at, length);
  if (length <= 16) return wide9To16(view, at, length);
  if (length <= SHORT_BYTES_MAX) return wideMedium(view, at, length);
  const low = hashLong(view, at, length);
  return (mergeSums(~(BigInt(length) * PRIME64_2), SECRET_BYTES - 75) << 64n) | low;
}

function wide4To8(view: DataView, at: number, length: number): bigint {
  const first = BigInt(view.getUint32(at, true));
  const last = BigInt(view.getUint32(at + length - 4, true));
  const product = (secretPair(16) ^ (first | (last << 32n))) * (PRIME64_1 + BigInt(length << 2));
  const high = ((product >> 64n) + (product << 1n)) & MASK;
  let low = (product & MASK) ^ (high >> 3n);
  low = ((low ^ (low >> 35n)) * PRIME_MX2) & MASK;
  return (avalanche(high) << 64n) | (low ^ (low >> 28n));
}

function wide9To16(view: DataView, at: number, length: number): bigint {
  const last = view.getBigUint64(at + length - 8, true);
  const first = (secretPair(32) ^ view.getBigUint64(at, true) ^ last) * PRIME64_1;
  const flipped = secretPair(48) ^ last;
  const high = ((first >> 64n) + flipped + (flipped & 0xffff_ffffn) * (PRIME32_2 - 1n)) & MASK;
  const low = ((first + (BigInt(length - 1) << 54n)) & MASK) ^ swapBytes(high);
  const second = low * PRIME64_2;
  return (avalanche((second >> 64n) + high * PRIME64_2) << 64n) | avalanche(second);
}

function wideMedium(view: DataView, at: number, length: number): bigint {
  begin(view, at, length);
  let [low, high] = [BigInt(length) * PRIME64_1, 0n];
  const sumAt = (from: number): bigint =>
    view.getBigUint64(at + from, true) + view.getBigUint64(at + from + 8, true);
  const mix32Bytes = (first: number, second: number, secretAt: number): void => {
    low = (low + mix(first, secretAt)) ^ sumAt(second);
    high = (high + mix(second, secretAt + 16)) ^ sumAt(first);
  };
  if (length <= 128) {
    for (let place = (length - 1) >>> 5; place >= 0; place--) {
      mix32Bytes(place * 16, length - place * 16 - 16, place * 32);
    }
  } else {
    for (let from = 0; from < 128; from += 32) mix32Bytes(from, from + 16, from);
    [low, high] = [avalanche(low), avalanche(high)];
    for (let from = 128; from + 32 <= length; from += 32) mix32Bytes(from, from + 16, from - 125);
    mix32Bytes(length - 16, length - 32, 103);
  }
  const upper = avalanche(low * PRIME64_1 + high * PRIME64_4 + BigInt(length) * PRIME64_2);
  return ((-upper & MASK) << 64n) | avalanche(low + high);
}

/** Mixes 16 bytes of the kernel's memory with 16 bytes of the secret. */
function mix(at: number, secretAt: number): bigint {
  return kernel().loops.mix(at, secretAt);
}

let hasSecret = false;

/** Loads the input, or a part of it, into the start of the kernel's memory. */
function begin(view: DataView, at: number, length: number): void {
  if (!hasSecret) kernel().load(SUMS_AT + STRIPE_BYTES, secret, 0, SECRET_BYTES);
  hasSecret = true;
  kernel().load(0, view, at, length);
}

const SUMS_START: readonly bigint[] = [
  0xc2b2ae3dn,
  PRIME64_1,
  PRIME64_2,
  PRIME64_3,
  PRIME64_4,
  PRIME32_2,
  0x27d4eb2f165667c5n,
  0x9e3779b1n,
];

function hashLong(view: DataView, at: number, length: number): bigint {
  const { view: memory, loops } = kernel();
  SUMS_START.forEach((value, place) => memory.setBigUint64(SUMS_AT + place * 8, value, true));
  for (let block = 0; block < length; block += BLOCK_BYTES) {
    const rest = length - block;
    if (block % WINDOW_BYTES === 0) begin(view, at + block, Math.min(WINDOW_BYTES, rest));
    // The last stripe is handled separately, even if it is complete.
    const stripes = Math.min(STRIPES_PER_BLOCK, Math.floor((rest - 1) / STRIPE_BYTES));
    loops.accumulate(block % WINDOW_BYTES, stripes, 0);
    if (rest > BLOCK_BYTES) loops.scramble();
  }
  begin(view, at + length - STRIPE_BYTES, STRIPE_BYTES);
  loops.accumulate(0, 1, SECRET_BYTES - 71);
  return mergeSums(BigInt(length) * PRIME64_1, 11);
}

function mergeSums(start: bigint, secretAt: number): bigint {
  let result = start;
  for (let place = 0; place < 64; place += 16) result += mix(SUMS_AT + place, secretAt + place);
  return avalanche(result);
}

/** Returns the XOR of two adjacent 64-bit words of the secret. */
function secretPair(at: number): bigint {
  return secret.getBigUint64(at, true) ^ secret.getBigUint64(at + 8, true);
}

/** Returns the XOR of the two halves of a 128-bit product. */
function foldProduct(left: bigint, right: bigint): bigint {
  const product = left * right;
  return (product & MASK) ^ (product >> 64n);
}

function rotate(value: bigint, bits: bigint): bigint {
  return ((value << bits) | (value >> (64n - bits))) & MASK;
}

function swapBytes(value: bigint): bigint {
  swapView.setBigUint64(0, value, true);
  return swapView.getBigUint64(0, false);
}

const swapView: DataView = viewOf(new Uint8Array(8));

function avalanche(sum: bigint): bigint {
  const value = sum & MASK;
  const product = ((value ^ (value >> 37n)) * PRIME_MX1) & MASK;
  return product ^ (product >> 32n);
}

/** The final mixing step of XXH64. */
function avalanche64(value: bigint): bigint {
  const product = ((value ^ (value >> 33n)) * PRIME64_2) & MASK;
  const product2 = ((product ^ (product >> 29n)) * PRIME64_3) & MASK;
  return product2 ^ (product2 >> 32n);
}
