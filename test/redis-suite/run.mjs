// Runs the Tcl tests of Redis 7.0 against Kvorum. Fails unless exactly the tests in
// expected-failures.txt fail. Usage:
//   node test/redis-suite/run.mjs --source DIR [--fsync always|no] [--port PORT] [--shards N]
//     [--slow] [UNIT ...]
// DIR is the Redis source tree. Requires tclsh, and redis-cli and redis-benchmark in DIR/src. Uses
// 900 ports starting at PORT, and the ports 2,000, 5,000 and 10,000 above them.
import { execFileSync, spawn } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { excusedNames, parseExcuses, verdictOf } from "./verdict.mjs";

const here = fileURLToPath(new URL(".", import.meta.url));
const kvorum = fileURLToPath(new URL("../../bin/kvorum", import.meta.url));
const allCold = fileURLToPath(new URL("../support/all-cold.mjs", import.meta.url));
/** The same variable selects the engine in all tests that start servers. */
const isOnDisk = process.env.KVORUM_TEST_ENGINE === "disk";
const UNIT_MS_MAX = 20 * 60_000;
/** The harness is sourced after this line, so that it overrides the suite's helpers. */
const LAST_HELPER = "source tests/support/util.tcl\n";
/** These units have only tests with the tag `slow`, so they run them even without `--slow`. */
const SLOW_UNITS = new Set(["unit/querybuf", "unit/type/list-2"]);

/**
 * Creates a copy of the test suite that starts Kvorum instead of Redis, and returns its directory.
 */
function prepare(source) {
  const directory = mkdtempSync(join(tmpdir(), "kvorum-redis-suite-"));
  cpSync(join(source, "tests"), join(directory, "tests"), { recursive: true });
  symlinkSync(join(source, "src"), join(directory, "src"));
  const helper = join(directory, "tests", "test_helper.tcl");
  const text = readFileSync(helper, "utf8");
  if (!text.includes(LAST_HELPER)) throw new Error(`${helper} is not that of Redis 7.0`);
  const sourced = `${LAST_HELPER}source {${join(here, "harness.tcl")}}\n`;
  writeFileSync(
    helper,
    text.replace(LAST_HELPER, () => sourced),
  );
  return directory;
}

/** Runs one unit without the `skipped` tests, and resolves with its output. */
function runUnit(directory, unit, skipped, { fsync, port, shards, slow }) {
  const flags = [
    "--single",
    unit,
    "--clients",
    "1",
    "--durable",
    "--ignore-encoding",
    "--timeout",
    "180",
    ...skipped.flatMap((name) => ["--skiptest", name]),
  ];
  const ports = ["--baseport", port, "--portcount", "900"];
  const tags = ["--tags", slow || SLOW_UNITS.has(unit) ? "-needs:repl" : "-needs:repl -slow"];
  const settings = { SUITE_KVORUM: kvorum, KVORUM_FSYNC: fsync, SUITE_SHARDS: shards };
  const env = { ...process.env, TERM: "dumb", ...settings };
  if (isOnDisk) env.NODE_OPTIONS = `--import=${allCold}`;
  // A node rejects unknown settings in its environment.
  for (const name of Object.keys(env)) if (name.startsWith("KVORUM_TEST_")) delete env[name];
  const options = { cwd: directory, env, timeout: UNIT_MS_MAX };
  const child = spawn("tclsh", ["tests/test_helper.tcl", ...flags, ...ports, ...tags], options);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("latin1").on("data", (text) => (output += text));
  }
  return new Promise((done, fail) => {
    child.on("error", fail).on("close", () => done(output));
  });
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    source: { type: "string" },
    fsync: { type: "string", default: "no" },
    port: { type: "string", default: "21111" },
    shards: { type: "string", default: "1" },
    slow: { type: "boolean", default: false },
  },
});
if (values.source === undefined) throw new Error("--source DIR must specify the sources of Redis");
// Without a build, this fails at once, whereas the suite would wait for each server in turn.
execFileSync(kvorum, ["--version"]);
const table = parseExcuses(readFileSync(join(here, "expected-failures.txt"), "utf8"));
const mode = { isSharded: values.shards !== "1", isOnDisk };
const directory = prepare(resolve(values.source));
let problemCount = 0;
for (const unit of positionals.length > 0 ? positionals : table.keys()) {
  const excuses = table.get(unit) ?? [];
  const toSkip = excusedNames(excuses, "skipped", mode);
  const output = await runUnit(directory, unit, toSkip, values);
  writeFileSync(join(directory, `${unit.replaceAll("/", "-")}.txt`), output, "latin1");
  const { passed, differing, skipped, problems } = verdictOf(output, excuses, mode);
  const counts = `${passed} passed, ${differing} differ, ${skipped} skipped`;
  console.log(`${unit}: ${counts}, ${problems.length} problems`);
  for (const problem of problems) console.log(`  ${problem}`);
  problemCount += problems.length;
}
if (problemCount === 0) rmSync(directory, { recursive: true });
else console.log(`The output of each unit is in ${directory}`);
process.exitCode = problemCount === 0 ? 0 : 1;
