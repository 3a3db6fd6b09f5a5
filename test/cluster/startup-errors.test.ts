// Tests which configurations `kvorum server` rejects, and that each error says how to fix it.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { inheritedEnv } from "../support/program.ts";
import { RespConnection } from "../support/resp-connection.ts";

let lab: Lab;

beforeAll(() => {
  lab = new Lab();
});

afterAll(async () => {
  await lab.close();
});

function server(args: readonly string[], environment: NodeJS.ProcessEnv = {}): string {
  const ended = spawnSync(process.execPath, [kvorumPath, "server", ...args], {
    encoding: "utf8",
    env: { ...inheritedEnv, ...environment },
    timeout: 20_000,
    cwd: lab.directory,
  });
  expect(ended.status).toBe(1);
  expect(ended.stderr).not.toContain("    at ");
  return ended.stderr;
}

describe("fails with an actionable error for", () => {
  test.each([
    { name: "a bad port", args: ["--port", "x"], says: "Expected a port number from 0" },
    { name: "an unknown flag", args: ["--prot", "1"], says: "Did you mean --port?" },
    {
      name: "a joining node with an open port but no secrets",
      args: ["--bind", "0.0.0.0", "--announce", "h", "--join", "127.0.0.1:1"],
      says: "requires a client password (--requirepass or KVORUM_REQUIREPASS) and a cluster secret",
    },
    {
      name: "a joining node with an open port but no cluster secret",
      args: ["--bind", "0.0.0.0", "--announce", "h", "--requirepass", "x", "--join", "127.0.0.1:1"],
      says: "requires a cluster secret (--cluster-secret-file or KVORUM_CLUSTER_SECRET)",
    },
    {
      name: "a bootstrap without addresses",
      args: ["--bootstrap-expect", "3"],
      says: "--bootstrap-expect requires --join",
    },
    {
      name: "the same port for clients and peers",
      args: ["--peer-port", "6379"],
      says: "are both 6379",
    },
    { name: "a bad address", args: ["--join", "::1:x"], says: "Use HOST:PEERPORT" },
    {
      name: "an unknown engine",
      args: ["--engine", "dsik"],
      says: "Allowed values: memory, disk.",
    },
    { name: "an invalid byte size", args: ["--maxmemory", "1x"], says: "such as 500mb" },
    {
      name: "a missing secret file",
      args: ["--cluster-secret-file", "/nowhere"],
      says: "cannot read --cluster-secret-file /nowhere",
    },
  ])("$name", ({ args, says }) => {
    expect(server(args)).toContain(says);
  });

  test("an invalid or unknown environment variable", () => {
    expect(server([], { KVORUM_PORT: "70000" })).toContain('KVORUM_PORT: invalid value "70000"');
    expect(server([], { KVORUM_PROT: "1" })).toContain("did you mean KVORUM_PORT?");
  });

  test.each([
    { text: "port = 7000\nprot = 1\n", says: ':2: unknown setting "prot"' },
    { text: "peer_port = 7000\n", says: 'did you mean "peer-port"?' },
    { text: "port = \n", says: ":1:" },
    { text: "\n\nport = 99999\n", says: ':3: invalid value "99999" for "port"' },
    { text: "[port]\nx = 1\n", says: "must be a single value" },
    { text: "slowlog-max-len = -1\n", says: "must be between 0 and 100000" },
  ])("a configuration file with $says", ({ text, says }) => {
    const file = join(lab.freshDirectory("config"), "kvorum.toml");
    writeFileSync(file, text);
    const error = server(["--config", file]);
    expect(error).toContain(says);
    expect(error).toContain(file);
  });

  test("a directory that another node uses", async () => {
    const first = await KvorumServer.start(lab);
    const port = await freePort([0, 10_000]);
    const error = server(["--port", `${port}`, "--data", first.data]);
    expect(error).toContain(first.data);
    await first.stop();
  });

  test("a port that is in use", async () => {
    const first = await KvorumServer.start(lab);
    const args = ["--port", `${first.port}`, "--data", lab.freshDirectory("node")];
    expect(server(args)).toContain("EADDRINUSE");
    await first.stop();
  });
});

test("flags override the environment, which overrides the configuration file", async () => {
  const file = join(lab.freshDirectory("config"), "kvorum.toml");
  const first = await freePort([0, 10_000]);
  const second = await freePort([0, 10_000]);
  const third = await freePort([0, 10_000]);
  writeFileSync(file, `port = ${first}\nmaxmemory = "100mb"\nbind = ["127.0.0.1"]\n`);
  const cases = [
    { args: [], environment: {}, port: first },
    { args: [], environment: { KVORUM_PORT: `${second}` }, port: second },
    { args: ["--port", `${third}`], environment: { KVORUM_PORT: `${second}` }, port: third },
  ];
  for (const { args, environment, port } of cases) {
    const command = [kvorumPath, "server", "--config", file, "--data", lab.freshDirectory("node")];
    const program = lab.start(process.execPath, [...command, ...args], environment);
    const ready = await program.waitFor(/ready on ([\d.]+):(\d+) /);
    expect(Number(ready[2])).toBe(port);
    await program.terminate();
  }
});

test("port 0 selects a free port, and the server reports the actual port", async () => {
  const args = [kvorumPath, "server", "--port", "0", "--data", lab.freshDirectory("node")];
  const program = lab.start(process.execPath, args);
  const port = Number((await program.waitFor(/ready on 127\.0\.0\.1:(\d+) /))[1]);
  const connection = await RespConnection.open(port);
  expect(await connection.send("CLUSTER", "SLOTS")).toContain(`"127.0.0.1" :${port} `);
  connection.close();
  await program.terminate();
});

test("a node with the wrong secret waits and logs why, and joins with the right one", async () => {
  const first = await KvorumServer.start(lab, { flags: ["--cluster-secret", "right"] });
  const port = await freePort([0, 10_000]);
  const data = lab.freshDirectory("node");
  const base = ["server", "--port", `${port}`, "--data", data];
  const args = [kvorumPath, ...base, "--join", `127.0.0.1:${first.peerPort}`];
  const wrong = lab.start(process.execPath, [...args, "--cluster-secret", "wrong"]);
  await wrong.waitFor(/it uses a different cluster secret/);
  expect((await wrong.terminate()).code).toBe(0);
  const right = lab.start(process.execPath, args, { KVORUM_CLUSTER_SECRET: "right" });
  await right.waitFor(/ready/);
  await right.terminate();
  await first.stop();
});

test.each([
  { name: "a password", flags: ["--requirepass", "x"], before: ["AUTH", "x"] },
  { name: "ACL users", flags: [], before: ["ACL", "SETUSER", "default", "off"] },
])("no node can join a cluster that has $name but no cluster secret", async ({ flags, before }) => {
  const first = await KvorumServer.start(lab, { flags });
  expect(await first.with((client) => client.send(...before))).toBe("+OK");
  const port = await freePort([0, 10_000]);
  const args = [
    "server",
    "--port",
    `${port}`,
    "--data",
    lab.freshDirectory("node"),
    "--http",
    "no",
  ];
  const more = ["--join", `127.0.0.1:${first.peerPort}`, ...flags];
  const second = lab.start(process.execPath, [kvorumPath, ...args, ...more]);
  await second.waitFor(/Restart all nodes, .* with the same --cluster-secret-file/);
  expect((await second.exited).code).not.toBe(0);
  await first.stop();
});
