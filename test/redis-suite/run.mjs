// Runs the Tcl tests of Redis 7.0, from its sources, against Kvorum: node test/redis-suite/run.mjs
// --source DIR [--fsync always|no] [--port PORT] [--shards N] [--slow] [UNIT ...]. Fails when a
// test fails that expected-failures.txt does not list. Needs tclsh, and redis-cli and
// redis-benchmark in DIR/src; uses the 900 ports from PORT on, and those 2,000 and 10,000 above.
import { spawn } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

const here = fileURLToPath(new URL(".", import.meta.url));
const kvorum = fileURLToPath(new URL("../../bin/kvorum", import.meta.url));
const allCold = fileURLToPath(new URL("../support/all-cold.mjs", import.meta.url));
/** As for all tests that start servers. */
const isOnDisk = process.env.KVORUM_TEST_ENGINE === "disk";
const UNIT_MS_MAX = 20 * 60_000;
const TEXT_SHOWN_MAX = 1_000;
/** Where the harness is sourced: behind the helpers that it replaces. */
const LAST_HELPER = "source tests/support/util.tcl\n";
/** What a reply says of a command that is not there: no test of it can pass. */
const MISSING = /unknown (?:sub)?command '([\w|-]+)'/i;
/** How reasons begin that hold with several shards only, or with the engine on disk. */
const DIVIDED = "differs with shards:";
const ON_DISK = "differs on disk:";
/** Words of the suite for what went wrong. */
const FAILED = new Set(["err", "exception", "TIMEOUT"]);
/** Those that are planned. */
const PLANNED =
  /^(?:eval|script|function|fcall|acl|tracking|caching|[sp]?(?:un)?subscribe|s?publish|pubsub)/i;

/**
 * Reads the table: a line `unit/x` and the reason above it hold for the tests below them. Those
 * that differ with several shards, or on disk, must pass without.
 */
function readExpected(isDivided) {
  const expected = new Map();
  const isMeant = (why) =>
    (isDivided || !why.startsWith(DIVIDED)) && (isOnDisk || !why.startsWith(ON_DISK));
  let unit = "";
  let why = "";
  const lines = readFileSync(join(here, "expected-failures.txt"), "utf8").split("\n");
  for (const line of lines) {
    if (line === "" || line.startsWith("#")) continue;
    if (line.startsWith("unit/")) {
      unit = line;
      expected.set(unit, new Map());
    } else if (!line.startsWith("  ")) why = line;
    else if (isMeant(why)) expected.get(unit).set(line.trim(), why);
  }
  return expected;
}

/** A copy of the tests that starts Kvorum. */
function prepare(source) {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-redis-suite-"));
  cpSync(join(source, "tests"), join(folder, "tests"), { recursive: true });
  symlinkSync(join(source, "src"), join(folder, "src"));
  const helper = join(folder, "tests", "test_helper.tcl");
  const text = readFileSync(helper, "utf8");
  if (!text.includes(LAST_HELPER)) throw new Error(`${helper} is not that of Redis 7.0`);
  const sourced = `${LAST_HELPER}source {${join(here, "harness.tcl")}}\n`;
  writeFileSync(
    helper,
    text.replace(LAST_HELPER, () => sourced),
  );
  return folder;
}

/** Runs one unit without some of its tests; resolves with all that it printed. */
function play(folder, unit, skipped, { fsync, port, shards, slow }) {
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
  const tags = ["--tags", slow ? "-needs:repl" : "-needs:repl -slow"];
  const settings = { SUITE_KVORUM: kvorum, KVORUM_FSYNC: fsync, SUITE_SHARDS: shards };
  const env = { ...process.env, TERM: "dumb", ...settings };
  if (isOnDisk) env.NODE_OPTIONS = `--import=${allCold}`;
  // A node refuses settings that it does not know.
  for (const name of Object.keys(env)) if (name.startsWith("KVORUM_TEST_")) delete env[name];
  const options = { cwd: folder, env, timeout: UNIT_MS_MAX };
  const child = spawn("tclsh", ["tests/test_helper.tcl", ...flags, ...ports, ...tags], options);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("latin1").on("data", (text) => (output += text));
  }
  return new Promise((done, fail) => {
    child.on("error", fail).on("close", () => done(output));
  });
}

/** What the suite said, test by test: `ok`, `err` and so on, the name, and what was wrong. */
function resultsIn(output) {
  const [progress] = output.split("\n                   The End");
  return progress.split(/^(?=\[[\w/ ]+\]: )/m).flatMap((part) => {
    const [, status, rest] = /^\[(\w+)\]: ([^]*)$/.exec(part) ?? [];
    if (status === undefined) return [];
    const name = rest.split("\n")[0].replace(/ in tests\/unit\/.*$| \(\d+ ms\)$/, "");
    return [{ status, name: name.trim(), text: rest.trim() }];
  });
}

/** Why a test may fail; undefined when it may not. */
function reasonFor(expected, { name, text }) {
  for (const [pattern, why] of expected ?? []) {
    const isListed = pattern.endsWith("*")
      ? name.startsWith(pattern.slice(0, -1))
      : name === pattern;
    if (isListed) return why;
  }
  const missing = MISSING.exec(text)?.[1];
  return missing && `${PLANNED.test(missing) ? "later" : "differs"}: there is no ${missing}`;
}

/** Prints what one unit did; returns how many tests failed that should not. */
function report(unit, results, expected) {
  const count = (status) => results.filter((each) => each.status === status).length;
  const failed = results.filter(({ status }) => FAILED.has(status));
  const unexpected = failed.filter((each) => reasonFor(expected, each) === undefined);
  const reasons = failed.map((each) => reasonFor(expected, each) ?? "");
  const differing = reasons.filter((why) => why.startsWith("differs")).length;
  const later = reasons.filter((why) => why.startsWith("later")).length;
  const counts = [`${count("ok")} passed`, `${differing} differ`, `${later} later`];
  console.log(`${unit}: ${counts.join(", ")}, ${unexpected.length} failed`);
  for (const { text } of unexpected) console.log(`  FAILED ${text.slice(0, TEXT_SHOWN_MAX)}`);
  // A unit that says nothing at all did not run.
  return unexpected.length + (results.some(({ status }) => status === "ready") ? 0 : 1);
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
if (values.source === undefined) throw new Error("--source DIR: where are the sources of Redis?");
const table = readExpected(values.shards !== "1");
const folder = prepare(resolve(values.source));
let failures = 0;
for (const unit of positionals.length > 0 ? positionals : table.keys()) {
  const skipped = [...(table.get(unit) ?? [])].filter(([, why]) => why.startsWith("skipped"));
  const names = skipped.map(([name]) => name);
  const output = await play(folder, unit, names, values);
  writeFileSync(join(folder, `${unit.replaceAll("/", "-")}.txt`), output, "latin1");
  failures += report(unit, resultsIn(output), table.get(unit));
}
if (failures === 0) rmSync(folder, { recursive: true });
else console.log(`what they printed is in ${folder}`);
process.exitCode = failures === 0 ? 0 : 1;
