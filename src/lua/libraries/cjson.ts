// The `cjson` library, which converts between Lua values and JSON, with the same settings as in
// Redis.
import { failType, findTextArgument, integerArgument } from "../function-arguments.ts";
import { LuaType } from "../lua-memory.ts";
import type { Pointer } from "../lua-module.ts";
import type { Lua, LuaFunction } from "../lua.ts";
import { JsonDecoder } from "./json-decoder.ts";
import { JsonEncoder } from "./json-encoder.ts";

/** The settings that a script can change. Each script starts with the defaults. */
export class JsonSettings {
  encodeDepthMax!: number;
  decodeDepthMax!: number;
  precision!: number;
  keepsBuffer!: boolean;
  convertsSparse!: boolean;
  sparseRatio!: number;
  sparseSafe!: number;
  encodesInvalid!: boolean | "null";
  decodesInvalid!: boolean;

  constructor() {
    this.reset();
  }

  /** Restores the defaults. It runs before every script, for which `Object.assign` is too slow. */
  reset(): void {
    this.encodeDepthMax = 1000;
    this.decodeDepthMax = 1000;
    this.precision = 14;
    this.keepsBuffer = true;
    this.convertsSparse = false;
    this.sparseRatio = 2;
    this.sparseSafe = 10;
    this.encodesInvalid = false;
    this.decodesInvalid = true;
  }
}

export function jsonFunctions(lua: Lua, settings: JsonSettings): Record<string, LuaFunction> {
  const encoder = new JsonEncoder(lua, settings);
  const decoder = new JsonDecoder(lua, settings);
  const one = (state: Pointer): void => {
    if (lua.count(state) !== 1) lua.failArgument(state, 1, "expected 1 argument");
  };
  const option = new SettingArguments(lua);
  return {
    encode: (state) => {
      one(state);
      return encoder.encode(state);
    },
    decode: (state) => {
      one(state);
      findTextArgument(lua, state, 1);
      return decoder.decode(state);
    },
    encode_max_depth: (state) => {
      settings.encodeDepthMax = option.integer(state, 1, settings.encodeDepthMax, 1);
      return option.pushNumber(state, settings.encodeDepthMax);
    },
    decode_max_depth: (state) => {
      settings.decodeDepthMax = option.integer(state, 1, settings.decodeDepthMax, 1);
      return option.pushNumber(state, settings.decodeDepthMax);
    },
    encode_number_precision: (state) => {
      settings.precision = option.integer(state, 1, settings.precision, 1, 14);
      return option.pushNumber(state, settings.precision);
    },
    encode_keep_buffer: (state) => {
      settings.keepsBuffer = option.choice(state, settings.keepsBuffer) === true;
      return option.pushBoolean(state, settings.keepsBuffer);
    },
    encode_sparse_array: (state) => {
      settings.convertsSparse = option.choice(state, settings.convertsSparse) === true;
      settings.sparseRatio = option.integer(state, 2, settings.sparseRatio, 0);
      settings.sparseSafe = option.integer(state, 3, settings.sparseSafe, 0);
      option.pushBoolean(state, settings.convertsSparse);
      option.pushNumber(state, settings.sparseRatio);
      option.pushNumber(state, settings.sparseSafe);
      return 3;
    },
    encode_invalid_numbers: (state) => {
      settings.encodesInvalid = option.choice(state, settings.encodesInvalid, true);
      if (settings.encodesInvalid !== "null") {
        return option.pushBoolean(state, settings.encodesInvalid);
      }
      lua.pushText(state, "null");
      return 1;
    },
    decode_invalid_numbers: (state) => {
      settings.decodesInvalid = option.choice(state, settings.decodesInvalid) === true;
      return option.pushBoolean(state, settings.decodesInvalid);
    },
  };
}

/** Reads the optional arguments of the setting functions, and pushes their results. */
class SettingArguments {
  readonly #lua: Lua;

  constructor(lua: Lua) {
    this.#lua = lua;
  }

  integer(state: Pointer, index: number, current: number, min: number, max = 2 ** 31 - 1): number {
    const value = integerArgument(this.#lua, state, index, current);
    if (value >= min && value <= max) return value;
    const message = `expected integer between ${min} and ${max}`;
    return this.#lua.failArgument(state, index, message);
  }

  /** Reads `true`, `false`, `"on"`, `"off"` or, if `withNull` is set, `"null"`. */
  choice(state: Pointer, current: boolean | "null", withNull = false): boolean | "null" {
    const lua = this.#lua;
    const type = lua.argumentType(state, 1);
    if (type <= LuaType.nil) return current;
    if (type === LuaType.boolean) return lua.boolean(lua.argument(state, 1));
    if (type !== LuaType.string) return failType(lua, state, 1, "string");
    lua.findText(lua.argument(state, 1));
    const text = lua.text();
    if (text === "on" || text === "off") return text === "on";
    if (text === "null" && withNull) return "null";
    return lua.failArgument(state, 1, `invalid option '${text}'`);
  }

  pushBoolean(state: Pointer, value: boolean): number {
    this.#lua.module._lua_pushboolean(state, value ? 1 : 0);
    return 1;
  }

  pushNumber(state: Pointer, value: number): number {
    this.#lua.module._lua_pushnumber(state, value);
    return 1;
  }
}
