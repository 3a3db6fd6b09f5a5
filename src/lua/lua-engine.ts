// Runs scripts and functions in one Lua state. It compiles and caches them, passes them keys and
// arguments, and turns every outcome into exactly one reply.
import { invariant, InvariantError } from "../base/invariant.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import { ScriptAbort } from "./script-budget.ts";
import { CompiledScripts } from "./compiled-scripts.ts";
import { FunctionLibraries } from "./function-libraries.ts";
import { loadLuaModule } from "./lua-instance.ts";
import type { Pointer } from "./lua-module.ts";
import type { FunctionCall, ScriptCall, FunctionEngine, ScriptHost } from "./script-engine.ts";
import type { ScriptLibrary } from "./script-engine.ts";
import { ScriptErrors } from "./script-errors.ts";
import { ScriptState } from "./script-state.ts";
import { sha1Hex } from "./sha1.ts";

/**
 * The most interruption checks that loading a library may take, which corresponds to a few million
 * Lua instructions.
 */
const LOADING_CHECKS_MAX = 1000;

export class LuaEngine implements FunctionEngine {
  readonly #state: ScriptState;
  readonly #errors: ScriptErrors;
  readonly #scripts: CompiledScripts;
  readonly #libraries: FunctionLibraries;
  readonly #code: Pointer;
  #task: ((state: Pointer) => void) | null = null;
  /** The interruption checks of the current task, if it has no host. */
  #checks = 0;

  private constructor(state: ScriptState) {
    const { lua } = state;
    this.#state = state;
    this.#errors = new ScriptErrors(lua);
    this.#scripts = new CompiledScripts(lua);
    this.#libraries = new FunctionLibraries(state, this.#errors);
    this.#code = lua.code((inner) => {
      this.#task!(inner);
      return 0;
    });
    lua.budget.interruption = () => {
      const { host } = state.calls;
      if (host !== null) return host.interruption();
      return ++this.#checks > LOADING_CHECKS_MAX ? "ERR FUNCTION LOAD timeout" : null;
    };
    lua.saveImage();
  }

  /** @param memoryBytesMax Lua's memory limit. */
  static async load(memoryBytesMax: number): Promise<LuaEngine> {
    return new LuaEngine(new ScriptState(await loadLuaModule(), memoryBytesMax));
  }

  /** The size of the WebAssembly memory, which never shrinks. */
  get memoryBytes(): number {
    return this.#state.lua.bytes.length;
  }

  check(source: Uint8Array): string | null {
    let problem: string | null = null;
    const failure = this.#protect(null, (state) => {
      problem = this.#scripts.push(state, source);
    });
    return failure ?? problem;
  }

  run(call: ScriptCall, host: ScriptHost, reply: ReplyWriter): void {
    const failure = this.#protect(host, (state) => this.#runScript(state, call, reply));
    if (failure !== null) reply.error(failure);
  }

  loadLibrary(source: Uint8Array): ScriptLibrary | string {
    let loaded: ScriptLibrary | string = "";
    const failure = this.#protect(null, (state) => {
      loaded = this.#libraries.load(state, source);
    });
    return failure ?? loaded;
  }

  runFunction(call: FunctionCall, host: ScriptHost, reply: ReplyWriter): void {
    const failure = this.#protect(host, (state) => this.#runFunction(state, call, reply));
    if (failure !== null) reply.error(failure);
  }

  /**
   * Runs a task in a protected Lua call. Returns the error text if the task was aborted, and
   * otherwise null.
   *
   * @param host Null if the task only compiles a script or loads a library. `LOADING_CHECKS_MAX`
   *   then limits its work.
   */
  #protect(host: ScriptHost | null, task: (state: Pointer) => void): string | null {
    invariant(this.#task === null, "no script runs within another");
    const state = this.#state;
    this.#checks = 0;
    state.calls.host = host;
    this.#task = task;
    state.begin();
    try {
      const status = state.lua.protect(this.#code);
      if (!state.end()) this.#restore();
      return status === 0 ? null : "ERR not enough memory for the script";
    } catch (error) {
      this.#restore();
      if (error instanceof ScriptAbort) return error.message;
      if (error instanceof InvariantError) throw error;
      return `ERR the script was aborted by an internal error: ${String(error)}`;
    } finally {
      this.#task = null;
      state.calls.host = null;
    }
  }

  #restore(): void {
    this.#state.lua.restore();
    this.#scripts.clear();
    this.#libraries.clear();
  }

  #runScript(state: Pointer, call: ScriptCall, reply: ReplyWriter): void {
    const { lua } = this.#state;
    this.#errors.begin(state);
    const problem = this.#scripts.push(state, call.source, call.isShared);
    if (problem !== null) {
      reply.error(problem);
      return;
    }
    this.#state.setArgs(state, call);
    const status = lua.module._lua_pcall(state, 0, 1, 1);
    if (status === 0) this.#state.replies.write(lua.top(state), reply);
    else reply.error(this.#errors.describe(state, sha1Hex(call.source)));
  }

  #runFunction(state: Pointer, call: FunctionCall, reply: ReplyWriter): void {
    const { lua } = this.#state;
    this.#errors.begin(state);
    this.#state.setArgs(state, null);
    const problem = this.#libraries.push(state, call.library, call.name);
    if (problem !== null) {
      reply.error(problem);
      return;
    }
    const { words, keysFrom, argumentsFrom } = call;
    lua.pushArgs(state, words, keysFrom, argumentsFrom);
    lua.pushArgs(state, words, argumentsFrom, words.count);
    const status = lua.module._lua_pcall(state, 2, 1, 1);
    if (status === 0) this.#state.replies.write(lua.top(state), reply);
    else reply.error(this.#errors.describe(state, call.name));
  }
}
