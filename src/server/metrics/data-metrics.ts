// Metrics of what a node keeps: data in memory, its log and its snapshots on disk.
import type { Metric } from "../../observe/metrics-text.ts";
import type { ValuesView } from "../node-view.ts";
import type { RoomReport } from "../report/types.ts";
import type { RespServer } from "../core/resp-server.ts";
import { plain } from "./rows.ts";

const keyspaceMetrics = plain(
  ({ node }) => node.keyspace(),
  [
    [
      "kvorum_expired_keys_total",
      "Keys that were removed because their time had come.",
      ({ expiredKeys }) => expiredKeys,
    ],
    [
      "kvorum_expired_fields_total",
      "Fields of hashes that were removed because their time had come.",
      ({ expiredFields }) => expiredFields,
    ],
    [
      "kvorum_evicted_keys_total",
      "Keys that were removed to stay below the memory limit.",
      ({ evictedKeys }) => evictedKeys,
    ],
    ["kvorum_key_hits_total", "Keys that were looked for and found.", ({ hits }) => hits],
    ["kvorum_key_misses_total", "Keys that were looked for and not there.", ({ misses }) => misses],
  ],
);

const logMetrics = plain(
  ({ node }) => node.log(),
  [
    ["kvorum_log_writes_total", "Writes of the log.", ({ writes }) => writes],
    [
      "kvorum_log_written_bytes_total",
      "Bytes of entries that went into the log.",
      ({ writtenBytes }) => writtenBytes,
    ],
    ["kvorum_log_bytes", "Room that the log takes on disk.", ({ bytes }) => bytes],
    ["kvorum_log_segments", "Files of the log.", ({ segments }) => segments],
    [
      "kvorum_log_writable",
      "0 while the log cannot grow, since the disk is full: others must lead.",
      ({ healthy }) => (healthy ? 1 : 0),
    ],
  ],
);

/** They have no sample where there is no such figure. */
function roomMetric(
  name: string,
  help: string,
  valueOf: (room: RoomReport) => number | null,
): Metric<RespServer> {
  const read: Metric<RespServer>["read"] = ({ node }, samples) => {
    const room = node.room();
    const value = room === null ? null : valueOf(room);
    if (value !== null) samples.add(value);
  };
  return { name, type: "gauge", help, read };
}

const roomMetrics: readonly Metric<RespServer>[] = [
  roomMetric(
    "kvorum_disk_free_bytes",
    "Free room on the disk of the data directory.",
    ({ freeBytes }) => freeBytes,
  ),
  roomMetric(
    "kvorum_disk_needed_bytes",
    "Free room that the node needs for snapshots, its log, and to write files of values anew.",
    ({ neededBytes }) => neededBytes,
  ),
  roomMetric(
    "kvorum_disk_left_seconds",
    "Until no more than that is free, at the rate of the last 30 minutes; only while room shrinks.",
    ({ leftMs }) => (leftMs === null ? null : leftMs / 1000),
  ),
  roomMetric(
    "kvorum_disk_full",
    "1 while a node with the engine on disk takes no more data; deletions go on.",
    ({ isFull }) => (isFull ? 1 : 0),
  ),
];

const snapshotMetrics = plain(
  ({ node }) => node.snapshots(),
  [
    ["kvorum_snapshots_total", "Snapshots that were finished.", ({ count }) => count],
    [
      "kvorum_snapshot_running",
      "1 while a snapshot is written.",
      ({ running }) => (running ? 1 : 0),
    ],
    ["kvorum_snapshot_ok", "0 when the last snapshot failed.", ({ lastOk }) => (lastOk ? 1 : 0)],
    [
      "kvorum_snapshot_time_seconds",
      "When the newest snapshot was finished, in Unix time; the start of the node before the " +
        "first.",
      ({ lastAtMs }) => lastAtMs / 1000,
    ],
    [
      "kvorum_snapshot_duration_seconds",
      "How long the last snapshot took; 0 before the first.",
      ({ lastDurationMs }) => Math.max(0, lastDurationMs) / 1000,
    ],
    ["kvorum_snapshot_bytes", "Size of the last snapshot.", ({ lastBytes }) => lastBytes],
  ],
);

/** They have no sample where all values are in memory. */
function valueMetric(
  name: string,
  type: "counter" | "gauge",
  help: string,
  samplesOf: (view: ValuesView) => readonly (readonly [value: number, ...labels: string[]])[],
  ...labels: readonly string[]
): Metric<RespServer> {
  const read: Metric<RespServer>["read"] = ({ node }, samples) => {
    const view = node.values();
    if (view === null) return;
    for (const [value, ...texts] of samplesOf(view)) samples.add(value, ...texts);
  };
  return { name, type, help: `${help} Only with the engine on disk.`, labels, read };
}

