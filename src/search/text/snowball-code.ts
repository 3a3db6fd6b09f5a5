// Reads the WebAssembly code of the package `multilingual-stemmer`. In dist/, `tools/build.mjs`
// replaces this module with one that contains the code.
import { readFileSync } from "node:fs";

const FILE = "../../../node_modules/multilingual-stemmer/dist/browser/index_bg.wasm";

/** Returns the Snowball stemmers as a WebAssembly module. */
export function snowballCode(): Buffer {
  return readFileSync(new URL(FILE, import.meta.url));
}
