// Turns parsed settings into a node's configuration: derives ports, validates addresses and reads
// secrets.
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { DbError } from "../../base/errors.ts";
import { defaultNodeOptions, type Engine } from "../../cluster/node-environment.ts";
import { decodeCacheFile, MEMBER_CACHE_FILE } from "../../cluster/membership/member-list-cache.ts";
import { defaultCacheBytes } from "../../bootstrap/process-meter.ts";
import { runtimeName } from "../../platform/system/runtime.ts";
import type { EvictionPolicy } from "../../replica/expiry/eviction-policy.ts";
import { JOIN_SETTINGS } from "../../server/join-command.ts";
import { isLoopback } from "../../server/loopback.ts";
import type { SentinelOptions } from "../../server/sentinel/command.ts";
import { parameters } from "../../server/server.ts";
import type { PeerAddress } from "../../transport/dialer.ts";
import type { WalSync } from "../../wal/wal-types.ts";
import { announcementOf, isIpv6Only, splitAddress } from "./addresses.ts";
import { ioThreadsMax, defaultIoThreads } from "./io-threads.ts";
import {
  HTTP_PORT_OFFSET,
  derivedPort,
  PEER_PORT_OFFSET,
  type NodeConfig,
} from "../../bootstrap/node-config.ts";
import { badConfig, type SettingValue } from "./setting.ts";
import { describeTls, resolveTls, type TlsConfig } from "./tls-config.ts";
import { serverSettings } from "./settings.ts";
import type { RedisConfig } from "./redis/setup.ts";

type SettingValues = ReadonlyMap<string, SettingValue>;

/** The validated configuration of `kvorum server`. */
export interface ServerConfig extends NodeConfig {
  readonly tls: TlsConfig | null;
  /** Whether the bind address `::` accepts only IPv6. */
  readonly ipv6Only: boolean;
  /** What a file or flags of Redis configure in addition to settings. */
  readonly redis?: RedisConfig | null;
  /** Whether the command stands in for `redis-server`. */
  readonly isRedisServer?: boolean;
  /** Null if the node does not answer as a Sentinel. */
  readonly sentinel: SentinelOptions | null;
  /** Whether the HTTP port is enabled. */
  readonly servesHttp: boolean;
  /** Whether `/metrics` is served without authentication. */
  readonly metricsOpen: boolean;
  readonly isAlone: boolean;
  readonly importsRedisData: boolean;
  readonly stopWithStdin: boolean;
  readonly logFormat: "text" | "json";
  /** How long the node keeps serving clients after a shutdown request. */
  readonly shutdownDelayMs: number;
  /** How long the disk of a cluster member may hang before the node exits, or 0 for no limit. */
  readonly diskStallExitMs: number;
  /** The URL of the trace collector. Empty if tracing is off. */
  readonly traceEndpoint: string;
  /** The fraction of requests that are traced. */
  readonly traceSample: number;
  /** Size of a write-ahead log segment. Only tests change it. */
  readonly segmentBytes: number;
  /** See `client-ports.ts`. */
  readonly wantsDefaultClusterPort: boolean;
  /** The values of CONFIG parameters by name. They are applied before clients are served. */
  readonly parameters: ReadonlyMap<string, string>;
}

/**
 * Validates the settings against each other and applies the defaults.
 *
 * @param values All explicitly set values, by setting name.
 * @throws DbError `BAD_CONFIG` or `UNSAFE_BIND`, with advice.
 */
