// `node --import ./tools/strip-types.mjs` runs the TypeScript sources with only their types
// removed. The alternatives slow down simulations: vitest's runner turns each use of an import into
// a call, and tsx sets the name of each closure when it is created.
import { createHash, randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { register } from "node:module";
import { fileURLToPath } from "node:url";
import { transform, version } from "esbuild";

/** Holds the results by a hash of their inputs, because each test process loads all sources. */
const CACHE = fileURLToPath(new URL("../.build/stripped/", import.meta.url));
const AS_HOOKS = "?hooks";
if (!import.meta.url.endsWith(AS_HOOKS)) {
  process.setSourceMapsEnabled(true);
  register(import.meta.url + AS_HOOKS);
}

/** The Node.js module hook that loads a module's source text. */
export async function load(url, context, loadOther) {
  if (!new URL(url).pathname.endsWith(".ts")) return loadOther(url, context);
  return { format: "module", source: await stripTypes(fileURLToPath(url)), shortCircuit: true };
}

/** Returns the JavaScript that runs for a TypeScript file, with an inline source map. */
export async function stripTypes(sourcefile) {
  const text = readFileSync(sourcefile, "utf8");
  const options = {
    loader: "ts",
    target: `node${process.versions.node}`,
    sourcefile,
    sourcemap: "inline",
    sourcesContent: false,
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
  };
  const hash = createHash("sha256").update(version + JSON.stringify(options));
  const cached = CACHE + hash.update(text).digest("hex");
  if (!existsSync(cached)) {
    // Other processes must never read a partly written file.
    const partial = CACHE + randomUUID();
    mkdirSync(CACHE, { recursive: true });
    writeFileSync(partial, (await transform(text, options)).code);
    try {
      renameSync(partial, cached);
    } catch (error) {
      // Windows cannot replace the same result of another process while it is being read.
      if (!existsSync(cached)) throw error;
      rmSync(partial);
    }
  }
  return readFileSync(cached, "utf8");
}
