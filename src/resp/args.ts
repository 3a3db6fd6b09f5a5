// Represents the arguments of one command as byte ranges in a buffer, so that no object is
// allocated for each argument.

/** Up to this length, building a string byte by byte is faster than a call into C++. */
const SHORT_TEXT_BYTES_MAX = 64;
const NO_BYTES = new Uint8Array(0);
const NO_VIEW = new DataView(NO_BYTES.buffer);

/**
 * The arguments of a command, as ranges of `bytes`. One instance is reused for every command, so
 * neither it nor a view of its memory may be retained.
 *
 * Argument 0 is the command name. Its range is empty if the command is applied from the Raft log.
 */
export class Args {
  bytes: Uint8Array;
  view: DataView;
  count = 0;
  offsets: Int32Array;
  lengths: Int32Array;

  constructor(capacity = 64) {
    this.bytes = NO_BYTES;
    this.view = NO_VIEW;
    this.offsets = new Int32Array(capacity);
    this.lengths = new Int32Array(capacity);
  }

  /** Ensures capacity for `count` arguments, preserving the existing ranges. */
  reserve(count: number): void {
    if (count <= this.offsets.length) return;
    const capacity = Math.max(count, this.offsets.length * 2);
    const offsets = new Int32Array(capacity);
    const lengths = new Int32Array(capacity);
    offsets.set(this.offsets);
    lengths.set(this.lengths);
    this.offsets = offsets;
    this.lengths = lengths;
  }

  /** Sets the buffer that the ranges refer to. The ranges themselves are set separately. */
  setMemory(bytes: Uint8Array, view: DataView): void {
    // The buffer is usually unchanged, and storing a reference costs more than comparing it.
    if (this.view === view) return;
    this.bytes = bytes;
    this.view = view;
  }

  /** Returns a copy that can be retained. A brief one is faster, but may pin Node.js's pool. */
  copy(isBrief = false): Args {
    const { count, offsets, lengths } = this;
    let [from, end] = [Infinity, 0];
    for (let index = 0; index < count; index++) {
      from = Math.min(from, offsets[index]!);
      end = Math.max(end, offsets[index]! + lengths[index]!);
    }
    const copy = new Args(count);
    copy.count = count;
    // `slice` would not work here, because on a Buffer it returns a view.
    const range = this.bytes.subarray(from, end);
    copy.bytes = isBrief ? Buffer.from(range) : new Uint8Array(range);
    copy.view = new DataView(copy.bytes.buffer, copy.bytes.byteOffset, copy.bytes.byteLength);
    copy.lengths.set(lengths.subarray(0, count));
    for (let index = 0; index < count; index++) copy.offsets[index] = offsets[index]! - from;
    return copy;
  }

  /** The number of bytes from the start of the first argument to the end of the last one. */
  get span(): number {
    const last = this.count - 1;
    return this.offsets[last]! + this.lengths[last]! - this.offsets[0]!;
  }

  offset(index: number): number {
    return this.offsets[index]!;
  }

  length(index: number): number {
    return this.lengths[index]!;
  }

  /** Returns a view of an argument, which is valid only while the command runs. */
  bytesAt(index: number): Uint8Array {
    const offset = this.offsets[index]!;
    return this.bytes.subarray(offset, offset + this.lengths[index]!);
  }

  /** Decodes an argument as latin1. Use this for names, options and numbers, not for user data. */
  text(index: number): string {
    const offset = this.offsets[index]!;
    const end = offset + this.lengths[index]!;
    if (end - offset > SHORT_TEXT_BYTES_MAX) {
      return Buffer.from(this.bytes.buffer, this.bytes.byteOffset + offset, end - offset).toString(
        "latin1",
      );
    }
    let text = "";
    for (let at = offset; at < end; at++) text += String.fromCharCode(this.bytes[at]!);
    return text;
  }

  /** Returns whether an argument equals `upper`, ignoring case. `upper` must be uppercase ASCII. */
  is(index: number, upper: string): boolean {
    const length = upper.length;
    if (this.lengths[index] !== length) return false;
    const offset = this.offsets[index]!;
    for (let at = 0; at < length; at++) {
      let byte = this.bytes[offset + at]!;
      if (byte >= 0x61 && byte <= 0x7a) byte -= 32;
      if (byte !== upper.charCodeAt(at)) return false;
    }
    return true;
  }
}
