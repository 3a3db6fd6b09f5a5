// The `struct` library, which packs numbers and strings into the bytes of C structures according to
// a format string.
import { ByteSink } from "../byte-sink.ts";
import { findTextArgument, integerArgument, numberArgument } from "../function-arguments.ts";
import { LuaType } from "../lua-memory.ts";
import type { Pointer } from "../lua-module.ts";
import type { Lua, LuaFunction } from "../lua.ts";

const INTEGER_BYTES_MAX = 32;
const ALIGNMENT = 8;
/** The size of each fixed-size option. For integers, a lowercase letter means signed. */
const SIZES: Readonly<Record<string, number>> = {
  b: 1,
  B: 1,
  h: 2,
  H: 2,
  l: 8,
  L: 8,
  T: 8,
  f: 4,
  d: 8,
  x: 1,
};

export function structFunctions(lua: Lua): Record<string, LuaFunction> {
  return {
    pack: (state) => pack(lua, state),
    unpack: (state) => unpack(lua, state),
    size: (state) => {
      const format = new Format(lua, state);
      let size = 0;
      while (format.next(size)) {
        const isText = format.option === "s" || (format.option === "c" && format.size === 0);
        if (isText) {
          const option = format.option === "s" ? "s" : "c0";
          lua.failArgument(state, 1, `option '${option}' has no fixed size`);
        }
        size += format.padding + format.size;
      }
      lua.module._lua_pushnumber(state, size);
      return 1;
    },
  };
}

/** Iterates over the options of a format string. */
class Format {
  option = "";
  /** The value's size in bytes, or 0 for a string of variable length. */
  size = 0;
  /** The number of alignment bytes before the value. */
  padding = 0;
  isLittle = true;
  readonly #lua: Lua;
  readonly #state: Pointer;
  /** The unread range of the format string in Lua's memory. */
  #at: Pointer;
  readonly #end: Pointer;
  #alignment = 1;

  /** Takes the format string from the first argument. */
  constructor(lua: Lua, state: Pointer) {
    this.#lua = lua;
    this.#state = state;
    findTextArgument(lua, state, 1);
    this.#at = lua.textAt;
    this.#end = lua.textAt + lua.textLength;
  }

  /**
   * Advances to the next option that occupies bytes. Returns false at the end.
   *
   * @param length The number of bytes so far, which determines the padding.
   */
  next(length: number): boolean {
    while (this.#at < this.#end) {
      this.#lua.budget.spend(1);
      const option = String.fromCharCode(this.#lua.bytes[this.#at++]!);
      this.option = option;
      if (option === " ") continue;
      if (option === "<" || option === ">") this.isLittle = option === "<";
      else if (option === "!") this.#align();
      else {
        this.size = this.#sizeOf(option);
        const unit = option === "c" || option === "s" ? 1 : Math.min(this.size, this.#alignment);
        this.padding = unit > 1 ? (unit - (length & (unit - 1))) & (unit - 1) : 0;
        return true;
      }
    }
    return false;
  }

  #align(): void {
    this.#alignment = this.#number(ALIGNMENT);
    const isPower = this.#alignment > 0 && (this.#alignment & (this.#alignment - 1)) === 0;
    if (isPower) return;
    this.#lua.fail(this.#state, `alignment ${this.#alignment} is not a power of 2`, true);
  }

  #sizeOf(option: string): number {
    if (option === "s") return 0;
    if (option === "c") return this.#number(1);
    const size = SIZES[option];
    if (size !== undefined) return size;
    if (option !== "i" && option !== "I") {
      this.#lua.failArgument(this.#state, 1, `invalid format option '${option}'`);
    }
    const given = this.#number(4);
    if (given <= INTEGER_BYTES_MAX) return given;
    const limit = `is larger than limit of ${INTEGER_BYTES_MAX}`;
    return this.#lua.fail(this.#state, `integral size ${given} ${limit}`, true);
  }

  #number(fallback: number): number {
    const { bytes } = this.#lua;
    const from = this.#at;
    let value = 0;
    for (; this.#at < this.#end; this.#at++) {
      const digit = bytes[this.#at]! - 0x30;
      if (digit < 0 || digit > 9) break;
      value = value * 10 + digit;
      if (value >= 2 ** 31) this.#lua.fail(this.#state, "integral size overflow", true);
    }
    return this.#at === from ? fallback : value;
  }
}

