// A Lua state with the sandbox and all libraries that Redis provides to scripts. It runs scripts
// one at a time, and installs the hook that lets the host interrupt them.
import { invariant } from "../base/invariant.ts";
import { RespWriter } from "../resp/writer.ts";
import { CommandCalls } from "./command-calls.ts";
import { FunctionRegistry } from "./function-registry.ts";
import { guardedFunctions } from "./guarded-functions.ts";
import { bitFunctions } from "./libraries/bit.ts";
import { jsonFunctions, JsonSettings } from "./libraries/cjson.ts";
import { msgpackFunctions } from "./libraries/cmsgpack.ts";
import { countedFunctions, type BuiltinLookup } from "./libraries/counted.ts";
import { randomFunctions, ScriptRandom } from "./libraries/random.ts";
import { stringFunctions } from "./libraries/string.ts";
import { structFunctions } from "./libraries/struct.ts";
import { tableFunctions } from "./libraries/table.ts";
import { toNumber, wideStringFunctions } from "./libraries/wide-numbers.ts";
import type { LuaModule, Pointer } from "./lua-module.ts";
import { GLOBALS, Lua, type LuaFunction, REGISTRY } from "./lua.ts";
import { LuaToReply } from "./lua-to-reply.ts";
import { PRELUDE } from "./prelude.ts";
import { redisFunctions } from "./redis-functions.ts";
import type { ScriptArgs } from "./script-engine.ts";
import { limits } from "../base/limits/limits.ts";

type Library = Record<string, LuaFunction>;

/** The number of Lua instructions between two interruption checks. */
const HOOK_STEPS = 5000;
/**
 * The fewest instructions between two checks. The interval shrinks toward this when a script has
 * long strings.
 */
const HOOK_STEPS_MIN = 8;
const HOOK_ON_COUNT = 8;
/** The most bytes that the instructions between two checks should read in total. */
const HOOK_BYTES = 64 * 1024 * 1024;
/**
 * Above this usage, garbage is collected after a script, so that it does not use up the next
 * script's memory.
 */
const COLLECT_BYTES = 16 * 1024 * 1024;

export class ScriptState {
  readonly lua: Lua;
  readonly calls: CommandCalls;
  readonly replies: LuaToReply;
  readonly registry: FunctionRegistry;
  readonly #random = new ScriptRandom(() => this.calls.host!.seed());
  readonly #json = new JsonSettings();
  /**
   * Maps each guarded table, which is an empty read-only proxy, to a reference to the real table.
   */
  readonly #guarded = new Map<Pointer, number>();
  readonly #guardedTables: readonly Pointer[];
  readonly #hook: Pointer;
  readonly #keysName: Pointer;
  readonly #argumentsName: Pointer;
  #globals = 0;
  #setLoading = 0;
  #steps = HOOK_STEPS;
  /**
   * An estimate of the most bytes that one instruction may read, such as a string that it compares.
   */
  #longestBytes = 0;

