// Maps an element to a HyperLogLog register and a value for it, using MurmurHash64A computed in
// 32-bit words.
import { highProduct } from "./high-product.ts";
import { REGISTER_MAX, REGISTERS } from "./hll-format.ts";

/** The seed that Redis uses. */
const SEED = 0xadc83b19 | 0;
const FACTOR_HIGH = 0xc6a4a793 | 0;
const FACTOR_LOW = 0x5bd1e995;
/** A 64-bit right shift by 47 moves the high word into the low word, shifted by 15. */
const SHIFT = 15;

/** A reusable MurmurHash64A state. The hash is stored as two signed 32-bit words. */
export class MurmurHash {
  high = 0;
  low = 0;

  /** Hashes a byte range into `high` and `low`. */
  hash(view: DataView, offset: number, length: number): void {
    this.high = 0;
    this.low = length;
    this.#multiply();
    this.low ^= SEED;
    let at = offset;
    for (const end = offset + (length & ~7); at < end; at += 8) this.#mix(view, at);
    const rest = length & 7;
    if (rest > 0) {
      for (let place = 0; place < rest; place++) {
        const bits = view.getUint8(at + place) << ((place & 3) << 3);
        if (place < 4) this.low ^= bits;
        else this.high ^= bits;
      }
      this.#multiply();
    }
    this.#fold();
    this.#multiply();
    this.#fold();
  }

  /** Mixes eight bytes into the hash. */
  #mix(view: DataView, at: number): void {
    const { high, low } = this;
    this.low = view.getInt32(at, true);
    this.high = view.getInt32(at + 4, true);
    this.#multiply();
    this.#fold();
    this.#multiply();
    this.high ^= high;
    this.low ^= low;
    this.#multiply();
  }

  #fold(): void {
    this.low ^= this.high >>> SHIFT;
  }

  /** Multiplies the hash by the constant factor, modulo 2^64. */
  #multiply(): void {
    const { low } = this;
    const fromHigh = Math.imul(low, FACTOR_HIGH) + Math.imul(this.high, FACTOR_LOW);
    this.high = (highProduct(low, FACTOR_LOW) + fromHigh) | 0;
    this.low = Math.imul(low, FACTOR_LOW);
  }
}

/** The number of hash bits that select a register. */
const INDEX_BITS = 14;

const hash = new MurmurHash();

/**
 * The register that an element maps to, and its value for that register. The object is reusable.
 */
export class RegisterUpdate {
  /** The index of the register. */
  index = 0;
  /** The number of trailing zero bits in the rest of the hash, plus one. */
  value = 0;

  compute(view: DataView, offset: number, length: number): void {
    hash.hash(view, offset, length);
    const { high, low } = hash;
    this.index = low & (REGISTERS - 1);
    const rest = low >>> INDEX_BITS;
    if (rest !== 0) this.value = lowestBit(rest) + 1;
    else if (high !== 0) this.value = 32 - INDEX_BITS + lowestBit(high) + 1;
    else this.value = REGISTER_MAX;
  }
}

function lowestBit(word: number): number {
  return 31 - Math.clz32(word & -word);
}
