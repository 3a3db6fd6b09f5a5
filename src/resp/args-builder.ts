// Builds `Args` for commands that this process creates itself, from strings, bytes or the arguments
// of another command.
import { copyBytes, viewOf } from "../base/bytes.ts";
import { Args } from "./args.ts";

/** Copies `values`, starting with the command name, into `Args`. Strings are encoded as latin1. */
export function argsOf(values: readonly (string | Uint8Array)[]): Args {
  const parts = values.map((word) =>
    typeof word === "string" ? Buffer.from(word, "latin1") : word,
  );
  const bytes = Buffer.concat(parts);
  const args = new Args(values.length + 1);
  args.setMemory(bytes, viewOf(bytes));
  args.count = values.length;
  let at = 0;
  parts.forEach((part, index) => {
    args.offsets[index] = at;
    args.lengths[index] = part.length;
    at += part.length;
  });
  return args;
}

/** Copies `parts` into `Args` as arguments 1 and up. The command name is left empty. */
export function argsOfParts(parts: readonly Uint8Array[]): Args {
  let size = 0;
  for (const { byteLength } of parts) size += byteLength;
  const bytes = Buffer.allocUnsafe(size);
  const args = new Args(parts.length + 2);
  args.setMemory(bytes, viewOf(bytes));
  args.count = parts.length + 1;
  let at = 0;
  for (let place = 0; place < parts.length; place++) {
    const part = parts[place]!;
    const { byteLength } = part;
    bytes.set(part, at);
    args.offsets[place + 1] = at;
    args.lengths[place + 1] = byteLength;
    at += byteLength;
  }
  return args;
}

/** Returns the arguments from index `from` on, for a nested command. The memory is shared. */
export function argsFrom(args: Args, from: number): Args {
  const count = args.count - from;
  const inner = new Args(count);
  inner.setMemory(args.bytes, args.view);
  inner.count = count;
  inner.offsets.set(args.offsets.subarray(from, args.count));
  inner.lengths.set(args.lengths.subarray(from, args.count));
  return inner;
}

/** Returns the arguments at these indexes, starting with the name. The memory is shared. */
export function argsAt(args: Args, indexes: readonly number[]): Args {
  const chosen = new Args(indexes.length);
  chosen.setMemory(args.bytes, args.view);
  for (const index of indexes) {
    chosen.offsets[chosen.count] = args.offsets[index]!;
    chosen.lengths[chosen.count++] = args.lengths[index]!;
  }
  return chosen;
}

/** Lists the arguments from index `from` up to, but not including, `end`. The memory is shared. */
export function argumentsOf(args: Args, from: number, end: number = args.count): Uint8Array[] {
  const all: Uint8Array[] = [];
  for (let index = from; index < end; index++) all.push(args.bytesAt(index));
  return all;
}

/** Lists the arguments from index `from` on, as latin1 text. */
export function wordsOf(args: Args, from: number): string[] {
  return Array.from({ length: args.count - from }, (_, at) => args.text(from + at));
}

/** The default size of the reusable buffer. A larger command gets a temporary buffer. */
const REUSED_BYTES_MAX = 64 * 1024;

/** Builds the arguments of one command at a time, reusing its `Args` and its buffer. */
export class ArgsBuilder {
  readonly args: Args = new Args();
  readonly #buffer: Buffer;
  readonly #bufferView: DataView;
  #at = 0;

  /** @param buffer The reusable buffer. */
  constructor(buffer: Buffer = Buffer.allocUnsafeSlow(REUSED_BYTES_MAX)) {
    this.#buffer = buffer;
    this.#bufferView = viewOf(buffer);
  }

  /**
   * Starts the next command, whose name is left empty.
   *
   * @param count At least the number of its arguments, including the name.
   * @param size At least the total length of its arguments.
   * @param at The offset of the first argument in the buffer.
   */
  begin(count: number, size: number, at = 0): void {
    const { args } = this;
    if (at + size <= this.#buffer.length) args.setMemory(this.#buffer, this.#bufferView);
    else {
      const bytes = Buffer.allocUnsafeSlow(at + size);
      args.setMemory(bytes, viewOf(bytes));
    }
    args.reserve(count);
    args.count = 1;
    args.offsets[0] = this.#at = at;
  }

  /** Adds a short string, encoded as latin1. */
  addText(text: string): void {
    const at = this.addInPlace(text.length);
    const { bytes } = this.args;
    for (let place = 0; place < text.length; place++) bytes[at + place] = text.charCodeAt(place);
  }

  addBytes(bytes: Uint8Array): void {
    this.args.bytes.set(bytes, this.addInPlace(bytes.length));
  }

  /** Adds copies of another command's arguments, from index `from` on. */
  addArguments({ bytes, view, offsets, lengths, count }: Args, from: number): void {
    const { args } = this;
    for (let index = from; index < count; index++) {
      const length = lengths[index]!;
      const at = this.addInPlace(length);
      copyBytes(bytes, view, offsets[index]!, args.bytes, args.view, at, length);
    }
  }

  /** Adds an argument that consists of the next bytes of the buffer, and returns its offset. */
  addInPlace(length: number): number {
    const { args } = this;
    const place = args.count++;
    const at = this.#at;
    args.offsets[place] = at;
    args.lengths[place] = length;
    this.#at = at + length;
    return at;
  }
}
