// `node --import ./tools/strip-types.mjs`: Node itself runs the sources, with only their types
// taken out. In vitest's own runner each use of an import is a call, and tsx names each closure as
// it is made: simulations pay for both.
import { readFileSync } from "node:fs";
import { register } from "node:module";
import { fileURLToPath } from "node:url";
import { transform } from "esbuild";

const AS_HOOKS = "?hooks";
if (!import.meta.url.endsWith(AS_HOOKS)) {
  process.setSourceMapsEnabled(true);
  register(import.meta.url + AS_HOOKS);
}

/** Node's hook for the text of a module. */
export async function load(url, context, loadOther) {
  if (!new URL(url).pathname.endsWith(".ts")) return loadOther(url, context);
  const sourcefile = fileURLToPath(url);
  const { code } = await transform(readFileSync(sourcefile, "utf8"), {
    loader: "ts",
    target: `node${process.versions.node}`,
    sourcefile,
    sourcemap: "inline",
    sourcesContent: false,
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
  });
  return { format: "module", source: code, shortCircuit: true };
}
