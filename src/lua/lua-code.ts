// Reads the WebAssembly code of the package `wasmoon-lua5.1`. In dist/, `tools/build.mjs` replaces
// this module with one that contains the code.
import { readFileSync } from "node:fs";

const FILE = "../../node_modules/wasmoon-lua5.1/dist/liblua5.1.wasm";

/** Returns Lua 5.1 as a WebAssembly module. */
export function luaCode(): Buffer {
  return readFileSync(new URL(FILE, import.meta.url));
}
