// Compiles the AssemblyScript kernels into modules. The results are committed, so
// that tests run without a build, and a build loads the large compiler only after a change.
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";

/** The directories that have a kernel.as and its generated/kernel-code.ts. */
export const KERNELS = ["src/commands", "src/search/vectors"];
const OPTIONS = { optimizeLevel: 3, runtime: "stub", enable: ["simd"], importMemory: true };

function targetOf(directory) {
  return new URL(`../${directory}/generated/kernel-code.ts`, import.meta.url);
}

function readSource(directory) {
  const source = new URL(`../${directory}/kernel.as`, import.meta.url);
  return readFileSync(source, "utf8").replaceAll("\r\n", "\n");
}

function fingerprint(directory) {
  const hash = createHash("sha256").update(JSON.stringify(OPTIONS));
  return hash.update(readSource(directory)).digest("hex");
}

/** Returns whether the generated module comes from the current source. */
export function isKernelCurrent(directory) {
  const target = targetOf(directory);
  return existsSync(target) && readFileSync(target, "utf8").includes(fingerprint(directory));
}

/** Returns the text of the generated module. */
export async function generateKernel(directory) {
  // A literal name would make the linter load the compiler's types, which change `Array.at`.
  const compiler = ["assemblyscript", "asc"].join("/");
  const { compileString } = await import(compiler);
  const { error, stderr, binary } = await compileString(readSource(directory), OPTIONS);
  if (error) throw new Error(`${directory}/kernel.as does not compile:\n${stderr.join("")}`);
  const lines = Buffer.from(binary)
    .toString("base64")
    .match(/.{1,92}/g);
  return [
    "// Generated from kernel.as by tools/kernels.mjs. Do not edit.",
    `// Source: ${fingerprint(directory)}`,
    "",
    "/** The WebAssembly module, in Base64. */",
    "export const KERNEL_CODE: string =",
    `${lines.map((line) => `  "${line}"`).join(" +\n")};\n`,
  ].join("\n");
}

if (import.meta.main) {
  for (const directory of KERNELS) {
    void generateKernel(directory).then((text) => writeFileSync(targetOf(directory), text));
  }
}
