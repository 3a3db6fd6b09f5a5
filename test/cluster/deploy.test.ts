// Tests the files in deploy/. The image's health check must find a node from its data directory
// alone, and the systemd units must load on the systemd version that they claim to support.
import { spawnSync } from "node:child_process";
import { readFileSync, unlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";

let lab: Lab;
beforeAll(() => {
  lab = new Lab();
});
afterAll(async () => lab.close());

/** Runs the image's health check as Docker does. */
function isHealthy(data: string, healthFile = ""): boolean {
  const dockerfile = readFileSync(join(repository, "deploy", "Dockerfile"), "utf8");
  const check = /^HEALTHCHECK[^[]*(\[.*\])$/m.exec(dockerfile)![1]!;
  const [command, ...args] = JSON.parse(check) as string[];
  const env = { ...process.env, KVORUM_DATA: data, KVORUM_HEALTH_FILE: healthFile };
  return spawnSync(command!, args, { env, timeout: 3_000 }).status === 0;
}

test("the health check works on a volume that does not support sockets", async () => {
  const server = await KvorumServer.start(lab);
  unlinkSync(join(server.data, "LOCK"));
  expect(isHealthy(server.data)).toBe(true);
  await server.stop();
});

test("the health check prefers the directory that the health file names", async () => {
  const server = await KvorumServer.start(lab);
  const [other, file] = [lab.freshDirectory("other"), join(lab.directory, "health")];
  writeFileSync(file, server.data);
  expect(isHealthy(other, file)).toBe(true);
  writeFileSync(file, other);
  expect(isHealthy(server.data, file)).toBe(false);
  await server.stop();
});

test.each(["kvorum", "kvorum-backup"])(
  "the unit %s uses no specifier newer than systemd 247",
  (name) => {
    const unit = readFileSync(join(repository, "deploy", `${name}.service`), "utf8");
    expect(unit).toContain("systemd 247");
    // systemd 251 added %d, 254 added %D, and 255 added %y and %Y. Older versions reject the line.
    expect(unit).not.toMatch(/%[dDyY]/);
  },
);

test("the health check works on any port and with TLS, and detects a hung node", async () => {
  const certificates = join(repository, "test", "support", "certificates");
  const files = { cert: "node.pem", key: "node.key", "ca-cert": "authority.pem" };
  const tls = Object.entries(files).flatMap(([name, file]) => [
    `--tls-${name}-file`,
    join(certificates, file),
  ]);
  const server = await KvorumServer.start(lab, { http: true, flags: tls });
  expect(isHealthy(server.data)).toBe(true);
  server.program.signal("SIGSTOP");
  expect(isHealthy(server.data)).toBe(false);
  server.program.signal("SIGCONT");
  expect(isHealthy(server.data)).toBe(true);
  await server.stop();
  expect(isHealthy(server.data)).toBe(false);
});
