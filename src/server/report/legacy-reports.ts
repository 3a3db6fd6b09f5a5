// Builds reports from the INFO and metrics text of earlier releases, which have no JSON reports and
// which tools encounter during an upgrade. No other code parses that text. Those releases never
// change, so a field added to a report needs only a default here.
import type {
  Bucket,
  CommandCounts,
  NodeReport,
  PeerTls,
  StageBuckets,
  StatusReport,
  TransferReport,
} from "./types.ts";

/** The INFO sections that {@link statusOfInfo} reads. */
export const STATUS_SECTIONS = ["server", "memory", "keyspace", "persistence", "kvorum"] as const;

/** A parsed numbered line of INFO, such as `member_2:voter=1,online=1`. */
interface NumberedInfoLine {
  readonly id: number;
  readonly text: string;
  readonly parts: ReadonlyMap<string, string>;
  readonly number: (name: string) => number;
}

/** Builds a node's status report from its INFO fields. COMPAT(beside 0.2.0) */
export function statusOfInfo(fields: ReadonlyMap<string, string>): StatusReport {
  const number = (name: string): number => Number(fields.get(name) ?? 0);
  const expirations = linesOf(fields, "certificate_").map((line) => line.number("end") * 1000);
  return {
    nodeId: number("node_id"),
    role: fields.get("role") as StatusReport["role"],
    leaderId: number("leader_id"),
    voters: number("voters"),
    members: number("members"),
    hosts: number("hosts"),
    term: number("term"),
    lastIndex: number("last_index"),
    commitIndex: number("commit_index"),
    appliedIndex: number("applied_index"),
    snapshotIndex: number("snapshot_index"),
    clusterId: fields.get("cluster_id") ?? "",
    version: fields.get("kvorum_version") ?? "",
    usedBytes: number("used_memory"),
    residentBytes: number("used_memory_rss"),
    diskBytes: fields.has("value_log_bytes") ? number("value_log_bytes") : null,
    keys: linesOf(fields, "db").reduce((sum, line) => sum + line.number("keys"), 0),
    writeRefusal: fields.get("write_refusal") ?? "",
    isLogFull: fields.get("aof_last_write_status") === "err",
    transfers: linesOf(fields, "transfer_").map(transferOf),
    certificateEndMs: expirations.length === 0 ? null : Math.min(...expirations),
    peerTls: (fields.get("peer_tls") ?? null) as PeerTls | null,
    nodes: linesOf(fields, "member_").map(nodeOf),
    shards: linesOf(fields, "shard_").map((line) => {
      return { id: line.id, slots: line.number("slots"), leader: line.number("leader") };
    }),
  };
}

function linesOf(fields: ReadonlyMap<string, string>, prefix: string): NumberedInfoLine[] {
  return [...fields].flatMap(([name, text]) => {
    const id = name.startsWith(prefix) ? Number(name.slice(prefix.length)) : Number.NaN;
    return Number.isNaN(id) ? [] : [lineOf(id, text)];
  });
}

function lineOf(id: number, text: string): NumberedInfoLine {
  const parts = new Map(text.split(",").map((part) => part.split("=") as [string, string]));
  return { id, text, parts, number: (name) => Number(parts.get(name) ?? 0) };
}

function nodeOf({ id, text, parts, number }: NumberedInfoLine): StatusReport["nodes"][number] {
  const hasLag = parts.has("lag_bytes");
  return {
    id,
    isOnline: number("online") === 1,
    isVoter: number("voter") === 1,
    // Use a regular expression, because a zone name may contain commas.
    zone: /,zone=(.*?)(?=,(?:replica|host|lag_bytes)=|$)/.exec(text)?.[1] ?? "",
    lagBytes: hasLag ? number("lag_bytes") : null,
    lagMs: hasLag ? number("lag_ms") : null,
    isBehind: hasLag ? number("behind") === 1 : null,
  };
}

function transferOf({ parts, number }: NumberedInfoLine): TransferReport {
  return {
    shard: number("shard"),
    from: number("from"),
    to: number("to"),
    phase: parts.get("phase") as TransferReport["phase"],
    bytes: number("bytes"),
    totalBytes: number("total_bytes"),
    bytesPerSecond: number("bytes_per_second"),
    leftMs: number("left_ms"),
    attempt: number("attempt"),
  };
}

/** The address at which other nodes reach a node. */
export type ReportedPeerAddress = Pick<NodeReport, "host" | "peerPort">;

/**
 * Extracts the peer addresses from CLUSTER NODES, whose lines are `NAME HOST:PORT@PEERPORT ...`.
 * COMPAT(beside 0.2.0)
 */
export function peersOfNodes(text: string): ReportedPeerAddress[] {
  return text
    .trimEnd()
    .split("\n")
    .map((line) => {
      const [address = "", peerPort] = line.split(" ")[1]?.split("@") ?? [];
      return { host: address.slice(0, address.lastIndexOf(":")), peerPort: Number(peerPort) };
    });
}

// COMPAT(beside 0.2.0)
/** Extracts command counts from the `commandstats` section of INFO, which has no histograms. */
export function countsOfInfo(section: Readonly<Record<string, string>>): CommandCounts[] {
  return Object.entries(section).map(([field, text]) => {
    const { number } = lineOf(0, text);
    return {
      name: field.replace("cmdstat_", ""),
      calls: number("calls"),
      failedCalls: number("failed_calls"),
      timedCalls: number("timed_calls"),
      usec: number("usec"),
      histogram: [],
    };
  });
}

const STAGE_BUCKET = /^kvorum_command_stage_seconds_bucket\{.*stage="(\w+)",le="(.+)"\} (\S+)$/gm;

/**
 * Extracts the write stage histograms from `/metrics`. Each bound occurs once per shard and command
 * family.
 */
export function bucketsOfMetrics(text: string): StageBuckets {
  const stages: Record<string, Bucket[]> = {};
  for (const [, stage, bound, count] of text.matchAll(STAGE_BUCKET)) {
    (stages[stage!] ??= []).push([bound === "+Inf" ? null : Number(bound), Number(count)]);
  }
  return stages;
}
