// Tests the cluster secret and the Sentinel that the nodes of `--workers` share.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { IDENTITY_FILE } from "../../cluster/data-dir/identity.ts";
import { resolveServerConfig } from "../config/server-config.ts";
import type { SettingValue } from "../config/setting.ts";
import { workerConfigs } from "./worker-configs.ts";

const JOIN = { join: ["127.0.0.1:17000"] };

let data: string;

beforeEach(() => {
  data = mkdtempSync(join(tmpdir(), "kvorum-workers-"));
});

afterEach(() => rmSync(data, { recursive: true }));

function secrets(values: Record<string, SettingValue>): string[] {
  const given = resolveServerConfig(new Map(Object.entries({ workers: 2, data, ...values })));
  return workerConfigs(given).map(({ secret }) => Buffer.from(secret).toString("latin1"));
}

test("generates a shared random secret, even if clients need no password", () => {
  const [first, second] = secrets({});
  expect(first).toHaveLength(32);
  expect(second).toBe(first);
  expect(secrets({})[0]).not.toBe(first);
});

test("only the first worker has the Sentinel port, which no worker may use otherwise", () => {
  const portsWith = (port: number): unknown[] => {
    const values = Object.entries({ workers: 2, data, "sentinel-port": port });
    return workerConfigs(resolveServerConfig(new Map(values))).map(
      ({ sentinel }) => sentinel?.port,
    );
  };
  expect(portsWith(26_379)).toEqual([26_379, undefined]);
  expect(() => portsWith(6_381)).toThrow("the workers use ports 6380 to 6381");
});

test("gives an explicit secret to all workers", () => {
  expect(secrets({ "cluster-secret": "given" })).toEqual(["given", "given"]);
  expect(secrets({ "cluster-secret": "given", ...JOIN })).toEqual(["given", "given"]);
});

test("requires a secret with --join, also for workers that have already joined", () => {
  expect(() => secrets(JOIN)).toThrow("--workers with --join requires a cluster secret");
  mkdirSync(join(data, "worker-2"));
  writeFileSync(join(data, "worker-2", IDENTITY_FILE), "{}");
  expect(() => secrets(JOIN)).toThrow("requires a cluster secret");
});
