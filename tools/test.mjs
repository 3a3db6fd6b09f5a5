// `npm test`: set-up, types, lint, format and every test; its last line is "N passed, N failed".
// Runs all steps even when one fails. `--changed [BASE]` leaves out the tests that a change cannot
// touch; other arguments go to vitest and leave out the other checks.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, relative } from "node:path";
import { root } from "./build.mjs";
import { NEWER_NODES, programOf } from "./newer-nodes.mjs";
import { endLowPriority, runProgram } from "./programs.mjs";
import { ensureBuilt, ensureInstalled, isNodeNewEnough } from "./setup.mjs";

const given = process.argv.slice(2).flatMap((arg) => arg.split(/(?<=^--changed)=/));
const isForChange = given[0] === "--changed";
const filters = isForChange ? [] : given;
const buildFolder = join(root, ".build");
const VITEST = join(root, "node_modules", "vitest", "vitest.mjs");
const SIMULATOR = "sim/main.ts";
const SIMULATED_SEEDS = 20;
/** Each process of the simulator compiles all code anew, and unit tests fill the other cores. */
const SIMULATOR_JOBS = Math.ceil(availableParallelism() / 3);
const total = { passed: 0, failed: 0, skipped: 0 };
/** What failed, to be said again at the end of a long output. */
const failures = [];
const FAILURE_LINES = 30;

/** Counts one check that is not a test of vitest. */
function check(name, worked) {
  if (worked) {
    console.log(`ok     ${name}`);
    total.passed += 1;
  } else fail(name);
}

/** Counts a failure. */
function fail(name, message = "") {
  const text = [name, ...message.split("\n").slice(0, FAILURE_LINES)].join("\n  ").trimEnd();
  console.log(`FAILED ${text}`);
  failures.push(text);
  total.failed += 1;
}

/** Says how long after the start something has ended. */
function tellEnd(name) {
  console.log(`ended  ${name}, after ${Math.round(process.uptime())} s`);
}

async function checkSources() {
  for (const [name, program, ...args] of [
    ["format", "oxfmt", "--check"],
    ["types", "tsc", "-p", "tsconfig.json"],
    ["lint", "oxlint"],
  ]) {
    const { worked } = await runProgram(join(root, "node_modules", ".bin", program), args, "low");
    check(name, worked);
  }
}

async function simulate() {
  const options = ["--seeds", `${SIMULATED_SEEDS}`, "--jobs", `${SIMULATOR_JOBS}`, "--no-minimise"];
  const args = ["--import", "./tools/strip-types.mjs", SIMULATOR, ...options];
  const { worked, lines } = await runProgram(process.execPath, args, "low");
  const wanted = `seeds        ${SIMULATED_SEEDS}, 0 failed, 0 undecided`;
  check(`simulator, ${SIMULATED_SEEDS} seeds`, worked && lines.includes(wanted));
  tellEnd("simulator");
}

/**
 * Runs vitest by `start`, which gets Node's arguments and says whether it `worked`, and adds its
 * counts; a file that cannot even be loaded is one failure.
 */
async function runTests(name, selection, start) {
  const report = join(buildFolder, `${name.replaceAll(" ", "-")}.json`);
  rmSync(report, { force: true });
  const reporters = ["--reporter=default", "--reporter=json", `--outputFile.json=${report}`];
  const { worked } = await start([VITEST, "run", ...reporters, ...selection]);
  const before = total.failed;
  if (existsSync(report)) addReport(name, JSON.parse(readFileSync(report, "utf8")));
  // Errors outside of tests (an unhandled rejection, a crash of vitest) show in the exit code
  // alone.
  if (!worked && total.failed === before) fail(name);
  tellEnd(name);
}

/** What only computes. It takes the processor time that tests leave which wait. */
async function compute({ files, isSimulated }) {
  await Promise.all([
    runTests("unit tests", ["--project=unit", ...files], (args) =>
      runProgram(process.execPath, args, "low"),
    ),
    checkSources().then(() => (isSimulated ? simulate() : undefined)),
  ]);
}

/** What needs real time, and ports: two runs of vitest at once would take the same ones. */
async function testInRealTime({ files }) {
  await runTests("tests in real time", ["--project=!unit", ...files], (args) =>
    runProgram(process.execPath, args),
  );
  if (isForChange || !process.env.NEWER_NODES) return;
  for (const { version, parts } of NEWER_NODES) {
    const node = programOf(version);
    if (node === null) fail(`installation of Node ${version}`);
    else await runTests(`Node ${version}`, parts, (args) => runProgram(node, args));
  }
}

/** The files of tests that the change can touch, and whether it can touch the simulator. */
async function selectChanged(base = "HEAD") {
  const { tsImport } = await import("tsx/esm/api");
  const { Change } = await tsImport("./changed.ts", import.meta.url);
  const { paths, tests, users } = Change.since(root, base);
  console.log(`changed files: ${paths.length}; files of tests to run: ${tests.length}`);
  return { files: tests, isSimulated: users.has(SIMULATOR) };
}

function addReport(name, result) {
  total.passed += result.numPassedTests;
  total.skipped += result.numPendingTests + (result.numTodoTests ?? 0);
  for (const file of result.testResults) {
    const failed = file.assertionResults.filter((test) => test.status === "failed");
    const path = `${name}: ${relative(root, file.name)}`;
    for (const test of failed) fail(`${path}: ${test.fullName}`, test.failureMessages.join("\n"));
    if (file.status === "failed" && failed.length === 0) fail(path, file.message);
  }
}

/** Prints the last line and ends. */
function finish() {
  const { passed, failed, skipped } = total;
  if (failures.length > 1 || filters.length === 0) {
    for (const text of failures) console.log(`FAILED ${text}`);
  }
  console.log(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`);
  process.exit(failed === 0 ? 0 : 1);
}

if (isForChange && given.length > 2) {
  fail("arguments", "--changed takes one commit to compare with, and nothing else");
  finish();
}
if (!isNodeNewEnough() || !(await ensureInstalled())) {
  fail("installation");
  finish();
}
mkdirSync(buildFolder, { recursive: true });
check("build", await ensureBuilt());
if (filters.length > 0) {
  await runTests("tests", filters, (args) => ({
    worked: spawnSync(process.execPath, args, { cwd: root, stdio: "inherit" }).status === 0,
  }));
  finish();
}
const selection = isForChange
  ? await selectChanged(given[1]).catch((error) => {
      fail("--changed", error.message);
      finish();
    })
  : { files: [], isSimulated: true };
if (process.env.STRICT_TIMES === "1") {
  // Strict times are those of a quiet machine.
  await endLowPriority();
  await compute(selection);
  await testInRealTime(selection);
} else await Promise.all([compute(selection), testInRealTime(selection).then(endLowPriority)]);
finish();