  constructor(module: LuaModule, bytesMax: number) {
    const lua = new Lua(module, bytesMax);
    this.lua = lua;
    this.calls = new CommandCalls(lua, bytesMax);
    const replyBytesMax = Math.min(bytesMax, limits.scriptCallBytesMax);
    this.replies = new LuaToReply(lua, new RespWriter(64 * 1024, replyBytesMax));
    this.registry = new FunctionRegistry(lua, this.calls);
    this.#keysName = lua.allocateCString("KEYS");
    this.#argumentsName = lua.allocateCString("ARGV");
    this.#hook = module.addFunction((state: Pointer) => this.#onSteps(state), "vii");
    lua.onLargeBlock = (bytes) => this.#onLargeBlock(bytes);
    const prepare = lua.code((state) => this.#prepare(state));
    invariant(lua.protect(prepare) === 0, "the script sandbox is set up without an error");
    this.#guardedTables = [...this.#guarded.keys()];
    module._lua_sethook(lua.state, this.#hook, HOOK_ON_COUNT, HOOK_STEPS);
  }

  /** Sets the globals `KEYS` and `ARGV`, or clears them if `given` is null. */
  setArgs(state: Pointer, given: ScriptArgs | null): void {
    const { lua } = this;
    const { module } = lua;
    module._lua_rawgeti(state, REGISTRY, this.#globals);
    if (given === null) module._lua_pushnil(state);
    else lua.pushArgs(state, given.words, given.keysFrom, given.argumentsFrom);
    module._lua_setfield(state, -2, this.#keysName);
    if (given === null) module._lua_pushnil(state);
    else lua.pushArgs(state, given.words, given.argumentsFrom, given.words.count);
    module._lua_setfield(state, -2, this.#argumentsName);
    module._lua_settop(state, -2);
  }

  /**
   * Switches the environment of libraries. They see a minimal one while loading, and the same one
   * as scripts afterward.
   *
   * @param isLoading If true, also assigns the environment to the library chunk on top of the
   *   stack.
   */
  setLoading(state: Pointer, isLoading: boolean): void {
    const { module } = this.lua;
    module._lua_rawgeti(state, REGISTRY, this.#setLoading);
    module._lua_pushboolean(state, isLoading ? 1 : 0);
    module._lua_call(state, 1, 1);
    if (isLoading) module._lua_setfenv(state, -2);
    else module._lua_settop(state, -2);
  }

  /** Resets the settings that a script can change. Call this before each script. */
  begin(): void {
    this.#random.reset();
    this.#json.reset();
    this.calls.protocol = 2;
    this.replies.protocol = 2;
    this.#longestBytes = 0;
    // Restart the counts, so that the checks of a script do not depend on earlier scripts.
    this.lua.budget.reset();
    this.#setSteps(this.lua.state, HOOK_STEPS);
  }

  /**
   * Call this after each script. Returns false if the script has written to a guarded table. The
   * caller must then restore the state, so that later scripts do not see the change.
   */
  end(): boolean {
    const { lua } = this;
    if (!lua.areUntouched(this.#guardedTables)) return false;
    if (lua.usedBytes > COLLECT_BYTES) lua.module._lua_gc(lua.state, 2, 0);
    return true;
  }

  /**
   * The instruction count hook. It also adapts its interval, because one instruction (`a .. b`)
   * takes longer with longer strings.
   */
  #onSteps(state: Pointer): void {
    this.lua.budget.check();
    this.#longestBytes = Math.min(this.#longestBytes, this.lua.usedBytes);
    const steps = this.#wantedSteps();
    // Set the interval on the running coroutine, because each coroutine has its own hook count.
    if (steps !== HOOK_STEPS || this.#steps !== HOOK_STEPS) this.#setSteps(state, steps);
  }

  /**
   * Charges large allocations to the budget. Lua's built-in functions do not count steps, but their
   * results need memory.
   */
  #onLargeBlock(bytes: number): void {
    this.lua.budget.spend(bytes >> 6);
    // A block whose size is a power of two is taken to be part of a table, which no single
    // instruction reads in full.
    const isTablePart = (bytes & (bytes - 1)) === 0;
    this.#longestBytes = Math.max(this.#longestBytes, isTablePart ? bytes >> 5 : bytes);
    const steps = this.#wantedSteps();
    if (steps < this.#steps) this.#setSteps(this.lua.state, steps);
  }

  #wantedSteps(): number {
    const steps = Math.floor(HOOK_BYTES / this.#longestBytes);
    return Math.min(Math.max(steps, HOOK_STEPS_MIN), HOOK_STEPS);
  }

  #setSteps(state: Pointer, steps: number): void {
    this.#steps = steps;
    this.lua.module._lua_sethook(state, this.#hook, HOOK_ON_COUNT, steps);
  }

  #prepare(state: Pointer): number {
    const { lua } = this;
    const { module } = lua;
    module._luaopen_base(state);
    module._luaopen_table(state);
    module._luaopen_string(state);
    module._lua_getfield(state, -1, lua.cText("format"));
    lua.format = module._luaL_ref(state, REGISTRY);
    module._luaopen_math(state);
    module._lua_settop(state, 0);
    const problem = lua.compile(state, Buffer.from(PRELUDE), lua.allocateCString("=kvorum"));
    invariant(problem === null, "the prelude compiles");
    this.#pushFunctions(state);
    module._lua_call(state, 1, 4);
    this.#setLoading = module._luaL_ref(state, REGISTRY);
    // The stack now holds the environment, the real globals and the guarded tables.
    module._lua_pushnil(state);
    while (module._lua_next(state, 3) !== 0) {
      const reference = module._luaL_ref(state, REGISTRY);
      this.#guarded.set(module._lua_topointer(state, -1), reference);
    }
    module._lua_settop(state, 2);
    this.#globals = module._luaL_ref(state, REGISTRY);
    module._lua_replace(state, GLOBALS);
    return 0;
  }

  /** Pushes the table of native functions for the prelude, with a nested table for each library. */
  #pushFunctions(state: Pointer): void {
    const { lua } = this;
    const { module } = lua;
    const builtin: BuiltinLookup = (library, name) => this.#builtin(state, library, name);
    const counted = countedFunctions(lua, builtin);
    const libraries: Record<string, Library> = {
      redis: redisFunctions(lua, this.calls, this.replies),
      math: randomFunctions(lua, this.#random),
      string: {
        ...counted.string,
        ...stringFunctions(lua),
        ...wideStringFunctions(lua, builtin("string", "format")),
      },
      bit: bitFunctions(lua),
      cjson: jsonFunctions(lua, this.#json),
      cmsgpack: msgpackFunctions(lua),
      struct: structFunctions(lua),
      table: { ...counted.table, ...tableFunctions(lua, builtin) },
      os: { clock: (inner) => this.#clock(inner) },
    };
    module._lua_createtable(state, 0, 0);
    this.#fill(state, counted._G);
    this.#fill(state, { ...guardedFunctions(lua, this.#guarded), tonumber: toNumber(lua) });
    this.#fill(state, { _register: this.registry.register });
    lua.pushText(state, "_null");
    module._lua_pushlightuserdata(state, 0);
    module._lua_rawset(state, -3);
    for (const [name, library] of Object.entries(libraries)) {
      lua.pushText(state, name);
      module._lua_createtable(state, 0, 0);
      this.#fill(state, library);
      module._lua_rawset(state, -3);
    }
  }

  /** Returns a built-in function of Lua, which can be called from within a native function. */
  #builtin(state: Pointer, library: string, name: string): LuaFunction {
    const { module } = this.lua;
    module._lua_getfield(state, GLOBALS, this.lua.cText(library));
    module._lua_getfield(state, -1, this.lua.cText(name));
    const run = module.functionAt(module._lua_tocfunction(state, -1));
    module._lua_settop(state, -3);
    return run;
  }

  /**
   * Adds functions to the table on top of the stack. Each gets `next` as its upvalue, which `pairs`
   * needs.
   */
  #fill(state: Pointer, library: Library): void {
    const { lua } = this;
    for (const [name, run] of Object.entries(library)) {
      lua.pushText(state, name);
      lua.pushText(state, "next");
      lua.module._lua_rawget(state, GLOBALS);
      lua.module._lua_pushcclosure(state, lua.code(run), 1);
      lua.module._lua_rawset(state, -3);
    }
  }

  #clock(state: Pointer): number {
    this.lua.module._lua_pushnumber(state, this.calls.host!.clock());
    return 1;
  }
}
