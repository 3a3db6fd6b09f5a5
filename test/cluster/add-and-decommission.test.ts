// Tests adding a node with one command, decommissioning it with another, and what happens to its
// data directory afterward.
import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";

const lab = new Lab();
const ENVIRONMENT = { KVORUM_CLI_AUTH: "word", KVORUM_CLUSTER_SECRET: "secret" };

afterAll(() => lab.close());

function run(...words: string[]): Program {
  return lab.start(process.execPath, [kvorumPath, ...words], ENVIRONMENT);
}

test("a node is added, is decommissioned, and rejoins with its old directory", async () => {
  const flags = ["--requirepass", "word", "--cluster-secret", "secret"];
  const first = await KvorumServer.start(lab, { flags, shards: 1, nodes: 1, engine: "disk" });
  const [port, data] = [`${await freePort([0, 10_000])}`, lab.freshDirectory("added")];
  const own = ["--port", port, "--data", data, "--http", "no", "--rejoin", "yes"];
  const add = (): Program => run("node", "add", "-p", `${first.port}`, "--start", "--", ...own);
  const added = add();
  await added.waitFor(/ready on .*\(node 2 of/);
  expect(added.output).toContain(`--join 127.0.0.1:${first.peerPort} --engine disk`);
  expect(existsSync(join(data, "values"))).toBe(true);

  const leave = run("node", "decommission", "--yes", "-p", port);
  expect([await leave.waitForExit(), leave.output]).toEqual([
    { code: 0, signal: null },
    "node 2 is decommissioned. You can now stop its service\n",
  ]);
  await expect.poll(() => existsSync(join(data, "removed.txt")), { timeout: 60_000 }).toBe(true);
  // A node that has already been serving does not exit on its own in order to rejoin.
  expect(await added.terminate()).toEqual({ code: 0, signal: null });

  // Simulate a crash after the first step of moving the old data aside.
  mkdirSync(join(data, "removed"));
  renameSync(join(data, "kvorum.json"), join(data, "removed", "kvorum.json"));
  writeFileSync(join(data, "own.pem"), "");
  await add().waitFor(/ready on .*\(node 3 of/);
  const aside = readdirSync(join(data, "removed"));
  expect(aside).toEqual(expect.arrayContaining(["kvorum.json", "log", "removed.txt", "run.json"]));
  expect(existsSync(join(data, "own.pem"))).toBe(true);
});
