// The loops of string commands that need 64-bit words, in AssemblyScript. The build compiles them
// into generated/kernel-code.ts. They use no SIMD, so that they run on every processor.

// kernel.ts describes the memory. Loops over `size` bytes may change the rest of the last word.
const SOURCE: usize = 16_384;
const REPEATED: usize = 32_768;
const SUMS: usize = 49_152;
const SECRET: usize = 49_216;
const CRC_TABLES: usize = 65_536;

export function countBits(size: usize): u32 {
  for (let at = size; at < size + 32; at += 8) store<u64>(at, 0);
  let count: u64 = 0;
  for (let at: usize = 0; at < size; at += 32) {
    const first = popcnt(load<u64>(at)) + popcnt(load<u64>(at, 8));
    count += first + popcnt(load<u64>(at, 16)) + popcnt(load<u64>(at, 24));
  }
  return <u32>count;
}

export function and(size: usize): void {
  for (let at: usize = 0; at < size; at += 8) store<u64>(at, load<u64>(at) & load<u64>(at, SOURCE));
}

export function or(size: usize): void {
  for (let at: usize = 0; at < size; at += 8) store<u64>(at, load<u64>(at) | load<u64>(at, SOURCE));
}

export function xor(size: usize): void {
  for (let at: usize = 0; at < size; at += 8) store<u64>(at, load<u64>(at) ^ load<u64>(at, SOURCE));
}

export function invert(size: usize): void {
  for (let at: usize = 0; at < size; at += 8) store<u64>(at, ~load<u64>(at));
}

export function keepSourceOnly(size: usize): void {
  for (let at: usize = 0; at < size; at += 8) store<u64>(at, ~load<u64>(at) & load<u64>(at, SOURCE));
}

export function dropSource(size: usize): void {
  for (let at: usize = 0; at < size; at += 8) store<u64>(at, load<u64>(at) & ~load<u64>(at, SOURCE));
}

export function dropRepeated(size: usize): void {
  for (let at: usize = 0; at < size; at += 8) store<u64>(at, load<u64>(at) & ~load<u64>(at, REPEATED));
}

/** Like `xor`, but also adds the bits that both blocks have to the repeated ones. */
export function xorOnce(size: usize): void {
  for (let at: usize = 0; at < size; at += 8)
    store<u64>(at, load<u64>(at, REPEATED) | (load<u64>(at) & load<u64>(at, SOURCE)), REPEATED);
  xor(size);
}

/** Keeps the greater of each pair of 6-bit registers. A step compares eight pairs. */
export function mergeRegisters(size: usize): void {
  const tops: u64 = 0x820820820820;
  for (let at: usize = 0; at < size; at += 6) {
    const own = load<u64>(at);
    const other = load<u64>(at, SOURCE);
    // No borrow leaves a register, and its top bit tells whether its lower bits are at least equal.
    const lower = (own | tops) - (other & ~tops);
    const less = ((~own & other) | ~((own ^ other) | lower)) & tops;
    const merged = own ^ ((own ^ other) & ((less << 1) - (less >> 5)));
    store<u32>(at, <u32>merged);
    store<u16>(at, <u16>(merged >> 32), 4);
  }
}

/** Like `mergeRegisters`, for sparse runs. Returns whether they cover exactly all registers. */
export function mergeRuns(size: usize): bool {
  store<u8>(size, 0, SOURCE);
  let covered: u32 = 0;
  for (let at: usize = 0; at < size; at++) {
    const run: u32 = load<u8>(at, SOURCE);
    const value = select<u32>(((run >> 2) & 31) + 1, 0, run >= 0x80);
    let length = run & select<u32>(3, 63, run >= 0x80);
    if (run >> 6 == 1) length = (length << 8) | load<u8>(++at, SOURCE);
    let bit = covered * 6;
    covered += length + 1;
    if (covered > 16_384) return false;
    // A run of zeros changes nothing, but a branch on the kind of each run would be slower.
    const lastBit = bit + select<u32>(length * 6, 0, run >= 0x80);
    do {
      const word: u32 = load<u16>(bit >> 3);
      const own = (word >> (bit & 7)) & 63;
      store<u16>(bit >> 3, word + ((max(own, value) - own) << (bit & 7)));
    } while ((bit += 6) <= lastBit);
  }
  return covered == 16_384;
}

