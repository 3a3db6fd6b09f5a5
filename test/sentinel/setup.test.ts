// Tests the Sentinel port together with TLS, passwords, worker processes and a port conflict.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { RespConnection } from "../support/resp-connection.ts";

const certificate = (file: string): string => join(repository, "test/support/certificates", file);

let lab: Lab;

beforeAll(() => {
  lab = new Lab();
});

afterAll(async () => {
  await lab.close();
});

test("a client uses TLS and a separate password on each port", async () => {
  const port = await freePort();
  const flags = [
    ...["--sentinel-port", `${port}`, "--sentinel-password", "first", "--requirepass", "second"],
    ...["--tls-cert-file", certificate("node.pem"), "--tls-key-file", certificate("node.key")],
  ];
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, flags });
  const tls = { ca: readFileSync(certificate("authority.pem")) };
  const client = new Redis({
    sentinels: [{ host: "127.0.0.1", port }],
    name: "mymaster",
    sentinelPassword: "first",
    password: "second",
    sentinelTLS: tls,
    tls,
    enableTLSForSentinelMode: true,
  });
  onTestFinished(() => client.disconnect());
  expect(await client.incr("visits")).toBe(1);
  client.disconnect();
  const plaintext = await RespConnection.open(port);
  await expect(plaintext.send("PING")).rejects.toThrow(/closed|ECONNRESET/);
  expect((await server.stop()).code).toBe(0);
});

test("workers have one Sentinel, which names their shared port", async () => {
  const port = await freePort();
  const flags = ["--sentinel-port", `${port}`];
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, workers: 2, flags });
  expect(server.program.output).toContain(`Sentinel on ${port})`);
  const sentinel = await RespConnection.open(port);
  expect(await sentinel.send("INFO", "sentinel")).toContain(
    `status=ok,address=127.0.0.1:${server.port},slaves=0,sentinels=1`,
  );
  // Consecutive connections reach different workers.
  for (let count = 0; count < 4; count++) {
    expect(await server.with((each) => each.send("INFO", "replication"))).toContain("role:master");
  }

  const second = (await KvorumServer.prepare(lab, { ...SINGLE_NODE, flags })).launch();
  expect((await second.waitForExit()).code).toBe(1);
  expect(second.output).toMatch(new RegExp(`in use.*${port}|${port}.*in use`));

  // An open connection to the Sentinel does not delay the shutdown.
  expect((await server.stop()).code).toBe(0);
  await sentinel.closed();
  expect(server.program.output).not.toContain("shutdown timed out");
});
