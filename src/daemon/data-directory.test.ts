// Tests that a node leaves alone the files that a Redis server still uses.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { NodeNetwork } from "../platform/system/node-network.ts";
import { resolveServerConfig } from "./config/server-config.ts";
import type { SettingValue } from "./config/setting.ts";
import { prepareDataDirectory } from "./data-directory.ts";

let data: string;

beforeEach(() => void (data = mkdtempSync(join(tmpdir(), "kvorum-data-"))));
afterEach(() => rmSync(data, { recursive: true }));

function prepare(values: Record<string, SettingValue> = {}): Promise<void> {
  const config = resolveServerConfig(new Map(Object.entries({ data, ...values })));
  return prepareDataDirectory(config, () => {});
}

function filesOf(aof: string): string[] {
  return ["1.base.rdb", "1.incr.aof", "manifest"].map((part) => `${aof}.${part}`);
}

test("the AOF of another server in the same directory is not moved aside", async () => {
  const shared = join(data, "appendonlydir");
  const [own, other] = [filesOf("appendonly.aof"), filesOf("appendonly.aof.2")];
  mkdirSync(shared);
  for (const name of [...own, ...other]) writeFileSync(join(shared, name), "");
  writeFileSync(join(data, "kvorum.json"), "");
  await prepare();
  expect(readdirSync(shared).toSorted()).toEqual([...other, "former-redis-files"]);
  expect(readdirSync(join(shared, "former-redis-files")).toSorted()).toEqual(own);
});

test("nothing is imported while a server has the node's port", async () => {
  writeFileSync(join(data, "dump.rdb"), "REDIS0003\u00FF", "latin1");
  const redis = await new NodeNetwork({}).listen("127.0.0.1", 0, () => null);
  const values = { port: redis.port, "import-redis-data": "yes" };
  await expect(prepare(values)).rejects.toThrow("Stop Redis");
  await redis.close();
  expect(readdirSync(data)).toContain("dump.rdb");
});

test.skipIf(process.platform !== "linux")("nor while a server uses another port", async () => {
  writeFileSync(join(data, "dump.rdb"), "REDIS0003\u00FF", "latin1");
  // A shell that waits for input stands in for Redis.
  const program = join(data, "redis-server");
  copyFileSync("/bin/sh", program);
  const redis = spawn(program, { cwd: data, argv0: "sh" });
  onTestFinished(() => void redis.kill());
  await once(redis, "spawn");
  const values = { port: 0, "import-redis-data": "yes" };
  await expect(prepare(values)).rejects.toThrow(`process ${redis.pid} is a Redis server`);
  expect(readdirSync(data)).toContain("dump.rdb");
});
