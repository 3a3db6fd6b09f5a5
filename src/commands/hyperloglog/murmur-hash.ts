// Which register of a HyperLogLog an element belongs to, and what value it asks for there: by
// MurmurHash64A in 32-bit words.
import { highProduct } from "../strings/high-product.ts";
import { REGISTER_MAX, REGISTERS } from "./hll-format.ts";

/** Redis's seed. */
const SEED = 0xadc83b19 | 0;
const FACTOR_HIGH = 0xc6a4a793 | 0;
const FACTOR_LOW = 0x5bd1e995;
/** The hash is shifted by 47 bits: by 15 from the high word into the low one. */
const SHIFT = 15;

/** A 64-bit hash as two words with signs; one object is used again and again. */
export class MurmurHash {
  high = 0;
  low = 0;

  /** Hashes a byte range. */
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

  /** Takes in eight bytes. */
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

  /** Times the factor, modulo 2^64: the low words' product whole, of the others what still fits. */
  #multiply(): void {
    const { low } = this;
    const fromHigh = Math.imul(low, FACTOR_HIGH) + Math.imul(this.high, FACTOR_LOW);
    this.high = (highProduct(low, FACTOR_LOW) + fromHigh) | 0;
    this.low = Math.imul(low, FACTOR_LOW);
  }
}

/** Bits of a hash that choose a register. */
const INDEX_BITS = 14;

const hash = new MurmurHash();

/** An element's place; one object is used again and again. */
export class ElementPlace {
  /** Number of the register. */
  index = 0;
  /** 1 and the zeros at the end of the rest of the hash. */
  value = 0;

  find(view: DataView, offset: number, length: number): void {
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
