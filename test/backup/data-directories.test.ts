// `kvorum restore --to` from the data directories of stopped nodes, and what it reports.
import { readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { save } from "../support/save.ts";
import { allTypes, backUp, contentsOf, run, runCommands, runOk } from "./helpers.ts";

const lab = new Lab();

afterAll(() => lab.close());

/** The name, size and modification time of a directory and of everything in it. */
function listingOf(directory: string): string[] {
  return ["", ...readdirSync(directory, { recursive: true, encoding: "utf8" })].map((name) => {
    const { size, mtimeMs } = statSync(join(directory, name));
    return `${name} ${size} ${mtimeMs}`;
  });
}

test("a restore leaves the directory of a killed node unchanged, and reports losses", async () => {
  const data = lab.freshDirectory("old");
  const old = await KvorumServer.start(lab, { data, shards: 3, nodes: 1, engine: "disk" });
  const connection = await old.connect();
  await runCommands(connection, "CONFIG SET balance off", ...allTypes("k:"));
  await save(connection);
  await runCommands(connection, "MSET a 1 b 2 c 3");
  const contents = await contentsOf(connection);
  const to = lab.freshDirectory("new");
  expect(await run(lab, "restore", data, "--to", to)).toEqual({
    code: 1,
    output: expect.stringContaining("in use by a running node"),
  });
  await old.program.kill();

  const before = listingOf(data);
  expect((await run(lab, "restore", data, "--to", join(data, "new"))).output).toContain("inside");
  const output = await runOk(lab, "restore", data, "--to", to);
  expect(output).toContain("3 shards, 10 keys");
  expect(output).toContain("absent, even if they were acknowledged");
  expect(listingOf(data)).toEqual(before);
  const restored = await KvorumServer.start(lab, { data: to, shards: 1, nodes: 1, engine: "disk" });
  expect(await contentsOf(await restored.connect())).toEqual(contents);
  await restored.stop();
  const mixed = await run(lab, "restore", data, to, "--to", lab.freshDirectory("mixed"));
  expect(mixed).toEqual({ code: 1, output: expect.stringContaining("only one cluster") });

  rmSync(join(data, "snapshots", "shard-3"), { recursive: true });
  const partial = lab.freshDirectory("partial");
  const result = await run(lab, "restore", data, "--to", partial, "--nodes", 3);
  expect(result.code).toBe(2);
  expect(result.output).toContain("MISSING: shard 3");
  expect(result.output).toContain(
    'applied in shard 1: "b"; applied in shard 2: "c"; lost in shard 3',
  );
  const report: unknown = JSON.parse(readFileSync(join(partial, "restore-report.json"), "utf8"));
  expect(report).toMatchObject({ isComplete: false, emptySlots: [[10_923, 16_383]] });
});

test("a restore counts and lists the held locks that it revokes", async () => {
  const server = await KvorumServer.start(lab);
  const names = Array.from({ length: 12 }, (_, at) => `lock:${at}`);
  await runCommands(
    await server.connect(),
    "SET a 1",
    ...names.map((key) => `KV.LOCK ${key} ann 600000`),
  );
  const [directory, to] = [lab.freshDirectory("backup"), lab.freshDirectory("new")];
  await backUp(lab, server, directory);
  await server.stop();
  const output = await runOk(lab, "restore", directory, "--to", to);
  expect(output).toMatch(/: 12 locks\.\n( {2}lock "lock:\d+"\n){10} {2}and 2 more\n/);
  const report: unknown = JSON.parse(readFileSync(join(to, "restore-report.json"), "utf8"));
  const locks = expect.arrayContaining(names.map((name) => `"${name}"`));
  expect(report).toMatchObject({ keys: 13, lockCount: 12, locks, isComplete: true });
});

test("a restore reports an unfinished import", async () => {
  const server = await KvorumServer.start(lab);
  const position = '{"format":1,"database":2,"isOpen":false}';
  await runCommands(await server.connect(), "SELECT 2", `SET kvorum-import:position ${position}`);
  const directory = lab.freshDirectory("backup");
  await backUp(lab, server, directory);
  await server.stop();
  const { code, output } = await run(lab, "restore", directory, "--to", lab.freshDirectory("new"));
  expect(code).toBe(2);
  expect(output).toContain("kvorum import --detach --db 2");
});
