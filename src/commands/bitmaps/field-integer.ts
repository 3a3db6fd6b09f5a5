// A 64-bit integer in two words, so that BITFIELD is exact without allocating an object per field.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { parseInt64, parseSafeInteger } from "../integers.ts";

const TWO_32 = 0x1_0000_0000;

/** A mutable signed integer of up to 64 bits, or the sum of two such integers. */
export class FieldInteger {
  /** The multiple of 2^32. It is a signed 32-bit value, with one more bit after an addition. */
  high = 0;
  /** The low word, from 0 to 2^32 - 1. */
  low = 0;

  copy(other: FieldInteger): void {
    this.high = other.high;
    this.low = other.low;
  }

  equals(other: FieldInteger): boolean {
    return this.high === other.high && this.low === other.low;
  }

  /** Sets the value from an argument. Returns false if the argument is not a 64-bit integer. */
  parse(args: Args, index: number): boolean {
    const { bytes } = args;
    const value = parseSafeInteger(bytes, args.offset(index), args.length(index));
    if (!Number.isNaN(value)) {
      this.high = Math.floor(value / TWO_32);
      this.low = value >>> 0;
      return true;
    }
    const exact = parseInt64(bytes, args.offset(index), args.length(index));
    if (exact === undefined) return false;
    this.high = Number(exact >> 32n);
    this.low = Number(exact & 0xffff_ffffn);
    return true;
  }

  reply(reply: ReplyWriter): void {
    const value = this.high * TWO_32 + this.low;
    if (Number.isSafeInteger(value)) reply.integer(value);
    else reply.integerText(String((BigInt(this.high) << 32n) + BigInt(this.low)));
  }

  add(other: FieldInteger): void {
    const low = this.low + other.low;
    this.high += other.high + (low >= TWO_32 ? 1 : 0);
    this.low = low >>> 0;
  }

  /** Reduces the value modulo 2^width. `width` is 0 to 64 if signed, and at most 63 if unsigned. */
  wrap(width: number, isSigned: boolean): void {
    // Shifting left and then right replaces the unused bits with the sign bit, or with zeros.
    const unused = -width & 31;
    if (width > 32) {
      const top = this.high << unused;
      this.high = isSigned ? top >> unused : top >>> unused;
      return;
    }
    const top = width === 0 ? 0 : this.low << unused;
    this.low = isSigned ? top >> unused : top >>> unused;
    this.high = this.low < 0 ? -1 : 0;
    this.low >>>= 0;
  }

  /** Sets the value to the maximum (if `isAbove`) or the minimum of a field of `width` bits. */
  saturate(width: number, isSigned: boolean, isAbove: boolean): void {
    this.high = -1;
    this.low = 0xffff_ffff;
    this.wrap(isSigned ? width - 1 : width, false);
    if (isAbove) return;
    this.high = isSigned ? ~this.high : 0;
    this.low = isSigned ? ~this.low >>> 0 : 0;
  }

  /** Reads a field from `bytes[base, end)`. Bits past the end count as zeros. */
  read(
    bytes: Uint8Array,
    base: number,
    end: number,
    offset: number,
    width: number,
    isSigned: boolean,
  ): void {
    const lowWidth = Math.min(width, 32);
    const middle = offset + width - lowWidth;
    this.high = width > 32 ? readBits(bytes, base, end, offset, width - 32) : 0;
    this.low = readBits(bytes, base, end, middle, lowWidth);
    this.wrap(width, isSigned);
  }

  /** Writes the lowest `width` bits to the field at bit `offset`. */
  write(bytes: Uint8Array, base: number, offset: number, width: number): void {
    const lowWidth = Math.min(width, 32);
    writeBits(bytes, base, offset + width, this.low, lowWidth);
    if (width > 32) writeBits(bytes, base, offset + width - 32, this.high, width - 32);
  }
}

/** Reads up to 32 bits, starting at bit `offset`. */
function readBits(
  bytes: Uint8Array,
  base: number,
  end: number,
  offset: number,
  width: number,
): number {
  const lastBit = offset + width - 1;
  const last = base + Math.floor(lastBit / 8);
  let value = 0;
  // The bits span at most five bytes, which a double represents exactly.
  for (let at = base + Math.floor(offset / 8); at <= last; at++) {
    value = value * 256 + (at < end ? bytes[at]! : 0);
  }
  return ((value / (0x80 >>> (lastBit & 7))) & (-1 >>> (32 - width))) >>> 0;
}

/** Writes up to 32 bits that end just before bit `endOffset`, from the last byte to the first. */
function writeBits(
  bytes: Uint8Array,
  base: number,
  endOffset: number,
  value: number,
  width: number,
): void {
  let rest = value;
  let end = endOffset;
  for (let left = width; left > 0;) {
    const shift = -end & 7;
    const count = Math.min(left, 8 - shift);
    const mask = (1 << count) - 1;
    const at = base + Math.floor((end - 1) / 8);
    bytes[at] = (bytes[at]! & ~(mask << shift)) | ((rest & mask) << shift);
    rest >>>= count;
    end -= count;
    left -= count;
  }
}
