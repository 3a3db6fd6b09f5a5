// Tests the recovery from `kvorum prefix delete`, and the exit codes of commands that omit data.
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { connect } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { backUp, resultOf, run, runCommands, runOk } from "./helpers.ts";

const KEYS = 3_000;

const lab = new Lab();
afterAll(() => lab.close());

interface History {
  readonly changes: readonly { readonly timeMs: number }[];
  readonly bulkChanges: readonly { readonly before: string }[];
}

test("the history gives the time before a bulk deletion, and a time within it fails", async () => {
  const server = await KvorumServer.start(lab, { shards: 2 });
  const client = await server.connect();
  const keys = Array.from({ length: KEYS }, (_, at) => `t:${at}`);
  await runCommands(client, "SET other 1", ...keys.map((key) => `SET ${key} 1`));
  const last = (await client.call("SCAN", 0, "MATCH", "t:*", "COUNT", 2 * KEYS)).items[1]!.items;
  const [directory, port] = [lab.freshDirectory("backup"), ["-p", server.port]];
  await backUp(lab, server, directory);
  expect(await runOk(lab, "prefix", "delete", "t:", "-y", ...port)).toContain("3,000 keys deleted");
  const endMs = await backUp(lab, server, directory);
  const history = await resultOf(lab, "backup", directory, "--history", last.at(-1)!.text);
  const { changes, bulkChanges } = history as History;
  const [withinMs, { before }] = [changes.at(-1)!.timeMs - 1, bulkChanges[0]!];
  const restore = (at: string | number, ...flags: (string | number)[]): ReturnType<typeof run> =>
    run(lab, "restore", directory, "--at", at, ...flags);

  const warned = { code: 2, output: expect.stringContaining(`restore with --at ${before}`) };
  const results = await Promise.all([
    restore(withinMs, "--prefix", "t", "-y", ...port),
    restore(withinMs, "--to", lab.freshDirectory("within")),
    restore(withinMs, "--prefix", "other", "-y", ...port),
    restore(endMs, "--to", lab.freshDirectory("after")),
  ]);
  expect(results).toMatchObject([warned, warned, { code: 0 }, { code: 0 }]);
  expect(await restore(before, "--prefix", "t:", "-y", ...port)).toMatchObject({ code: 0 });
  expect(await client.request("DBSIZE")).toBe(KEYS + 1);
  await server.stop();
});

test("a bulk deletion concerns only its own database", async () => {
  const server = await KvorumServer.start(lab, { shards: 2 });
  const sets = Array.from({ length: KEYS }, (_, at) => `SET t:${at} 1`);
  await runCommands(await server.connect(), "SET t:0 1", "SELECT 1", ...sets);
  const [directory, port] = [lab.freshDirectory("backup"), ["-p", server.port]];
  await backUp(lab, server, directory);
  await using db = await connect(`kvorum://127.0.0.1:${server.port}/1`);
  expect(await db.prefix("t:").delete()).toBe(KEYS);
  await backUp(lab, server, directory);
  const history = await resultOf(lab, "backup", directory, "--history", "t:0", "--db", 1);
  const at = Date.parse((history as History).bulkChanges[0]!.before) + 1;
  const restore = (database: number): ReturnType<typeof run> =>
    run(lab, "restore", directory, "--at", at, "--prefix", "t:", "--db", database, "-y", ...port);
  expect(await Promise.all([restore(0), restore(1)])).toMatchObject([
    { code: 0, output: expect.not.stringContaining("bulk") },
    { code: 2, output: expect.stringContaining('"t:" in database 1') },
  ]);
  await db.close();
  await server.stop();
});

test.each(["XADD jobs DELAY 600000 * a 1", "FT.CREATE books SCHEMA title TEXT"])(
  "an export exits with 2 after %s",
  async (command) => {
    const server = await KvorumServer.start(lab, { fsync: "no" });
    await runCommands(await server.connect(), command);
    const file = join(lab.freshDirectory("export"), "dump.rdb");
    const output = expect.stringMatching(/are omitted[^]*--accept-omissions/);
    expect(await run(lab, "export", file, "-p", server.port)).toEqual({ code: 2, output });
    await server.stop();
  },
);
