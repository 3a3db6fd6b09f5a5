// Builds the container image, and runs it as a replacement for Redis and as a cluster.
import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { deployTool } from "../support/deploy-tools.ts";
import { READY } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { RedisServer } from "../support/redis-server.ts";
import { ComposeProject, type Service } from "./compose-project.ts";
import type { Container, Image } from "./container.ts";
import { buildStages, canBuildImage } from "./dockerfile.ts";

const PASSWORD = "open-sesame";
const LOGIN = ["-a", PASSWORD];
const canRun = canBuildImage() && deployTool("docker-compose") !== null;

let lab: Lab;
let stages: Map<string, Image>;
let project: ComposeProject;
let directory: string;
/** The names, owners, modes, times and contents of the files that Redis wrote. */
let describeRedisFiles: (folder?: string) => string;

beforeAll(async () => {
  lab = new Lab("disk");
  if (!canRun) return;
  stages = await buildStages(lab);
  directory = lab.freshDirectory("project");
  cpSync(join(repository, "test", "image", "services"), directory, { recursive: true });
  writeFileSync(join(directory, "password.txt"), PASSWORD, { mode: 0o600 });
  project = new ComposeProject(lab, stages, join(directory, "compose.yaml"), { PASSWORD });
  await writeRedisVolume(join(directory, "written-by-redis"));
});
afterAll(() => lab.close());

/** Leaves a volume as the Redis image does: only the user 999 can read its files. */
async function writeRedisVolume(path: string): Promise<void> {
  const redis = await RedisServer.start(lab, ["--appendonly", "yes", "--appendfsync", "always"]);
  const input = "SET old saved\nSAVE\nSET old logged\n";
  execFileSync("redis-cli", ["-p", `${redis.port}`], { input });
  await redis.stop();
  cpSync(redis.directory, path, { recursive: true });
  const shell = (script: string, folder = ""): string =>
    execFileSync("sh", ["-ec", script], { cwd: join(path, folder), encoding: "utf8" });
  shell("chown -R 999:999 . && chmod -R go= *");
  describeRedisFiles = (folder) =>
    shell("stat -c '%n %u %a %y' dump.rdb append*/*; md5sum dump.rdb append*/*", folder);
}

/** Starts a service with other lines, and waits until the server is ready. */
async function serve(name: string, lines: Partial<Service>): Promise<Container> {
  const container = await project.up(name, lines);
  await container.program.waitFor(READY);
  return container;
}

describe.skipIf(!canRun)("a service that was written for Redis", () => {
  test.each([
    ["password-flag", 1000, LOGIN],
    ["password-variable", 0, LOGIN],
    ["password-file", 1000, LOGIN],
    ["append-only", 1000, LOGIN],
    ["flags-only", 1000, []],
    ["no-command", 1000, []],
    ["mounted-file", 1000, LOGIN],
    ["file-only", 1000, LOGIN],
    ["standard-input", 0, LOGIN],
    ["valkey", 1000, []],
    ["hardened", 1234, LOGIN],
    ["redis-data", 999, LOGIN],
  ])("%s runs as the user %i, serves others and keeps its data", async (name, uid, login) => {
    const send = (...words: string[]) => project.network.redisCli(name, ...login, ...words);
    const first = await project.up(name);
    await expect.poll(() => send("SET", "greeting", name)).toBe("OK");
    expect(first.uid).toBe(uid);
    expect(first.exec(...stages.get("redis")!.healthCheck)).toMatchObject({ status: 0 });
    expect(readFileSync(`/proc/${first.pid}/cmdline`, "utf8")).not.toContain(PASSWORD);
    expect(await first.stop()).toBe(0);
    const second = await project.up(name);
    await expect.poll(() => send("GET", "greeting")).toBe(name);
    expect(await second.stop()).toBe(0);
  });

  test("imports Redis's data only on request, and moves its files aside unchanged", async () => {
    const source = join(directory, "also-written-by-redis");
    await writeRedisVolume(source);
    const [before, volumes] = [describeRedisFiles(), [{ type: "bind", source, target: "/data" }]];
    const { program } = await project.start("redis-data", { volumes, environment: {} });
    expect((await program.waitForExit()).code).toBe(1);
    expect(program.output).toContain("REDIS_DATA");
    const container = await project.up("redis-data", { volumes });
    // A service that waits for the health check must find the imported data.
    expect(await project.network.redisCli("redis-data", ...LOGIN, "GET", "old")).toBe("logged");
    expect(await container.stop()).toBe(0);
    expect(describeRedisFiles("former-redis-files")).toBe(before);
  });

  test("remains root if root wrote the data", async () => {
    const volumes = [{ type: "volume", source: "written-by-root", target: "/data" }];
    await (await serve("password-variable", { volumes })).stop();
    const container = await serve("password-flag", { volumes });
    expect(container.program.output).toContain("The server runs as root");
    expect(await container.stop()).toBe(0);
  });

  test("serves only its own container without a password, and names the remedy", async () => {
    const container = await serve("no-command", { environment: {} });
    expect(container.exec("redis-cli", "ping").stdout).toBe("PONG\n");
    expect(await project.network.redisCli("no-command", "PING")).not.toBe("PONG");
    expect(container.program.output).toContain("--protected-mode no");
    expect(await container.stop()).toBe(0);
  });
});

