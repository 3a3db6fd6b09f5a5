// Runs `kvorum/testing` in Vitest, Jest and node:test: the setups of docs/guides/testing.md, and
// with all timers faked before or after the import. `node tools/frameworks.mjs` installs Jest.
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { blocksOf } from "../docs/blocks.ts";
import { Lab, repository } from "../support/lab.ts";

const JEST = join(repository, ".build", "frameworks", "node_modules", "jest", "bin", "jest.js");
const lacksJest = !existsSync(JEST) && process.env["REQUIRE_PEERS"] !== "1";
const END_MS_MAX = 240_000;

/** A test that uses every method under fake timers, and then checks that real time still passes. */
const USE = `
async function use({ startTestServer }, restoreTimers) {
  const server = await startTestServer();
  const send = (command) => new Promise((resolve, reject) => {
    const socket = net.connect(server.port, server.host).on("error", reject);
    socket.once("data", (reply) => resolve(String(reply).trim(), socket.destroy()));
    socket.write(command + "\\r\\n");
  });
  assert.equal(await send("BLPOP list 0.01"), "*-1");
  assert.equal(await send("EVAL \\"return redis.call('SET', 'a', 1, 'EX', 600)\\" 0"), "+OK");
  await server.restart();
  assert.equal(await send("EXISTS a"), ":1");
  await server.advance(600_000);
  assert.equal(await send("EXISTS a"), ":0");
  await server.reset();
  restoreTimers();
  await send("SET short 1 PX 10");
  await send("SET long 1 PXAT " + (Date.now() + 500_000));
  await send("BLPOP list 0.03");
  assert.equal(await send("EXISTS short"), ":0");
  assert.equal(await send("EXISTS long"), ":1");
}
`;
const IMPORTS = 'import assert from "node:assert/strict"; import net from "node:net";';

const RUNNERS = [
  {
    name: "Vitest",
    extension: "mjs",
    args: [join(repository, "node_modules", "vitest", "vitest.mjs"), "run", "--testTimeout=120000"],
    head: `${IMPORTS} import { test, vi } from "vitest";`,
    load: 'await import("kvorum/testing")',
    fake: "vi.useFakeTimers(); vi.advanceTimersByTime(3_600_000)",
    restore: "vi.useRealTimers()",
    passed: /Tests +3 passed \(3\)/,
  },
  {
    name: "Jest",
    extension: "cjs",
    args: [JEST, "--testTimeout=120000", "--runInBand", "--no-cache", "--transform={}"],
    head: 'const assert = require("node:assert/strict"), net = require("node:net");',
    load: 'require("kvorum/testing")',
    fake: "jest.useFakeTimers(); jest.advanceTimersByTime(3_600_000)",
    restore: "jest.useRealTimers()",
    passed: /^Tests: +3 passed, 3 total$/m,
  },
  {
    name: "node:test",
    extension: "mjs",
    args: ["--test", "--test-reporter=tap"],
    head: `${IMPORTS} import { mock, test } from "node:test";`,
    load: 'await import("kvorum/testing")',
    fake: "mock.timers.enable(); mock.timers.tick(3_600_000)",
    restore: "mock.timers.reset()",
    passed: /^# pass 3$/m,
  },
];

const lab = new Lab();
afterAll(() => lab.close());

describe.each(RUNNERS)("$name", (runner) => {
  const { name, extension, args, head, load, fake, restore, passed } = runner;
  const at = RUNNERS.indexOf(runner);
  const program = (setup: string): string =>
    `${head}${USE}test("use", async () => { ${setup}; await use(entry, () => ${restore}); });`;

  test.skipIf(name === "Jest" && lacksJest)(
    "runs the guide's setup, and exits without a call of close",
    async () => {
      const directory = lab.freshDirectory(`runner-${at}`);
      const modules = join(directory, "node_modules");
      mkdirSync(modules);
      symlinkSync(repository, join(modules, "kvorum"));
      for (const each of ["bullmq", "vitest"])
        symlinkSync(join(repository, "node_modules", each), join(modules, each));
      const files = {
        guide: blocksOf("docs/guides/testing.md")[at]!.text,
        before: program(`${fake}; const entry = ${load}`),
        after: program(`const entry = ${load}; ${fake}`),
      };
      writeFileSync(join(directory, "package.json"), "{}");
      for (const [file, text] of Object.entries(files))
        writeFileSync(join(directory, `${file}.test.${extension}`), text);
      const inDirectory = ["-c", 'cd "$0" && exec "$@"', directory];
      const run = lab.start("sh", [...inDirectory, process.execPath, ...args], { NO_COLOR: "1" });
      const { code } = await run.waitForExit(END_MS_MAX);
      expect(run.output).toMatch(passed);
      expect(code).toBe(0);
    },
    END_MS_MAX,
  );
});

const SCRIPTED = `
const net = require("node:net");
test("script", async () => {
  const server = await require("kvorum/testing").startTestServer();
  const socket = net.connect(server.port, server.host).on("error", () => {});
  socket.write("EVAL \\"return redis.call('SET', 'a', cjson.encode({1}), 'EX', 600)\\" 0\\r\\n");
  expect(String(await new Promise((resolve) => socket.once("data", resolve)))).toBe("+OK\\r\\n");
  for (const call of ["advance", "restart", "reset", "close"]) await server[call](1000);
});`;

test.skipIf(lacksJest).each([
  ["frees a test file after close", ["--detectLeaks"], ""],
  ["runs scripts under jsdom", ["--env=jsdom"], ""],
  ["runs scripts under happy-dom", ["--env=@happy-dom/jest-environment"], ""],
  ["runs scripts with a mock of fs", [], 'jest.mock("fs");'],
])(
  "Jest %s",
  async (_name, flags, head) => {
    const directory = lab.freshDirectory("jest");
    const modules = join(directory, "node_modules");
    mkdirSync(modules);
    symlinkSync(repository, join(modules, "kvorum"));
    writeFileSync(join(directory, "package.json"), '{ "jest": {} }');
    writeFileSync(join(directory, "script.test.cjs"), head + SCRIPTED);
    const args = [...RUNNERS[1]!.args, `--config=${join(directory, "package.json")}`, ...flags];
    // Node.js's resolver keeps the sandbox that first listens on a port, unless it exists already.
    const run = lab.start(process.execPath, ["--require=node:dns", ...args], { NO_COLOR: "1" });
    const { code } = await run.waitForExit(END_MS_MAX);
    expect(run.output).not.toContain("console.");
    expect(run.output).toMatch(/^Tests: +1 passed, 1 total$/m);
    expect(code).toBe(0);
  },
  END_MS_MAX,
);
