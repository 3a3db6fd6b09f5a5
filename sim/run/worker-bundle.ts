// Bundles the pool's worker into one module. It starts seconds earlier than the sources, and runs
// seeds a tenth faster, because V8 can embed constants that would otherwise be imported.
import { createHash, randomUUID } from "node:crypto";
import { existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { makeBindingsConstant } from "../../tools/constant-bindings.mjs";

const SOURCE = fileURLToPath(new URL("worker.ts", import.meta.url));
const CACHE = fileURLToPath(new URL("../../.build/sim-workers/", import.meta.url));

/** Returns the path of the module that a worker runs. */
export async function prepareWorker(): Promise<string> {
  // c8 reports on the source files that a process has loaded.
  if (process.env["NODE_V8_COVERAGE"] !== undefined) return SOURCE;
  const { outputFiles } = await build({
    entryPoints: [SOURCE],
    outdir: CACHE,
    write: false,
    bundle: true,
    format: "esm",
    platform: "node",
    packages: "external",
    // Every imported module must run, as it does from source, whatever package.json declares.
    ignoreAnnotations: true,
    sourcemap: "inline",
    sourcesContent: false,
  });
  const { contents } = outputFiles[0]!;
  const bundle = join(CACHE, `${createHash("sha256").update(contents).digest("hex")}.mjs`);
  if (!existsSync(bundle)) {
    // Other processes must never read a partly written file.
    const partial = join(CACHE, `${randomUUID()}.mjs`);
    mkdirSync(CACHE, { recursive: true });
    writeFileSync(partial, contents);
    makeBindingsConstant([partial]);
    renameSync(partial, bundle);
  }
  return bundle;
}
