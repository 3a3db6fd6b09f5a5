// Runs the loader of the package `wasmoon-lua5.1`. In dist/, `tools/build.mjs` replaces this module
// with one that contains the loader and the WebAssembly code.
import wasmoon from "wasmoon-lua5.1";

/** Instantiates Lua with `WebAssembly.instantiate`, and returns Emscripten's module object. */
export async function instantiateLua(): Promise<object> {
  return (await wasmoon.LuaApi.initialize()).module;
}