/** Counts the registers with each value but 0, in eight tables so that increments overlap. */
export function countRegisters(size: usize): void {
  memory.fill(SOURCE, 0, 2048);
  for (let at: usize = 0; at < size; at += 6) {
    const word = load<u64>(at) << 16;
    if (word == 0) continue;
    tally(word, 0); tally(word, 1); tally(word, 2); tally(word, 3);
    tally(word, 4); tally(word, 5); tally(word, 6); tally(word, 7);
  }
  for (let at: usize = 2044; at >= 256; at -= 4)
    store<u32>(at - 256, load<u32>(at - 256, SOURCE) + load<u32>(at, SOURCE), SOURCE);
}

@inline function tally(word: u64, place: usize): void {
  const at = SOURCE + place * 256 + (<usize>(word >> (14 + 6 * place)) & 252);
  store<u32>(at, load<u32>(at) + 1);
}

/** Entry `256 * n + byte` is the CRC-64 of that byte followed by n zero bytes. */
function fillCrcTables(): void {
  for (let at: usize = 0; at < 4096; at++) {
    let sum = at < 256 ? <u64>at : load<u64>((at - 256) * 8, CRC_TABLES);
    // The Jones polynomial 0xad93d23594c935a9, bit-reversed.
    for (let bit = 0; bit < 8; bit++) sum = (sum >> 1) ^ ((sum & 1) * 0x95ac9329ac4bc9b5);
    store<u64>(at * 8, sum, CRC_TABLES);
  }
}

/** Continues the CRC-64 in the first sum. */
export function crc(size: usize): void {
  if (load<u64>(8, CRC_TABLES) == 0) fillCrcTables();
  let sum = load<u64>(SUMS);
  let at: usize = 0;
  // The second word does not depend on the sum, so the processor handles both at the same time.
  for (; at + 16 <= size; at += 16)
    sum = crcOfWord(load<u64>(at, 8), 0) ^ crcOfWord(sum ^ load<u64>(at), 8);
  for (; at < size; at++) sum = (sum >> 8) ^ crcOf(sum ^ load<u8>(at), 0);
  store<u64>(SUMS, sum);
}

@inline function crcOfWord(word: u64, zeros: usize): u64 {
  return crcOfHalf(word, zeros + 4) ^ crcOfHalf(word >> 32, zeros);
}

@inline function crcOfHalf(half: u64, zeros: usize): u64 {
  const low = crcOf(half, zeros + 3) ^ crcOf(half >> 8, zeros + 2);
  return low ^ (crcOf(half >> 16, zeros + 1) ^ crcOf(half >> 24, zeros));
}

@inline function crcOf(byte: u64, zeros: usize): u64 {
  return load<u64>(zeros * 2048 + (<usize>byte & 255) * 8, CRC_TABLES);
}

/** Adds 64-byte stripes to the sums of XXH3. The secret's offset advances by 8 bytes per stripe. */
export function accumulate(from: usize, stripes: usize, secretFrom: usize): void {
  for (let lane: usize = 0; lane < 64; lane += 16) {
    let even = load<u64>(lane, SUMS);
    let odd = load<u64>(lane, SUMS + 8);
    let key = secretFrom + lane;
    for (let at = from + lane, end = at + stripes * 64; at < end; at += 64, key += 8) {
      const first = load<u64>(at) ^ load<u64>(key, SECRET);
      const second = load<u64>(at, 8) ^ load<u64>(key, SECRET + 8);
      even += load<u64>(at, 8) + <u64>(<u32>first) * (first >> 32);
      odd += load<u64>(at) + <u64>(<u32>second) * (second >> 32);
    }
    store<u64>(lane, even, SUMS);
    store<u64>(lane, odd, SUMS + 8);
  }
}

export function scramble(): void {
  for (let lane: usize = 0; lane < 64; lane += 8) {
    const sum = load<u64>(lane, SUMS);
    store<u64>(lane, (sum ^ (sum >> 47) ^ load<u64>(lane, SECRET + 128)) * 0x9e3779b1, SUMS);
  }
}

/** Mixes 16 bytes with the secret of XXH3: the XOR of the halves of a 128-bit product. */
export function mix(at: usize, secretAt: usize): u64 {
  const left = load<u64>(at) ^ load<u64>(secretAt, SECRET);
  const right = load<u64>(at, 8) ^ load<u64>(secretAt, SECRET + 8);
  const middle = (left >> 32) * <u32>right + ((<u64>(<u32>left) * <u32>right) >> 32);
  const carry = (<u64>(<u32>left) * (right >> 32) + <u32>middle) >> 32;
  return (left * right) ^ ((left >> 32) * (right >> 32) + (middle >> 32) + carry);
}
