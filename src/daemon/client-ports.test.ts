// Tests when a node opens a cluster port without being told to.
import { expect, test, vi } from "vitest";
import type { StartupPort } from "../server/startup-port.ts";
import { resolveServerConfig } from "./config/server-config.ts";
import type { SettingValue } from "./config/setting.ts";
import { openClusterPort } from "./client-ports.ts";

const REACHABLE = { bind: ["0.0.0.0"], announce: "node1" };

function open(
  values: Record<string, SettingValue>,
  listen: StartupPort["listen"] = async (_host, port) => port,
  report = (): void => {},
): Promise<number> {
  const config = resolveServerConfig(new Map(Object.entries({ port: 7000, ...values })));
  return openClusterPort({ listen } as StartupPort, config, report);
}

test.each<[Record<string, SettingValue>, number]>([
  [{}, 12_000],
  [{ ...REACHABLE, requirepass: "a", "cluster-secret": "b" }, 12_000],
  [{ ...REACHABLE, "protected-mode": "no" }, 0],
  [{ ...REACHABLE, requirepass: "a" }, 0],
  [{ "announce-port": 7000 }, 12_000],
  [{ "announce-port": 7001, "announce-cluster-port": 12_001 }, 12_000],
  [{ "announce-port": 7001 }, 0],
  [{ "cluster-port": 0 }, 0],
  [{ "cluster-enabled": "no" }, 0],
  [{ "peer-port": 12_000 }, 0],
  [{ redirect: "never" }, 0],
  [{ port: 0 }, 0],
])("with %j, the port is %d", async (values, expected) => {
  expect(await open(values)).toBe(expected);
});

test("a port that is in use is logged, and does not stop the node", async () => {
  const report = vi.fn<() => void>();
  expect(await open({}, () => Promise.reject(new Error("in use")), report)).toBe(0);
  expect(report).toHaveBeenCalledOnce();
});
