// The `cmsgpack` library, which converts between Lua values and MessagePack.
import { ByteSink } from "../byte-sink.ts";
import { findTextArgument, integerArgument } from "../function-arguments.ts";
import { LuaType } from "../lua-memory.ts";
import type { Pointer } from "../lua-module.ts";
import type { Lua, LuaFunction } from "../lua.ts";
import { MsgpackReader } from "./msgpack-reader.ts";

/** Tables that are nested deeper are encoded as nil. */
const DEPTH_MAX = 16;
const NIL = 0xc0;

export function msgpackFunctions(lua: Lua): Record<string, LuaFunction> {
  const packer = new MessagePacker(lua);
  const reader = new MsgpackReader(lua);
  const unpack = (state: Pointer, limit: number, offset: number): number => {
    findTextArgument(lua, state, 1);
    const { textLength } = lua;
    if (offset < 0 || limit < 0) {
      const message = `Invalid request to unpack with offset of ${offset} and limit of`;
      return lua.fail(state, `${message} ${textLength}.`, true);
    }
    if (offset > textLength) {
      const message = `Start offset ${offset} greater than input length ${textLength}.`;
      return lua.fail(state, message, true);
    }
    return reader.read(state, offset, limit);
  };
  return {
    pack: (state) => {
      const count = lua.count(state);
      if (count === 0) lua.failArgument(state, 0, "MessagePack pack needs input.");
      const sink = new ByteSink(lua, state);
      for (let index = 1; index <= count; index++) packer.add(sink, lua.argument(state, index), 0);
      sink.push(state);
      return 1;
    },
    unpack: (state) => unpack(state, 0, 0),
    unpack_one: (state) => unpack(state, 1, integerArgument(lua, state, 2, 0) | 0),
    unpack_limit: (state) => {
      const limit = integerArgument(lua, state, 2);
      return unpack(state, limit, integerArgument(lua, state, 3, 0));
    },
  };
}

class MessagePacker {
  readonly #lua: Lua;

  constructor(lua: Lua) {
    this.#lua = lua;
  }

  add(sink: ByteSink, value: Pointer, depth: number): void {
    const lua = this.#lua;
    const type = lua.type(value);
    if (type === LuaType.string) {
      lua.findText(value);
      const { textAt, textLength } = lua;
      if (textLength < 32) sink.put(0xa0 | textLength);
      else if (textLength < 0x100) putNumber(sink, 0xd9, textLength, 1);
      else putNumber(sink, textLength < 0x10000 ? 0xda : 0xdb, textLength, 0);
      sink.append(lua.bytes, textAt, textLength);
    } else if (type === LuaType.number) addNumber(sink, lua.number(value));
    else if (type === LuaType.boolean) sink.put(lua.boolean(value) ? 0xc3 : 0xc2);
    else if (type === LuaType.table && depth < DEPTH_MAX) {
      this.#table(sink, lua.object(value), depth + 1);
    } else sink.put(NIL);
  }

  #table(sink: ByteSink, table: Pointer, depth: number): void {
    const lua = this.#lua;
    lua.budget.spend((lua.capacity(table) >> 2) + 1);
    const { count, highest } = lua.shapeOf(table);
    if (highest === count) {
      putCount(sink, 0x90, 0xdc, count);
      for (let index = 1; index <= count; index++) this.add(sink, lua.item(table, index), depth);
      return;
    }
    putCount(sink, 0x80, 0xde, count);
    for (let slot = lua.nextSlot(table, 0); slot >= 0; slot = lua.nextSlot(table, slot + 1)) {
      const key = lua.keyAt(table, slot);
      if (key === 0) addNumber(sink, slot + 1);
      else this.add(sink, key, depth);
      this.add(sink, lua.valueAt(table, slot), depth);
    }
  }
}

/**
 * Writes the header of an array or map. The count is in the type byte, or in two or four more
 * bytes.
 */
function putCount(sink: ByteSink, short: number, long: number, count: number): void {
  if (count < 16) sink.put(short | count);
  else putNumber(sink, count < 0x10000 ? long : long + 1, count, 0);
}

/**
 * Writes a type byte and an unsigned number of `size` bytes. A size of 0 selects two or four bytes
 * as needed.
 */
function putNumber(sink: ByteSink, type: number, value: number, size: number): void {
  const bytes = size !== 0 ? size : value < 0x10000 ? 2 : 4;
  sink.put(type);
  const at = sink.reserve(bytes);
  sink.bytes.writeUIntBE(value, at, bytes);
}

function addNumber(sink: ByteSink, value: number): void {
  if (!Number.isInteger(value) || value >= 2 ** 63 || value < -(2 ** 63)) addDouble(sink, value);
  else if (value >= 0) addPositive(sink, value);
  else addNegative(sink, value);
}

function addPositive(sink: ByteSink, value: number): void {
  if (value < 0x80) sink.put(value);
  else if (value < 0x100) putNumber(sink, 0xcc, value, 1);
  else if (value < 0x10000) putNumber(sink, 0xcd, value, 2);
  else if (value < 2 ** 32) putNumber(sink, 0xce, value, 4);
  else {
    sink.put(0xcf);
    const at = sink.reserve(8);
    sink.bytes.writeBigUInt64BE(BigInt(value), at);
  }
}

function addNegative(sink: ByteSink, value: number): void {
  if (value >= -32) sink.put(value & 0xff);
  else if (value >= -0x80) putNumber(sink, 0xd0, value & 0xff, 1);
  else if (value >= -0x8000) putNumber(sink, 0xd1, value & 0xffff, 2);
  else if (value >= -0x8000_0000) putNumber(sink, 0xd2, value >>> 0, 4);
  else {
    sink.put(0xd3);
    const at = sink.reserve(8);
    sink.bytes.writeBigInt64BE(BigInt(value), at);
  }
}

function addDouble(sink: ByteSink, value: number): void {
  const isShort = Math.fround(value) === value;
  sink.put(isShort ? 0xca : 0xcb);
  const at = sink.reserve(isShort ? 4 : 8);
  if (isShort) sink.bytes.writeFloatBE(value, at);
  else sink.bytes.writeDoubleBE(value, at);
}
