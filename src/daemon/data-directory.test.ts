// Tests that a node leaves alone the files that a Redis server still uses.
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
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
