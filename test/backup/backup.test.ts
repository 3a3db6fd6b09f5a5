// Tests `kvorum backup` and `kvorum restore` from the command line, against real servers.
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeEach, expect, test, vi } from "vitest";
import { ProcessCluster } from "../support/process-cluster.ts";
import { SINGLE_NODE, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { save } from "../support/save.ts";
import {
  allTypes,
  backUp,
  contentsOf,
  launch,
  resultOf,
  run,
  runCommands,
  runOk,
} from "./helpers.ts";

const SOON = { timeout: 120_000, interval: 100 };
const lab = new Lab();

beforeEach(() => lab.killAll());
afterAll(() => lab.close());

test("restores users and all types to three nodes while the original still runs", async () => {
  const old = await KvorumServer.start(lab, { shards: 3, engine: "disk" });
  const connection = await old.connect();
  await runCommands(connection, ...allTypes("k:"), "ACL SETUSER ann on >secret ~* +@all");
  await save(connection);
  await runCommands(connection, "SET behind the-snapshot");
  const [directory, to] = [lab.freshDirectory("backup"), lab.freshDirectory("restored")];
  await backUp(lab, old, directory);
  const contents = await contentsOf(connection);
  expect(await runOk(lab, "restore", directory, "--to", to, "--nodes", 3)).toContain(
    "3 shards, 8 keys",
  );
  const peers = [`127.0.0.1:${old.peerPort}`];
  const flags = ["--join", ""];
  const nodes: KvorumServer[] = [];
  for (const id of [1, 2, 3]) {
    const data = join(to, `node-${id}`);
    nodes.push(await KvorumServer.prepare(lab, { data, flags, shards: 1, nodes: 1 }));
    peers.push(`127.0.0.1:${nodes.at(-1)!.peerPort}`);
  }
  // `--join` also lists the old cluster, as it would if an operator reused the old settings.
  flags[1] = peers.join(",");
  await Promise.all(nodes.map((node) => node.restart()));
  const restored = await nodes[2]!.connect();
  await vi.waitUntil(
    async () => (await restored.call("AUTH", "ann", "secret")).text === "OK",
    SOON,
  );
  expect(await contentsOf(restored)).toEqual(contents);
  await runCommands(restored, "SET behind other");
  await nodes[0]!.program.kill();
  await vi.waitUntil(async () => (await restored.call("GET", "behind")).text === "other", SOON);
  expect(await contentsOf(connection)).toEqual(contents);
  await Promise.all([old, nodes[1]!, nodes[2]!].map((node) => node.stop()));
  expect(await run(lab, "check", join(to, "node-2"))).toMatchObject({ code: 0 });
});

test("an encrypted continuous backup survives a restart; its copy undoes FLUSHALL", async () => {
  const server = await KvorumServer.start(lab);
  const [directory, far] = [lab.freshDirectory("backup"), lab.freshDirectory("far")];
  const keyFile = join(lab.freshDirectory("key"), "key");
  await runOk(lab, "backup", "--new-key", keyFile);
  // This `--after` command fails on its first run.
  const after = `test -e ${far}/tried || { touch ${far}/tried; exit 1; }; cp --parents {} ${far}`;
  const sealed = ["--key-file", keyFile];
  const follower = launch(
    lab,
    "backup",
    directory,
    "-p",
    server.port,
    "--follow",
    ...sealed,
    "--after",
    after,
  );
  await follower.waitFor(/continuous backup is running/);
  await runCommands(await server.connect(), "SET a very-secret");
  await server.program.kill();
  await server.restart();
  const beforeMs = Date.now();
  await runCommands(await server.connect(), "FLUSHALL");
  const reaches = async (): Promise<boolean> => {
    const listed = await runOk(lab, "backup", directory, "--list", "--json", ...sealed);
    const { stretches } = JSON.parse(listed) as { stretches: { toMs: number }[] };
    return stretches.length === 1 && stretches[0]!.toMs > beforeMs + 1000;
  };
  await vi.waitUntil(reaches, SOON);
  expect(await follower.terminate()).toMatchObject({ code: 0 });
  expect(follower.output).toMatch(/--after command failed for \S+ \(exit code 1\)/);
  for (const name of readdirSync(join(far, "shard-1"))) {
    expect(readFileSync(join(far, "shard-1", name)).includes("very-secret")).toBe(false);
  }
  expect(await runOk(lab, "backup", far, "--check", ...sealed)).toContain("the backup is intact");
  const data = lab.freshDirectory("restored");
  expect((await run(lab, "restore", far, "--to", data)).output).toContain("[BACKUP_KEY]");
  await runOk(
    lab,
    "restore",
    far,
    "--to",
    data,
    "--at",
    new Date(beforeMs).toISOString(),
    ...sealed,
  );
  const restored = await KvorumServer.start(lab, { data });
  expect(await (await restored.connect()).send("GET", "a")).toBe('"very-secret"');
  await Promise.all([server.stop(), restored.stop()]);
});

test("a restored cluster never reuses an ETag issued after the recovery point", async () => {
  const old = await KvorumServer.start(lab, { http: true });
  const urlOf = ({ port }: KvorumServer): string => `http://127.0.0.1:${port + 2000}/v1/keys/a`;
  const put = (server: KvorumServer, tag?: string): Promise<Response> =>
    fetch(urlOf(server), {
      method: "PUT",
      body: "text",
      headers: tag === undefined ? {} : { "if-match": tag },
    });
  const directory = lab.freshDirectory("backup");
  await backUp(lab, old, directory);
  const tagsOf = async (server: KvorumServer): Promise<string[]> => {
    const tags: string[] = [];
    while (tags.length < 10) {
      expect((await put(server, tags.at(-1))).ok).toBe(true);
      tags.push((await fetch(urlOf(server))).headers.get("etag")!);
    }
    return tags;
  };
  const undone = await tagsOf(old);
  const data = lab.freshDirectory("restored");
  await runOk(lab, "restore", directory, "--to", data);
  const restored = await KvorumServer.start(lab, { data, http: true });
  const tags = await tagsOf(restored);
  expect(new Set([...undone, ...tags]).size).toBe(20);
  expect((await put(restored, tags[0])).status).toBe(412);
  await Promise.all([old.stop(), restored.stop()]);
});

test("rejects an unusable directory or recovery point with a specific error code", async () => {
  const server = await KvorumServer.start(lab);
  const [directory, used] = [lab.freshDirectory("backup"), lab.freshDirectory("used")];
  writeFileSync(join(used, "unfinished.restore"), "");
  await backUp(lab, server, directory);
  const none = join(lab.directory, "none");
  const refusals: [string, ...(string | number)[]][] = [
    ["NOT_EMPTY", "backup", used, "-p", server.port],
    ["NOT_EMPTY", "restore", directory, "--to", server.data],
    ["NO_BACKUP", "restore", used, "--to", none],
    ["NO_MOMENT", "restore", directory, "--to", none, "--at", "1d ago"],
    ["RESTORE_UNFINISHED", "server", "--data", used, "--port", 0],
  ];
  for (const [code, ...args] of refusals) {
    expect(await run(lab, ...args)).toEqual({ code: 1, output: expect.stringContaining(code) });
  }
  expect([readdirSync(used), existsSync(none)]).toEqual([["unfinished.restore"], false]);
  await server.stop();
});

test("a backup fails if a shard is lost, and --partial reports the missing shard", async () => {
  const cluster = await ProcessCluster.start(lab);
  const ports = cluster.nodes.map(({ clusterPort }) => clusterPort);
  const spread = ["shard", "reshard", 3, "--replication-factor", 1, "--yes", "-p", ports[0]!];
  await vi.waitUntil(async () => (await run(lab, ...spread)).code === 0, SOON);
  // The command waits only for the slots. Replicas can move later, so two may still share a node.
  const owner = await vi.waitUntil(async () => {
    const list = JSON.parse(await runOk(lab, "shard", "list", "--json", "-p", ports[0]!));
    const [second, third]: number[][] = [list.shards[1].voters, list.shards[2].voters];
    return second!.length === 1 && third!.length === 1 && second![0] !== third![0] && second![0];
  }, SOON);
  const status = await runOk(lab, "status", "-p", ports[0]!);
  const lost = Number(new RegExp(`^ +${owner} +127.0.0.1:(\\d+)`, "m").exec(status)![1]);
  // These keys are in shards 1, 2 and 3.
  await runCommands(await cluster.connect(0), "SET b 1", "SET c 2", "SET a 3");
  await cluster.kill(ports.indexOf(lost));
  const [directory, alive] = [lab.freshDirectory("backup"), ports.find((port) => port !== lost)!];
  const [failed, partial] = await Promise.all([
    run(lab, "backup", lab.freshDirectory("failed"), "-p", alive),
    runOk(lab, "backup", directory, "--partial", "-p", alive),
  ]);
  expect(failed.code).toBe(1);
  expect(failed.output).toMatch(/shard 2 .*--partial .*docs\/operations\/disaster-recovery\.md/);
  expect(partial).toContain("the keys of shard 2 are NOT included");
  expect(await runOk(lab, "backup", directory, "--list")).toContain("partial, without shard 2");
  const checked = await runOk(lab, "backup", directory, "--check");
  expect(checked).toMatch(/does not include shard 2\nno complete recovery point/);
  expect(checked).not.toContain("the backup is intact");
  expect((await run(lab, "status", "-p", alive)).output).not.toContain("backup: up to");
  expect((await run(lab, "backup", directory, "--partial", "--follow")).code).toBe(1);

  const survivors = cluster.nodes.filter(({ clusterPort }) => clusterPort !== lost);
  await Promise.all(survivors.map(({ program }) => program.kill()));
  const [to, file] = [
    lab.freshDirectory("restored"),
    join(lab.freshDirectory("export"), "dump.rdb"),
  ];
  const outcomes = await Promise.all([
    run(lab, "restore", directory, "--to", to),
    run(lab, "export", file, "--from", ...survivors.map(({ data }) => data)),
  ]);
  const incomplete = { code: 2, output: expect.stringContaining("MISSING: shard 2.") };
  expect(outcomes).toEqual([incomplete, incomplete]);
  const restored = await KvorumServer.start(lab, { ...SINGLE_NODE, data: to });
  const connection = await restored.connect();
  const kept = { "0 a": "string -1 3", "0 b": "string -1 1" };
  expect(await contentsOf(connection)).toEqual(kept);
  await runCommands(connection, "FLUSHALL");
  await runOk(lab, "import", file, "-p", restored.port);
  expect(await contentsOf(connection)).toEqual(kept);
  await restored.stop();
}, 300_000);

test("--check reports a lost recovery point, and --after copies its replacement", async () => {
  const server = await KvorumServer.start(lab);
  const connection = await server.connect();
  const [directory, far] = [lab.freshDirectory("backup"), lab.freshDirectory("far")];
  const backUpKey = async (key: string): Promise<void> => {
    await runCommands(connection, `SET ${key} 1`);
    await backUp(lab, server, directory, "--after", `cp --parents {} ${far}`);
  };
  for (const key of ["a", "b"]) await backUpKey(key);
  rmSync(join(directory, "moments", "00000002.json"));
  const checked = await runOk(lab, "backup", directory, "--check");
  expect(checked).toContain("no recovery point refers to shard-1/00000002.entries");
  expect(checked).not.toContain("the backup is intact");
  for (const key of ["c", "d"]) await backUpKey(key);
  const restoring = ["restore", far, "--to", lab.freshDirectory("restored")];
  expect(await resultOf(lab, ...restoring)).toMatchObject({ keys: 4 });
  // This fails if a socket is left in the directory.
  cpSync(directory, lab.freshDirectory("copy"), { recursive: true });
  await server.stop();
});

test("after corruption, a backup takes a new base and --after skips the bad file", async () => {
  const server = await KvorumServer.start(lab);
  await runCommands(await server.connect(), "SET a 1");
  const [directory, far] = [lab.freshDirectory("backup"), lab.freshDirectory("far")];
  await backUp(lab, server, directory);
  const name = "shard-1/00000001.entries";
  writeFileSync(join(directory, name), readFileSync(join(directory, name)).fill(7, 30, 34));
  for (const flag of ["--check", "--list"]) {
    const looked = await run(lab, "backup", directory, flag);
    expect(looked).toEqual({ code: 1, output: expect.stringContaining(name) });
  }
  const after = ["--after", `cp --parents {} ${far}`];
  const { code, output } = await run(lab, "backup", directory, "-p", server.port, ...after);
  expect(code).toBe(2);
  expect(output).toContain("fetching a new base snapshot");
  expect(existsSync(join(far, name))).toBe(false);
  const restoring = ["restore", far, "--to", lab.freshDirectory("restored")];
  expect(await resultOf(lab, ...restoring)).toMatchObject({ keys: 1 });
  await server.stop();
});

test("a continuous backup exits with 1 if it cannot fetch the last writes", async () => {
  const server = await KvorumServer.start(lab, SINGLE_NODE);
  const follower = launch(
    lab,
    "backup",
    lab.freshDirectory("backup"),
    "-p",
    server.port,
    "--follow",
  );
  await follower.waitFor(/continuous backup is running/);
  await vi.waitUntil(
    async () => (await runOk(lab, "status", "-p", server.port)).includes(", continuous"),
    SOON,
  );
  await server.program.kill();
  follower.signal("SIGTERM");
  await vi.waitUntil(() => follower.output.includes("no new recovery point since"), SOON);
  expect((await follower.waitForExit()).code).toBe(1);
});
