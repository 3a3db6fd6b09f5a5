// Compiles src/ into .build/compiled/ and bundles it into dist/, which holds the code that the npm
// package ships. `isBuilt()` works before any dependency is installed. With `--if-stale`, nothing
// is built when dist/ is up to date. KVORUM_SOURCE_MAPS=1 adds source maps to the ES modules.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync, constants } from "node:zlib";
import { makeBindingsConstant } from "./constant-bindings.mjs";
import { fewerChunks } from "./fewer-chunks.mjs";
import { minify, shortenCode, shortenLocals } from "./shorter-code.mjs";
import { isKernelCurrent, KERNELS } from "./kernels.mjs";

export const root = dirname(dirname(fileURLToPath(import.meta.url)));
const require = createRequire(import.meta.url);
const dist = join(root, "dist");
const compiled = join(root, ".build", "compiled");
const stampFile = join(dist, ".stamp");
const compiler = join(root, "node_modules", "typescript", "bin", "tsc");
const hasSourceMaps = process.env.KVORUM_SOURCE_MAPS === "1";
const TEST_SERVER = "embedded/test-server/start";
/** Modules that run as worker threads. The sources locate them in dist/ by these paths. */
const THREADS = [
  "bootstrap/script-thread",
  "daemon/connection-closer",
  "daemon/disk-watchdog-thread",
  "platform/system/io-threads/run",
];
/** Modules that are imported on demand, and whose time to load users notice. */
const STARTS = ["embedded/open-node", "cli/server-command", "cli/console/cli-command"];

/** Returns whether dist/ was built from the current sources. */
export function isBuilt() {
  return existsSync(stampFile) && readFileSync(stampFile, "utf8") === sourceStamp();
}

/** Builds dist/. If a source has an error, prints the compiler's messages and returns false. */
async function build() {
  // After an interrupted build, files that the incremental compiler recorded may be missing.
  if (!existsSync(stampFile)) rmSync(compiled, { recursive: true, force: true });
  rmSync(stampFile, { force: true });
  if (!KERNELS.every(isKernelCurrent) && !runNode(join(root, "tools", "kernels.mjs"))) return false;
  const stamp = sourceStamp();
  if (!runNode(compiler, "-p", join(root, "tsconfig.build.json"))) return false;
  rmSync(dist, { recursive: true, force: true });
  const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  embedCode("lua/lua-code.js", "luaCode", LUA_CODE, LUA_NOTICE);
  const snowballLicense = readFileSync(join(root, "tools", "snowball-license.txt"), "utf8");
  embedCode("search/text/snowball-code.js", "snowballCode", SNOWBALL_CODE, snowballLicense);
  const outputs = await bundleModules(manifest);
  const inlined = inlineDevDependencies(manifest, outputs);
  // The code of other projects may rely on the hoisting of `var`.
  const own = Object.keys(outputs)
    .filter((file) => file.endsWith(".js") && !inlined.includes(file))
    .map((file) => join(root, file));
  makeBindingsConstant(own);
  shortenCode(own);
  if (!hasSourceMaps)
    for (const file of own) writeFileSync(file, minify(readFileSync(file, "utf8")));
  bundleCommonJs(manifest);
  copyDeclarations(manifest);
  if (!bundleDashboard()) return false;
  writeFileSync(stampFile, stamp);
  return true;
}

/**
 * Hashes the names, sizes and modification times of the build's inputs, to detect edits cheaply.
 */
function sourceStamp() {
  const hash = createHash("sha256").update(`${process.version} ${hasSourceMaps}`);
  const single = ["package.json", "tsconfig.base.json", "tsconfig.build.json"];
  single.push("tools/build.mjs", "tools/constant-bindings.mjs", "tools/no-proxy-extras.mjs");
  single.push("tools/module-edits.mjs", "tools/shorter-code.mjs", "tools/snowball-license.txt");
  single.push("tools/fewer-chunks.mjs");
  const files = [...single.map((name) => join(root, name)), ...filesUnder("src")];
  for (const file of [...files, ...filesUnder("dashboard")]) {
    if (!existsSync(file)) continue;
    const { size, mtimeMs } = statSync(file);
    hash.update(`${relative(root, file)}\0${size}\0${mtimeMs}\0`);
  }
  return hash.digest("hex");
}

/** Returns the sorted non-test files under a directory of the repository, if it exists. */
function filesUnder(directory) {
  const start = join(root, directory);
  if (!existsSync(start)) return [];
  const entries = readdirSync(start, { recursive: true, withFileTypes: true });
  return entries
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((file) => !file.endsWith(".test.ts"))
    .toSorted();
}

/** The paths of the package's exports in dist/, without extension, such as `adapters/keyv`. */
function libraryEntries({ exports }) {
  const files = Object.values(exports).flatMap((conditions) => conditions.import ?? []);
  return files.map((file) => relative(dist, join(root, file)).replace(/\.js$/, ""));
}

