// Encodes the arguments of a command into the bytes that commands operate on, in a reusable buffer.
import { viewOf } from "../base/bytes.ts";
import type { Command } from "../client/link.ts";
import type { Word } from "../resp/values.ts";
import { Args } from "../resp/args.ts";
import { encodeWord } from "../client/input/words.ts";

const INITIAL_BYTES = 64 * 1024;
/** A buffer that has grown beyond this size is released at the next small command. */
const KEPT_BYTES_MAX = 1024 * 1024;
/** Up to this length, a loop over the characters is faster than the call into C++. */
const LOOP_CHARACTERS_MAX = 40;
/** The most UTF-8 bytes that one UTF-16 code unit can need. */
const BYTES_PER_UNIT = 3;

/** A reusable buffer for command arguments. Its contents are valid only until the next call. */
export class ArgumentBuffer {
  bytes: Buffer = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  view: DataView = viewOf(this.bytes);
  readonly #args = new Args();

  /**
   * Encodes a command's arguments. The command name is left empty, as in a command from the log.
   */
  encode(command: Command): Args {
    const args = this.#args;
    args.reserve(command.length);
    args.count = command.length;
    args.offsets[0] = 0;
    args.lengths[0] = 0;
    let at = 0;
    for (let index = 1; index < command.length; index++) {
      const end = this.put(command[index]!, at);
      args.offsets[index] = at;
      args.lengths[index] = end - at;
      at = end;
    }
    args.setMemory(this.bytes, this.view);
    return args;
  }

  /**
   * Writes an argument at offset `at`, and returns the offset of its end.
   *
   * @throws DbError `BAD_CALL` for a value that cannot be an argument.
   */
  put(word: Word, at: number): number {
    // Strings are checked below, so that a short ASCII string needs no check.
    const argument = typeof word === "string" ? word : encodeWord(word);
    if (typeof argument !== "string") {
      this.#reserve(at, argument.length);
      this.bytes.set(argument, at);
      return at + argument.length;
    }
    const { length } = argument;
    this.#reserve(at, length * BYTES_PER_UNIT);
    const { bytes } = this;
    if (length > LOOP_CHARACTERS_MAX) return at + bytes.write(encodeWord(argument) as string, at);
    for (let index = 0; index < length; index++) {
      const unit = argument.charCodeAt(index);
      if (unit > 0x7f) return at + bytes.write(encodeWord(argument) as string, at);
      bytes[at + index] = unit;
    }
    return at + length;
  }

  /** Ensures space for `size` bytes at offset `at`, preserving the bytes before it. */
  #reserve(at: number, size: number): void {
    const { bytes } = this;
    const isTooBig = at === 0 && bytes.length > KEPT_BYTES_MAX && size <= INITIAL_BYTES;
    if (at + size <= bytes.length && !isTooBig) return;
    this.bytes = Buffer.allocUnsafeSlow(isTooBig ? INITIAL_BYTES : Math.max(at + size, at * 2));
    this.view = viewOf(this.bytes);
    bytes.copy(this.bytes, 0, 0, at);
  }
}
