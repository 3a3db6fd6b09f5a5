// The table that decides what each directive of Redis and Valkey does in Kvorum. It also generates
// docs/reference/redis-conf.md. It has no wildcards, because a new directive may restrict access.
import { DATABASE_COUNT } from "../../../storage/keyspace.ts";
import { choice, parsePort } from "../setting.ts";
import { searchRules } from "./search-directives.ts";
import type { RedisSetup } from "./setup.ts";
import { type Directive, NO_CONFIG_FILE } from "./syntax.ts";
import {
  translateBind,
  translateBulkLimit,
  translateFsync,
  translateLogLevel,
  translateOutputLimit,
  translateTuning,
} from "./translations.ts";

/** Applies a directive. `text` is its value, with spaces between the words. */
type Translation = (setup: RedisSetup, directive: Directive, text: string) => void;

/** The rule for some directives. Without `translate` and `rejectedUnless`, they are ignored. */
export interface DirectiveRule {
  /** The names, separated by white space. */
  readonly names: string;
  /** The translation, the replacement of a rejected directive, or the reason to ignore it. */
  readonly text: string;
  /** Whether the value can have any number of words instead of exactly one. */
  readonly isList?: boolean;
  /** The valid values of an ignored list, so that its flag cannot swallow the name of a file. */
  readonly format?: RegExp;
  /** For a flag that Kvorum also has, the values that need the translation. */
  readonly redisOnly?: RegExp;
  readonly translate?: Translation;
  /** The values that ask for nothing that Kvorum lacks. They are ignored. */
  readonly rejectedUnless?: Pick<RegExp, "test">;
}

const NEVER = /(?!)/;

/** The directives that can supply each announce setting, in the order of preference. */
export const ANNOUNCE_DIRECTIVES: Readonly<Record<string, string>> = {
  announce: "replica-announce-ip slave-announce-ip cluster-announce-ip cluster-announce-hostname",
  "announce-port":
    "replica-announce-port slave-announce-port cluster-announce-tls-port cluster-announce-port",
  "announce-peer-port": "cluster-announce-bus-port",
};

const copy: Translation = (setup, directive, text) => setup.set(directive.name, text, directive);
/** In Redis, an empty value removes the value of an earlier line. */
const copyOrClear: Translation = (setup, directive, text) => {
  if (text === "") setup.values.delete(directive.name);
  else translateTuning(setup, directive, text);
};
/** Leaves a directive to `RedisSetup.finish`, because it depends on later ones. */
const later: Translation = () => {};

function mapped(setting: string, values: Readonly<Record<string, string>>): Translation {
  const parse = choice(...Object.keys(values));
  return (setup, directive, text) => setup.set(setting, values[parse(text)]!, directive);
}

function renamed(name: string, setting: string): DirectiveRule {
  const translate: Translation = (setup, directive, text) =>
    copyOrClear(setup, { ...directive, name: setting }, text);
  return { names: name, text: `Sets \`${setting}\`.`, translate };
}