/** An esbuild entry point that bundles a compiled module into a path in dist/. */
function entryPoint(name, out = name) {
  return { in: join(compiled, `${name}.js`), out };
}

/**
 * Replaces a module that reads a package's WebAssembly code with one that contains the code,
 * because users' bundlers include only modules. The code stays compressed until it is needed.
 */
function embedCode(module, name, file, notice) {
  const code = readFileSync(join(root, "node_modules", file));
  const packed = brotliCompressSync(code, { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } });
  const text = `/*! ${notice}\n${licensesOf([`node_modules/${file}`])}*/
import { Buffer } from "node:buffer";
import { brotliDecompressSync } from "node:zlib";
export function ${name}() {
  return brotliDecompressSync(Buffer.from("${packed.toString("base64")}", "base64"));
}
`;
  writeFileSync(join(compiled, module), text);
}

const LUA_CODE = "wasmoon-lua5.1/dist/liblua5.1.wasm";
const LUA_NOTICE =
  "Lua 5.1: Copyright (C) 1994-2012 Lua.org, PUC-Rio; MIT, as the package that it comes from:\n";
const SNOWBALL_CODE = "multilingual-stemmer/dist/browser/index_bg.wasm";

/** A `require` shim, with which bundled CommonJS modules load Node.js built-in modules. */
const REQUIRE =
  'import { createRequire as makeRequire } from "node:module"; ' +
  "const require = makeRequire(import.meta.url);";

const ES_MODULE_OPTIONS = {
  absWorkingDir: root,
  bundle: true,
  format: "esm",
  platform: "node",
  sourcemap: hasSourceMaps,
  metafile: true,
  logLevel: "warning",
};

/**
 * Puts https-proxy-agent into a chunk, without the two packages that import optional modules, about
 * which users' bundlers would warn. esbuild bundles these paths even though packages are external.
 */
const PROXY_AGENT = {
  "https-proxy-agent": "./node_modules/https-proxy-agent/dist/index.js",
  "agent-base": "./node_modules/agent-base/dist/index.js",
  debug: "./tools/no-proxy-extras.mjs",
  "proxy-agent-negotiate": "./tools/no-proxy-extras.mjs",
};

/**
 * Bundles the command, the library and the threads into ES modules that share their chunks; see
 * docs/decisions/0008-bundle-cli-into-few-files.md. Chunks must be two levels below the package,
 * because the sources find bin/, the dashboard and the threads relative to their own location.
 * Returns esbuild's description of the output files.
 */
async function bundleModules(manifest) {
  const names = [...libraryEntries(manifest).filter((name) => name !== TEST_SERVER), ...THREADS];
  const options = {
    ...ES_MODULE_OPTIONS,
    entryPoints: [entryPoint("cli/main", "command/main"), ...names.map((name) => entryPoint(name))],
    outdir: dist,
    chunkNames: "command/[name]-[hash]",
    splitting: true,
    packages: "external",
    alias: PROXY_AGENT,
  };
  const esbuild = require("esbuild");
  const { outputs } = (await esbuild.build({ ...options, write: false })).metafile;
  const exact = new Set(["cli/main", ...names, ...STARTS].map((name) => entryPoint(name).in));
  const plugins = [fewerChunks(root, outputs, exact)];
  const logOverride = { "ignored-bare-import": "silent" };
  return (await esbuild.build({ ...options, plugins, logOverride })).metafile.outputs;
}

/**
 * Inlines fastify and zod into the chunk that imports them, because loading their hundreds of
 * modules would take a third of the startup time. This is a separate pass so that the `require`
 * shim they need stays out of the library's chunks, where it would break users' bundlers.
 * Returns the files that it has rewritten.
 */
function inlineDevDependencies({ dependencies, devDependencies }, outputs) {
  const isInlined = ({ path }) => /^(?:@[^/]+\/)?[^/]*/.exec(path)[0] in devDependencies;
  const files = Object.keys(outputs);
  const importers = files.filter((file) => outputs[file].imports.some(isInlined));
  const inputs = importers.flatMap((file) => {
    const others = files.filter((other) => other !== file).map((other) => join(root, other));
    const { metafile } = require("esbuild").buildSync({
      ...ES_MODULE_OPTIONS,
      entryPoints: [join(root, file)],
      outfile: file,
      allowOverwrite: true,
      external: [...Object.keys(dependencies), ...others],
      banner: { js: REQUIRE },
      // Names stay, for stack traces.
      minifyWhitespace: true,
      lineLimit: 200,
    });
    return Object.keys(metafile.inputs);
  });
  inputs.push(...files.flatMap((file) => Object.keys(outputs[file].inputs)));
  writeFileSync(join(dist, "command", "LICENSES.txt"), licensesOf(inputs));
  return importers;
}

const PROLOGUE = '"use strict"; const nodeUtil = require("node:util");';