const valueMetrics: readonly Metric<RespServer>[] = [
  valueMetric(
    "kvorum_value_hits_total",
    "counter",
    "Times that a command found a value in memory, perhaps since it was read ahead.",
    ({ hits }) => [[hits]],
  ),
  valueMetric(
    "kvorum_value_reads_total",
    "counter",
    "Values, and groups of keys, that were read from disk: `ahead` of their command, while " +
      "others ran; or `blocking`, while the event loop stood still.",
    ({ readAhead, readBlocking }) => [
      [readAhead, "ahead"],
      [readBlocking, "blocking"],
    ],
    "kind",
  ),
  valueMetric(
    "kvorum_value_reads_waiting",
    "gauge",
    "Values that are being read from disk.",
    ({ waiting }) => [[waiting]],
  ),
  valueMetric(
    "kvorum_value_cache_waits_total",
    "counter",
    "Times that a command, or rewriting, had to wait for room in the cache.",
    ({ roomWaits }) => [[roomWaits]],
  ),
  valueMetric(
    "kvorum_value_cache_limit_bytes",
    "gauge",
    "Data in memory (`kvorum_data_bytes`, `live`) above which values and keys leave it.",
    ({ limitBytes }) => [[limitBytes]],
  ),
  valueMetric(
    "kvorum_value_log_bytes",
    "gauge",
    "Room that values and keys take on disk: `live`, which is in use, and `dead`.",
    ({ diskBytes, liveDiskBytes }) => [
      [liveDiskBytes, "live"],
      [diskBytes - liveDiskBytes, "dead"],
    ],
    "state",
  ),
  valueMetric(
    "kvorum_damaged_entries",
    "gauge",
    "Values, and groups of keys, that are known to be damaged on disk and are not mended.",
    ({ scrub }) => [[scrub.damagedEntries]],
  ),
  valueMetric(
    "kvorum_mended_entries_total",
    "counter",
    "Values, and groups of keys, that were damaged on disk and are mended.",
    ({ scrub }) => [[scrub.mendedEntries]],
  ),
  valueMetric(
    "kvorum_scrub_read_bytes_total",
    "counter",
    "Bytes of values and keys that were read in the background, to find damage.",
    ({ scrub }) => [[scrub.readBytes]],
  ),
  valueMetric(
    "kvorum_scrub_late_seconds",
    "gauge",
    "How far that is behind its plan of reading everything once a week.",
    ({ scrub }) => [[scrub.lateMs / 1000]],
  ),
];

/** Metrics of memory, log and snapshots. */
export const dataMetrics: readonly Metric<RespServer>[] = [
  {
    name: "kvorum_keys",
    type: "gauge",
    help: "Keys by database, those with an expiry among them; empty databases have no sample.",
    labels: ["database"],
    read: ({ node }, samples) => {
      node.keyspace().databases.forEach(({ keys }, database) => {
        if (keys > 0) samples.add(keys, database);
      });
    },
  },
  {
    name: "kvorum_data_bytes",
    type: "gauge",
    help:
      "Memory of the data: `live`, `dead` (will be used again), `held` (the part of `live` that " +
      "is kept for a snapshot alone).",
    labels: ["state"],
    read: ({ node }, samples) => {
      const { liveBytes, deadBytes, heldBytes } = node.keyspace();
      samples.add(liveBytes, "live");
      samples.add(deadBytes, "dead");
      samples.add(heldBytes, "held");
    },
  },
  {
    name: "kvorum_token_bytes",
    type: "gauge",
    help: "Memory of what is remembered of writes with tokens for 15 minutes; no part of the data.",
    read: ({ node }, samples) => samples.add(node.keyspace().tokenBytes),
  },
  {
    name: "kvorum_retried_write_bytes",
    type: "gauge",
    help: "Memory of what is remembered of writes through other nodes, should they come again.",
    read: ({ node }, samples) => samples.add(node.report.progress().retriedWriteBytes),
  },
  {
    name: "kvorum_data_limit_bytes",
    type: "gauge",
    help: "The limit of data in memory (`maxmemory`); 0: none.",
    read: ({ node }, samples) => samples.add(node.settings.maxMemoryBytes),
  },
  ...keyspaceMetrics,
  ...valueMetrics,
  ...roomMetrics,
  ...logMetrics,
  {
    name: "kvorum_log_write_seconds",
    type: "histogram",
    help: "Time of a write of the log until it was on disk.",
    read: ({ node }, samples) => samples.addHistogram(node.logWrites()),
  },
  ...snapshotMetrics,
];
