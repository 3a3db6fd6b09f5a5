// Encodes a pipeline of RESP commands into one buffer, without allocating an object per argument.
import { copyBytes } from "../base/bytes.ts";
import { INTEGER_TEXT_BYTES_MAX, writeInteger } from "../commands/integers.ts";
import { OperationBuffer } from "../commands/internal/operation.ts";
import type { ByteRange } from "../commands/rdb/byte-range.ts";
import type { Args } from "../resp/args.ts";
import type { CommandArg } from "./server-link.ts";

const STAR = 0x2a;
const DOLLAR = 0x24;
const LINE_END = 0x0d0a;
const INITIAL_BYTES = 4096;

/**
 * A growable buffer of encoded commands that records where each command starts.
 * @example
 * commands.add("DEL", key);
 * commands.begin(2, "GET").argument(args, 1);
 */
export class CommandBuffer {
  readonly #out: OperationBuffer;
  readonly #starts: number[] = [];

  constructor(initialBytes: number = INITIAL_BYTES) {
    this.#out = new OperationBuffer(initialBytes);
  }

  get count(): number {
    return this.#starts.length;
  }

  get byteCount(): number {
    return this.#out.length;
  }

  get bytes(): Buffer {
    return this.#out.bytes.subarray(0, this.#out.length);
  }

  /** Returns a view of the encoded command at `index`. */
  at(index: number): Buffer {
    return this.#out.bytes.subarray(this.#starts[index], this.#endOf(index));
  }

  add(...args: readonly CommandArg[]): this {
    return this.addArgs(args);
  }

  /** Like {@link add}, for argument lists that may be too long to spread. */
  addArgs(args: readonly CommandArg[]): this {
    this.begin(args.length);
    for (const arg of args) this.arg(arg);
    return this;
  }

  /** Adds the already encoded command in `bytes[from, end)`. */
  addEncoded(bytes: Uint8Array, view: DataView, from: number, end: number): void {
    this.#starts.push(this.#out.length);
    this.#append(bytes, view, from, end - from);
  }

  /** Copies one command from another buffer. */
  addFrom(other: CommandBuffer, index: number): void {
    const { bytes, view } = other.#out;
    this.addEncoded(bytes, view, other.#starts[index]!, other.#endOf(index));
  }

  /** Starts a command. The caller must append the rest of `argCount`, which includes the name. */
  begin(argCount: number, ...first: readonly CommandArg[]): this {
    this.#starts.push(this.#out.length);
    this.#writeHeader(STAR, argCount);
    for (let at = 0; at < first.length; at++) this.arg(first[at]!);
    return this;
  }

  arg(arg: CommandArg): this {
    const length = typeof arg === "string" ? Buffer.byteLength(arg) : arg.length;
    const at = this.#reserveArgument(length);
    if (typeof arg === "string") this.#out.bytes.write(arg, at);
    else this.#out.bytes.set(arg, at);
    return this;
  }

  range({
    bytes,
    view,
    offset,
    length,
  }: Pick<ByteRange, "bytes" | "view" | "offset" | "length">): this {
    const at = this.#reserveArgument(length);
    copyBytes(bytes, view, offset, this.#out.bytes, this.#out.view, at, length);
    return this;
  }

  argument(args: Args, index: number): this {
    const { bytes, view } = args;
    return this.range({ bytes, view, offset: args.offset(index), length: args.length(index) });
  }

  /** Appends the arguments in `other`, a buffer in which no command was started. */
  argsFrom(other: CommandBuffer): this {
    const { bytes, view, length } = other.#out;
    this.#append(bytes, view, 0, length);
    return this;
  }

  #endOf(index: number): number {
    return this.#starts[index + 1] ?? this.#out.length;
  }

  /** Writes a line with a type and a number, and reserves `moreBytes` after it. */
  #writeHeader(typeByte: number, number: number, moreBytes = 0): void {
    const out = this.#out;
    const at = out.reserve(3 + INTEGER_TEXT_BYTES_MAX + moreBytes);
    out.bytes[at] = typeByte;
    const end = writeInteger(out.bytes, number, at + 1);
    out.view.setUint16(end, LINE_END);
    out.length = end + 2;
  }

  /** Appends the framing of an argument, and returns the offset for its bytes. */
  #reserveArgument(length: number): number {
    const out = this.#out;
    this.#writeHeader(DOLLAR, length, length + 2);
    const at = out.length;
    out.view.setUint16(at + length, LINE_END);
    out.length = at + length + 2;
    return at;
  }

  #append(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    const out = this.#out;
    const at = out.reserve(length);
    copyBytes(bytes, view, offset, out.bytes, out.view, at, length);
    out.length += length;
  }
}
