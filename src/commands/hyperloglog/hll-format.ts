// The header and the dense encoding of a HyperLogLog, which are byte for byte the same as in Redis.
// See docs/internals/hyperloglog-format.md.

export const REGISTERS = 16384;
/** The maximum value of a register: the 50 hash bits that do not select the register, plus one. */
export const REGISTER_MAX = 51;

/**
 * The header contains the magic string, the encoding, three unused bytes and the cached
 * cardinality.
 */
export const HEADER_BYTES = 16;
export const DENSE_BYTES: number = HEADER_BYTES + (REGISTERS * 6) / 8;
/** The maximum length to which a sparse value grows: Redis's default for `hll-sparse-max-bytes`. */
export const SPARSE_BYTES_MAX = 3000;

const MAGIC = [0x48, 0x59, 0x4c, 0x4c];
const ENCODING_AT = 4;
const COUNT_AT = 8;
/**
 * The highest byte of the cached cardinality. Its highest bit is set if the cardinality is stale.
 */
const STALE_AT = 15;
const STALE = 0x80;

export const ENCODING_DENSE = 0;
export const ENCODING_SPARSE = 1;

/** Returns the encoding of a value, or -1 if the value is not a HyperLogLog. */
export function encodingOf(bytes: Uint8Array, at: number, length: number): number {
  if (length < HEADER_BYTES) return -1;
  for (let place = 0; place < MAGIC.length; place++) {
    if (bytes[at + place] !== MAGIC[place]) return -1;
  }
  const encoding = bytes[at + ENCODING_AT]!;
  if (encoding === ENCODING_SPARSE) return encoding;
  return encoding === ENCODING_DENSE && length === DENSE_BYTES ? encoding : -1;
}

/** Writes the header of an empty HyperLogLog. */
export function writeHeader(bytes: Uint8Array, encoding: number): void {
  bytes.fill(0, 0, HEADER_BYTES);
  bytes.set(MAGIC);
  bytes[ENCODING_AT] = encoding;
}

/** Changes the encoding in a header. */
export function setEncoding(bytes: Uint8Array, encoding: number): void {
  bytes[ENCODING_AT] = encoding;
}

/** Returns the high word of the cached cardinality. It is negative if the cardinality is stale. */
export function storedCountHigh(view: DataView, at: number): number {
  return view.getInt32(at + COUNT_AT + 4, true);
}

/** Returns the low word of the cached cardinality. */
export function storedCountLow(view: DataView, at: number): number {
  return view.getUint32(at + COUNT_AT, true);
}

/** Marks the cached cardinality in the header at `at` as stale. */
export function markStale(bytes: Uint8Array, at: number): void {
  bytes[at + STALE_AT]! |= STALE;
}

/** Returns the offset of a register in a dense value. It may extend into the next byte. */
export function denseOffsetOf(index: number): number {
  return HEADER_BYTES + ((index * 6) >>> 3);
}

/** Returns a register of the dense value at `at`. Registers have six bits, lowest bits first. */
export function denseRegister(bytes: Uint8Array, at: number, index: number): number {
  const bit = index * 6;
  const byte = at + HEADER_BYTES + (bit >>> 3);
  const shift = bit & 7;
  const next = shift > 2 ? bytes[byte + 1]! : 0;
  return ((bytes[byte]! >>> shift) | (next << (8 - shift))) & 63;
}

/** Sets a register of the dense value whose header starts at `at`. */
export function setDenseRegister(
  bytes: Uint8Array,
  at: number,
  index: number,
  value: number,
): void {
  const bit = index * 6;
  const byte = at + HEADER_BYTES + (bit >>> 3);
  const shift = bit & 7;
  bytes[byte] = (bytes[byte]! & ~(63 << shift)) | (value << shift);
  if (shift <= 2) return;
  const back = 8 - shift;
  bytes[byte + 1] = (bytes[byte + 1]! & ~(63 >>> back)) | (value >>> back);
}
