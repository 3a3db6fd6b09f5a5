// Runs oxlint and knip with the repository's settings on a small project of samples, to show that
// each coding convention rejects what it should and accepts its exceptions.
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const SETTINGS = [
  ".oxlintrc.json",
  "knip.json",
  "jsconfig.json",
  "tsconfig.json",
  "tsconfig.base.json",
  "dashboard/tsconfig.json",
];

const lines = (count: number): string => "act();\n".repeat(count);
const longFunction = (count: number): string => `export function run() {\n${lines(count - 2)}}\n`;
const imports = (count: number): string =>
  Array.from({ length: count }, (_, at) => `import type { T${at} } from "extra-${at}";\n`).join("");
/** The linter sees this promise only if it has the project's types, including those of Node.js. */
const FLOATING = 'import { readFile } from "node:fs/promises";\nreadFile("a");';
const DETERMINISTIC = "src/raft/*.ts";

/** Each row has a rule, a path, and code. A `*` in the path stands for a unique file name. */
type Sample = readonly [rule: string, path: string, code: string];

const REJECTED: readonly Sample[] = [
  ["no-floating-promises", "src/raft/*.ts", FLOATING],
  ["no-floating-promises", "src/raft/*.test.ts", FLOATING],
  ["no-floating-promises", "src/raft/*.sim.test.ts", FLOATING],
  ["no-floating-promises", "src/raft/testing/*.ts", FLOATING],
  ["no-floating-promises", "test/smoke/*.test.ts", FLOATING],
  ["no-floating-promises", "test/support/*.ts", FLOATING],
  ["no-floating-promises", "test/support/*.cjs", 'require("node:fs/promises").readFile("a");'],
  ["no-floating-promises", "tools/test/*.mjs", FLOATING],
  ["no-floating-promises", "examples/*.mjs", FLOATING],
  ["no-floating-promises", "dashboard/src/*.tsx", "document.exitFullscreen();"],
  ["no-restricted-globals", DETERMINISTIC, "Date.now();"],
  ["no-restricted-globals", DETERMINISTIC, "const at = new Date();"],
  ["no-restricted-globals", DETERMINISTIC, "performance.now();"],
  ["no-restricted-globals", DETERMINISTIC, "globalThis.performance.now();"],
  ["no-restricted-globals", DETERMINISTIC, "crypto.randomUUID();"],
  ["no-restricted-globals", DETERMINISTIC, "setTimeout(act, 5);"],
  ["no-restricted-globals", DETERMINISTIC, "const later = { later: setImmediate };"],
  ["no-restricted-globals", DETERMINISTIC, "const later = { setInterval };"],
  ["no-restricted-globals", DETERMINISTIC, "queueMicrotask(act);"],
  ["no-restricted-globals", DETERMINISTIC, "await fetch(url);"],
  ["no-restricted-globals", DETERMINISTIC, "process.env;"],
  ["no-restricted-globals", "src/platform/simulated/*.ts", "Date.now();"],
  ["no-restricted-globals", "sim/faults/*.ts", "Date.now();"],
  ["no-restricted-properties", DETERMINISTIC, "Math.random();"],
  ["no-nodejs-modules", DETERMINISTIC, 'import * as fs from "node:fs";'],
  ["no-nodejs-modules", DETERMINISTIC, 'import type { Socket } from "net";'],
  ["no-nodejs-modules", DETERMINISTIC, 'await import("node:zlib");'],
  ["no-nodejs-modules", "src/lua/sha1.ts", 'import * as fs from "node:fs";'],
  ["no-console", "src/server/*.ts", "console.log(1);"],
  ["no-explicit-any", "test/*.test.ts", "let anything: any;"],
  ["no-empty", "bench/*.ts", "try { act(); } catch {}"],
  ["no-cycle", "src/base/a.ts", 'import { b } from "./b.ts"; export const a = () => b;'],
  ["no-cycle", "src/base/b.ts", 'import { a } from "./a.ts"; export const b = () => a;'],
  ["max-lines", "sim/*.ts", lines(601)],
  ["max-lines", "sim/*.slow.test.ts", lines(801)],
  ["max-lines-per-function", "sim/*.ts", longFunction(71)],
  ["max-dependencies", "src/cli/*.ts", imports(26)],
];