export function resolveServerConfig(values: SettingValues, configFile = ""): ServerConfig {
  const port = numberOf(values, "port");
  const bind = listOf(values, "bind");
  const peerPort = numberOf(values, "peer-port", derivedPort(port, PEER_PORT_OFFSET));
  const httpPort = numberOf(values, "http-port", derivedPort(port, HTTP_PORT_OFFSET));
  const clusterPort = numberOf(values, "cluster-port");
  requireDifferent({
    port,
    "peer-port": peerPort,
    "http-port": httpPort,
    "cluster-port": clusterPort,
    "sentinel-port": numberOf(values, "sentinel-port"),
  });
  const membership = membershipOf(values, peerPort);
  const access = accessOf(values, membership.join.length > 0);
  const workers = numberOf(values, "workers");
  const tls = resolveTls(values, membership.join.length > 0);
  return Object.freeze({
    port,
    bind,
    ipv6Only: isIpv6Only(bind),
    peerPort,
    httpPort,
    clusterPort,
    isClusterPortOptional: clusterPort === 0 && workers === 1,
    wantsDefaultClusterPort: !values.has("cluster-port") && workers === 1,
    sentinel: sentinelOf(values),
    joinSettings: joinSettingsOf(values),
    redirect: textOf(values, "redirect") as ServerConfig["redirect"],
    ...announcementOf(values, bind, access.isAlone),
    zone: textOf(values, "zone"),
    hostLabel: textOf(values, "host-label"),
    isReplica: textOf(values, "replica") === "yes",
    ...access,
    data: resolve(textOf(values, "data")),
    importsRedisData: textOf(values, "import-redis-data") === "yes",
    engine: (textOf(values, "engine") || null) as Engine | null,
    compression: textOf(values, "compression") as ServerConfig["compression"],
    fsync: textOf(values, "fsync") as WalSync,
    acceptLoss: textOf(values, "accept-loss") === "yes",
    maxMemoryBytes: numberOf(values, "maxmemory"),
    cacheBytes: defaultCacheBytes(workers),
    maxMemoryPolicy: textOf(values, "maxmemory-policy") as EvictionPolicy,
    ...membership,
    tls,
    ...describeTls(tls, values),
    clientsMax: numberOf(values, "maxclients"),
    logLevel: textOf(values, "log-level") as ServerConfig["logLevel"],
    logFormat: logFormatOf(values),
    ioThreads: ioThreadsOf(values, workers),
    workers,
    worker: 0,
    announcesCluster: clusterPort !== 0 || textOf(values, "redirect") === "always",
    isStandalone: textOf(values, "cluster-enabled") === "no",
    stopWithStdin: textOf(values, "stop-with-stdin") === "yes",
    shutdownDelayMs: numberOf(values, "shutdown-delay-ms"),
    diskStallExitMs: numberOf(values, "disk-stall-exit-ms"),
    servesHttp: textOf(values, "http") === "yes",
    metricsOpen: textOf(values, "metrics-open") === "yes",
    traceEndpoint: textOf(values, "trace-endpoint"),
    traceSample: numberOf(values, "trace-sample"),
    debugCommands: textOf(values, "debug-commands") === "yes",
    segmentBytes: numberOf(values, "debug-segment-size", defaultNodeOptions.segmentBytes),
    configFile,
    parameters: parametersOf(values),
  });
}

type AccessFields =
  | "loopbackOnly"
  | "password"
  | "secret"
  | "isAlone"
  | "isUnprotected"
  | "peerBind";

/** Decides what other hosts can reach. @throws DbError `UNSAFE_BIND`. */
function accessOf(values: SettingValues, joins: boolean): Pick<ServerConfig, AccessFields> {
  const bind = listOf(values, "bind");
  const loopbackOnly = bind.every(isLoopback);
  const password = textOf(values, "requirepass");
  const secret = readSecret(values);
  rejectExamples({ requirepass: password, "cluster-secret": Buffer.from(secret).toString() });
  const workers = numberOf(values, "workers");
  const isAlone = !loopbackOnly && (password === "" || secret.length === 0);
  if (isAlone && (joins || countMembers(textOf(values, "data")) > workers)) {
    throw unsafeBind(bind, password, secret);
  }
  return {
    loopbackOnly,
    password,
    secret,
    isAlone,
    isUnprotected: isAlone && textOf(values, "protected-mode") === "no",
    // Workers reach each other at the announced address, with a secret that is generated for them.
    ...(isAlone && workers === 1 && { peerBind: [bind.find(isLoopback) ?? "127.0.0.1"] }),
  };
}

type MembershipFields = "join" | "bootstrapExpect" | "rejoins" | "downAfterMs" | "replaceAfterMs";

function membershipOf(
  values: SettingValues,
  peerPort: number,
): Pick<ServerConfig, MembershipFields> {
  const join = listOf(values, "join").map((text) => parseAddress(text, peerPort));
  const bootstrapExpect = numberOf(values, "bootstrap-expect");
  const rejoins = textOf(values, "rejoin") === "yes";
  if ((bootstrapExpect > 1 || rejoins) && join.length === 0) {
    const flag = rejoins ? "--rejoin" : "--bootstrap-expect";
    throw badConfig(`${flag} requires --join with the peer addresses of the cluster's nodes`);
  }
  const downAfterMs = numberOf(values, "down-after") * 1000;
  const replaceAfterMs = numberOf(values, "replace-after") * 1000;
  return { join, bootstrapExpect, rejoins, downAfterMs, replaceAfterMs };
}

function sentinelOf(values: SettingValues): SentinelOptions | null {
  const port = numberOf(values, "sentinel-port");
  const [name, password] = [textOf(values, "sentinel-name"), textOf(values, "sentinel-password")];
  const mappedPort = numberOf(values, "announce-sentinel-port");
  return port === 0 ? null : { port, name, password, ...(mappedPort > 0 && { mappedPort }) };
}

function logFormatOf(values: SettingValues): ServerConfig["logFormat"] {
  const defaultFormat = process.stderr.isTTY ? "text" : "json";
  return (textOf(values, "log-format") || defaultFormat) as ServerConfig["logFormat"];
}

