// The C functions of Lua 5.1, as the WebAssembly code of the package `wasmoon-lua5.1` exports them.

/** An address in the module's memory. */
export type Pointer = number;

/**
 * The C API, as described in the Lua 5.1 reference manual.
 *
 * The views of the memory may be replaced by any call that allocates.
 */
export interface LuaModule {
  readonly HEAPU8: Uint8Array;
  readonly HEAPU32: Uint32Array;
  readonly HEAPF64: Float64Array;
  /** Called after the views were replaced. */
  onGrowth?: () => void;
  /**
   * Returns a C function pointer for `run`. `signature` has one letter, `v` or `i`, for the result
   * and for each argument.
   */
  addFunction(run: (...numbers: never[]) => number | void, signature: string): Pointer;
  /**
   * Returns the C function at a pointer. Call it from within another C function on the same state.
   */
  functionAt(pointer: Pointer): (state: Pointer) => number;
  _emscripten_stack_get_current(): Pointer;
  __emscripten_stack_restore(stack: Pointer): void;
  _malloc(bytes: number): Pointer;
  _realloc(block: Pointer, bytes: number): Pointer;
  _free(block: Pointer): void;
  _lua_newstate(allocate: Pointer, data: Pointer): Pointer;
  _luaopen_base(state: Pointer): number;
  _luaopen_table(state: Pointer): number;
  _luaopen_string(state: Pointer): number;
  _luaopen_math(state: Pointer): number;
  _luaL_argerror(state: Pointer, argument: number, message: Pointer): number;
  _luaL_typerror(state: Pointer, argument: number, type: Pointer): number;
  _luaL_ref(state: Pointer, table: number): number;
  _luaL_unref(state: Pointer, table: number, reference: number): void;
  _luaL_where(state: Pointer, depth: number): void;
  _luaL_getmetafield(state: Pointer, index: number, name: Pointer): number;
  _lua_call(state: Pointer, argumentCount: number, resultCount: number): void;
  _lua_checkstack(state: Pointer, slots: number): number;
  _lua_concat(state: Pointer, count: number): void;
  _lua_cpcall(state: Pointer, run: Pointer, data: Pointer): number;
  _lua_createtable(state: Pointer, items: number, fields: number): void;
  _lua_error(state: Pointer): number;
  _lua_gc(state: Pointer, what: number, data: number): number;
  _lua_getinfo(state: Pointer, what: Pointer, record: Pointer): number;
  _lua_getstack(state: Pointer, depth: number, record: Pointer): number;
  _lua_getfield(state: Pointer, index: number, name: Pointer): void;
  _lua_gettable(state: Pointer, index: number): void;
  _lua_insert(state: Pointer, index: number): void;
  _lua_isnumber(state: Pointer, index: number): number;
  _lua_load(state: Pointer, read: Pointer, data: Pointer, name: Pointer): number;
  _lua_lessthan(state: Pointer, left: number, right: number): number;
  _lua_newuserdata(state: Pointer, bytes: number): Pointer;
  _lua_next(state: Pointer, index: number): number;
  _lua_objlen(state: Pointer, index: number): number;
  _lua_pcall(state: Pointer, arguments_: number, results: number, handler: number): number;
  _lua_pushboolean(state: Pointer, value: number): void;
  _lua_pushcclosure(state: Pointer, run: Pointer, upvalues: number): void;
  _lua_pushlightuserdata(state: Pointer, value: number): void;
  _lua_pushlstring(state: Pointer, at: Pointer, bytes: number): void;
  _lua_pushnil(state: Pointer): void;
  _lua_pushnumber(state: Pointer, value: number): void;
  _lua_pushvalue(state: Pointer, index: number): void;
  _lua_rawget(state: Pointer, index: number): void;
  _lua_rawgeti(state: Pointer, index: number, item: number): void;
  _lua_rawset(state: Pointer, index: number): void;
  _lua_rawseti(state: Pointer, index: number, item: number): void;
  _lua_remove(state: Pointer, index: number): void;
  _lua_replace(state: Pointer, index: number): void;
  _lua_setfield(state: Pointer, index: number, name: Pointer): void;
  _lua_setfenv(state: Pointer, index: number): number;
  _lua_sethook(state: Pointer, hook: Pointer, mask: number, count: number): number;
  _lua_setmetatable(state: Pointer, index: number): number;
  _lua_settable(state: Pointer, index: number): void;
  _lua_settop(state: Pointer, index: number): void;
  _lua_tocfunction(state: Pointer, index: number): Pointer;
  _lua_toboolean(state: Pointer, index: number): number;
  _lua_tolstring(state: Pointer, index: number, bytes: Pointer): Pointer;
  _lua_tonumber(state: Pointer, index: number): number;
  _lua_topointer(state: Pointer, index: number): Pointer;
}
