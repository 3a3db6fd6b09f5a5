// Tests a cluster with TLS on all ports: third-party tools and libraries can connect, and plaintext
// clients and nodes with bad certificates cannot.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { createClient } from "redis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { connect } from "../../src/index.ts";
import { kvorumPath } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { inheritedEnv, type Program } from "../support/program.ts";
import { isInstalled } from "../support/redis-server.ts";

const READY = /^kvorum\b.*\bready\b/m;
const directory = join(repository, "test", "support", "certificates");
const run = promisify(execFile);
const hasRedisCli = isInstalled("redis-cli");

function filesOf(name: string): string[] {
  const path = (file: string): string => join(directory, file);
  return [
    ...["--tls-cert-file", path(`${name}.pem`), "--tls-key-file", path(`${name}.key`)],
    ...["--tls-ca-cert-file", path("authority.pem")],
  ];
}

describe("three nodes with certificates", () => {
  let lab: Lab;
  let first: number;
  let nodes: Program[];
  const peers = (): string => [0, 1, 2].map((at) => `127.0.0.1:${first + 10_000 + at}`).join(",");

  function start(at: number, certificate: string, ...more: string[]): Program {
    const place = [
      "--port",
      `${first + at}`,
      "--data",
      lab.freshDirectory("node"),
      "--join",
      peers(),
    ];
    const args = [kvorumPath, "server", ...place, ...filesOf(certificate), ...more];
    return lab.start(process.execPath, args);
  }

  beforeAll(async () => {
    lab = new Lab();
    first = await freePort([0, 1, 2, 3, 10_000, 10_001, 10_002, 10_003]);
    nodes = [0, 1, 2].map((at) => start(at, "node", "--bootstrap-expect", "3"));
    await Promise.all(nodes.map((node) => node.waitFor(READY)));
  });

  afterAll(async () => {
    await lab.close();
  });

  const redisCli = (port: number, ...words: string[]): Promise<{ stdout: string }> =>
    run("redis-cli", ["-p", `${port}`, ...words], { timeout: 5_000 });

  test.skipIf(!hasRedisCli)(
    "redis-cli writes on one node, and client libraries read on the others",
    async () => {
      const secure = ["--tls", "--cacert", join(directory, "authority.pem")];
      expect((await redisCli(first, ...secure, "SET", "greeting", "hello")).stdout).toBe("OK\n");
      const ca = readFileSync(join(directory, "authority.pem"));
      const socket = { host: "localhost", port: first + 1, tls: true, ca } as const;
      const client = createClient({ socket });
      await client.connect();
      expect(await client.get("greeting")).toBe("hello");
      const db = await connect(`kvorums://localhost:${first + 2}`, { tls: { ca } });
      expect(await db.get("greeting")).toBe("hello");
      await db.close();
      const options = { tls: { ca, minVersion: "TLSv1.2" }, cache: { bytes: 1_000 } };
      await using byOption = await connect(`kvorum://localhost:${first + 2}`, options);
      expect(await byOption.cached.get("greeting")).toBe("hello");
      await expect(connect(`kvorums://localhost:${first}`)).rejects.toMatchObject({
        code: "UNREACHABLE",
      });
      const long = "x".repeat(3_000_000);
      await client.set("long", long);
      expect((await client.get("long")) === long).toBe(true);
      client.destroy();
    },
  );

  test.skipIf(!hasRedisCli)("CONFIG GET returns the TLS settings", async () => {
    const authority = join(directory, "authority.pem");
    const secure = ["--tls", "--cacert", authority];
    const { stdout } = await redisCli(first, ...secure, "CONFIG", "GET", "tls-*");
    expect(stdout).toContain(`tls-ca-cert-file\n${authority}\n`);
    expect(stdout).toContain(`tls-port\n${first}\n`);
    expect(stdout).toContain("tls-cluster\nyes\n");
    expect(stdout).toContain("tls-auth-clients\nno\n");
  });

  test("a plaintext client gets an error that says to use TLS", async () => {
    const words = [kvorumPath, "cli", "-p", `${first}`, "PING"];
    const failed = await run(process.execPath, words).catch((error: { stderr: string }) => error);
    expect(failed.stderr).toContain("requires TLS: add --tls");
    const opened = connect(`kvorum://127.0.0.1:${first}`, { retryMs: 100 });
    await expect(opened).rejects.toMatchObject({
      code: "UNREACHABLE",
      message: expect.stringContaining("connect with kvorums://") as string,
    });
  });

  test.skipIf(!hasRedisCli)("a plaintext PING gets no PONG", async () => {
    const outcome = await redisCli(first, "PING").then(
      ({ stdout }) => stdout,
      (error: { stdout: string; stderr: string }) => error.stdout + error.stderr,
    );
    expect(outcome).not.toContain("PONG");
  });

  test("a node with a certificate from another CA cannot join", async () => {
    const stranger = start(3, "stranger");
    await stranger.waitFor(/certificate is not signed by the certificate authority/);
    await expect.poll(() => nodes.map(({ output }) => output).join("")).toMatch(/UNABLE_TO_VERIFY/);
    await pause(500);
    await stranger.kill();
    expect(stranger.output).not.toMatch(READY);
    expect(nodes.map(({ output }) => output).join("")).toMatch(
      /"reason":"127.0.0.1: UNABLE_TO_VERIFY_LEAF_SIGNATURE","msg":"connection not accepted"/,
    );
  });

  test("an expired certificate is logged by its node and by the nodes that reject it", async () => {
    const late = start(3, "expired");
    await late.waitFor(/this node's certificate expired on Feb {2}1/);
    await Promise.any(nodes.map((node) => node.waitFor(/CERT_HAS_EXPIRED/)));
    await late.kill();
    expect(late.output).toMatch(/"ends":"2020-02-01T00:00:00.000Z","msg":"certificate expired"/);
    expect(nodes.map(({ output }) => output).join("")).toMatch(
      /"reason":"127.0.0.1: CERT_HAS_EXPIRED","msg":"connection not accepted"/,
    );
  });
});

test.skipIf(!hasRedisCli)(
  "with --tls-auth-clients-user, the certificate determines the client's user",
  async () => {
    const lab = new Lab();
    try {
      const port = await freePort([0, 2_000]);
      const server = lab.start(process.execPath, [
        ...[kvorumPath, "server", "--port", `${port}`, "--data", lab.freshDirectory("node")],
        ...[...filesOf("node"), "--tls-auth-clients", "yes", "--tls-auth-clients-user", "CN"],
      ]);
      await server.waitFor(READY);
      const file = (name: string): string => join(directory, name);
      const as = (name: string): string[] => [
        ...["-p", `${port}`, "--tls", "--cacert", file("authority.pem")],
        ...["--cert", file(`${name}.pem`), "--key", file(`${name}.key`)],
      ];
      const ask = async (name: string, ...words: string[]): Promise<string> =>
        (await run("redis-cli", [...as(name), ...words], { timeout: 5_000 })).stdout.trim();
      const curl = async (path: string): Promise<string> => {
        const tls = ["--cacert", file("authority.pem"), "--cert", file("renewed.pem")];
        const url = `https://localhost:${port + 2_000}${path}`;
        return (await run("curl", ["-s", ...tls, "--key", file("renewed.key"), url])).stdout;
      };
      // A certificate of an unknown user does not act as the default user, which has no password.
      expect(await ask("renewed", "ACL", "WHOAMI")).toMatch(/^NOAUTH/);
      expect(await curl("/v1/users")).toContain('"code":"NOAUTH"');
      const rules = ["on", "nopass", "~*", "+@all", "-flushall"];
      const login = ["--user", "default", "--pass", "any"];
      expect(await ask("node", ...login, "ACL", "SETUSER", "node", ...rules)).toBe("OK");
      const bare = [kvorumPath, "status", "-p", `${port}`, "--cacert", file("authority.pem")];
      const refused = await run(process.execPath, bare).catch((error: { stderr: string }) => error);
      expect(refused.stderr).toContain(
        "requires a client certificate (mutual TLS): add --cert and --key",
      );
      const add = [kvorumPath, "node", "add", ...as("node").filter((word) => word !== "--tls")];
      expect((await run(process.execPath, add)).stdout).toMatch(
        /kvorum server .* --tls-cert-file NODE.pem .* --join 127.0.0.1:\d+\n/,
      );
      const mutual = "--tls-auth-clients yes --tls-auth-clients-user CN";
      expect((await run(process.execPath, add)).stdout).toContain(mutual);
      const second = `${await freePort([0, 2_000, 10_000])}`;
      const own = ["--port", second, "--data", lab.freshDirectory("added"), ...filesOf("node")];
      await lab.start(process.execPath, [...add, "--start", "--", ...own]).waitFor(READY);
      await expect(run(process.execPath, bare.with(3, second))).rejects.toThrow("mutual TLS");
      expect(await ask("node", "ACL", "SETUSER", "renewed", ...rules)).toBe("OK");
      expect(await ask("renewed", "ACL", "WHOAMI")).toBe("renewed");
      expect(await curl("/v1/login")).toContain('"user":"renewed"');
    } finally {
      await lab.close();
    }
  },
);

test("an incomplete TLS configuration is reported before startup", async () => {
  const args = [kvorumPath, "server", "--tls-cert-file", join(directory, "node.pem")];
  const failure = await run(process.execPath, args, { env: inheritedEnv }).catch(
    (error: { stderr: string }) => error,
  );
  expect(failure.stderr).toMatch(/--tls-cert-file and --tls-key-file .*\[BAD_CONFIG]/);
});
