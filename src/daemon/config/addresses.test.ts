// Tests which addresses a node listens on, and which it announces.
import { expect, test } from "vitest";
import { workerConfigs } from "../workers/worker-configs.ts";
import { defaultHost, withUsableBind } from "./addresses.ts";
import { resolveServerConfig, type ServerConfig } from "./server-config.ts";
import type { SettingValue } from "./setting.ts";

function resolve(values: Record<string, SettingValue>): ServerConfig {
  return resolveServerConfig(new Map(Object.entries(values)));
}

function failingWith(code: string): { listen(): Promise<never> } {
  return { listen: () => Promise.reject(Object.assign(new Error(code), { code })) };
}

test.each([
  ["node1", "node1", 0],
  ["node1:7000", "node1", 7000],
  ["fd00::1:7000", "fd00::1:7000", 0],
  ["[fd00::1]", "fd00::1", 0],
  ["[fd00::1]:7000", "fd00::1", 7000],
])("--announce %s", (announce, host, client) => {
  expect(resolve({ announce })).toMatchObject({ announce: host, mappedPorts: { client } });
});

test.each(["a:", "a:0", "a:65536", "redis://a", "a:7001"])("rejects --announce %s", (announce) => {
  expect(() => resolve({ announce, "announce-port": 7000 })).toThrow("--announce");
});

test.each([
  ["0.0.0.0,::", "10.0.0.1 fd00::1", "10.0.0.1"],
  ["::", "10.0.0.1 fd00::1", "10.0.0.1"],
  ["0.0.0.0,::", "fe80::1 fd00::1", "fd00::1"],
  ["127.0.0.1,::", "10.0.0.1 fd00::1", "fd00::1"],
])("--bind %s on a host with %s announces %s", (bind, addresses, expected) => {
  const eth0 = addresses.split(" ").map((address) => {
    return { address, family: address.includes(":") ? "IPv6" : "IPv4", internal: false } as const;
  });
  expect(defaultHost(bind.split(","), () => ({ eth0 }))).toBe(expected);
});

test("a host without IPv6 skips :: unless it is the only address", async () => {
  const [both, noIpv6] = [{ bind: ["0.0.0.0", "::"] }, failingWith("EAFNOSUPPORT")];
  expect(await withUsableBind(both, noIpv6)).toEqual({ bind: ["0.0.0.0"] });
  expect(await withUsableBind({ bind: ["::"] }, noIpv6)).toEqual({ bind: ["::"] });
  await expect(withUsableBind(both, failingWith("EMFILE"))).rejects.toThrow("EMFILE");
});

test("workers share the announced client port, and announce consecutive other ports", () => {
  const ports = { "announce-peer-port": 17_000, "announce-cluster-port": 7100 };
  expect(workerConfigs(resolve({ workers: 2, announce: "a:7000", ...ports }))[1]).toMatchObject({
    mappedPorts: { client: 7000, peer: 17_001, http: 0, cluster: 7101 },
    join: [{ host: "a", port: 17_000 }],
  });
});
