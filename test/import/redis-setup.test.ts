// Starts Kvorum from the configuration, users and directories of real Redis and Valkey servers.
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { codeOf } from "../../src/base/errors.ts";
import { REDIS_VERSION } from "../../src/base/redis-version.ts";
import { freeServerPorts, kvorumPath, READY } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { inheritedEnv, type Program } from "../support/program.ts";
import { isInstalled, newerPeer } from "../support/redis-server.ts";
import { RespConnection } from "../support/resp-connection.ts";

const lab = new Lab();
afterAll(() => lab.close());

const hasRedis = isInstalled("redis-server");
const redis8 = newerPeer("redis-server");

function run(command: string, ...args: string[]): { status: number | null; text: string } {
  const ended = spawnSync(command, args, { encoding: "utf8", env: inheritedEnv, timeout: 60_000 });
  return { status: ended.status, text: ended.stdout + ended.stderr };
}

async function start(...args: string[]): Promise<Program> {
  const program = lab.start(process.execPath, [kvorumPath, "server", ...args]);
  await program.waitFor(READY);
  return program;
}

/** Sends commands on one connection, and returns the last reply. */
async function ask(port: number, ...lines: string[]): Promise<string> {
  const connection = await RespConnection.open(port);
  let reply = "";
  for (const line of lines) reply = await connection.send(...line.split(" "));
  connection.close();
  return reply;
}

/** Returns null if the file is missing, or if only Debian's user `redis` may read it. */
function readStock(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if (codeOf(error) === "ENOENT" || codeOf(error) === "EACCES") return null;
    throw error;
  }
}

// Valkey's package has no stock file.
for (const [name, text] of [
  ["Redis 7.0", readStock("/etc/redis/redis.conf")],
  ["Redis 8.8", redis8 && readStock(join(dirname(redis8), "..", "etc", "redis.conf"))],
] as const) {
  test.skipIf(text === null)(`the stock file of ${name} starts a durable node`, async () => {
    const [port] = await freeServerPorts(1);
    const file = join(lab.freshDirectory("stock"), "redis.conf");
    writeFileSync(file, text!.replaceAll("\n", "\r\n"));
    const node = await start(file, "--port", `${port}`, "--dir", dirname(file));
    expect(await ask(port!, "SET a 1")).toBe("+OK");
    expect(await ask(port!, "CONFIG GET appendfsync")).toContain("always");
    await node.kill();
  });
}

for (const [name, command] of [
  ["Redis 7.0", "redis-server"],
  ["Redis 8.8", redis8],
  ["Valkey 9.1", newerPeer("valkey-server")],
] as const) {
  test.skipIf(!hasRedis || command === null)(`takes over from ${name}`, async () => {
    const port = (await freeServerPorts(1))[0]!;
    const directory = lab.freshDirectory("redis");
    const write = (file: string, lines: readonly string[]): string => {
      writeFileSync(join(directory, file), `${lines.join("\n")}\n`);
      return join(directory, file);
    };
    const cli = (line: string): string[] =>
      run("redis-cli", "-p", `${port}`, ...line.split(" "))
        .text.split("\n")
        .slice(0, -1);
    const file = write("redis.conf", [`port ${port}`, "bind 127.0.0.1", `dir ${directory}`]);
    const redis = lab.start(command!, [file]);
    await redis.waitFor(/Ready to accept connections/);
    cli("ACL SETUSER app on >secret ~app:* +@all -migrate -set (+set ~tmp:*)");
    for (const line of ["SET app:1 kept", "SAVE", "CONFIG REWRITE"]) cli(line);
    const names = [...cli("COMMAND LIST"), ...cli("ACL CAT").map((each) => `@${each}`)];
    const users = write("users.acl", [...cli("ACL LIST"), `user all -${names.join(" -")}`]);
    const all = cli("CONFIG GET *").flatMap((word, at, words) =>
      at % 2 === 0 ? [`${word} "${words[at + 1]}"`] : [],
    );
    await redis.kill();

    const print = ["config", "print", write("all.conf", all), "--aclfile", users];
    const printed = run(process.execPath, kvorumPath, ...print);
    expect(printed).toEqual({ status: 0, text: expect.stringMatching(/^fsync +always/m) });

    const contents = (): unknown => readFileSync(join(directory, "dump.rdb"));
    const [before, files] = [contents(), readdirSync(directory)];
    const { status, text } = run(process.execPath, kvorumPath, "server", file);
    expect([status, readdirSync(directory)]).toEqual([1, files]);
    const node = await start(file, "--data", /--data (\S+)\./.exec(text)![1]!);
    const printedCommand = /kvorum (import .*)/.exec(text)![1]!.split(" ");
    expect(run(process.execPath, kvorumPath, ...printedCommand).status).toBe(0);
    expect(await ask(port, "AUTH app secret", "GET app:1")).toContain("kept");
    expect(await ask(port, "AUTH app secret", "SET app:1 x")).toMatch(/^-NOPERM/);
    expect(await ask(port, "AUTH app secret", "SET tmp:1 x")).toBe("+OK");
    expect(contents()).toEqual(before);
    await node.kill();
  });
}

