// The notes on the compatibility page for missing and partly supported commands, with reasons and
// alternatives. Whether a command exists is taken from the command tables, never from this file.

const NO_MODULES = "Not planned, because modules are native libraries for the Redis process.";

/** The default reason for the missing commands of a group, such as `hash`. */
export const missingGroupNotes: ReadonlyMap<string, string> = new Map();

/**
 * The reason why each command is missing. A container's name, such as `acl`, also covers its
 * subcommands.
 */
export const missingNotes: ReadonlyMap<string, string> = new Map([
  ["restore-asking", "Not planned, because the cluster migrates slots itself."],
  [
    "migrate",
    "Not planned, because the cluster migrates data itself. To copy keys between clusters, use " +
      "`DUMP` and `RESTORE`.",
  ],
  [
    "cluster|count-failure-reports",
    "Not planned, because nodes do not use a gossip protocol. Use `CLUSTER NODES`.",
  ],
  ["module", NO_MODULES],
  ["script|debug", "Not planned, because a paused script would block the node."],
]);

/** The limitations of implemented commands. These commands are shown as "partial". */
export const partialNotes: ReadonlyMap<string, string> = new Map([
  ["client|kill", "`TYPE MASTER` matches no clients."],
  [
    "psync",
    "Supported for [replication to Redis](../guides/migration.md). Requires " +
      "`changefeed-retention`. The `FAILOVER` option is not supported.",
  ],
  ["sync", "Supported for `redis-cli --rdb`. Sends the RDB file, but no commands after it."],
  ["replicaof", "Only `NO ONE` is supported. To add a node to a cluster, start it with `--join`."],
  ["slaveof", "Only `NO ONE` is supported. To add a node to a cluster, start it with `--join`."],
  [
    "cluster|failover",
    "`FORCE` and `TAKEOVER` have no effect, because a failover always requires a quorum.",
  ],
  [
    "config|set",
    "Changes to `maxmemory`, `maxmemory-policy`, `maxmemory-samples`, `lfu-*`, " +
      "`notify-keyspace-events`, `connection-order`, `transfer-rate-max`, `shard-split-size`, " +
      "`acl-offline-grace` and `busy-reply-threshold` apply to all " +
      "nodes and are persistent. Other changes last until the node stops. To keep them, add them " +
      "to the `--config` file. Parameters that only tune Redis internals are accepted and " +
      "ignored. Other parameters that do not apply to Kvorum can only be set to their current " +
      "value.",
  ],
  [
    "debug",
    "Supports `OBJECT`, `SET-ACTIVE-EXPIRE` (accepted and ignored) and, on a node started with " +
      "`--debug-commands yes`, `SLEEP`. Other subcommands return an error that suggests an " +
      "alternative.",
  ],
  [
    "failover",
    "Works on any node, and returns when another node has become the leader. `FORCE` and " +
      "`TIMEOUT` have no effect. `ABORT` never finds a failover to cancel.",
  ],
  ["lolwut", "Returns the Kvorum version without any artwork."],
  ["shutdown", "`NOW` and `FORCE` have no effect. `ABORT` never finds a shutdown to cancel."],
]);

const MOVES_SLOTS = "Not planned, because the cluster migrates slots itself.";

/** Like {@link missingGroupNotes}, for commands added after Redis 7.2. */
export const newerMissingGroupNotes: ReadonlyMap<string, string> = new Map([
  ["array", "Kvorum does not have this data type."],
  ["search", "Not supported."],
  ["vector-set", "Kvorum does not have this data type."],
]);

/** Like {@link partialNotes}, for commands added after Redis 7.2. */
export const newerPartialNotes: ReadonlyMap<string, string> = new Map([
  [
    "hotkeys|get",
    "The reply has Kvorum-specific fields. Keys are ranked by access count, not by CPU time or " +
      "bytes.",
  ],
  ["ft.create", "Only English is stemmed. Unsupported options and types are rejected by name."],
  ["ft.search", "Highlighting, summaries and payloads are not supported."],
  ["ft.config|set", "Only `DEFAULT_DIALECT` can be changed."],
]);

/** Like {@link missingNotes}, for commands added after Redis 7.2. */
export const newerMissingNotes: ReadonlyMap<string, string> = new Map([
  ["cluster|migration", MOVES_SLOTS],
  ["cluster|syncslots", MOVES_SLOTS],
  ["trimslots", MOVES_SLOTS],
  [
    "hotkeys|start",
    "Not needed, because key accesses are always counted. Call `HOTKEYS GET` directly.",
  ],
  [
    "hotkeys|stop",
    "Not needed, because key accesses are always counted. `HOTKEYS RESET` clears the counts.",
  ],
]);