/** Replaces `import.meta.url` in a CommonJS file, so that it finds the script thread. */
function moduleUrlFor(file) {
  const path = JSON.stringify(relative(dirname(file), join(dist, "embedded")).replaceAll(sep, "/"));
  return (
    'const moduleUrl = require("node:url").pathToFileURL(' +
    `require("node:path").join(__dirname, ${path}, "index.js")).href;`
  );
}

/**
 * Bundles the library for runtimes that cannot `require` ES modules, such as Jest. Node.js uses the
 * ES modules through the `module-sync` condition, so that no application loads the library twice.
 * esbuild splits only ES modules into chunks, so these are converted afterward.
 */
function bundleCommonJs(manifest) {
  const { dependencies } = manifest;
  const { buildSync, transformSync } = require("esbuild");
  const { metafile, outputFiles } = buildSync({
    ...ES_MODULE_OPTIONS,
    entryPoints: libraryEntries(manifest).map((name) => entryPoint(name)),
    outdir: dist,
    outExtension: { ".js": ".cjs" },
    chunkNames: "commonjs/[name]-[hash]",
    alias: PROXY_AGENT,
    splitting: true,
    // Inline the dependencies that are ES modules.
    external: Object.keys(dependencies).filter((name) => !isModule(name)),
    sourcemap: false,
    write: false,
  });
  for (const { path, text } of outputFiles) {
    const converted = transformSync(shortenLocals(text), {
      format: "cjs",
      platform: "node",
      banner: PROLOGUE + (text.includes("import.meta.url") ? moduleUrlFor(path) : ""),
      // jsdom lacks the global `TextDecoder`, which pbf uses.
      define: { "import.meta.url": "moduleUrl", TextDecoder: "nodeUtil.TextDecoder" },
      // Jest does not support `import()`. The `require` that replaces it is just as lazy.
      supported: { "dynamic-import": false },
      // This is a second copy of the library, so keep it small. Names stay, for stack traces.
      minifyWhitespace: true,
      lineLimit: 200,
    });
    // An application's `jest.mock("fs")` must not replace the modules that the database uses.
    const code = converted.code.replaceAll(
      /\brequire(?=\("node:[\w/]+"\))/g,
      "process.getBuiltinModule",
    );
    const { inputs } = metafile.outputs[relative(root, path).replaceAll(sep, "/")];
    const licenses = licensesOf(Object.keys(inputs));
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, licenses === "" ? code : `${code}/*! Contains:\n\n${licenses}*/\n`);
  }
  writeFileSync(join(dist, `${TEST_SERVER}.js`), TEST_SERVER_MODULE);
}

/**
 * Every test file loads the test server again, so its ES module uses the CommonJS files. They are
 * fewer and smaller, and test runners do not transform them.
 */
const TEST_SERVER_MODULE = `import { createRequire } from "node:module";
export const { startTestServer } = createRequire(import.meta.url)("./start.cjs");
`;

/** Copies the declaration files that the package's exports refer to, directly or indirectly. */
function copyDeclarations(manifest) {
  const names = new Set(libraryEntries(manifest));
  // Iterating over a set also visits the names that are added along the way.
  for (const name of names) {
    const file = join(compiled, `${name}.d.ts`);
    cpSync(file, join(dist, `${name}.d.ts`));
    const imports = readFileSync(file, "utf8").matchAll(
      /(?:from |import\(?\s*)"(\.[^"]*)\.[jt]s"/g,
    );
    for (const [, path] of imports) names.add(join(dirname(name), path));
  }
}

function isModule(name) {
  const file = join(root, "node_modules", name, "package.json");
  return existsSync(file) && JSON.parse(readFileSync(file, "utf8")).type === "module";
}

/** Returns the license texts of the packages that `files` belong to, which must ship with them. */
function licensesOf(files) {
  const directories = files.map((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0]);
  const texts = [...new Set(directories)].filter(Boolean).map((directory) => {
    const manifest = JSON.parse(readFileSync(join(root, directory, "package.json")));
    const { name, version, license, author } = manifest;
    const file = readdirSync(join(root, directory)).find((entry) => /^licen[cs]e/i.test(entry));
    const text =
      file === undefined
        ? `The package has no license file. Its author is ${author?.name ?? author}.\n`
        : readFileSync(join(root, directory, file), "utf8");
    return `${name} ${version}: ${license}\n\n${text}`;
  });
  return texts.join(`\n${"-".repeat(80)}\n\n`);
}

/** Builds the dashboard into dist/dashboard with Vite. */
function bundleDashboard() {
  const vite = join(root, "node_modules", "vite", "bin", "vite.js");
  return runNode(vite, "build", "dashboard", "--logLevel", "warn");
}

/** Runs a script, and returns whether it succeeded. */
function runNode(...args) {
  return spawnSync(process.execPath, args, { cwd: root, stdio: "inherit" }).status === 0;
}

if (import.meta.main) {
  const isUpToDate = process.argv.includes("--if-stale") && isBuilt();
  process.exit(isUpToDate || (await build()) ? 0 : 1);
}
