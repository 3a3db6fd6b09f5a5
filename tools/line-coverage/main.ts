// The entry point of `npm run coverage`. Runs the simulator or tests with a recorder in every
// process, and reports which lines of src/ they have executed.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { rmSync, writeFileSync } from "node:fs";
import type { SourceMapPayload } from "node:module";
import { dirname, join, relative, resolve } from "node:path";
import { stripTypes } from "../strip-types.mjs";
import { root } from "../test/programs.ts";
import { formatTable, formatUnreached, type Sources } from "./report.ts";
import { groupTokens, type SavedCoverage, SourceCoverage } from "./source-coverage.ts";
import { type CountedRange, executedTokens, type Token, tokensOf } from "./tokens.ts";

const HELP = `Usage: npm run coverage -- [--add] KIND ...

sim [OPTION ...]   Measures random runs, with the options of npm run sim.
tests [PATH ...]   Measures the tests of all tiers, or those that match a path.
--add              Adds to the earlier results of that kind, except for changed files.

A line is reached if some of its code has run, and completely reached if all of it has.
Comments, types, imports and lines with only brackets are not counted.
For tests, use Node.js 20: counting blocks is several times slower in Node.js 24.`;

const SRC = join(root, "src");
const OUTPUT = join(root, ".build", "coverage");
const RECORDER = join(root, "tools", "line-coverage", "recorder.cjs");
const FLAG_RECORDER = "./tools/line-coverage/flag-recorder.mjs";
const NOT_PRODUCT = /\.test\.ts$|\.d\.ts$|(?:^|\/)testing\/|^platform\/simulated\//;
/** The exit status with which the simulator and the test runner reject their options. */
const INVALID_OPTIONS_STATUS = 2;

/** What a recorder writes about one script. */
interface ScriptRecord {
  readonly path: string;
  readonly length: number;
  readonly ranges: readonly CountedRange[];
}

/** A file in dist/, which the tests of real processes run. */
interface Bundle {
  readonly tokens: readonly Token[];
  readonly executed: Set<Token>;
}

/** Runs the simulator or the tests, and returns their exit status. */
function measure(kind: "sim" | "tests", args: readonly string[], records: string): number {
  const env: NodeJS.ProcessEnv = {
    ...process.env,
    COVERAGE_RECORDS: records,
    ...(kind === "tests" && {
      NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} --require ${JSON.stringify(RECORDER)}`,
      KVORUM_SOURCE_MAPS: "1",
      // Tests kill their servers, which then lose only the coverage of their last second.
      COVERAGE_EVERY_MS: "1000",
    }),
  };
  const command =
    kind === "sim"
      ? ["--import", "./tools/strip-types.mjs", "--import", FLAG_RECORDER, "sim/main.ts", ...args]
      : ["tools/test.mjs", "quick", ...(args.length > 0 ? args : ["--project=*"])];
  return spawnSync(process.execPath, command, { cwd: root, env, stdio: "inherit" }).status ?? 1;
}

async function loadSources(): Promise<Sources> {
  const paths = readdirSync(SRC, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts") && !NOT_PRODUCT.test(path))
    .toSorted();
  const codes = await Promise.all(paths.map((path) => stripTypes(join(SRC, path))));
  return new Map(paths.map((path, at) => [path, new SourceCoverage(codes[at]!)]));
}

function loadBundle(file: string): Bundle {
  const map = JSON.parse(readFileSync(`${file}.map`, "utf8")) as SourceMapPayload;
  const sources = map.sources.map((source) => relative(SRC, resolve(dirname(file), source)));
  return { tokens: tokensOf(readFileSync(file, "utf8"), { ...map, sources }), executed: new Set() };
}

function addRecords(sources: Sources, directory: string): void {
  const bundles = new Map<string, Bundle>();
  for (const name of readdirSync(directory).filter((one) => one.endsWith(".json"))) {
    const records = JSON.parse(readFileSync(join(directory, name), "utf8")) as ScriptRecord[];
    for (const { path, length, ranges } of records) {
      const file = join(root, path);
      const source = sources.get(relative(SRC, file));
      // The offsets of a script with another length do not apply: another loader has compiled it.
      if (source?.length === length) source.add(executedTokens(source.tokens, length, ranges));
      if (source !== undefined || !existsSync(`${file}.map`)) continue;
      const bundle = bundles.get(file) ?? loadBundle(file);
      bundles.set(file, bundle);
      for (const token of executedTokens(bundle.tokens, length, ranges)) bundle.executed.add(token);
    }
  }
  for (const { tokens, executed } of bundles.values()) {
    for (const [path, bundled] of groupTokens(tokens, ({ source }) => source)) {
      sources.get(path)?.addBundled(bundled, executed);
    }
  }
}

function addSaved(sources: Sources, file: string): void {
  const saved = JSON.parse(readFileSync(file, "utf8")) as [string, SavedCoverage][];
  const changed = saved.filter(([path, one]) => sources.get(path)?.restore(one) === false);
  if (changed.length === 0) return;
  console.log(`The earlier results of ${changed.length} changed files were discarded.`);
}

function reject(message: string): number {
  console.error(`coverage: ${message}\n\n${HELP}`);
  return 2;
}

async function main(words: readonly string[]): Promise<number> {
  const isAdding = words[0] === "--add";
  const [kind, ...args] = words.slice(isAdding ? 1 : 0);
  if (words.includes("--help") || words.includes("-h")) {
    console.log(HELP);
    return 0;
  }
  if (kind !== "sim" && kind !== "tests")
    return reject(`KIND must be sim or tests${kind === undefined ? "" : `, not "${kind}"`}`);
  if (args.includes("--add")) return reject(`--add must come before ${kind}`);
  mkdirSync(OUTPUT, { recursive: true });
  const sources = await loadSources();
  const records = mkdtempSync(join(OUTPUT, "records-"));
  const status = measure(kind, args, records);
  addRecords(sources, records);
  rmSync(records, { recursive: true });
  // A typo in an option or a path must not replace results that took hours to collect.
  const hasRun = [...sources.values()].some((source) => source.hasRun);
  if (!hasRun || status === INVALID_OPTIONS_STATUS) {
    console.error("coverage: nothing was measured, so any earlier results are kept");
    return status === 0 ? 1 : status;
  }
  const savedFile = join(OUTPUT, `${kind}.json`);
  if (isAdding && existsSync(savedFile)) addSaved(sources, savedFile);
  writeFileSync(savedFile, JSON.stringify([...sources].map(([path, one]) => [path, one.save()])));
  const listFile = join(OUTPUT, `${kind}-unreached.txt`);
  writeFileSync(listFile, formatUnreached(sources));
  console.log(`\n${formatTable(sources)}\n\nThe unreached code is in ${relative(root, listFile)}.`);
  return status;
}

process.exitCode = await main(process.argv.slice(2));