describe.skipIf(!canRun)("the default image", () => {
  test.each([
    [["--version"], /^\d+\.\d+\.\d+/],
    [["status", "--help"], /^Usage: kvorum status/],
    [["node", "remove", "--help"], /^Usage: kvorum node remove/],
    [["top", "--help"], /^Usage: kvorum top/],
    [["export", "--help"], /^Usage: kvorum export/],
    [["node", "--check", "deploy/kubernetes/before-stop.mjs"], /^$/],
    [["sh", "-c", "id -u; ls docs/reference/errors.md"], /^1000\ndocs/],
  ])("runs the command %j", async (command, output) => {
    const { program } = await project.start("no-command", { image: "kvorum", command });
    const { code } = await program.waitForExit();
    expect(program.output).toMatch(output);
    expect(code).toBe(0);
  });

  test("has the dashboard, Lua and the tools, and accepts Redis's command", async () => {
    const command = ["redis-server", "--dir", "./"];
    const container = await serve("no-command", { image: "kvorum", command, volumes: [] });
    expect(container.exec("bin/kvorum", "cli", "EVAL", "return 7", "0").stdout).toBe("7\n");
    expect(container.exec("kvorum", "backup", "/tmp/backup")).toMatchObject({ status: 0 });
    const page = "fetch('http://127.0.0.1:8379/').then((page) => page.text()).then(console.log)";
    expect(container.exec("node", "-e", page).stdout).toContain("assets/");
    expect(await container.stop()).toBe(0);
  });

  test("forms the cluster of deploy/compose.yaml, which survives the loss of a node", async () => {
    const secrets = { KVORUM_REQUIREPASS: PASSWORD, KVORUM_CLUSTER_SECRET: "a secret for nodes" };
    const file = join(repository, "deploy", "compose.yaml");
    const cluster = new ComposeProject(lab, stages, file, secrets);
    const names = ["node1", "node2", "node3"];
    for (const name of names) await cluster.network.host(name);
    const nodes = await Promise.all(names.map((name) => cluster.up(name)));
    await Promise.all(nodes.map(({ program }) => program.waitFor(READY)));
    const status = ["env", `KVORUM_CLI_AUTH=${PASSWORD}`, "bin/kvorum", "status"];
    await expect.poll(() => nodes[0]!.exec(...status).stdout).toMatch(/\bhealthy/);
    expect(await cluster.network.redisCli("node1", ...LOGIN, "SET", "a", "1")).toBe("OK");
    expect(nodes[0]!.uid).toBe(1000);
    expect(await nodes[0]!.stop()).toBe(0);
    await expect.poll(() => cluster.network.redisCli("node2", ...LOGIN, "GET", "a")).toBe("1");
  });
});
