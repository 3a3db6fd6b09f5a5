// Compiles the AssemblyScript kernel of vector search into a module. The result is committed, so
// that tests run without a build, and a build loads the large compiler only after a change.
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";

const SOURCE = new URL("../src/search/vectors/kernel.as", import.meta.url);
const TARGET = new URL("../src/search/vectors/generated/kernel-code.ts", import.meta.url);
const OPTIONS = { optimizeLevel: 3, runtime: "stub", enable: ["simd"], importMemory: true };

function readSource() {
  return readFileSync(SOURCE, "utf8").replaceAll("\r\n", "\n");
}

function fingerprint() {
  const hash = createHash("sha256").update(JSON.stringify(OPTIONS));
  return hash.update(readSource()).digest("hex");
}

/** Returns whether the generated module comes from the current source. */
export function isKernelCurrent() {
  return existsSync(TARGET) && readFileSync(TARGET, "utf8").includes(fingerprint());
}

/** Returns the text of the generated module. */
export async function generateKernel() {
  // A literal name would make the linter load the compiler's types, which change `Array.at`.
  const compiler = ["assemblyscript", "asc"].join("/");
  const { compileString } = await import(compiler);
  const { error, stderr, binary } = await compileString(readSource(), OPTIONS);
  if (error) throw new Error(`The vector kernel does not compile:\n${stderr.join("")}`);
  const lines = Buffer.from(binary)
    .toString("base64")
    .match(/.{1,92}/g);
  return [
    "// Generated from kernel.as by tools/vector-kernel.mjs. Do not edit.",
    `// Source: ${fingerprint()}`,
    "",
    "/** The WebAssembly module, in Base64. */",
    "export const KERNEL_CODE: string =",
    `${lines.map((line) => `  "${line}"`).join(" +\n")};\n`,
  ].join("\n");
}

if (import.meta.main) {
  void generateKernel().then((text) => writeFileSync(TARGET, text));
}
