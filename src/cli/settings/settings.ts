// The table of settings of `kvorum server`: flag, environment variable and key in the file are one
// row. What CONFIG can change and a start can set comes from the table of CONFIG.
import { InvalidArgumentError } from "commander";
import { COMPRESSIONS } from "../../base/compression.ts";
import { EVICTION_POLICIES } from "../../replica/removals/eviction-policy.ts";
import { parameters } from "../../server/server.ts";
import { IO_THREADS_MAX } from "./io-threads.ts";
import {
  choice,
  parseBytes,
  parseCount,
  parseList,
  parsePort,
  parseText,
  type Setting,
} from "./setting.ts";

/** Beyond it their ports would run into each other's. */
const WORKERS_MAX = 64;
const MIB = 1024 * 1024;

const PORT = { value: "port", group: "Network", parse: parsePort } as const;
const SECURITY_FILE = { value: "file", group: "Security", parse: parseText } as const;

/** Settings in the order of the help text. */
export const serverSettings: readonly Setting[] = [
  {
    name: "port",
    text: "port for Redis clients",
    standard: "6379",
    ...PORT,
  },
  {
    name: "bind",
    value: "addresses",
    text: "addresses to listen on, separated by commas",
    group: "Network",
    standard: "127.0.0.1",
    parse: parseList,
  },
  {
    name: "peer-port",
    text: "port for other nodes (default: PORT + 10000, or PORT - 10000 above 65535)",
    ...PORT,
  },
  {
    name: "http-port",
    text: "port for HTTP (default: PORT + 2000, or PORT - 2000 above 65535)",
    ...PORT,
  },
  {
    name: "http",
    text: "serve HTTP: the API, the dashboard, metrics and health",
    group: "Network",
    ...yesOrNo("yes"),
  },
  {
    name: "metrics-open",
    text: "serve /metrics without a login; it holds no keys and no values",
    group: "Network",
    ...yesOrNo("no"),
  },
  {
    name: "cluster-port",
    text: "second port for Redis Cluster clients: there the wrong node always answers MOVED",
    ...PORT,
  },
  {
    name: "redirect",
    value: "auto|always|never",
    text: "MOVED on the main port: to clients that asked for the topology, to all, or to none",
    group: "Network",
    standard: "auto",
    parameter: "redirect",
    parse: choice("auto", "always", "never"),
  },
  {
    name: "io-threads",
    value: "n",
    text: "threads that read and write the sockets; 0: the main one does (default: by the machine)",
    group: "Network",
    parse: parseIoThreads,
  },
  {
    name: "announce",
    value: "host",
    text: "name or address under which others reach this node (default: the one of --bind)",
    group: "Network",
    parse: parseText,
  },
  {
    name: "data",
    value: "dir",
    text: "directory of this node's data; made when missing",
    group: "Data",
    standard: "./data",
    parse: parseText,
  },
  {
    name: "engine",
    value: "memory|disk",
    text: "all values in memory, or on disk with a cache (default: as the directory; new: memory)",
    group: "Data",
    parse: choice("memory", "disk"),
  },
  {
    name: "compression",
    value: "no|lz4|zstd",
    text: "with --engine disk: of what goes to the disk; zstd is smaller, lz4 quicker",
    group: "Data",
    standard: "no",
    parse: choice(...COMPRESSIONS),
  },
  {
    name: "fsync",
    value: "always|everysec|no",
    text: "when a write counts as done: synced to disk, or (faster, less safe) before that",
    group: "Data",
    standard: "always",
    parameter: "appendfsync",
    parse: choice("always", "everysec", "no"),
  },
  {
    name: "accept-loss",
    text: "vote though a crash under --fsync everysec|no may have cost acknowledged writes",
    group: "Data",
    ...yesOrNo("no"),
  },
  {
    name: "maxmemory",
    value: "bytes",
    text:
      "evict or refuse writes when the data takes more, such as 500mb or 2gb; 0: no limit. With " +
      "--engine disk: size of the cache; 0: a quarter of this machine's memory",
    group: "Data",
    standard: "0",
    parameter: "maxmemory",
    parse: parseBytes,
  },
  {
    name: "maxmemory-policy",
    value: "policy",
    text: "what goes then: noeviction, or allkeys-|volatile- with lru, lfu or random; volatile-ttl",
    group: "Data",
    standard: "noeviction",
    parameter: "maxmemory-policy",
    parse: choice(...EVICTION_POLICIES),
  },
  {
    name: "join",
    value: "addresses",
    text: "HOST:PEERPORT of nodes of the cluster to join, or a DNS name, also of a service (SRV)",
    group: "Cluster",
    parse: parseList,
  },
  {
    name: "bootstrap-expect",
    value: "n",
    text: "start a new cluster once N nodes with these flags and no data have found each other",
    group: "Cluster",
    parse: parseCount,
  },
  {
    name: "down-after",
    value: "seconds",
    text: "a voter that is silent for so long gives its vote to a learner, if there is one",
    group: "Cluster",
    standard: "60",
    parse: parseCount,
  },
  {
    name: "replace-after",
    value: "seconds",
    text: "a member that is silent for so long is removed, if a new one has joined meanwhile",
    group: "Cluster",
    standard: "3600",
    parse: parseCount,
  },
  {
    name: "rejoin",
    text: "a node that was removed sets its data aside at its next start, and joins as a new one",
    group: "Cluster",
    ...yesOrNo("no"),
  },
  {
    name: "workers",
    value: "n",
    text: "nodes on this machine, as one service: one for each core to use (see the manual)",
    group: "Cluster",
    standard: "1",
    parse: parseWorkers,
  },
  {
    name: "replica",
    text: "follow and never vote: a spare copy, for reads that may be a little old (READONLY)",
    group: "Cluster",
    ...yesOrNo("no"),
  },
  {
    name: "zone",
    value: "name",
    text: "where this machine stands, such as a building: copies spread over zones",
    group: "Cluster",
    parse: parseText,
  },
  {
    name: "host-label",
    value: "name",
    text: "name of this machine, when several nodes run on it: it gets one copy of each shard",
    group: "Cluster",
    parse: parseText,
  },
  {
    name: "cluster-secret",
    value: "secret",
    text: "what nodes prove to each other; the same on all nodes",
    group: "Security",
    isSecret: true,
    parse: parseText,
  },
  {
    name: "cluster-secret-file",
    text: "file that holds the secret: better than a flag that others can see",
    ...SECURITY_FILE,
  },
  {
    name: "requirepass",
    value: "password",
    text: "password that clients must give by AUTH",
    group: "Security",
    parameter: "requirepass",
    isSecret: true,
    parse: parseText,
  },
  {
    name: "tls-cert-file",
    text: "certificate of this node (PEM): clients, HTTP and other nodes then speak TLS",
    ...SECURITY_FILE,
  },
  {
    name: "tls-key-file",
    text: "its private key (PEM)",
    ...SECURITY_FILE,
  },
  {
    name: "tls-ca-cert-file",
    text: "who signs the certificates of other nodes, and of clients (PEM)",
    ...SECURITY_FILE,
  },
  {
    name: "tls-auth-clients",
    text: "clients must show a certificate, too",
    group: "Security",
    ...yesOrNo("no"),
  },
  {
    name: "tls-auth-clients-user",
    value: "no|CN",
    text: "who shows a certificate is the user of its common name, without a password",
    group: "Security",
    standard: "no",
    parse: choice("no", "CN"),
  },
  {
    name: "tls-peer-cert-file",
    text: "another certificate to show to other nodes (default: the same)",
    ...SECURITY_FILE,
  },
  {
    name: "tls-peer-key-file",
    text: "its private key",
    ...SECURITY_FILE,
  },
  {
    name: "tls-peer-ca-cert-file",
    text: "who signs those of other nodes (default: as for clients)",
    ...SECURITY_FILE,
  },
  {
    name: "maxclients",
    value: "n",
    text: "connections of clients at a time",
    group: "Limits and logs",
    standard: "10000",
    parameter: "maxclients",
    parse: parseCount,
  },
  {
    name: "shutdown-delay-ms",
    value: "ms",
    text: "go on serving for so long after SIGTERM, while /readyz tells load balancers to leave",
    group: "Limits and logs",
    standard: "0",
    parse: parseMilliseconds,
  },
  {
    name: "log-level",
    value: "debug|info|warn|error",
    text: "least severe level that is logged to stderr",
    group: "Limits and logs",
    standard: "info",
    parameter: "loglevel",
    parse: choice("debug", "info", "warn", "error"),
  },
  {
    name: "log-format",
    value: "text|json",
    text: "how events are logged (default: text on a terminal, json for programs elsewhere)",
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
    text: "share of requests to trace, from 0 to 1; 0: only those whose clients trace themselves",
    group: "Limits and logs",
    standard: "0.01",
    parse: parseShare,
  },
  {
    name: "stop-with-stdin",
    text: "stop in good order when standard input ends: for a process that started this one",
    group: "Limits and logs",
    ...yesOrNo("no"),
    hidden: true,
  },
  {
    name: "debug-commands",
    text: "allow commands that stop or slow the node, for tests",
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
  ...parameters.flatMap(({ name, summary, atStart }) => {
    if (atStart === undefined) return [];
    const { value, standard, check } = atStart;
    const text = summary.charAt(0).toLowerCase() + summary.slice(1, -1);
    const setting = { name, value, text, standard, parameter: name, parse: checkedBy(check) };
    return [{ ...setting, group: "Tuning" as const }];
  }),
];

function yesOrNo(standard: "yes" | "no"): Pick<Setting, "value" | "standard" | "parse"> {
  return { value: "yes|no", standard, parse: choice("yes", "no") };
}

function parseIoThreads(text: string): number {
  if (/^\d{1,2}$/.test(text) && Number(text) <= IO_THREADS_MAX) return Number(text);
  throw new InvalidArgumentError(`It is a number from 0 to ${IO_THREADS_MAX}.`);
}

function parseSegmentSize(text: string): number {
  const bytes = parseBytes(text);
  if (bytes >= MIB && bytes <= 64 * MIB && bytes % MIB === 0) return bytes;
  throw new InvalidArgumentError("It is a whole number of megabytes from 1mb to 64mb.");
}

function parseWorkers(text: string): number {
  const count = parseCount(text);
  if (count >= 1 && count <= WORKERS_MAX) return count;
  throw new InvalidArgumentError(`It is a number from 1 to ${WORKERS_MAX}.`);
}

function parseMilliseconds(text: string): number {
  if (/^\d{1,7}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("It is a number of milliseconds, such as 5000.");
}

function parseShare(text: string): number {
  const share = Number(text);
  if (!/^\d*\.?\d+$/.test(text) || share > 1) {
    throw new InvalidArgumentError("It is a number from 0 (none) to 1 (all), such as 0.01.");
  }
  return share;
}

/** Collectors take traces at `/v1/traces` unless the URL says otherwise. */
function parseEndpoint(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || !/^https?:$/.test(url.protocol) || url.username + url.password !== "") {
    throw new InvalidArgumentError("It is a URL without a password, such as http://host:4318.");
  }
  return url.pathname === "/" ? new URL("/v1/traces", url).href : url.href;
}

function checkedBy(check: (text: string) => string | null): (text: string) => string {
  return (text) => {
    const why = check(text);
    if (why !== null) throw new InvalidArgumentError(`Here the ${why}.`);
    return text;
  };
}