test.skipIf(!hasRedis)("imports the file that Redis would load, once and completely", async () => {
  const port = (await freeServerPorts(1))[0]!;
  const data = lab.freshDirectory("redis");
  const place = ["--port", `${port}`, "--bind", "127.0.0.1", "--dir", data];
  const redis = lab.start("redis-server", [...place, "--appendonly", "yes", "--save", ""]);
  await redis.waitFor(/Ready to accept connections/);
  await ask(port, "SAVE", "SET a logged");
  await redis.terminate();
  const importing = [...place, "--http", "no", "--import-redis-data", "yes"];

  // The RDB file has no keys. An earlier import has left its empty directory behind.
  const emptied = lab.freshDirectory("empty");
  mkdirSync(join(emptied, "redis-import", "complete"), { recursive: true });
  const empty = await start(...importing, "--data", emptied);
  expect([await ask(port, "DBSIZE"), empty.output]).toEqual([
    ":0",
    expect.stringContaining("data imported"),
  ]);
  await empty.kill();
  const aside = join(data, "former-redis-files");
  expect(readdirSync(data)).toEqual(["former-redis-files"]);
  for (const name of readdirSync(aside)) renameSync(join(aside, name), join(data, name));

  const log = join(data, "appendonlydir", "appendonly.aof.1.incr.aof");
  const intact = readFileSync(log);
  writeFileSync(log, `garbage\r\n${intact.toString()}`);
  const args = [...importing, "--appendonly", "yes"];
  expect(run(process.execPath, kvorumPath, "server", ...args).text).toContain("[BAD_FILE]");
  expect(run(process.execPath, kvorumPath, "server", ...place).text).toContain(
    "--import-redis-data yes",
  );
  writeFileSync(log, intact);
  const first = await start(...args);
  expect(await ask(port, "SET a changed GET")).toContain("logged");
  await first.terminate();

  // This is the state after a crash just before the last file of the import was moved into place.
  const complete = join(data, "redis-import", "complete");
  mkdirSync(complete, { recursive: true });
  renameSync(join(data, "kvorum.json"), join(complete, "kvorum.json"));
  const second = await start(...args);
  expect(await ask(port, "GET a")).toContain("changed");
  expect(readFileSync(log.replace(data, aside))).toEqual(intact);
  await second.kill();

  // Without the record of a start, this is a directory that release 0.6.0 has imported.
  const [dump, record] = [join(data, "dump.rdb"), join(data, "configured.json")];
  const refusal = (): string => run(process.execPath, kvorumPath, "server", ...args).text;
  writeFileSync(dump, "other");
  utimesSync(dump, 1, 1);
  expect(refusal()).toContain("has appeared or changed");
  rmSync(record);
  writeFileSync(dump, "other");
  expect(refusal()).toContain("has appeared or changed");
  utimesSync(dump, 1, 1);
  await (await start(...args)).kill();
  expect(existsSync(dump)).toBe(false);
  expect(readFileSync(join(`${aside}-2`, "dump.rdb"), "utf8")).toBe("other");
  expect(readFileSync(join(aside, "dump.rdb"), "latin1")).toMatch(/^REDIS/);
});

test.skipIf(process.platform === "win32")(
  "--daemonize yes returns when the node is up",
  async () => {
    const port = (await freeServerPorts(1))[0]!;
    const directory = lab.freshDirectory("daemon");
    const flags = `--port ${port} --http no --daemonize yes --pidfile pid --logfile out`.split(" ");
    const launch = (data: string): ReturnType<typeof run> =>
      run(process.execPath, kvorumPath, "redis-server", "--dir", data, ...flags);
    const { status, text } = launch(directory);
    const pid = Number(/as process (\d+)/.exec(text)![1]);
    try {
      expect([status, Number(readFileSync(join(directory, "pid"), "utf8"))]).toEqual([0, pid]);
      await expect.poll(() => ask(port, "PING")).toBe("+PONG");
      const failed = launch(lab.freshDirectory("second"));
      expect(failed).toEqual({ status: 1, text: expect.stringContaining("EADDRINUSE") });
      expect(launch(directory).status).toBe(1);
      expect(Number(readFileSync(join(directory, "pid"), "utf8"))).toBe(pid);
    } finally {
      process.kill(pid);
    }
    await expect.poll(() => existsSync(join(directory, "pid")), { timeout: 30_000 }).toBe(false);
    expect(readFileSync(join(directory, "out"), "utf8")).toContain("* Ready to accept connections");
  },
);

