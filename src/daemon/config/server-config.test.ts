// Tests how settings combine: derived ports, addresses, and the rules for non-loopback addresses.
import { afterEach, describe, expect, test } from "vitest";
import { complete, help } from "../../cli/console/completion.ts";
import { derivedPort } from "../../bootstrap/node-config.ts";
import type { SettingValue } from "./setting.ts";
import { parseAddress, resolveServerConfig } from "./server-config.ts";
import { serverSettings } from "./settings.ts";

function resolve(values: Record<string, SettingValue>): ReturnType<typeof resolveServerConfig> {
  return resolveServerConfig(new Map(Object.entries(values)));
}

describe("log format", () => {
  const { isTTY } = process.stderr;
  afterEach(() => {
    process.stderr.isTTY = isTTY;
  });

  test.each([
    { isTerminal: true, usual: "text" },
    { isTerminal: false, usual: "json" },
  ])("defaults to $usual if stderr being a terminal is $isTerminal", ({ isTerminal, usual }) => {
    process.stderr.isTTY = isTerminal;
    expect(resolve({}).logFormat).toBe(usual);
    expect(resolve({ "log-format": "text" }).logFormat).toBe("text");
    expect(resolve({ "log-format": "json" }).logFormat).toBe("json");
  });
});

describe("Sentinel", () => {
  test("is off unless it has a port of its own", () => {
    expect(resolve({ "sentinel-name": "shop" }).sentinel).toBeNull();
    expect(resolve({ "sentinel-port": 0 }).sentinel).toBeNull();
    const { sentinel } = resolve({ "sentinel-port": 26_379, requirepass: "other" });
    expect(sentinel).toEqual({ port: 26_379, name: "mymaster", password: "" });
    expect(() => resolve({ "sentinel-port": 6_379 })).toThrow("--port and --sentinel-port");
  });

  test.each(["", "two words", "a,b", "x".repeat(129)])("rejects the name '%s'", (text) => {
    const { parse } = serverSettings.find(({ name }) => name === "sentinel-name")!;
    expect(() => parse(text)).toThrow("Expected 1 to 128 letters");
  });
});

describe("ports", () => {
  test.each([
    { port: 6379, peer: 16_379, http: 8_379 },
    { port: 55_535, peer: 65_535, http: 57_535 },
    { port: 55_536, peer: 45_536, http: 57_536 },
    { port: 65_000, peer: 55_000, http: 63_000 },
    { port: 0, peer: 0, http: 0 },
  ])("$port: peers on $peer, HTTP on $http", ({ port, peer, http }) => {
    expect(derivedPort(port, 10_000)).toBe(peer);
    expect(derivedPort(port, 2_000)).toBe(http);
    expect(resolve({ port })).toMatchObject({ port, peerPort: peer, httpPort: http });
  });

  test("explicit ports are used unchanged", () => {
    expect(
      resolve({ port: 7000, "peer-port": 1, "http-port": 2, "cluster-port": 3 }),
    ).toMatchObject({
      peerPort: 1,
      httpPort: 2,
      clusterPort: 3,
    });
  });
});

describe("addresses", () => {
  test.each([
    { text: "10.0.0.1:17000", host: "10.0.0.1", port: 17_000 },
    { text: "kvorum.internal", host: "kvorum.internal", port: 16_379 },
    { text: "[::1]:17000", host: "::1", port: 17_000 },
    { text: "[fe80::1]", host: "fe80::1", port: 16_379 },
  ])("$text", ({ text, host, port }) => {
    expect(parseAddress(text, 16_379)).toEqual({ host, port });
  });

  test.each(["", ":1", "a:b", "a:1:2", "a:0", "a:70000", "[::1"])("rejects %j", (text) => {
    expect(() => parseAddress(text, 16_379)).toThrow("Use HOST:PEERPORT");
  });
});

