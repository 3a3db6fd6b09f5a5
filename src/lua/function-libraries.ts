// Loads Redis function libraries (`FUNCTION LOAD`), and caches the functions that they register.
import { limits } from "../base/limits/limits.ts";
import { BySource } from "./by-source.ts";
import type { Pointer } from "./lua-module.ts";
import { REGISTRY } from "./lua.ts";
import { type FunctionRegistry, libraryName } from "./function-registry.ts";
import type { ScriptLibrary } from "./script-engine.ts";
import type { ScriptErrors } from "./script-errors.ts";
import type { ScriptState } from "./script-state.ts";

export class FunctionLibraries {
  readonly #state: ScriptState;
  readonly #errors: ScriptErrors;
  readonly #registry: FunctionRegistry;
  readonly #chunkName: Pointer;
  /** For each library, the registry references of its functions by name. */
  readonly #loaded = new BySource<ReadonlyMap<string, number>>();

  constructor(state: ScriptState, errors: ScriptErrors) {
    this.#state = state;
    this.#errors = errors;
    this.#registry = state.registry;
    this.#chunkName = state.lua.allocateCString("@user_function");
  }

  /** Clears the cache after the Lua state has been restored, which invalidates all references. */
  clear(): void {
    this.#loaded.clear();
  }

  /**
   * Runs a library so that it registers its functions. Returns the library with its name and
   * functions, or an error text.
   */
  load(state: Pointer, source: Uint8Array): ScriptLibrary | string {
    const { lua } = this.#state;
    const { module } = lua;
    const name = libraryName(source);
    if (typeof name !== "string") return name.error;
    this.#errors.begin(state);
    const body = source.subarray(source.indexOf(0x0a));
    const problem = lua.compile(state, body, this.#chunkName);
    if (problem !== null) return `ERR Error compiling function: ${problem}`;
    this.#state.setLoading(state, true);
    this.#registry.begin();
    const status = module._lua_pcall(state, 0, 0, 1);
    const text = status === 0 ? "" : this.#errors.text(state);
    this.#state.setLoading(state, false);
    const functions = this.#registry.end(state, status === 0);
    if (status !== 0) return `ERR Error registering functions: ${text}`;
    if (functions.length === 0) return "ERR No functions registered";
    this.#cache(state, source, new Map(functions.map((each) => [each.name, each.reference])));
    const described = functions.map(({ name: own, description, flags }) => {
      return { name: own, description, flags };
    });
    return { name, source, functions: described };
  }

  /**
   * Pushes a function, and loads its library first if necessary. Returns an error text, or null on
   * success.
   */
  push(state: Pointer, library: ScriptLibrary, name: string): string | null {
    const { source } = library;
    let references = this.#loaded.get(source, true);
    if (references === undefined) {
      const again = this.load(state, source);
      if (typeof again === "string") return again;
      references = this.#loaded.get(source);
    }
    const reference = references?.get(name);
    if (reference === undefined) return "ERR Function not found";
    this.#state.lua.module._lua_rawgeti(state, REGISTRY, reference);
    return null;
  }

  #cache(state: Pointer, source: Uint8Array, references: ReadonlyMap<string, number>): void {
    this.#drop(state, this.#loaded.get(source));
    this.#loaded.set(source, references);
    if (this.#loaded.size > limits.compiledLibrariesMax) this.#drop(state, this.#loaded.shift());
  }

  #drop(state: Pointer, references: ReadonlyMap<string, number> | undefined): void {
    for (const reference of references?.values() ?? []) {
      this.#state.lua.module._luaL_unref(state, REGISTRY, reference);
    }
  }
}