const ACCEPTED: readonly Sample[] = [
  ["no-restricted-globals", DETERMINISTIC, "clock.setTimeout(5); act((process) => process);"],
  ["no-restricted-globals", "src/server/*.ts", "setTimeout(() => process.exit(), 5);"],
  ["no-restricted-globals", "src/raft/*.timed.test.ts", "Date.now();"],
  ["no-nodejs-modules", DETERMINISTIC, 'import { Buffer } from "node:buffer";'],
  ["no-nodejs-modules", "src/base/checksum.ts", 'import { crc32 } from "node:zlib";'],
  ["no-nodejs-modules", "src/platform/system/*.ts", 'import * as fs from "node:fs";'],
  ["no-console", "src/cli/*.ts", "console.log(1);"],
  ["no-console", "src/raft/*.system.test.ts", "console.log(1);"],
  ["no-empty", "bench/*.ts", "try { act(); } catch { /* Already closed. */ }"],
  ["no-cycle", "src/base/c.ts", 'import type { D } from "./d.ts"; export type C = D[];'],
  ["no-cycle", "src/base/d.ts", 'import type { C } from "./c.ts"; export type D = C[];'],
  ["max-lines", "sim/*.ts", lines(600)],
  ["max-lines", "sim/*.slow.test.ts", lines(800)],
  ["max-lines", "sim/generated/*.ts", lines(601)],
  ["max-lines-per-function", "sim/*.ts", longFunction(70)],
  ["max-dependencies", "src/cli/*.ts", imports(25)],
  ["max-dependencies", "src/cli/*.test.ts", imports(26)],
];

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

/** One more import must break each exception to the import limit, so that none is too high. */
const EXCEPTIONS = [
  ...read(".oxlintrc.json").matchAll(/"([^"*]+)"\],\s+"rules": \{ "import\/max-dependencies": \[/g),
].map(([, path]): Sample => ["max-dependencies", path!, imports(1) + read(path!)]);

const projects: string[] = [];
afterAll(() => {
  for (const project of projects) rmSync(project, { recursive: true });
});

/** Creates a project that has the repository's settings and packages, and the given files. */
function createProject(files: Readonly<Record<string, string>>): string {
  const project = mkdtempSync(join(tmpdir(), "kvorum-lint-"));
  projects.push(project);
  const settings = Object.fromEntries(SETTINGS.map((path) => [path, read(path)]));
  const all = {
    ...settings,
    ...files,
    "package.json": '{ "type": "module" }',
    ".gitignore": "node_modules",
  };
  for (const [path, text] of Object.entries(all)) {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), text);
  }
  symlinkSync(join(ROOT, "node_modules"), join(project, "node_modules"), "junction");
  return project;
}

function run(project: string, program: string, ...args: string[]): string {
  const path = join(
    ROOT,
    "node_modules",
    program,
    JSON.parse(read(`node_modules/${program}/package.json`)).bin[program],
  );
  return spawnSync(process.execPath, [path, ...args], {
    cwd: project,
    encoding: "utf8",
    maxBuffer: 1 << 26,
  }).stdout;
}

describe("oxlint", () => {
  const samples = [...REJECTED, ...EXCEPTIONS, ...ACCEPTED].map(([rule, path, code], at) => ({
    rule,
    code,
    path: path.replace("*", `sample-${at}`),
    verdict: at < REJECTED.length + EXCEPTIONS.length ? "rejects" : "accepts",
  }));
  let diagnostics: { filename: string; code?: string }[];

  beforeAll(() => {
    const project = createProject(
      Object.fromEntries(samples.map(({ path, code }) => [path, code])),
    );
    ({ diagnostics } = JSON.parse(run(project, "oxlint", "--format", "json")));
  });

  test.each(samples)("$rule $verdict $path", ({ rule, path, verdict }) => {
    const isReported = diagnostics.some(
      ({ filename, code }) =>
        filename.replaceAll("\\", "/") === path && code?.endsWith(`(${rule})`),
    );
    expect(isReported ? "rejects" : "accepts").toBe(verdict);
  });
});

test("knip rejects a product file that only tests use", () => {
  const project = createProject({
    "src/index.ts": 'import "./base/used.ts";',
    "src/base/used.ts": "",
    "src/base/tested.ts": "",
    "src/base/testing/helper.ts": "",
    "src/platform/simulated/clock.ts": "",
    "src/base/a.sim.test.ts": 'import "./tested.ts"; import "./testing/helper.ts";',
  });
  const report = run(project, "knip", "--production", "--include", "files");
  expect(report.match(/src\/\S+/g)).toEqual(["src/base/tested.ts"]);
});
