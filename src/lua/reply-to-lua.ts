// Converts a command's RESP reply to values on Lua's stack, by Redis's rules.
import { invariant } from "../base/invariant.ts";
import type { RespWriter } from "../resp/writer.ts";
import type { Pointer } from "./lua-module.ts";
import type { Lua } from "./lua.ts";

const CR = 0x0d;
const MINUS = 0x2d;
/** No stored data produces replies that are nested deeper. */
const DEPTH_MAX = 200;
/** Below this value, adding up the digits of an integer never rounds. */
const UNROUNDED_MAX = 2 ** 52;

/** Parses the reply in a writer and pushes it. One instance is reused for all replies. */
export class ReplyToLua {
  readonly #lua: Lua;
  readonly #writer: RespWriter;
  #at = 0;
  /** Whether the last reply was an error. */
  isError = false;

  constructor(lua: Lua, writer: RespWriter) {
    this.#lua = lua;
    this.#writer = writer;
  }

  /** Pushes the writer's contents, which must be exactly one reply. */
  push(state: Pointer): void {
    this.#at = 0;
    this.isError = this.#writer.bytes[0] === MINUS;
    this.#value(state, 0);
    invariant(this.#at === this.#writer.length, "a command writes exactly one reply");
  }

  #value(state: Pointer, depth: number): void {
    const { module } = this.#lua;
    // Lua guarantees a C function enough stack for a value that is not nested.
    if (depth > 0 && (depth > DEPTH_MAX || module._lua_checkstack(state, 6) === 0)) {
      this.#lua.fail(state, "reached lua stack limit");
    }
    const type = this.#writer.bytes[this.#at++]!;
    switch (type) {
      case 0x24: // $
        this.#bulk(state);
        return;
      case 0x3a: // :
        module._lua_pushnumber(state, this.#number());
        return;
      case 0x2b: // +
        this.#wrapLine(state, "ok");
        return;
      case MINUS:
        this.#wrapLine(state, "err");
        return;
      case 0x2a: // *
      case 0x3e: // >
        this.#array(state, depth);
        return;
      default:
        this.#resp3Value(state, type, depth);
    }
  }

  #resp3Value(state: Pointer, type: number, depth: number): void {
    const { module } = this.#lua;
    switch (type) {
      case 0x5f: // _
        this.#line();
        module._lua_pushnil(state);
        return;
      case 0x23: // #
        module._lua_pushboolean(state, this.#line() === "t" ? 1 : 0);
        return;
      case 0x2c: // ,
        module._lua_createtable(state, 0, 1);
        this.#lua.pushText(state, "double");
        module._lua_pushnumber(state, doubleOf(this.#line()));
        module._lua_rawset(state, -3);
        return;
      case 0x28: // (
        this.#wrapLine(state, "big_number");
        return;
      case 0x3d: // =
        this.#verbatim(state);
        return;
      case 0x25: // %
        this.#pairs(state, "map", depth);
        return;
      default:
        invariant(type === 0x7e, "a command writes replies of known types");
        this.#pairs(state, "set", depth);
    }
  }

  #bulk(state: Pointer): void {
    const length = this.#number();
    if (length < 0) {
      this.#lua.module._lua_pushboolean(state, 0);
      return;
    }
    const { bytes, view } = this.#writer;
    this.#lua.pushBytes(state, bytes, view, this.#at, length);
    this.#at += length + 2;
  }

  #array(state: Pointer, depth: number): void {
    const { module } = this.#lua;
    const count = this.#number();
    if (count < 0) {
      module._lua_pushboolean(state, 0);
      return;
    }
    module._lua_createtable(state, count, 0);
    for (let index = 1; index <= count; index++) {
      this.#value(state, depth + 1);
      module._lua_rawseti(state, -2, index);
    }
  }

  /** Pushes `{map={key=value}}` or `{set={member=true}}`. */
  #pairs(state: Pointer, name: "map" | "set", depth: number): void {
    const { module } = this.#lua;
    const count = this.#number();
    module._lua_createtable(state, 0, 1);
    this.#lua.pushText(state, name);
    module._lua_createtable(state, 0, count);
    for (let index = 0; index < count; index++) {
      this.#value(state, depth + 1);
      if (name === "map") this.#value(state, depth + 1);
      else module._lua_pushboolean(state, 1);
      module._lua_rawset(state, -3);
    }
    module._lua_rawset(state, -3);
  }

  #verbatim(state: Pointer): void {
    const { module } = this.#lua;
    const length = this.#number();
    const { bytes, view } = this.#writer;
    const at = this.#at;
    module._lua_createtable(state, 0, 1);
    this.#lua.pushText(state, "verbatim_string");
    module._lua_createtable(state, 0, 2);
    this.#lua.pushText(state, "string");
    this.#lua.pushBytes(state, bytes, view, at + 4, length - 4);
    module._lua_rawset(state, -3);
    this.#lua.pushText(state, "format");
    this.#lua.pushBytes(state, bytes, view, at, 3);
    module._lua_rawset(state, -3);
    module._lua_rawset(state, -3);
    this.#at += length + 2;
  }

  /** Pushes the next line in a table with one field, such as `{ok="..."}`. */
  #wrapLine(state: Pointer, name: string): void {
    const { module } = this.#lua;
    module._lua_createtable(state, 0, 1);
    this.#lua.pushText(state, name);
    const { bytes, view } = this.#writer;
    const from = this.#at;
    this.#lua.pushBytes(state, bytes, view, from, this.#lineEnd() - from);
    module._lua_rawset(state, -3);
  }

  /** Reads a line, with one character per byte. */
  #line(): string {
    const { bytes } = this.#writer;
    const from = this.#at;
    return bytes.toString("latin1", from, this.#lineEnd());
  }

  /** Skips a line and returns the offset of its CRLF. */
  #lineEnd(): number {
    const { bytes } = this.#writer;
    let end = this.#at;
    while (bytes[end] !== CR) end++;
    this.#at = end + 2;
    return end;
  }

  #number(): number {
    const { bytes } = this.#writer;
    const isNegative = bytes[this.#at] === MINUS;
    if (isNegative) this.#at++;
    const from = this.#at;
    let value = 0;
    for (; bytes[this.#at] !== CR; this.#at++) value = value * 10 + bytes[this.#at]! - 0x30;
    if (value > UNROUNDED_MAX) {
      value = Number(bytes.toString("latin1", from, this.#at));
    }
    this.#at += 2;
    return isNegative ? -value : value;
  }
}

function doubleOf(text: string): number {
  if (text === "inf") return Infinity;
  return text === "-inf" ? -Infinity : Number(text);
}