describe("access from other hosts", () => {
  const safe = { requirepass: "p", "cluster-secret": "s" };

  test.each(["127.0.0.1", "127.1.2.3", "localhost", "::1"])("%s is loopback only", (host) => {
    expect(resolve({ bind: [host] })).toMatchObject({ loopbackOnly: true, announce: host });
  });

  test.each(["10.0.0.1", "example.org", "::"])(
    "%s requires a password and a cluster secret in a cluster",
    (host) => {
      expect(() => resolve({ bind: [host], announce: "h", join: ["a"] })).toThrow(
        "openssl rand -hex 32",
      );
      const config = resolve({ bind: [host], announce: "h", ...safe });
      expect(config).toMatchObject({ loopbackOnly: false, announce: "h" });
    },
  );

  test("a single node without both secrets keeps its peer port on loopback", () => {
    const open = { bind: ["0.0.0.0"], announce: "h", "protected-mode": "no" };
    for (const more of [{}, { requirepass: "p" }, { "cluster-secret": "s" }]) {
      expect(resolve({ ...open, ...more })).toMatchObject({
        peerBind: ["127.0.0.1"],
        isUnprotected: true,
      });
    }
    expect(resolve({ bind: ["0.0.0.0"] }).isUnprotected).toBe(false);
    expect(resolve({ ...open, ...safe }).peerBind).toBeUndefined();
    expect(resolve({ ...open, ...safe }).isUnprotected).toBe(false);
  });

  test("announces the non-loopback address", () => {
    const config = resolve({ bind: ["127.0.0.1", "10.0.0.1"], ...safe });
    expect(config.announce).toBe("10.0.0.1");
  });
});

describe("completion", () => {
  test.each([
    { line: "expiret", found: ["expiretime "] },
    { line: "EXPIRET", found: ["EXPIRETIME "] },
    { line: "client li", found: ["list "] },
    { line: "set key value KEEP", found: ["KEEPTTL "] },
    { line: "help mset", found: ["mset ", "msetex ", "msetnx "] },
    { line: "nosuch x", found: [] },
  ])("$line", ({ line, found }) => {
    expect(complete(line)[0]).toEqual(found);
  });

  test("help covers commands, groups and unknown names", () => {
    expect(help(["get"])).toContain("GET key");
    expect(help(["set"])).toContain("SET key value [NX | XX | IFEQ ifeq-value");
    expect(help(["@string"])).toContain("SETRANGE");
    expect(help(["client", "list"])).toContain("CLIENT LIST");
    expect(help(["nosuch"])).toContain('Unknown command "nosuch"');
    expect(help([])).toContain("@string");
  });
});

test("the engine defaults to that of the data directory, and workers split the cache", () => {
  expect(resolve({})).toMatchObject({ engine: null, maxMemoryBytes: 0 });
  const { engine, cacheBytes } = resolve({ engine: "disk" });
  expect(engine).toBe("disk");
  expect(cacheBytes).toBeGreaterThan(0);
  expect(resolve({ engine: "disk", workers: 4 }).cacheBytes).toBe(Math.ceil(cacheBytes / 4));
});

test("I/O threads can be set, but cannot be combined with workers", () => {
  expect(resolve({ "io-threads": 1 }).ioThreads).toBe(1);
  expect(resolve({ workers: 2 }).ioThreads).toBe(0);
  expect(() => resolve({ "io-threads": 1, workers: 2 })).toThrow("cannot be combined");
});

test("WAL segments are 64 MiB unless a test sets a valid smaller size", () => {
  const { parse } = serverSettings.find(({ name }) => name === "debug-segment-size")!;
  expect(resolve({}).segmentBytes).toBe(64 * 2 ** 20);
  expect(resolve({ "debug-segment-size": parse("4mb") }).segmentBytes).toBe(4 * 2 ** 20);
  for (const size of ["0", "512kb", "4m", "65mb"]) expect(() => parse(size)).toThrow("1mb to 64mb");
});
