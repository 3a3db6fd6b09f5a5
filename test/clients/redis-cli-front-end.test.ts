// Compares the output and the exit codes of `kvorum redis-cli` with those of redis-cli itself.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { kvorumPath } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { inheritedEnv } from "../support/program.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";

const CERTIFICATES = join(repository, "test", "support", "certificates");
const TLS = "--tls --cacert authority.pem --cert node.pem --key node.key";

let lab: Lab;
let variables: Record<string, string>;

/** Runs a shell script in which `$CLI` is the client, with the server's port. */
function run(client: string, script: string): object {
  const env = { ...inheritedEnv, ...variables, CLI: `${client} -p ${variables["PORT"]}` };
  const options = { env, cwd: CERTIFICATES, encoding: "utf8", timeout: 60_000 } as const;
  const { status, stdout, stderr } = spawnSync("sh", ["-c", script], options);
  return { status, stdout, stderr };
}

const ours = (script: string): object => run(`${kvorumPath} redis-cli`, script);

describe.skipIf(!isInstalled("redis-cli"))("kvorum redis-cli", () => {
  beforeAll(async () => {
    lab = new Lab();
    const tlsPort = `${await freePort()}`;
    const files = { cert: "node.pem", key: "node.key", "ca-cert": "authority.pem" };
    const flags = ["--requirepass", "pw", "--tls-port", tlsPort];
    for (const [name, file] of Object.entries(files)) {
      flags.push(`--tls-${name}-file`, join(CERTIFICATES, file));
    }
    const { port } = await RedisServer.start(lab, flags);
    variables = { PORT: `${port}`, TLS_PORT: tlsPort, REDISCLI_AUTH: "pw" };
    const commands = "SET a 1\nHSET h f v g w\nACL SETUSER ann on >p@w ~* +@all\nSELECT 2\nSET a 2";
    run("redis-cli", `echo '${commands}' | $CLI`);
  });
  afterAll(() => lab.close());

  test.each([
    "$CLI -h localhost -a pw ping",
    "unset REDISCLI_AUTH; $CLI ping",
    "$CLI --no-auth-warning --pass wrong ping",
    "$CLI -e incr h",
    "$CLI --user ann -a p@w acl whoami",
    "$CLI -u redis://ann:p%40w@127.0.0.1:$PORT/2 get a",
    "$CLI -n 2 -r 3 -i 0.01 get a",
    "printf 'x\\ny' | $CLI -x echo",
    "$CLI -3 --no-raw hgetall h",
    "$CLI info cluster",
    "$CLI --scan --pattern 'h*'",
    `$CLI -p $TLS_PORT ${TLS} getrange a 0 -1`,
    `printf 'get none\\nkeys none\\nhgetall h\\n\\nincr h\\necho "a\\necho "a b"\\n' | $CLI`,
    String.raw`printf 'echo a\343\200\200\374\v\r\necho "a\r\342\200\250"' | $CLI --no-raw`,
    'script -qec "$CLI mget a none" /dev/null',
  ])("matches redis-cli in: %s", (script) => {
    expect(ours(script)).toEqual(run("redis-cli", script));
  });

  test.each([
    ["$CLI --bigkeys", "--bigkeys"],
    ["$CLI -n 99 flushdb", "out of range"],
    ["$CLI -u http://host ping", "invalid URI"],
    ["$CLI -p $TLS_PORT --tls ping", "certificate"],
  ])("fails in: %s", (script, text) => {
    expect(ours(script)).toEqual({ status: 1, stdout: "", stderr: expect.stringContaining(text) });
  });

  test("opens a prompt on a terminal", () => {
    const terminal = 'KVORUM_CLI_HISTORY=/dev/null script -qec "$CLI -n 2" /dev/null';
    const prompt = `printf 'get a\\rquit\\r' | ${terminal}`;
    expect(ours(prompt)).toMatchObject({
      status: 0,
      stdout: expect.stringMatching(/\[2\]> [^]*"2"/),
    });
  });

  test("prints messages, and exits with 0 after SHUTDOWN and with 1 without a server", async () => {
    const args = ["redis-cli", "-p", variables["PORT"]!, "subscribe", "news"];
    const subscriber = lab.start(kvorumPath, args, { VALKEYCLI_AUTH: "pw" });
    await subscriber.waitFor(/subscribe\nnews\n1\n/);
    run("redis-cli", "$CLI publish news hello");
    await subscriber.waitFor(/message\nnews\nhello\n/);
    expect(ours("$CLI shutdown nosave")).toEqual({ status: 0, stdout: "", stderr: "" });
    expect((await subscriber.waitForExit()).code).toBe(1);
    expect(ours("$CLI ping")).toMatchObject({ status: 1, stdout: "" });
  });
});
