// A protobuf reader and writer based on the pbf library. The reader is strict, because input from a
// peer can be arbitrary, and a read must not go past the end of its frame.
import { Buffer } from "node:buffer";
import { PbfReader, PbfWriter } from "pbf";
import { invariant } from "../base/invariant.ts";
import { receivedBytes, SCRATCH_BYTES_MAX } from "../base/scratch-bytes.ts";

const VARINT = 0;
const LENGTH_DELIMITED = 2;
/** The size of a field with a tag of one byte and a value below 2^53. */
const NUMBER_FIELD_BYTES_MAX = 9;
/** Four bytes of a varint hold 28 bits, so they can be computed with integer arithmetic. */
const WORD_SCALE = 2 ** 28;
/** The bits of a word that say that another byte of the varint follows. */
const CONTINUED = 0x80808080;
/** The weight of the tenth byte of a varint, which is its last. */
const VARINT_SCALE_MAX = 2 ** 63;

/**
 * Returns the defaults of the numeric fields 1 to `count`, indexed by field number. There is no
 * field 0. The null in its place keeps V8 from storing small integers as doubles.
 */
export function defaultNumbers(count: number): readonly number[] {
  return [null as never, ...new Array<number>(count).fill(0)];
}

/**
 * Thrown for bytes that no correct peer sends. Only the caller of the decoder catches it, and the
 * connection is then closed.
 */
export class MalformedMessage extends Error {
  override readonly name = "MalformedMessage";
}

/** Returns the 28 bits that four bytes of a varint hold. */
function packed(word: number): number {
  const pairs = (word & 0x7f007f) | ((word >> 1) & 0x3f803f80);
  return (pairs & 0x3fff) | ((pairs >> 2) & 0xfffc000);
}

/** A pbf reader that is reused for ranges of shared buffers and validates every read. */
export class ProtoReader extends PbfReader {
  /** The memory of `buf`, whose getter is slow. */
  #memory: ArrayBufferLike = this.buf.buffer;

  constructor() {
    super(new Uint8Array(0));
  }

  /** Starts to read `bytes[from, to)`. `view` must cover the same memory from the same start. */
  setRange(bytes: Uint8Array, view: DataView, from: number, to: number): void {
    if (bytes !== this.buf) this.#memory = bytes.buffer;
    this.buf = bytes;
    this.dataView = view;
    this.pos = from;
    this.length = to;
    this._valueStart = -1;
  }

  /**
   * Reads fields into `numbers`, a copy of {@link defaultNumbers}, until it finds another field.
   * Returns the number of that field, or 0 at `end`. The next call skips the field if it is unread.
   */
  readNumbers(end: number, numbers: number[]): number {
    if (this.pos === this._valueStart) this.skip(this.type);
    const { buf, dataView } = this;
    while (this.pos < end) {
      const tag = buf[this.pos]! < 0x80 ? buf[this.pos++]! : this.readVarint();
      const field = tag >>> 3;
      if (field === 0) throw new MalformedMessage("field number 0");
      if (this.pos >= end) throw new MalformedMessage("a field has no value");
      this.type = tag & 7;
      if (field >= numbers.length) {
        this._valueStart = this.pos;
        return field;
      }
      if (this.type !== VARINT) throw new MalformedMessage("wrong wire type for a number");
      let at = this.pos;
      let byte = buf[at]!;
      let value = byte & 0x7f;
      // IDs and timestamps have five to eight bytes, which are decoded as two words.
      const low = byte >= 0x80 && at + 8 <= end ? dataView.getInt32(at, true) : 0;
      const high = (~low & CONTINUED) === 0 ? dataView.getInt32(at + 4, true) : -1;
      const ends = ~high & CONTINUED;
      if (ends !== 0) {
        value = packed(high & (ends ^ (ends - 1))) * WORD_SCALE + packed(low);
        at += 7 - (Math.clz32(ends & -ends) >> 3);
        byte = 0;
      }
      for (let scale = 0x80; byte >= 0x80; scale *= 0x80) {
        if (++at === end || scale > VARINT_SCALE_MAX)
          throw new MalformedMessage("a varint does not end");
        byte = buf[at]!;
        value += (byte & 0x7f) * scale;
      }
      this.pos = at + 1;
      if (value > Number.MAX_SAFE_INTEGER) throw new MalformedMessage("a number of 2^53 or more");
      numbers[field] = value;
    }
    if (this.pos > end) throw new MalformedMessage("a field extends past the end of its message");
    return 0;
  }

