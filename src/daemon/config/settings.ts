// The settings table of `kvorum server`. Each row defines a flag, an environment variable and a key
// in the configuration file. CONFIG parameters that can be set at startup are added from their own
// table.
import { InvalidArgumentError } from "commander";
import { COMPRESSIONS } from "../../base/compression.ts";
import { limits } from "../../base/limits/limits.ts";
import { EVICTION_POLICIES } from "../../replica/expiry/eviction-policy.ts";
import { parameters } from "../../server/server.ts";
import { IO_THREADS_MAX } from "./io-threads.ts";
import {
  choice,
  parseBytes,
  parseCount,
  parseList,
  parsePort,
  parseText,
  type ServerSetting,
} from "./setting.ts";

/** The default of the setting `data`. */
export const DEFAULT_DATA_DIRECTORY = "./data";

/** With more workers, their port ranges would overlap. */
const WORKERS_MAX = 64;
const MIB = 1024 * 1024;

const PORT = { value: "port", group: "Network", parse: parsePort } as const;
const SECURITY_FILE = { value: "file", group: "Security", parse: parseText } as const;

/** All settings, in the order of the help text. */
export const serverSettings: readonly ServerSetting[] = [
  {
    name: "port",
    text: "port for Redis clients",
    defaultValue: "6379",
    ...PORT,
  },
  {
    name: "bind",
    value: "addresses",
    text: "comma-separated addresses to listen on",
    group: "Network",
    defaultValue: "127.0.0.1",
    parse: parseList,
  },
  {
    name: "peer-port",
    text:
      "port for traffic between nodes (default: PORT + 10000, or PORT - 10000 if that exceeds " +
      "65535)",
    ...PORT,
  },
  {
    name: "http-port",
    text: "port for HTTP (default: PORT + 2000, or PORT - 2000 if that exceeds 65535)",
    ...PORT,
  },
  {
    name: "http",
    text: "serve the HTTP API, the dashboard, metrics and health checks",
    group: "Network",
    ...yesOrNo("yes"),
  },
  {
    name: "metrics-open",
    text: "serve /metrics without authentication; metrics contain no keys or values",
    group: "Network",
    ...yesOrNo("no"),
  },
  {
    name: "cluster-port",
    text:
      "additional port for Redis Cluster clients, on which a node redirects with MOVED instead " +
      "of forwarding commands, except for the Node.js library (default: port + 5000 if it is " +
      "free; 0 turns it off)",
    ...PORT,
  },
  {
    name: "sentinel-port",
    text:
      "additional port on which the node answers as a Redis Sentinel, such as 26379 (default: " +
      "off, which 0 also selects)",
    ...PORT,
  },
  {
    name: "sentinel-name",
    value: "name",
    text: "master name that Sentinel clients ask for; must be the same on all nodes",
    group: "Network",
    defaultValue: "mymaster",
    parse: parseSentinelName,
  },
  {
    name: "redirect",
    value: "auto|always|never",
    text:
      "which clients receive MOVED redirects on the main port: those that requested the " +
      "cluster topology (auto), all except the Node.js library (always) or none (never)",
    group: "Network",
    defaultValue: "auto",
    parameter: "redirect",
    parse: choice("auto", "always", "never"),
  },
  {
    name: "cluster-enabled",
    value: "auto|no",
    text: "with no, the main port rejects CLUSTER and never redirects, like a standalone Redis",
    group: "Network",
    defaultValue: "auto",
    parse: choice("auto", "no"),
  },
  {
    name: "io-threads",
    value: "n",
    text:
      "number of I/O threads for sockets; 0 uses the main thread (default: based on the number " +
      "of CPU cores)",
    group: "Network",
    parse: parseIoThreads,
  },
  {
    name: "announce",
    value: "host[:port]",
    text:
      "host name or address at which other nodes and clients reach this node, optionally with " +
      "the --announce-port (default: the --bind address)",
    group: "Network",
    parse: parseText,
  },
  ...["port", "peer-port", "http-port", "cluster-port", "sentinel-port"].map(announcedPortSetting),
  {
    name: "data",
    value: "dir",
    text: "data directory of this node; created if it does not exist",
    group: "Data",
    defaultValue: DEFAULT_DATA_DIRECTORY,
    parse: parseText,
  },
  {
    name: "import-redis-data",
    text: "at the first start, import Redis's RDB or AOF files from the data directory",
    group: "Data",
    ...yesOrNo("no"),
  },
  {
    name: "engine",
    value: "memory|disk",
    text:
      "storage engine: all values in memory, or values on disk with a cache (default: the data " +
      "directory's engine, or memory for a new directory)",
    group: "Data",
    parse: choice("memory", "disk"),
  },
  {
    name: "compression",
    value: "no|lz4|zstd",
    text:
      "compression of the values that the disk engine stores; zstd compresses better, lz4 is " +
      "faster",
    group: "Data",
    defaultValue: "no",
    parse: choice(...COMPRESSIONS),
  },
  {
    name: "fsync",
    value: "always|everysec|no",
    text:
      "when to sync writes to disk: always syncs before acknowledging a write; everysec and no " +
      "are faster, but a crash can lose acknowledged writes",
    group: "Data",
    defaultValue: "always",
    parameter: "appendfsync",
    parse: choice("always", "everysec", "no"),
  },
  {
    name: "accept-loss",
    text:
      "let this node vote even though a crash with --fsync everysec or no may have lost " +
      "acknowledged writes",
    group: "Data",
    ...yesOrNo("no"),
  },
  {
    name: "maxmemory",
    value: "bytes",
    text:
      "memory limit for data, such as 500mb or 2gb, above which keys are evicted or writes are " +
      "rejected; 0 means no limit. With --engine disk, this is the cache size, and 0 means a " +
      "quarter of the host's memory",
    group: "Data",
    defaultValue: "0",
    parameter: "maxmemory",
    parse: parseBytes,
  },
  {
    name: "maxmemory-policy",
    value: "policy",
    text:
      "eviction policy at the memory limit: noeviction, allkeys-lru, allkeys-lfu, " +
      "allkeys-random, volatile-lru, volatile-lfu, volatile-random or volatile-ttl",
    group: "Data",
    defaultValue: "noeviction",
    parameter: "maxmemory-policy",
    parse: choice(...EVICTION_POLICIES),
  },
  {
    name: "join",
    value: "addresses",
    text:
      "peer addresses (HOST:PEERPORT) of nodes in the cluster to join; DNS names and SRV " +
      "records are also accepted",
    group: "Cluster",
    parse: parseList,
  },
  {
    name: "bootstrap-expect",
    value: "n",
    text:
      "create a new cluster once this many empty nodes with the same flags have discovered " +
      "each other",
    group: "Cluster",
    parse: parseCount,
  },
  {
    name: "down-after",
    value: "seconds",
    text: "time after which an unreachable voter is replaced by a learner, if one is available",
    group: "Cluster",
    defaultValue: "60",
    parse: parseCount,
  },
  {
    name: "replace-after",
    value: "seconds",
    text:
      "time after which an unreachable node is removed from the cluster, if a new node has " +
      "joined since it went down",
    group: "Cluster",
    defaultValue: "3600",
    parse: parseCount,
  },
  {
    name: "rejoin",
    text:
      "if this node was removed from the cluster, move its data aside at the next start and " +
      "join as a new node",
    group: "Cluster",
    ...yesOrNo("no"),
  },
  {
    name: "workers",
    value: "n",
    text:
      "number of worker processes to run on this host as one service; each is a node and uses " +
      "one CPU core (see docs/operations/scaling.md)",
    group: "Cluster",
    defaultValue: "1",
    parse: parseWorkers,
  },
  {
    name: "replica",
    text: "run as a read replica, which never votes and can serve stale reads after READONLY",
    group: "Cluster",
    ...yesOrNo("no"),
  },
  {
    name: "zone",
    value: "name",
    text: "availability zone of this host; the replicas of each shard are spread across zones",
    group: "Cluster",
    parse: parseText,
  },
  {
    name: "host-label",
    value: "name",
    text:
      "name of this host, if several nodes run on it; a host stores at most one replica of " +
      "each shard",
    group: "Cluster",
    parse: parseText,
  },
  {
    name: "cluster-secret",
    value: "secret",
    text: "shared secret with which nodes authenticate each other; must be the same on all nodes",
    group: "Security",
    isSecret: true,
    parse: parseText,
  },
  {
    name: "cluster-secret-file",
    text:
      "file that contains the cluster secret; safer than --cluster-secret, which other users " +
      "can see in the process list",
    ...SECURITY_FILE,
  },
  {
    name: "requirepass",
    value: "password",
    text: "password that clients must send with AUTH",
    group: "Security",
    parameter: "requirepass",
    isSecret: true,
    parse: parseText,
  },
  {
    name: "protected-mode",
    text: "without a password, refuse Redis clients of other hosts; only a single node can use no",
    group: "Security",
    ...yesOrNo("yes"),
  },
  {
    name: "sentinel-password",
    value: "password",
    text: "password that clients must send on the Sentinel port (default: none)",
    group: "Security",
    isSecret: true,
    parse: parseText,
  },
  {
    name: "tls-cert-file",
    text: "certificate of this node (PEM); enables TLS for clients, HTTP and traffic between nodes",
    ...SECURITY_FILE,
  },
  {
    name: "tls-key-file",
    text: "private key for --tls-cert-file (PEM)",
    ...SECURITY_FILE,
  },
  {
    name: "tls-ca-cert-file",
    text: "certificate authority (CA) for verifying other nodes and clients (PEM)",
    ...SECURITY_FILE,
  },
  {
    name: "tls-auth-clients",
    text: "require client certificates (mutual TLS)",
    group: "Security",
    ...yesOrNo("no"),
  },
  {
    name: "tls-auth-clients-user",
    value: "no|CN",
    text:
      "with CN, authenticate a client without a password as the user named in its " +
      "certificate's common name",
    group: "Security",
    defaultValue: "no",
    parse: choice("no", "CN"),
  },
  {
    name: "tls-peer-cert-file",
    text: "separate certificate for traffic between nodes (default: --tls-cert-file)",
    ...SECURITY_FILE,
  },
  {
    name: "tls-peer-key-file",
    text: "private key for --tls-peer-cert-file (PEM)",
    ...SECURITY_FILE,
  },
  {
    name: "tls-peer-ca-cert-file",
    text: "separate CA that verifies the certificates of other nodes (default: --tls-ca-cert-file)",
    ...SECURITY_FILE,
  },
  {
    name: "maxclients",
    value: "n",
    text: "maximum number of concurrent client connections",
    group: "Limits and logs",
    defaultValue: "10000",
    parameter: "maxclients",
    parse: parseCount,
  },
  {
    name: "shutdown-delay-ms",
    value: "ms",
    text:
      "time to keep serving after SIGTERM while /readyz fails, so that load balancers can stop " +
      "sending traffic",
    group: "Limits and logs",
    defaultValue: "0",
    parse: parseMilliseconds,
  },
  {
    name: "disk-stall-exit-ms",
    value: "ms",
    text: "exit if the disk hangs this long and other nodes can serve all data; 0 never exits",
    group: "Limits and logs",
    defaultValue: "20000",
    parse: parseMilliseconds,
  },
  {
    name: "log-level",
    value: "debug|info|warn|error",
    text: "minimum severity of the messages logged to stderr",
    group: "Limits and logs",
    defaultValue: "info",
    parameter: "loglevel",
    parse: choice("debug", "info", "warn", "error"),
  },
  {
    name: "log-format",
    value: "text|json",
    text: "format of the server log (default: text on a terminal, otherwise json)",
    group: "Limits and logs",
    parse: choice("text", "json"),
  },
  {
    name: "trace-endpoint",
    value: "url",
    text: "send traces to this OpenTelemetry collector (OTLP over HTTP), such as http://host:4318",
    group: "Limits and logs",
    parse: parseEndpoint,
  },
  {
    name: "trace-sample",
    value: "share",
    text:
      "fraction of requests to trace, from 0 to 1; 0 traces only requests that are already " +
      "part of a client's trace",
    group: "Limits and logs",
    defaultValue: "0.01",
    parse: parseFraction,
  },
  {
    name: "stop-with-stdin",
    text: "shut down gracefully when standard input closes; for use by a parent process",
    group: "Limits and logs",
    ...yesOrNo("no"),
    hidden: true,
  },
  {
    name: "debug-commands",
    text: "allow commands that stop or slow down the node, for tests",
    group: "Limits and logs",
    ...yesOrNo("no"),
    hidden: true,
  },
  {
    name: "debug-segment-size",
    value: "bytes",
    text: "size of a write-ahead log segment, for tests (default: 64mb)",
    group: "Limits and logs",
    parse: parseSegmentSize,
    hidden: true,
  },
  ...parameters.flatMap(({ name, summary, startup }) => {
    if (startup === undefined) return [];
    const { value, defaultValue, check } = startup;
    const text = summary.charAt(0).toLowerCase() + summary.slice(1, -1);
    const setting = { name, value, text, defaultValue, parameter: name, parse: checkedBy(check) };
    return [{ ...setting, group: "Tuning" as const }];
  }),
];

