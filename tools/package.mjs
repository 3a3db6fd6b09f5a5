// Builds the npm archive into .build/package/ and checks it the way a user would use it: installed
// with npm in an empty directory. It needs the npm registry for the dependencies, and publishes
// nothing.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { root } from "./build.mjs";
import { ensureBuilt, ensureInstalled } from "./setup.mjs";

const UNPACKED_BYTES_MAX = 15_000_000;
const STEP_TIMEOUT_MS = 300_000;
const SHIPPED_FILE =
  /^(package\.json|LICENSE|bin\/kvorum.*|dist\/(.*\.(c?js|d\.ts|txt)|dashboard\/.*))$/;
const SHIPPED_PAGE = /^(README|CHANGELOG|SECURITY|docs\/(?!decisions).*)\.md$/;
/** This script runs long enough to be moved to a script thread. */
const LONG_SCRIPT = "local n = 0; for i = 1, 2e7 do n = n + 1 end; return n";

// The release tier sets these variables, and a server would reject them as unknown settings.
for (const key of Object.keys(process.env)) {
  if (key.startsWith("KVORUM_TEST_")) delete process.env[key];
}

const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const { name, version } = manifest;
const entries = Object.entries(manifest.exports)
  .filter(([, target]) => typeof target === "object")
  .map(([path]) => name + path.slice(1));

/** Runs a program and returns its standard output. Throws if it fails. */
function run(cwd, command, ...args) {
  const options = { cwd, encoding: "utf8", timeout: STEP_TIMEOUT_MS, stdio: "pipe" };
  return execFileSync(command, args, options).trim();
}

function passed(what) {
  console.log(`ok  ${what}`);
}

/** Packs the build, checks the archive's size and contents, and returns its path. */
function pack() {
  const directory = join(root, ".build", "package");
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  const output = run(root, "npm", "pack", "--json", "--pack-destination", directory);
  const [{ filename, files, size, unpackedSize }] = Object.values(JSON.parse(output));
  const unexpected = files
    .map(({ path }) => path)
    .filter((path) => !SHIPPED_FILE.test(path) && !SHIPPED_PAGE.test(path));
  assert.deepEqual(unexpected, [], `The archive has unexpected files: ${unexpected.join(", ")}`);
  const megabytes = (bytes) => `${(bytes / 1e6).toFixed(1)} MB`;
  const summary = `${files.length} files, ${megabytes(size)}, ${megabytes(unpackedSize)} unpacked`;
  assert(
    unpackedSize <= UNPACKED_BYTES_MAX,
    `The archive has ${summary}; the limit is ${megabytes(UNPACKED_BYTES_MAX)}.`,
  );
  passed(`archive: ${summary}`);
  return join(directory, filename);
}

/** Loads every export in all three ways, and runs an embedded database with each. */
function checkLibrary(project) {
  const program = (load) => `(async () => {
    const names = [];
    for (const entry of ${JSON.stringify(entries)}) names.push(Object.keys(await ${load}(entry)));
    const { open, version } = await ${load}("${name}");
    const db = await open(":memory:");
    const count = await db.script("${LONG_SCRIPT}")({ keys: [], args: [] });
    await db.close();
    console.log(JSON.stringify({ names: names.map((list) => list.toSorted()), version, count }));
  })();`;
  const result = (load, ...flags) =>
    JSON.parse(run(project, process.execPath, ...flags, "--eval", program(load)));
  const imported = result("import");
  assert(imported.names.every((names) => names.length > 0));
  assert.deepEqual([imported.version, imported.count], [version, 2e7]);
  assert.deepEqual(result("require"), imported);
  // Jest cannot require ES modules, and gets the CommonJS bundles.
  assert.deepEqual(result("require", "--no-experimental-require-module"), imported);
  passed(`import and require, with a Lua script: ${entries.join(", ")}`);
}

/** Compiles a program without `skipLibCheck`, so that a missing declaration file is an error. */
function checkTypes(project) {
  const lines = [
    ...entries.map((entry, index) => `export * as entry${index} from "${entry}";`),
    `import { open } from "${name}";`,
    'const db = await open(":memory:");',
    'export const text: string | null = await db.get("key");',
    "// @ts-expect-error This compiles only if the types are missing.",
    'export const count: number = await db.get("key");',
  ];
  writeFileSync(join(project, "program.mts"), lines.join("\n"));
  const compiler = join(root, "node_modules", "typescript", "bin", "tsc");
  const options = ["--module", "nodenext", "--target", "es2022", "--strict", "--noEmit"];
  run(project, process.execPath, compiler, ...options, "program.mts");
  passed("types");
}