function pack(lua: Lua, state: Pointer): number {
  const format = new Format(lua, state);
  const sink = new ByteSink(lua, state);
  // Error messages report a missing argument as nil.
  lua.module._lua_pushnil(state);
  let argument = 2;
  while (format.next(sink.length)) {
    const { option, size, isLittle } = format;
    for (let index = 0; index < format.padding; index++) sink.put(0);
    if (option === "x") sink.put(0);
    else if (option === "s" || option === "c") {
      findTextArgument(lua, state, argument);
      const length = size === 0 ? lua.textLength : size;
      if (lua.textLength < length) lua.failArgument(state, argument + 1, "string too short");
      sink.append(lua.bytes, lua.textAt, length);
      if (option === "s") sink.put(0);
      argument++;
    } else {
      const value = numberArgument(lua, state, argument);
      const at = sink.reserve(size);
      if (option === "f") sink.view.setFloat32(at, value, isLittle);
      else if (option === "d") sink.view.setFloat64(at, value, isLittle);
      else putInteger(sink.bytes, at, size, value, isLittle);
      argument++;
    }
  }
  sink.push(state);
  return 1;
}

function putInteger(
  bytes: Uint8Array,
  from: number,
  size: number,
  value: number,
  isLittle: boolean,
): void {
  let rest = Number.isFinite(value) ? Math.trunc(value) : 2 ** 63;
  for (let index = 0; index < size; index++, rest = Math.floor(rest / 256))
    bytes[from + (isLittle ? index : size - 1 - index)] = index < 8 ? rest & 0xff : 0;
}

function unpack(lua: Lua, state: Pointer): number {
  const { module } = lua;
  const format = new Format(lua, state);
  findTextArgument(lua, state, 2);
  const { textAt: start, textLength: length } = lua;
  let at = integerArgument(lua, state, 3, 1) - 1;
  if (at < 0) lua.failArgument(state, 3, "offset must be 1 or greater");
  if (at > length) lua.failArgument(state, 2, "data string too short");
  module._lua_settop(state, 2);
  while (format.next(at)) {
    at += format.padding;
    let { size } = format;
    const { option, isLittle } = format;
    if (at + size > length) lua.failArgument(state, 2, "data string too short");
    if (module._lua_checkstack(state, 2) === 0) lua.fail(state, "too many results", true);
    const from = start + at;
    if (option === "s") {
      const end = Buffer.from(lua.bytes.buffer, from, length - at).indexOf(0);
      if (end < 0) lua.fail(state, "unfinished string in data", true);
      lua.budget.spend(end >> 6);
      module._lua_pushlstring(state, from, end);
      size = end + 1;
    } else if (option === "c") {
      if (size === 0) size = popSize(lua, state);
      if (at + size > length) lua.failArgument(state, 2, "data string too short");
      lua.budget.spend(size >> 6);
      module._lua_pushlstring(state, from, size);
    } else if (option === "f") module._lua_pushnumber(state, lua.view.getFloat32(from, isLittle));
    else if (option === "d") module._lua_pushnumber(state, lua.view.getFloat64(from, isLittle));
    else if (option !== "x") {
      const isSigned = option === option.toLowerCase();
      module._lua_pushnumber(state, readInteger(lua.bytes, from, size, isLittle, isSigned));
    }
    at += size;
  }
  module._lua_pushnumber(state, at + 1);
  return lua.count(state) - 2;
}

/**
 * Pops the previously unpacked number, which is the length for `c0` and is not returned as a
 * result.
 */
function popSize(lua: Lua, state: Pointer): number {
  const last = lua.top(state);
  if (lua.count(state) < 3 || lua.type(last) !== LuaType.number) {
    lua.fail(state, "format 'c0' needs a previous size", true);
  }
  const size = Math.trunc(lua.number(last));
  if (!(size >= 0)) lua.failArgument(state, 2, "data string too short");
  lua.module._lua_settop(state, -2);
  return size;
}

function readInteger(
  bytes: Uint8Array,
  from: number,
  size: number,
  isLittle: boolean,
  isSigned: boolean,
): number {
  // Only 64 bits count. Both halves are exact, so the result is rounded only once.
  let [high, low] = [0, 0];
  for (let top = Math.min(size, 8) - 1, index = top; index >= 0; index--) {
    let byte = bytes[from + (isLittle ? index : size - 1 - index)]!;
    if (isSigned && index === top && byte > 127) byte -= 256;
    if (index >= 4) high = high * 256 + byte;
    else low = low * 256 + byte;
  }
  return high * 2 ** 32 + low;
}