function yesOrNo(
  defaultValue: "yes" | "no",
): Pick<ServerSetting, "value" | "defaultValue" | "parse"> {
  return { value: "yes|no", defaultValue, parse: choice("yes", "no") };
}

function parseIoThreads(text: string): number {
  if (/^\d{1,2}$/.test(text) && Number(text) <= IO_THREADS_MAX) return Number(text);
  throw new InvalidArgumentError(`Expected an integer from 0 to ${IO_THREADS_MAX}.`);
}

/** Spaces and commas are excluded, because they separate the fields of events and of INFO. */
function parseSentinelName(text: string): string {
  const most = limits.sentinelNameBytesMax;
  if (/^[\w.:@/-]+$/.test(text) && text.length <= most) return text;
  throw new InvalidArgumentError(`Expected 1 to ${most} letters, digits or characters of _.:@/-.`);
}

function parseSegmentSize(text: string): number {
  const bytes = parseBytes(text);
  if (bytes >= MIB && bytes <= 64 * MIB && bytes % MIB === 0) return bytes;
  throw new InvalidArgumentError("Expected a whole number of megabytes from 1mb to 64mb.");
}

function parseWorkers(text: string): number {
  const count = parseCount(text);
  if (count >= 1 && count <= WORKERS_MAX) return count;
  throw new InvalidArgumentError(`Expected an integer from 1 to ${WORKERS_MAX}.`);
}