/** Returns distinct ports that are free on the loopback interface. */
async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => String(server.address().port));
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

/** Fetches the dashboard's page and every file that it refers to. */
async function checkDashboard(url) {
  const get = async (path) => {
    const signal = AbortSignal.timeout(STEP_TIMEOUT_MS);
    const response = await fetch(new URL(path, url), { signal });
    assert.equal(response.status, 200, `GET ${path} returned ${response.status}.`);
    return response.text();
  };
  const page = await get("/");
  const paths = [...page.matchAll(/(?:src|href)="([^":]*assets\/[^"]+)"/g)].map(([, path]) => path);
  assert(
    paths.some((path) => path.endsWith(".js")),
    "The dashboard's page loads no script.",
  );
  for (const path of paths) assert.notEqual(await get(path), page, `${path} is missing.`);
  assert.match(await get("/LICENSES.txt"), /preact/, "The dashboard has no license notices.");
  assert.equal(JSON.parse(await get("/v1/state")).cluster.version, version);
  passed(`dashboard: its page, ${paths.length} files and the version`);
}

/** Runs a server with I/O threads, whose module is loaded by path and not by an import. */
async function checkServer(project, command) {
  const [port, httpPort, peerPort] = await freePorts(3);
  const ports = ["--port", port, "--http-port", httpPort, "--peer-port", peerPort];
  const args = ["server", "--data", "data", "--io-threads", "1", ...ports];
  const server = spawn(command, args, { cwd: project });
  const exit = once(server, "exit");
  let output = "";
  for (const stream of [server.stdout, server.stderr])
    stream.on("data", (text) => (output += text));
  try {
    const deadline = Date.now() + STEP_TIMEOUT_MS;
    while (!output.includes(`kvorum ${version} ready`)) {
      const isRunning = server.exitCode === null && server.signalCode === null;
      assert(isRunning && Date.now() < deadline, `The server did not start:\n${output}`);
      await sleep(50);
    }
    const cli = (...words) => run(project, command, "cli", "-p", port, ...words);
    assert.equal(cli("SET", "greeting", "hello"), "OK");
    assert.equal(cli("EVAL", "return redis.call('GET', KEYS[1])", "1", "greeting"), "hello");
    assert.equal(cli("EVAL", LONG_SCRIPT, "0"), "20000000");
    assert(cli("INFO", "server").includes(`kvorum_version:${version}`));
    assert(cli("HELLO").includes(version));
    passed("server: SET, Lua scripts, and the version in INFO and HELLO");
    await checkDashboard(`http://127.0.0.1:${httpPort}`);
    server.kill("SIGTERM");
    const timeout = sleep(STEP_TIMEOUT_MS, ["timeout"], { ref: false });
    const [code] = await Promise.race([exit, timeout]);
    assert.equal(code, 0, `The server did not shut down cleanly:\n${output}`);
  } finally {
    server.kill("SIGKILL");
    await exit;
  }
}

if (!((await ensureInstalled()) && (await ensureBuilt()))) process.exit(1);
const project = mkdtempSync(join(tmpdir(), "kvorum-package-"));
try {
  run(root, process.execPath, join("tools", "version.mjs"), "--check");
  const archive = pack();
  writeFileSync(join(project, "package.json"), "{}");
  run(project, "npm", "install", "--engine-strict", "--prefer-offline", "--no-audit", archive);
  const command = join(project, "node_modules", ".bin", "kvorum");
  assert.equal(run(project, command, "--version"), version);
  passed(`installed; kvorum --version prints ${version}`);
  checkLibrary(project);
  checkTypes(project);
  await checkServer(project, command);
  console.log(`The package passed all checks: ${relative(root, archive)}`);
} catch (error) {
  console.error(`The package check failed. ${error.message}\n${error.stdout ?? ""}`);
  process.exitCode = 1;
} finally {
  rmSync(project, { recursive: true, force: true });
}