  /** Reads a varint, which must be less than 2^53. */
  readSafeInteger(): number {
    if (this.type !== VARINT) throw new MalformedMessage("wrong wire type for a number");
    const value = this.readVarint();
    if (value > Number.MAX_SAFE_INTEGER) throw new MalformedMessage("a number of 2^53 or more");
    return value;
  }

  /** Reads the length of a bytes field or nested message, and returns the offset of its end. */
  valueEnd(end: number): number {
    if (this.type !== LENGTH_DELIMITED)
      throw new MalformedMessage("wrong wire type for a bytes field");
    const length = this.readVarint();
    if (length > end - this.pos)
      throw new MalformedMessage("a bytes field extends past the end of its message");
    return this.pos + length;
  }

  /**
   * Reads a bytes field as a view. The view is a plain `Uint8Array` even if the input is a
   * `Buffer`, because `slice` on a `Buffer` does not copy.
   *
   * @param isTransient The result needs to be valid only until any reader reads the next message.
   */
  view(end: number, isTransient = false): Uint8Array {
    const to = this.valueEnd(end);
    const { buf, pos } = this;
    this.pos = to;
    if (isTransient && to - pos <= SCRATCH_BYTES_MAX)
      return receivedBytes.copy(buf, this.dataView, pos, to - pos);
    return new Uint8Array(this.#memory, buf.byteOffset + pos, to - pos);
  }

  /** Used by the generated readers, which pass no message end, so the frame's end is the bound. */
  override readBytes(): Uint8Array {
    return this.view(this.length);
  }

  /** Decodes UTF-8, with U+FFFD for invalid sequences. pbf would drop a leading byte order mark. */
  override readString(): string {
    const bytes = this.view(this.length);
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("utf8");
  }
}

/** Writes protobuf fields into a given buffer, and reallocates only if that buffer is too small. */
export class ProtoWriter extends PbfWriter {
  constructor(bytes: Uint8Array = new Uint8Array(64)) {
    super(bytes);
  }

  /** Writes at most 15 numbers as the fields from 1 on, except for those that are 0. */
  writeNumbers(numbers: readonly number[]): void {
    const bytesMax = numbers.length * NUMBER_FIELD_BYTES_MAX;
    if (this.pos + bytesMax > this.length) this.realloc(bytesMax);
    const { buf, dataView } = this;
    let { pos } = this;
    for (let at = 0; at < numbers.length; at++) {
      const value = numbers[at]!;
      if (value === 0) continue;
      invariant(
        value > 0 && value <= Number.MAX_SAFE_INTEGER,
        "a number in a message is from 0 to 2^53 - 1",
      );
      buf[pos++] = ((at + 1) << 3) | VARINT;
      let rest = value & (WORD_SCALE - 1);
      if (value >= WORD_SCALE) {
        const pairs = (rest & 0x3fff) | ((rest << 2) & 0x3fff0000);
        dataView.setInt32(pos, (pairs & 0x7f007f) | ((pairs << 1) & 0x7f007f00) | CONTINUED, true);
        pos += 4;
        rest = (value / WORD_SCALE) | 0;
      }
      for (; rest >= 0x80; rest >>= 7) buf[pos++] = rest | 0x80;
      buf[pos++] = rest;
    }
    this.pos = pos;
  }

  /** Writes a field from 1 to 15. Unlike pbf, it checks for space only once. */
  writePayload(field: number, bytes: Uint8Array): void {
    const { length } = bytes;
    if (length >= 0x80 || this.pos + 2 + length > this.length)
      return this.writeBytesField(field, bytes);
    const { buf, pos } = this;
    buf[pos] = (field << 3) | LENGTH_DELIMITED;
    buf[pos + 1] = length;
    buf.set(bytes, pos + 2);
    this.pos = pos + 2 + length;
  }

  /**
   * Writes length-prefixed UTF-8, with U+FFFD for lone surrogates. The method of pbf 5.1.2 corrupts
   * characters above U+1FFFF.
   */
  override writeString(text: string): void {
    this.writeBytes(Buffer.from(text, "utf8"));
  }
}
