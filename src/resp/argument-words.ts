// Arguments made from words of this process, or from the end of others.
import { copyBytes, viewOf } from "../base/bytes.ts";
import { Args } from "./args.ts";

/** Words, of one character per byte where they are texts, as the arguments of one command. */
export function argsOf(words: readonly (string | Uint8Array)[]): Args {
  const parts = words.map((word) =>
    typeof word === "string" ? Buffer.from(word, "latin1") : word,
  );
  const bytes = Buffer.concat(parts);
  const args = new Args(words.length + 1);
  args.setMemory(bytes, viewOf(bytes));
  args.count = words.length;
  let at = 0;
  parts.forEach((part, index) => {
    args.offsets[index] = at;
    args.lengths[index] = part.length;
    at += part.length;
  });
  return args;
}

/** Parts, copied, as arguments behind a name that nobody reads. */
export function argsOfParts(parts: readonly (DataView | Uint8Array)[]): Args {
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
    const isView = part instanceof DataView;
    bytes.set(isView ? new Uint8Array(part.buffer, part.byteOffset, byteLength) : part, at);
    args.offsets[place + 1] = at;
    args.lengths[place + 1] = byteLength;
    at += byteLength;
  }
  return args;
}

/** The arguments from one on, in the same memory: a command within a command. */
export function argsFrom(args: Args, from: number): Args {
  const count = args.count - from;
  const inner = new Args(count);
  inner.setMemory(args.bytes, args.view);
  inner.count = count;
  inner.offsets.set(args.offsets.subarray(from, args.count));
  inner.lengths.set(args.lengths.subarray(from, args.count));
  return inner;
}

/** More memory than this does not wait to be used again. */
const KEPT_BYTES_MAX = 64 * 1024;

/** Makes the arguments of one command after the other, without objects for each. */
export class ArgumentWords {
  readonly args: Args = new Args();
  readonly #kept = Buffer.allocUnsafeSlow(KEPT_BYTES_MAX);
  readonly #keptView = viewOf(this.#kept);
  #at = 0;

  /** Forgets those before. @param size Bytes of all words, or more. */
  begin(size: number): void {
    const { args } = this;
    if (size <= KEPT_BYTES_MAX) args.setMemory(this.#kept, this.#keptView);
    else {
      const bytes = Buffer.allocUnsafeSlow(size);
      args.setMemory(bytes, viewOf(bytes));
    }
    args.count = 0;
    this.#at = 0;
  }

  /** Adds a short text of one character per byte. */
  addText(text: string): void {
    const at = this.#add(text.length);
    const { bytes } = this.args;
    for (let place = 0; place < text.length; place++) bytes[at + place] = text.charCodeAt(place);
  }

  addBytes(bytes: Uint8Array): void {
    this.args.bytes.set(bytes, this.#add(bytes.length));
  }

  /** Adds an argument of another command. */
  addArgument({ bytes, view, offsets, lengths }: Args, index: number): void {
    const length = lengths[index]!;
    const at = this.#add(length);
    copyBytes(bytes, view, offsets[index]!, this.args.bytes, this.args.view, at, length);
  }

  #add(length: number): number {
    const { args } = this;
    const place = args.count++;
    args.reserve(args.count);
    const at = this.#at;
    args.offsets[place] = at;
    args.lengths[place] = length;
    this.#at = at + length;
    return at;
  }
}
