// Redis tuning parameters that have no effect in Kvorum. They are accepted and returned unchanged,
// which is safe because no value of theirs promises more than Kvorum provides.
import type { RespServer } from "../core/resp-server.ts";
import { live, type Parameter } from "./parameter.ts";
import { type ParsedValue, readInteger, readMemory, readWord, UNBOUNDED } from "./values.ts";

/** A group of related parameters with their default values. */
interface TuningGroup {
  readonly summary: string;
  readonly values: Readonly<Record<string, string>>;
}

const groups: readonly TuningGroup[] = [
  {
    summary:
      "Tunes the compact encodings of Redis. Has no effect: reported encodings and element " +
      "order follow the Redis defaults.",
    values: {
      "hash-max-listpack-entries": "512",
      "hash-max-listpack-value": "64",
      "hash-max-ziplist-entries": "512",
      "hash-max-ziplist-value": "64",
      "list-compress-depth": "0",
      "list-max-listpack-size": "-2",
      "list-max-ziplist-size": "-2",
      "set-max-intset-entries": "512",
      "set-max-listpack-entries": "128",
      "set-max-listpack-value": "64",
      "zset-max-listpack-entries": "128",
      "zset-max-listpack-value": "64",
      "zset-max-ziplist-entries": "128",
      "zset-max-ziplist-value": "64",
      "stream-node-max-bytes": "4096",
      "stream-node-max-entries": "100",
      "hll-sparse-max-bytes": "3000",
    },
  },
  {
    summary:
      "Tunes background work in Redis. Has no effect, because Kvorum always does this work " +
      "incrementally.",
    values: {
      activerehashing: "yes",
      "active-expire-effort": "1",
      "dynamic-hz": "no",
      hz: "1",
      "jemalloc-bg-thread": "no",
      "lazyfree-lazy-eviction": "yes",
      "lazyfree-lazy-expire": "yes",
      "lazyfree-lazy-server-del": "yes",
      "lazyfree-lazy-user-del": "yes",
      "lazyfree-lazy-user-flush": "yes",
    },
  },
  {
    summary:
      "Tunes persistence in Redis. Has no effect, because Kvorum records every write in a " +
      "checksummed write-ahead log.",
    values: {
      "aof-load-truncated": "yes",
      "aof-rewrite-incremental-fsync": "yes",
      "aof-use-rdb-preamble": "yes",
      "auto-aof-rewrite-min-size": "67108864",
      "auto-aof-rewrite-percentage": "100",
      "no-appendfsync-on-rewrite": "no",
      "rdb-del-sync-files": "no",
      "rdb-save-incremental-fsync": "yes",
      rdbchecksum: "yes",
      rdbcompression: "no",
      "sanitize-dump-payload": "yes",
      save: "",
      "stop-writes-on-bgsave-error": "no",
    },
  },
  {
    summary: "Tunes replication in Redis. Has no effect, because Kvorum replicates with Raft.",
    values: {
      "repl-backlog-size": "1048576",
      "repl-backlog-ttl": "3600",
      "repl-disable-tcp-nodelay": "no",
      "repl-diskless-load": "disabled",
      "repl-diskless-sync": "yes",
      "repl-diskless-sync-delay": "0",
      "repl-ping-replica-period": "10",
      "repl-ping-slave-period": "10",
      "repl-timeout": "60",
      "replica-lazy-flush": "yes",
      "slave-lazy-flush": "yes",
    },
  },
  {
    summary:
      "Enables timing for LATENCY HISTOGRAM and INFO latencystats in Redis. Kvorum always " +
      "records these times.",
    values: { "latency-tracking": "yes" },
  },
  {
    summary: "Sets the TCP keepalive interval in Redis. Kvorum always uses 60 seconds.",
    values: { "tcp-keepalive": "60" },
  },
];

const NUMBER_MAX = 2 ** 31 - 1;
const YES_OR_NO = ["yes", "no"];
const WORDS: ReadonlyMap<string, readonly string[]> = new Map([
  ["sanitize-dump-payload", ["no", "yes", "clients"]],
  ["repl-diskless-load", ["disabled", "on-empty-db", "swapdb"]],
]);
const BYTES_NAMES = /-(bytes|value|min-size|backlog-size)$/;
/** A list node size can also be a size class, from -1 to -5. */
const LIST_SIZE = /^list-max-/;
const LIST_CLASS_MIN = -5;
const SAVE_POINTS = /^(\d{1,9} \d{1,9}( |$))*$/;

/** The values that were set, per server. A parameter's old and current names share one value. */
const valuesByServer = new WeakMap<RespServer, Map<string, string>>();

function keyOf(name: string): string {
  return name.replace("ziplist", "listpack").replace("slave", "replica");
}

function readTuningValue(name: string, defaultValue: string, text: string): ParsedValue<string> {
  if (name === "save") {
    return SAVE_POINTS.test(text) ? { value: text } : { error: "Invalid save parameters" };
  }
  const words = WORDS.get(name) ?? (YES_OR_NO.includes(defaultValue) ? YES_OR_NO : null);
  if (words !== null) return readWord(text, words);
  const min = LIST_SIZE.test(name) ? LIST_CLASS_MIN : 0;
  const read = BYTES_NAMES.test(name)
    ? readMemory(text, 0, UNBOUNDED)
    : readInteger(text, min, NUMBER_MAX);
  return "error" in read ? read : { value: String(read.value) };
}

/** All ignored tuning parameters, in no particular order. */
export const ignoredParameters: readonly Parameter[] = groups.flatMap(({ summary, values }) =>
  Object.entries(values).map(([name, defaultValue]) =>
    live({
      name,
      summary,
      ignoresChanges: true,
      get: (server) => valuesByServer.get(server)?.get(keyOf(name)) ?? defaultValue,
      read: (text) => readTuningValue(name, defaultValue, text),
      set: (server, value) => {
        const all = valuesByServer.get(server) ?? new Map<string, string>();
        valuesByServer.set(server, all.set(keyOf(name), value));
      },
    }),
  ),
);