function parseMilliseconds(text: string): number {
  if (/^\d{1,7}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("Expected a number of milliseconds, such as 5000.");
}

function parseFraction(text: string): number {
  const share = Number(text);
  if (!/^\d*\.?\d+$/.test(text) || share > 1) {
    throw new InvalidArgumentError("Expected a number from 0 (none) to 1 (all), such as 0.01.");
  }
  return share;
}

/** If the URL has no path, the standard OTLP path `/v1/traces` is used. */
function parseEndpoint(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || !/^https?:$/.test(url.protocol) || url.username + url.password !== "") {
    throw new InvalidArgumentError(
      "Expected an HTTP or HTTPS URL without credentials, such as http://host:4318.",
    );
  }
  return url.pathname === "/" ? new URL("/v1/traces", url).href : url.href;
}

function checkedBy(check: (text: string) => string | null): (text: string) => string {
  return (text) => {
    const why = check(text);
    if (why === null) return text;
    const sentence = why.charAt(0).toUpperCase() + why.slice(1);
    throw new InvalidArgumentError(sentence.endsWith(".") ? sentence : `${sentence}.`);
  };
}

function announcedPortSetting(name: string): ServerSetting {
  const text = `port to announce instead of --${name}, behind NAT or a port mapping`;
  return { name: `announce-${name}`, text, ...PORT };
}