test.skipIf(process.platform !== "linux")("`kvorum redis-server` stands in for Redis", async () => {
  const version = run(process.execPath, kvorumPath, "redis-server", "-v");
  expect(version).toEqual({
    status: 0,
    text: expect.stringContaining(`Redis server v=${REDIS_VERSION} `),
  });
  const port = (await freeServerPorts(1, 2))[0]!;
  const [data, health] = [lab.freshDirectory("data"), join(lab.directory, "health")];
  const flags = "--requirepass hush --workers 2 --save 60 1 -";
  const script = `exec "$0" "$1" redis-server ${flags} <<END\nport ${port}\nEND`;
  const environment = { KVORUM_DEFAULT_DATA: data, KVORUM_HEALTH_FILE: health };
  const node = lab.start("sh", ["-c", script, process.execPath, kvorumPath], environment);
  await node.waitFor(/\* Ready to accept connections tcp\n/);
  expect(await ask(port, "AUTH hush")).toBe("+OK");
  expect(readFileSync(health, "utf8")).toBe(data);
  const workers = readFileSync(`/proc/${node.pid}/task/${node.pid}/children`, "utf8").match(
    /\d+/g,
  )!;
  for (const pid of [node.pid, ...workers]) {
    expect(readFileSync(`/proc/${pid}/cmdline`, "utf8")).not.toContain("hush");
  }
  await node.kill();
});

test.skipIf(process.platform === "win32")(
  "`redis-server` without persistence starts empty beside another, and leaves no files",
  async () => {
    const directory = lab.freshDirectory("launcher");
    const script =
      'cd "$TMPDIR" && exec "$0" "$1" redis-server --save "" --appendonly no --port $2';
    const nodes: Program[] = [];
    for (const port of await freeServerPorts(2)) {
      const args = ["-c", script, process.execPath, kvorumPath, `${port}`];
      const node = lab.start("sh", args, { TMPDIR: directory });
      nodes.push(node);
      await node.waitFor(/Ready to accept connections/);
      expect(await ask(port, "INCR runs")).toBe(":1");
    }
    for (const node of nodes) await node.terminate();
    expect(readdirSync(directory)).toEqual([]);
  },
);

test("a single node says that it found nothing to import, and that no node can join", async () => {
  const port = `${(await freeServerPorts(1))[0]!}`;
  const flags = ["--bind", "0.0.0.0", "--announce", "127.0.0.1", "--import-redis-data", "yes"];
  const node = await start("--port", port, "--dir", lab.freshDirectory("alone"), ...flags);
  expect(node.output).toContain("found no file of Redis to import");
  for (const more of [[], ["--start", "--", "--data", lab.freshDirectory("second")]]) {
    expect(run(process.execPath, kvorumPath, "node", "add", "-p", port, ...more)).toEqual({
      status: 1,
      text: expect.stringMatching(/accepts no other nodes.*KVORUM_CLUSTER_SECRET/s),
    });
  }
  await node.kill();
});

test("another program's log folder is not mistaken for a damaged node", () => {
  const data = lab.freshDirectory("project");
  mkdirSync(join(data, "log"));
  writeFileSync(join(data, "log", "development.log"), "");
  const { text } = run(process.execPath, kvorumPath, "server", "--dir", data);
  expect(text).toMatch(/of another program.*--data/);
});

test("a restart applies changed users to all nodes, and keeps an ACL DELUSER", async () => {
  const [port, other] = (await freeServerPorts(2)) as [number, number];
  const startWith = (own: number, directory: string, ...lines: string[]): Promise<Program> => {
    const file = join(directory, "redis.conf");
    const shared = [`port ${own}`, `dir ${directory}`, "cluster-secret s", "requirepass node"];
    writeFileSync(file, [...shared, ...lines].join("\n"));
    return start(file);
  };
  const data = lab.freshDirectory("first");
  const same = ["user default on nopass +acl", "user revoked on >a"];
  const first = await startWith(port, data, ...same, "user app on >a", "user gone on >a");
  expect(await ask(port, "ACL USERS")).toMatch(/^-NOAUTH/);
  const headers = { authorization: `Basic ${btoa("default:node")}` };
  expect((await fetch(`http://127.0.0.1:${port + 2_000}/v1/keys/a`, { headers })).status).toBe(403);
  await startWith(other, lab.freshDirectory("second"), `join 127.0.0.1:${port + 10_000}`);
  expect(await ask(other, "AUTH gone a")).toBe("+OK");
  expect(await ask(port, "AUTH node", "ACL DELUSER revoked")).toBe(":1");
  await first.kill();
  await startWith(port, data, ...same, "user app on >b");
  for (const node of [port, other]) {
    expect(await ask(node, "AUTH app b")).toBe("+OK");
    for (const user of ["app", "gone", "revoked"]) {
      expect(await ask(node, `AUTH ${user} a`)).toMatch(/^-WRONGPASS/);
    }
  }
});
