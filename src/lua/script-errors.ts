// Records the source position of a script's uncaught error, and formats the error for the client.
import { LuaType } from "./lua-memory.ts";
import type { Pointer } from "./lua-module.ts";
import { type Lua, REGISTRY } from "./lua.ts";

// The size and field offsets of the `lua_Debug` record that `lua_getinfo` fills.
const RECORD_BYTES = 128;
const WHAT_AT = 12;
const SOURCE_AT = 16;
const LINE_AT = 20;
/** The character `C`, which is the record's `what` for a C function. */
const IN_C = 0x43;

/** Tracks the error of one script at a time. */
export class ScriptErrors {
  /** A reference to the message handler, which runs where an uncaught error is raised. */
  readonly #handler: number;
  readonly #lua: Lua;
  readonly #record: Pointer;
  readonly #fields: Pointer;
  readonly #errorField: Pointer;
  /** The position of the last error, such as `@user_script:1`. */
  #position = "";

  constructor(lua: Lua) {
    this.#lua = lua;
    this.#record = lua.module._malloc(RECORD_BYTES);
    this.#fields = lua.allocateCString("Sl");
    this.#errorField = lua.internName("err");
    const handler = lua.code((state) => this.#recordPosition(state));
    lua.module._lua_pushcclosure(lua.state, handler, 0);
    this.#handler = lua.module._luaL_ref(lua.state, REGISTRY);
  }

  /** Forgets the last error, and leaves only the message handler for `lua_pcall` on the stack. */
  begin(state: Pointer): void {
    this.#position = "";
    this.#lua.module._lua_settop(state, 0);
    this.#lua.module._lua_rawgeti(state, REGISTRY, this.#handler);
  }

  /**
   * Returns the reply text for the error on top of the stack.
   *
   * @param name The script's SHA-1 or the function's name.
   */
  describe(state: Pointer, name: string): string {
    const position = this.#position === "" ? "" : `, on ${this.#position}.`;
    return `${this.text(state)} script: ${name}${position}`;
  }

  /** Returns the text of the error on top of the stack, without the script's name and position. */
  text(state: Pointer): string {
    const lua = this.#lua;
    const error = lua.top(state);
    switch (lua.type(error)) {
      case LuaType.table: {
        const field = lua.field(lua.object(error), this.#errorField);
        return field !== 0 && lua.findText(field) ? lua.text() : "ERR unknown error";
      }
      case LuaType.nil:
        return "ERR nil";
      case LuaType.boolean:
        return `ERR ${lua.boolean(error)}`;
      default:
        return lua.readText(state, -1) ? `ERR ${lua.text()}` : "ERR unknown error";
    }
  }

  #recordPosition(state: Pointer): number {
    const { module } = this.#lua;
    // C functions have no line numbers, so find their Lua caller. `table.sort` nests three C
    // functions.
    for (let depth = 1; depth <= 4; depth++) {
      if (module._lua_getstack(state, depth, this.#record) === 0) break;
      module._lua_getinfo(state, this.#fields, this.#record);
      const { bytes } = this.#lua;
      if (bytes[this.#word(WHAT_AT)] === IN_C) continue;
      const from = this.#word(SOURCE_AT);
      const source = Buffer.from(bytes.buffer, from, bytes.indexOf(0, from) - from);
      this.#position = `${source.toString("latin1")}:${this.#word(LINE_AT) | 0}`;
      break;
    }
    return 1;
  }

  #word(offset: number): number {
    return this.#lua.module.HEAPU32[(this.#record + offset) >> 2]!;
  }
}

/** The error for a call whose reply exceeds `scriptCallBytesMax`. */
export const REPLY_TOO_LONG =
  "ERR the command was executed, but its reply exceeds the memory limit for scripts";
