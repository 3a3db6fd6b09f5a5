// A growable buffer in which library functions build a string for Lua.
import { viewOf } from "../base/bytes.ts";
import type { Pointer } from "./lua-module.ts";
import type { Lua } from "./lua.ts";
import { noteDropped } from "../base/dropped-memory.ts";

/**
 * The most bytes that are written before they are charged to the script's budget, which counts work
 * so that a long script can be interrupted.
 */
const UNCOUNTED_BYTES = 64 * 1024;

/** This much of a string does not count as unfinished, so that errors in a loop do not add up. */
const SHORT_BYTES = 256 * 1024;
const INITIAL_BYTES = 1024;
/** The memory of a finished sink, which the next one takes, because allocating is slow. */
let spare: Pick<ByteSink, "bytes" | "view"> | null = null;

/**
 * Charges the written bytes to the script's budget. Callbacks can nest these buffers, so they share
 * one limit. It is half of Lua's memory, because passing a string to Lua takes twice its size.
 */
export class ByteSink {
  view: DataView;
  bytes: Buffer;
  length = 0;
  readonly #lua: Lua;
  readonly #state: Pointer;
  #counted = 0;
  #unfinishedBytes = 0;
  /** The length beyond which the buffer must grow or the budget must be charged. */
  #checkAt = INITIAL_BYTES;

  /** @param state The state in which an error is raised if the string becomes too long. */
  constructor(lua: Lua, state: Pointer) {
    this.#lua = lua;
    this.#state = state;
    this.bytes = spare?.bytes ?? Buffer.allocUnsafe(INITIAL_BYTES);
    this.view = spare?.view ?? viewOf(this.bytes);
    spare = null;
  }

  /** Reserves space for bytes that the caller writes, and returns its offset. */
  reserve(size: number): number {
    const at = this.length;
    this.length += size;
    if (this.length > this.#checkAt) this.#check();
    return at;
  }

  put(byte: number): void {
    const at = this.reserve(1);
    this.bytes[at] = byte;
  }

  /** Appends a range of bytes. */
  append(source: Uint8Array, from: number, length: number): void {
    const at = this.reserve(length);
    if (length > 32) this.bytes.set(source.subarray(from, from + length), at);
    else
      for (let index = 0; index < length; index++) this.bytes[at + index] = source[from + index]!;
  }

  /** Appends a short string as one byte per character. */
  write(text: string): void {
    const at = this.reserve(text.length);
    for (let index = 0; index < text.length; index++)
      this.bytes[at + index] = text.charCodeAt(index);
  }

  /** Appends a number with at most `digits` significant digits, like `%.14g`. */
  writeNumber(value: number, digits: number): void {
    const text = Object.is(value, -0) ? "-0" : String(value);
    // Up to 15 digits, both formats agree on numbers that they write without an exponent.
    const isPlain = value === 0 || (Math.abs(value) >= 1e-4 && Math.abs(value) < 1e15);
    if (isPlain && text.length <= Math.min(digits, 15)) return this.write(text);
    const lua = this.#lua;
    lua.formatNumber(this.#state, value, digits);
    this.append(lua.bytes, lua.textAt, lua.textLength);
  }

  /** Pushes the contents onto Lua's stack as one string. The sink must not be used afterward. */
  push(state: Pointer): void {
    this.#lua.pushBytes(state, this.bytes, this.view, 0, this.length);
    this.#lua.budget.unfinishedBytes -= this.#unfinishedBytes;
    if (this.bytes.length === INITIAL_BYTES) spare = { bytes: this.bytes, view: this.view };
  }

  #check(): void {
    const lua = this.#lua;
    const added = Math.max(0, this.length - SHORT_BYTES - this.#unfinishedBytes);
    if (lua.budget.unfinishedBytes + added > lua.bytesMax / 2) {
      // The script may catch the error and go on, so the buffer must be collected soon.
      lua.budget.unfinishedBytes -= this.#unfinishedBytes;
      noteDropped(this.bytes.length);
      lua.fail(this.#state, "not enough memory");
    }
    lua.budget.unfinishedBytes += added;
    this.#unfinishedBytes += added;
    lua.budget.spend((this.length - this.#counted) >> 4);
    this.#counted = this.length;
    if (this.length > this.bytes.length) {
      // The part of a large buffer that stays unwritten takes no physical memory.
      const doubled = Math.max(this.length, this.bytes.length * 2);
      const size = doubled > lua.bytesMax / 16 ? lua.bytesMax / 2 + SHORT_BYTES : doubled;
      const larger = Buffer.allocUnsafe(size);
      larger.set(this.bytes);
      this.bytes = larger;
      this.view = viewOf(larger);
    }
    this.#checkAt = Math.min(this.bytes.length, this.length + UNCOUNTED_BYTES);
  }
}