function parametersOf(values: SettingValues): Map<string, string> {
  const given = parameters.filter(({ name, startup }) => startup !== undefined && values.has(name));
  return new Map(given.map(({ name }) => [name, String(values.get(name))]));
}

/** Parses `HOST:PORT`, `[IPV6]:PORT` or a bare host, for which `defaultPort` is used. */
export function parseAddress(text: string, defaultPort: number): PeerAddress {
  const { host, port = defaultPort } = splitAddress(text) ?? {};
  if (host === undefined || port === 0) {
    throw badConfig(
      `--join: "${text}" is not a valid address. Use HOST:PEERPORT, such as 10.0.0.1:16379`,
    );
  }
  return { host, port };
}

/**
 * Returns the size of the cluster at the node's last run, or 0 if it is unknown. A member that is
 * mistaken for a single node stays safe, because its peer port is then closed to other hosts.
 */
function countMembers(data: string): number {
  try {
    return decodeCacheFile(readFileSync(resolve(data, MEMBER_CACHE_FILE))).members.length;
  } catch {
    return 0;
  }
}

function unsafeBind(bind: readonly string[], password: string, secret: Uint8Array): DbError {
  const missing: string[] = [];
  if (password === "") missing.push("a client password (--requirepass or KVORUM_REQUIREPASS)");
  if (secret.length === 0) {
    missing.push("a cluster secret (--cluster-secret-file or KVORUM_CLUSTER_SECRET)");
  }
  const open = bind.filter((host) => !isLoopback(host));
  return new DbError(
    "UNSAFE_BIND",
    `other hosts can connect to ${open.join(", ")}, so a node of a cluster requires ` +
      `${missing.join(" and ")}. You can generate a value with \`openssl rand -hex 32\`. To ` +
      "accept only local connections, use --bind 127.0.0.1",
  );
}

function ioThreadsOf(values: SettingValues, workers: number): number {
  if (!values.has("io-threads")) return workers > 1 ? 0 : defaultIoThreads();
  const count = numberOf(values, "io-threads");
  if (count > 0 && workers > 1) {
    throw badConfig(
      "--io-threads and --workers cannot be combined. Use only one of them to run on more cores",
    );
  }
  if (count > ioThreadsMax()) {
    const here = `this is ${runtimeName} on ${process.platform}`;
    throw badConfig(`--io-threads ${count} requires Node.js on Linux, but ${here}`);
  }
  return count;
}

function readSecret(values: SettingValues): Uint8Array {
  const given = textOf(values, "cluster-secret");
  const path = textOf(values, "cluster-secret-file");
  if (given !== "" && path !== "") {
    throw badConfig("use either --cluster-secret or --cluster-secret-file, not both");
  }
  if (path === "") return Buffer.from(given);
  let text: string;
  try {
    text = readFileSync(path, "utf8").trim();
  } catch (error) {
    throw badConfig(`cannot read --cluster-secret-file ${path}: ${String(error)}`);
  }
  if (text === "")
    throw badConfig(
      `--cluster-secret-file ${path} is empty. Write the cluster secret to this file`,
    );
  return Buffer.from(text);
}

function requireDifferent(ports: Readonly<Record<string, number>>): void {
  const seen = new Map<number, string>();
  for (const [name, port] of Object.entries(ports)) {
    const other = port === 0 ? undefined : seen.get(port);
    if (other !== undefined)
      throw badConfig(
        `--${other} and --${name} are both ${port}. Choose a different port for one of them`,
      );
    seen.set(port, name);
  }
}

/** Returns the given value, or else the default from the settings table. */
function valueOf(values: SettingValues, name: string): SettingValue | undefined {
  const { defaultValue, parse } = serverSettings.find((setting) => setting.name === name)!;
  return values.get(name) ?? (defaultValue === undefined ? undefined : parse(defaultValue));
}

function numberOf(values: SettingValues, name: string, otherwise: number = 0): number {
  return Number(valueOf(values, name) ?? otherwise);
}

function textOf(values: SettingValues, name: string): string {
  return String(valueOf(values, name) ?? "");
}

function listOf(values: SettingValues, name: string): readonly string[] {
  const value = valueOf(values, name);
  return typeof value === "object" ? value : [];
}

/** The placeholder secrets of deploy/kvorum.toml are public. */
function rejectExamples(secrets: Readonly<Record<string, string>>): void {
  const names = Object.keys(secrets).filter((name) => /^change me\b/i.test(secrets[name]!));
  if (names.length === 0) return;
  throw badConfig(
    `replace the example value "change me" of ${names.join(" and ")}, which is public. You can ` +
      "generate a value with `openssl rand -hex 32`",
  );
}

function joinSettingsOf(values: SettingValues): Record<string, string> {
  const changed = JOIN_SETTINGS.filter((name) => textOf(values, name) !== textOf(new Map(), name));
  return Object.fromEntries(changed.map((name) => [name, textOf(values, name)]));
}