/** All rules, in the order of the reference page. */
export const directiveRules: readonly DirectiveRule[] = [
  {
    names: `acllog-max-len busy-reply-threshold client-query-buffer-limit
      latency-monitor-threshold lfu-decay-time lfu-log-factor maxclients maxmemory
      maxmemory-clients maxmemory-policy maxmemory-samples notify-keyspace-events
      protected-mode search-default-dialect slowlog-log-slower-than slowlog-max-len timeout`,
    text:
      "Sets the setting of the same name. A log length, sample count or threshold that is too " +
      "large is lowered with a warning. `busy-reply-threshold 0` selects the largest value.",
    translate: translateTuning,
  },
  {
    names: "include",
    text: "Reads other files at this point. The path can have wildcards.",
    translate: (setup, _directive, path) => setup.include(path),
  },
  {
    names: "dir",
    text: "Sets `data`. As in Redis, relative paths in other directives start there.",
    translate: (setup, directive, path) => setup.changeDirectory(path, directive),
  },
  {
    names: "appendonly dbfilename appendfilename appenddirname",
    text: "Only locates Redis's data files. Kvorum always logs every write.",
    translate: (setup, directive) => setup.ignore(directive),
  },
  {
    names: "daemonize",
    text: "`yes` runs the node [in the background](#background).",
    translate: (_setup, _directive, text) => void choice("yes", "no")(text),
  },
  {
    names: "logfile pidfile",
    text: "Applies only [in the background](#background).",
    translate: later,
  },
  {
    names: "appendfsync",
    text:
      "As a flag, sets `fsync`. In a file, `everysec` and `no` are ignored: write `fsync " +
      "everysec` if you accept that a crash can lose writes.",
    translate: translateFsync,
  },
  {
    names: "bind",
    text:
      "Sets `bind` for all ports. An address with a leading `-` is skipped if the host does " +
      "not have it. The default is 127.0.0.1.",
    isList: true,
    redisOnly: /^(-[\d:*]|(::)?\*$|[^\s,]+\s+[^\s,])/,
    translate: translateBind,
  },
  {
    names: "port",
    text: "Sets `port`. In a file, `port 0` requires `tls-port`.",
    translate: copy,
  },
  {
    names: "requirepass",
    text: "Sets `requirepass`, which also protects HTTP. An empty value means no password.",
    redisOnly: /^$/,
    translate: copyOrClear,
  },
  {
    names: "user",
    text: "Defines a [user](#users).",
    isList: true,
    translate: (setup, directive) => setup.addUser(directive),
  },
  {
    names: "aclfile",
    text: "Reads [users](#users) from a file.",
    translate: later,
  },
  {
    names: "acl-pubsub-default",
    text: "Applies to the users of `user` and `aclfile`. Other users start without channels.",
    translate: (_setup, _directive, text) => void choice("allchannels", "resetchannels")(text),
  },
  {
    names: "enable-debug-command",
    text:
      "Only `yes` enables `DEBUG SLEEP` and `DEBUG PROTOCOL`. Use ACL rules to deny `DEBUG " +
      "OBJECT`.",
    translate: mapped("debug-commands", { yes: "yes", no: "no", local: "no" }),
  },
  {
    names: "tls-port",
    text:
      "Sets `port`, and requires a certificate. No unencrypted client port is opened. As in " +
      "Redis, `tls-auth-clients` then defaults to `yes`.",
    translate: (setup, directive, text) => setup.useTlsPort(parsePort(text), directive),
  },
  {
    names: "tls-cert-file tls-key-file tls-ca-cert-file",
    text: "Sets the setting of the same name. In a file, a certificate requires `tls-port`.",
    redisOnly: /^$/,
    translate: copyOrClear,
  },
  {
    names: "tls-auth-clients",
    text: "Sets `tls-auth-clients`, which also protects HTTP. `optional` becomes `no`.",
    redisOnly: /^optional$/i,
    translate: mapped("tls-auth-clients", { yes: "yes", no: "no", optional: "no" }),
  },
  {
    names: "tls-auth-clients-user",
    text: "Sets `tls-auth-clients-user`. `URI` is not supported.",
    redisOnly: /^off$/i,
    translate: mapped("tls-auth-clients-user", { CN: "CN", off: "no", no: "no" }),
  },
  {
    names: "tls-cluster tls-replication",
    text: "`yes` requires a certificate and a CA, with which nodes always use TLS.",
    translate: (_setup, _directive, text) => void choice("yes", "no")(text),
  },
  {
    names: "loglevel",
    text: "Sets `log-level`.",
    translate: translateLogLevel,
  },
  {
    names: "log-format",
    text: "Sets `log-format`. `legacy` and `logfmt` become `text`.",
    redisOnly: /^(legacy|logfmt)$/i,
    translate: mapped("log-format", { json: "json", text: "text", legacy: "text", logfmt: "text" }),
  },
  {
    names: "client-output-buffer-limit",
    text:
      "Sets the limits of `pubsub` and `normal` clients. `normal 0 0 0` keeps the default " +
      "limit.",
    isList: true,
    translate: translateOutputLimit,
  },
  {
    names: "proto-max-bulk-len",
    text: "Sets the setting of the same name, up to the [largest value](limits.md).",
    translate: translateBulkLimit,
  },
  ...Object.entries(ANNOUNCE_DIRECTIVES).map(([setting, names]) => ({
    names,
    text: `Sets \`${setting}\`, unless you set that directly.`,
    translate: later,
  })),
  renamed("lua-time-limit", "busy-reply-threshold"),
  renamed("commandlog-execution-slower-than", "slowlog-log-slower-than"),
  renamed("commandlog-slow-execution-max-len", "slowlog-max-len"),
  renamed("availability-zone", "zone"),
  {
    names: "rename-command",
    text:
      "Commands cannot be renamed. Deny the command to each user instead, as in `user default " +
      "on >PASSWORD ~* &* +@all -flushall`.",
    isList: true,
    rejectedUnless: NEVER,
  },
  {
    names: "unixsocket",
    text: "Kvorum has no Unix socket. Use `bind 127.0.0.1` with `requirepass`.",
    rejectedUnless: /^$/,
  },
  {
    names: "rdma-port",
    text: "Kvorum does not support RDMA. Use `port`.",
    rejectedUnless: /^0$/,
  },
  {
    names: "replicaof slaveof",
    text:
      "To add this node to a Kvorum cluster, use `--join`, with `--replica yes` for a read " +
      "replica. To replicate from Redis, run `kvorum import --follow`.",
    isList: true,
    rejectedUnless: /^(no one)?$/i,
  },
  {
    names: "cluster-enabled",
    text:
      "`no` selects standalone mode. Instead of `yes`, form a cluster with `--join` and " +
      "`--bootstrap-expect`. For Redis Cluster clients, add `--redirect always`.",
    redisOnly: /^yes$/i,
    rejectedUnless: /^(no|auto)$/i,
    translate: copy,
  },
  {
    names: "sentinel",
    text: "Nodes answer as Sentinels with `--sentinel-port` and `--sentinel-name`.",
    isList: true,
    rejectedUnless: NEVER,
  },
  {
    names: "min-replicas-to-write min-slaves-to-write",
    text:
      "A write always needs a majority of its replicas. Add nodes with `--join`, and set " +
      "`replication-factor`.",
    rejectedUnless: /^0$/,
  },
  ...searchRules,
  {
    names: "databases cluster-databases",
    text: `Kvorum always has ${DATABASE_COUNT} databases. If you need more, use key prefixes.`,
    format: /^[1-9]\d*$/,
    rejectedUnless: { test: (text) => Number(text) <= DATABASE_COUNT },
  },
  {
    names: "locale-collate",
    text: "`SORT` and scripts compare strings by their bytes, as in the locale `C`.",
    rejectedUnless: /^(|C|POSIX|C\.UTF-?8)$/i,
  },
  {
    names: "stream-idmp-duration stream-idmp-maxsize",
    text: "The default is always 100. Use `XCFGSET` for each stream.",
    rejectedUnless: /^100$/,
  },
  {
    names: "slowlog-entry-max-argc",
    text: "The slow log shows 32 arguments. To hide them, deny `SLOWLOG GET`.",
    rejectedUnless: { test: (text) => Number(text) >= 32 },
  },
  {
    names: "slowlog-entry-max-string-len",
    text: "The slow log shows 128 bytes of an argument. To hide them, deny `SLOWLOG GET`.",
    rejectedUnless: { test: (text) => Number(text) >= 128 },
  },
  {
    names: `cluster-announce-client-ipv4 cluster-announce-client-ipv6 cluster-announce-client-port
      cluster-announce-client-tls-port`,
    text: "Clients and other nodes all use the address of `announce`.",
    rejectedUnless: /^0?$/,
  },
  {
    names: "replica-announced",
    text: "A node cannot be hidden from Sentinel clients.",
    rejectedUnless: /^yes$/i,
  },
  {
    names: "import-mode",
    text: "Use `kvorum import`.",
    rejectedUnless: /^no$/i,
  },
  {
    names: "bind-source-addr socket-mark-id",
    text:
      "Kvorum does not bind or mark outgoing connections. Use the host's routing and firewall " +
      "rules.",
    rejectedUnless: /^0?$/,
  },
  {
    names: "tls-protocols",
    text: "Kvorum accepts TLS 1.2 and 1.3. To exclude TLS 1.2, use a TLS proxy.",
    isList: true,
    format: NO_CONFIG_FILE,
    rejectedUnless: /^$|\bTLSv1\.2\b/i,
  },
  {
    names: "tls-ciphers tls-ciphersuites",
    text: "Select ciphers with `NODE_OPTIONS=--tls-cipher-list=LIST`.",
    rejectedUnless: /^$/,
  },
  {
    names: "tls-ca-cert-dir",
    text: "Put the certificates into one file, and use `tls-ca-cert-file`.",
    rejectedUnless: /^$/,
  },
  {
    names: "tls-key-file-pass tls-client-key-file-pass",
    text: "Decrypt the key with `openssl pkey`, and use the result as `tls-key-file`.",
    rejectedUnless: /^$/,
  },
  {
    names: "tls-client-cert-file tls-client-key-file",
    text:
      "Use `tls-peer-cert-file` and `tls-peer-key-file`, with a certificate for both clients " +
      "and servers.",
    rejectedUnless: /^$/,
  },
  {
    names: "enable-module-command enable-protected-configs hide-user-data-from-log",
    text:
      "The protection is always on: clients cannot load modules or change paths, and the " +
      "server log has no user data.",
  },
  {
    names: "save",
    text: 'Kvorum takes snapshots automatically. For `save ""`, see [data files](#data-files).',
    isList: true,
    format: /^[\d ]*$/,
  },
  {
    names: `latency-tracking-info-percentiles oom-score-adj-values shutdown-on-sigint
      shutdown-on-sigterm ignore-warnings rdma-bind`,
    text: "Kvorum has no such setting.",
    isList: true,
    format: NO_CONFIG_FILE,
  },
  {
    names: `always-show-logo aof-rewrite-cpulist aof_rewrite_cpulist bgsave-cpulist
      bgsave_cpulist bio-cpulist bio_cpulist crash-log-enabled crash-memcheck-enabled
      disable-thp log-timestamp-format oom-score-adj
      proc-title-template server-cpulist server_cpulist set-proc-title shutdown-timeout
      supervised syslog-enabled syslog-facility syslog-ident`,
    text: "Use a [service manager](../operations/deployment.md) for these.",
  },
  {
    names: "cluster-port io-threads",
    text:
      "Kvorum's flag of this name has a different meaning, so the line in a file does not set " +
      "it.",
  },
  {
    names: `aof-disable-auto-gc aof-load-corrupt-tail-max-size aof-load-truncated
      aof-rewrite-incremental-fsync aof-timestamp-enabled aof-use-rdb-preamble
      auto-aof-rewrite-min-size auto-aof-rewrite-percentage no-appendfsync-on-rewrite
      rdb-del-sync-files rdb-save-incremental-fsync rdb-version-check rdbchecksum
      rdbcompression stop-writes-on-bgsave-error`,
    text: "Kvorum has its own file formats.",
  },
  {
    names: `cluster-allow-pubsubshard-when-down cluster-allow-reads-when-down
      cluster-allow-replica-migration cluster-blacklist-ttl
      cluster-compatibility-sample-ratio cluster-config-file cluster-config-save-behavior
      cluster-announce-human-nodename cluster-link-sendbuf-limit cluster-manual-failover-timeout
      cluster-migration-barrier cluster-node-timeout cluster-preferred-endpoint-type
      cluster-replica-no-failover cluster-replica-validity-factor
      cluster-require-full-coverage cluster-slave-no-failover
      cluster-slave-validity-factor cluster-slot-migration-handoff-max-lag-bytes
      cluster-slot-migration-log-max-len cluster-slot-migration-write-pause-timeout
      cluster-slot-stats-enabled dual-channel-replication-enabled masterauth masteruser
      min-replicas-max-lag min-slaves-max-lag primaryauth primaryuser
      propagation-error-behavior repl-backlog-size repl-backlog-ttl
      repl-disable-tcp-nodelay repl-diskless-load repl-diskless-sync
      repl-diskless-sync-delay repl-diskless-sync-max-replicas repl-mptcp
      repl-ping-replica-period repl-ping-slave-period repl-timeout
      replica-full-sync-buffer-limit replica-ignore-disk-write-errors
      replica-ignore-maxmemory replica-lazy-flush replica-priority replica-read-only
      replica-serve-stale-data slave-ignore-maxmemory slave-lazy-flush slave-priority
      slave-read-only slave-serve-stale-data slot-migration-max-failover-repl-bytes`,
    text: "Raft replaces the replication and failover of Redis.",
  },
  {
    names: `max-new-connections-per-cycle max-new-tls-connections-per-cycle mptcp
      rdma-completion-vector rdma-rx-size tcp-backlog tcp-keepalive
      tls-auto-reload-interval tls-dh-params-file tls-prefer-server-ciphers
      tls-session-cache-size tls-session-cache-timeout tls-session-caching unixsocketgroup
      unixsocketperm`,
    text: "These connection options cannot be changed.",
  },
  {
    names: `active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us
      active-defrag-ignore-bytes active-defrag-max-scan-fields
      active-defrag-threshold-lower active-defrag-threshold-upper active-expire-effort
      activedefrag activerehashing array-slice-size array-sparse-kmax array-sparse-kmin
      commandlog-large-reply-max-len commandlog-large-request-max-len
      commandlog-reply-larger-than commandlog-request-larger-than dynamic-hz
      events-per-io-thread extended-redis-compatibility hash-max-listpack-entries
      hash-max-listpack-value hash-max-ziplist-entries hash-max-ziplist-value hash-seed
      hll-sparse-max-bytes hz io-threads-do-reads jemalloc-bg-thread key-memory-histograms
      latency-tracking lazyfree-lazy-eviction lazyfree-lazy-expire
      lazyfree-lazy-server-del lazyfree-lazy-user-del lazyfree-lazy-user-flush
      list-compress-depth list-max-listpack-size list-max-ziplist-entries
      list-max-ziplist-size list-max-ziplist-value lookahead
      lua-replicate-commands maxmemory-eviction-tenacity prefetch-batch-max-size
      sanitize-dump-payload set-max-intset-entries set-max-listpack-entries
      set-max-listpack-value
      stream-node-max-bytes stream-node-max-entries tracking-table-max-keys
      vset-force-single-threaded-execution zset-max-listpack-entries
      zset-max-listpack-value zset-max-ziplist-entries zset-max-ziplist-value`,
    text: "These tune the internals and diagnostics of Redis.",
  },
];

const rulesByName = new Map(
  directiveRules.flatMap((rule) => rule.names.split(/\s+/).map((name) => [name, rule] as const)),
);

/** The names of all directives. */
export const directiveNames: readonly string[] = [...rulesByName.keys()];

/** Returns the rule for a lowercase name. */
export function ruleOf(name: string): DirectiveRule | undefined {
  return rulesByName.get(name);
}
