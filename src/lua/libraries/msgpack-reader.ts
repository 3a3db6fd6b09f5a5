// Decodes MessagePack to Lua values for the `cmsgpack` library.
import type { Pointer } from "../lua-module.ts";
import type { Lua } from "../lua.ts";

const DEPTH_MAX = 1000;

/** The size and the reader of each numeric type. */
const NUMBERS: ReadonlyMap<number, readonly [number, (view: DataView, at: number) => number]> =
  new Map([
    [0xca, [4, (view, at) => view.getFloat32(at)]],
    [0xcb, [8, (view, at) => view.getFloat64(at)]],
    [0xcc, [1, (view, at) => view.getUint8(at)]],
    [0xcd, [2, (view, at) => view.getUint16(at)]],
    [0xce, [4, (view, at) => view.getUint32(at)]],
    // This type is unsigned, but Redis reads it as a signed integer.
    [0xcf, [8, (view, at) => Number(view.getBigInt64(at))]],
    [0xd0, [1, (view, at) => view.getInt8(at)]],
    [0xd1, [2, (view, at) => view.getInt16(at)]],
    [0xd2, [4, (view, at) => view.getInt32(at)]],
    [0xd3, [8, (view, at) => Number(view.getBigInt64(at))]],
  ]);

/** A MessagePack decoder. One instance is reused for all scripts. */
export class MsgpackReader {
  readonly #lua: Lua;
  /** The unread range of the input in Lua's memory. */
  #at: Pointer = 0;
  #end: Pointer = 0;

  constructor(lua: Lua) {
    this.#lua = lua;
  }

  /**
   * Decodes the string at `lua.textAt`, starting at `offset`. Returns the number of values pushed.
   *
   * @param limit The most values to decode. They are preceded by the offset of the next value, or
   *   -1 at the end. If `limit` and `offset` are both 0, all values are pushed, without an offset.
   */
  read(state: Pointer, offset: number, limit: number): number {
    const { module, textAt, textLength } = this.#lua;
    this.#at = textAt + offset;
    this.#end = textAt + textLength;
    const isAll = limit === 0 && offset === 0;
    const most = isAll ? Infinity : limit;
    let count = 0;
    for (; count < most && this.#at < this.#end; count++) this.#value(state, 0);
    if (isAll) return count;
    module._lua_pushnumber(state, this.#at < this.#end ? this.#at - textAt : -1);
    module._lua_insert(state, -count - 1);
    return count + 1;
  }

  #consume(state: Pointer, size: number): number {
    const at = this.#at;
    if (at + size > this.#end) this.#lua.fail(state, "Missing bytes in input.", true);
    this.#at += size;
    return at;
  }

  #value(state: Pointer, depth: number): void {
    const { module } = this.#lua;
    this.#lua.budget.spend(1);
    if (depth > DEPTH_MAX || module._lua_checkstack(state, 4) === 0) {
      this.#lua.fail(state, "stack overflow (in function mp_decode_to_lua_type)", true);
    }
    const type = this.#lua.bytes[this.#consume(state, 1)]!;
    if (type < 0x80) module._lua_pushnumber(state, type);
    else if (type >= 0xe0) module._lua_pushnumber(state, type - 0x100);
    else if (type < 0x90) this.#map(state, type & 15, depth);
    else if (type < 0xa0) this.#array(state, type & 15, depth);
    else if (type < 0xc0) this.#text(state, type & 31);
    else this.#long(state, type, depth);
  }

  #long(state: Pointer, type: number, depth: number): void {
    const { module } = this.#lua;
    const number = NUMBERS.get(type);
    if (number !== undefined) {
      const [size, read] = number;
      module._lua_pushnumber(state, read(this.#lua.view, this.#consume(state, size)));
    } else if (type === 0xc0) module._lua_pushnil(state);
    else if (type === 0xc2 || type === 0xc3) module._lua_pushboolean(state, type - 0xc2);
    else if (type >= 0xd9 && type <= 0xdb) this.#text(state, this.#size(state, 1 << (type - 0xd9)));
    else if (type >= 0xde) this.#map(state, this.#size(state, type === 0xde ? 2 : 4), depth);
    else if (type >= 0xdc) this.#array(state, this.#size(state, type === 0xdc ? 2 : 4), depth);
    else this.#lua.fail(state, "Bad data format in input.", true);
  }

  #size(state: Pointer, bytes: number): number {
    const at = this.#consume(state, bytes);
    const { view } = this.#lua;
    return bytes === 1 ? view.getUint8(at) : bytes === 2 ? view.getUint16(at) : view.getUint32(at);
  }

  #text(state: Pointer, length: number): void {
    this.#lua.budget.spend(length >> 6);
    this.#lua.module._lua_pushlstring(state, this.#consume(state, length), length);
  }

  #array(state: Pointer, count: number, depth: number): void {
    const { module } = this.#lua;
    module._lua_createtable(state, 0, 0);
    for (let index = 1; index <= count; index++) {
      this.#value(state, depth + 1);
      module._lua_rawseti(state, -2, index);
    }
  }

  #map(state: Pointer, count: number, depth: number): void {
    const { module } = this.#lua;
    module._lua_createtable(state, 0, 0);
    for (let index = 0; index < count; index++) {
      this.#value(state, depth + 1);
      this.#value(state, depth + 1);
      module._lua_settable(state, -3);
    }
  }
}
