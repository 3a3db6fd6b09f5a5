// A cache of compiled scripts, keyed by source, because clients send the same scripts repeatedly.
import { limits } from "../base/limits/limits.ts";
import { BySource } from "./by-source.ts";
import type { Pointer } from "./lua-module.ts";
import { type Lua, REGISTRY } from "./lua.ts";
import { withoutShebang } from "./shebang.ts";

/** The total source size of the cached scripts. */
const COMPILED_SCRIPTS_BYTES_MAX = 4 * 1024 * 1024;
const COMPILE_ERROR = "ERR Error compiling script (new function): ";

export class CompiledScripts {
  readonly #lua: Lua;
  readonly #chunkName: Pointer;
  /** The registry references of the compiled functions. */
  readonly #references = new BySource<number>();

  constructor(lua: Lua) {
    this.#lua = lua;
    this.#chunkName = lua.allocateCString("@user_script");
  }

  /** Clears the cache after the Lua state has been restored, which invalidates all references. */
  clear(): void {
    this.#references.clear();
  }

  /**
   * Pushes a script's compiled function. Returns the error text if it does not compile, and
   * otherwise null.
   *
   * @param isShared Whether the bytes of `source` never change.
   */
  push(state: Pointer, source: Uint8Array, isShared = false): string | null {
    const { module } = this.#lua;
    const known = this.#references.get(source, isShared);
    if (known !== undefined) {
      module._lua_rawgeti(state, REGISTRY, known);
      return null;
    }
    const body = withoutShebang(source);
    if (typeof body === "string") return body;
    const problem = this.#lua.compile(state, body, this.#chunkName);
    if (problem !== null) return `${COMPILE_ERROR}${problem}`;
    module._lua_pushvalue(state, -1);
    this.#references.set(source, module._luaL_ref(state, REGISTRY));
    while (
      this.#references.size > limits.compiledScriptsMax ||
      this.#references.bytes > COMPILED_SCRIPTS_BYTES_MAX
    ) {
      module._luaL_unref(state, REGISTRY, this.#references.shift()!);
    }
    return null;
  }
}
