// Runs the installed package under Windows's Node.js in Wine. It needs `.ci/install --release`.
import { spawnSync } from "node:child_process";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { release } from "../../src/base/release.ts";
import { freeServerPorts, READY } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { Runtime, testLibrary, testOperations, testServer, testSync } from "./describe-runtime.ts";
import { installProject, LoggedProgram } from "./project.ts";

const NODE = join(repository, ".build", "windows-node");
/** How long Wine keeps its services running between two programs. */
const IDLE_SECONDS = 60;

const lab = new Lab("disk");
const directory = installProject(lab);
const variables = [
  `WINEPREFIX=${lab.freshDirectory("wine")}`,
  `WINEPATH=Z:${NODE.replaceAll("/", "\\")}`,
  "WINEDEBUG=-all",
  // Otherwise Wine offers to download .NET and a browser engine.
  "WINEDLLOVERRIDES=mscoree,mshtml=",
  "npm_config_offline=true",
  "npm_config_update_notifier=false",
];
const runtime = new Runtime(lab, directory, ["env", ...variables, "wine", join(NODE, "node.exe")]);
const npm = (name: string): string => `Z:${NODE}/node_modules/npm/bin/${name}-cli.js`;

beforeAll(async () => {
  const run = (...words: string[]) =>
    new LoggedProgram(lab, directory, ["env", ...variables, ...words]).result();
  await run("wineserver", `-p${IDLE_SECONDS}`);
  await run("wine", "winecfg", "-v", "win10");
});

afterAll(async () => {
  // This ends only the processes of this test's own Wine prefix.
  spawnSync("env", [...variables, "wineserver", "-k"]);
  await lab.close();
});

testLibrary(runtime);
testSync(runtime);
testServer(runtime);
testOperations(runtime);

test("npx runs the command through npm's batch file", async () => {
  await runtime.run(npm("npm"), "rebuild", "kvorum", "--ignore-scripts");
  // The shell of Wine 8 stops at the deliberately invalid `goto` in every batch file of npm.
  const shim = "node_modules/.bin/kvorum.cmd";
  writeFileSync(join(directory, shim), runtime.read(shim).replace(/^endLocal .*%COMSPEC% & /m, ""));
  expect(await runtime.run(npm("npx"), "--no", "--", "kvorum", "--version")).toBe(`${release}\n`);
});

test("the setup of a clone can run npm", async () => {
  cpSync(join(repository, "tools", "portable.mjs"), join(directory, "portable.mjs"));
  const script = `import("./portable.mjs").then(({ NPM: [npm, ...args] }) =>
    child_process.execFileSync(npm, [...args, "--version"], { stdio: "inherit" }))`;
  expect(await runtime.run("-e", script)).toMatch(/^\d+\.\d+\.\d+$/m);
});

test("npm start runs a server that is already built", async () => {
  cpSync(join(repository, "exec.cmd"), join(directory, "node_modules", "kvorum", "exec.cmd"));
  const [port] = await freeServerPorts(1);
  const start = ["start", "--ignore-scripts", "--prefix", "node_modules/kvorum"];
  const { output } = await runtime
    .start([npm("npm"), ...start, "--", "--port", `${port}`])
    .waitFor(READY);
  expect(output).toContain(`127.0.0.1:${port}`);
});
