// Schemas that describe the reports of `server/report/` in the OpenAPI document.
import * as z from "zod";
import { SEVERITIES } from "../server/report/health/problem.ts";
import {
  type ClusterReport,
  type StateReport,
  SUMMED_STATS,
  type TransferReport,
} from "../server/report/types.ts";

const node = z
  .object({
    id: z.number(),
    name: z.string(),
    host: z.string(),
    port: z.number(),
    httpPort: z.number(),
    peerPort: z.number(),
    isSelf: z.boolean(),
    isOnline: z.boolean(),
    isVoter: z.boolean(),
    zone: z.string().describe("The zone of the node's host; empty if not set"),
    hostLabel: z
      .string()
      .describe("Nodes with the same label share a host; empty if the node has its own host"),
    isReplica: z.boolean().describe("Whether the node is a read replica, which never votes"),
    leads: z.array(z.string()).describe("The shards that this node leads"),
    durableIndex: z
      .number()
      .nullable()
      .describe("The last Raft log index on the node's disk; reported only by the leader"),
    lag: z
      .number()
      .nullable()
      .describe("Replication lag in Raft log entries; reported only by the leader"),
    lagBytes: z.number().nullable().describe("Replication lag in bytes of the Raft log"),
    lagMs: z.number().nullable().describe("Replication lag in milliseconds"),
    isBehind: z
      .boolean()
      .nullable()
      .describe("Whether the node lags too far behind to become leader immediately"),
    isLogFull: z
      .boolean()
      .describe("Whether the disk of the write-ahead log is full, so that the node rejects writes"),
    version: z.string().nullable().describe("Null if the node has not reported it"),
    diskLatencyUsec: z
      .number()
      .nullable()
      .describe("The duration of recent write-ahead log writes"),
    freeBytes: z.number().nullable().describe("Free disk space"),
    downMs: z
      .number()
      .nullable()
      .describe("How long the node has been down, at most the responding node's uptime"),
  })
  .meta({ id: "Node" });

const healthProblem = z
  .object({
    code: z.string(),
    severity: z.enum(SEVERITIES),
    nodes: z.array(z.number()).describe("The affected nodes"),
    shards: z.array(z.number()).describe("The affected shards"),
    summary: z.string(),
    remedy: z.string(),
    neededNodes: z.array(z.number()).describe("Stopping one of these nodes would make it worse"),
  })
  .meta({ id: "HealthProblem" });

const shard = z
  .object({
    id: z.string(),
    number: z.number().describe("The shard number as used in metrics, starting at 1"),
    firstSlot: z.number().describe("The shard's lowest hash slot, or 0 if it has none"),
    lastSlot: z.number().describe("The shard's highest hash slot, or -1 if it has none"),
    slots: z.array(z.tuple([z.number(), z.number()])).describe("Inclusive ranges of hash slots"),
    leader: z.number().nullable().describe("The leader's node ID"),
    nodes: z
      .array(z.number())
      .describe("IDs of the nodes that have a replica; other nodes report all indexes as 0"),
    role: z.enum(["leader", "follower", "candidate", "learner"]).describe("This node's Raft role"),
    term: z.number(),
    lastIndex: z.number(),
    commitIndex: z.number(),
    appliedIndex: z.number(),
    snapshotIndex: z.number(),
  })
  .meta({ id: "Shard" });

/** The schema of a {@link TransferReport}. */
export const transferSchema: z.ZodType<TransferReport> = z
  .object({
    shard: z.number(),
    from: z.number().describe("The sender's node ID; `to` is the receiver's"),
    to: z.number(),
    phase: z
      .enum(["waits", "sends", "loads", "elsewhere"])
      .describe(
        "Whether the snapshot is queued (`waits`), being sent (`sends`), being loaded by the " +
          "receiver (`loads`), or sent by another node (`elsewhere`)",
      ),
    bytes: z.number().describe("Bytes received or loaded so far"),
    totalBytes: z.number().describe("The snapshot size as far as it is known, or 0 if unknown"),
    bytesPerSecond: z.number().describe("The transfer rate, or -1 if not known yet"),
    leftMs: z.number().describe("The estimated remaining time, or -1 if unknown"),
    attempt: z
      .number()
      .describe("Transfers started since the receiver was last up to date; 0 on the receiver"),
  })
  .meta({ id: "Transfer" });

const sums = Object.fromEntries(SUMMED_STATS.map((name) => [name, z.number()]));

const totals = z
  .object({
    nodes: z.array(z.number()).describe("IDs of the included nodes; offline nodes are left out"),
    ...(sums as Record<(typeof SUMMED_STATS)[number], z.ZodNumber>),
    loopBusyRatio: z.number().describe("Event loop utilization of the busiest node, from 0 to 1"),
    busiestNode: z.number(),
    fullest: z
      .object({ node: z.number(), ratio: z.number() })
      .nullable()
      .describe(
        "The node that uses the largest fraction of its maxmemory; null if none has a limit",
      ),
  })
  .describe("Sums over all nodes, counting every replica; up to two seconds old")
  .meta({ id: "Totals" });

/** The schema of the cluster report, which lists nodes and shards. */
export const clusterSchema: z.ZodType<ClusterReport> = z
  .object({
    id: z.string(),
    self: z.number().describe("The ID of the responding node"),
    version: z.string(),
    nodes: z.array(node),
    shards: z.array(shard),
  })
  .meta({ id: "Cluster" });

/** The schema of the responding node's current state and metrics (`/v1/state`). */
export const stateSchema: z.ZodType<StateReport> = z
  .object({
    atMs: z.number().describe("Unix time in milliseconds"),
    cluster: clusterSchema,
    totals,
    problems: z.array(healthProblem).describe("The cluster's problems, the most severe first"),
    tolerance: z.string().nullable().describe("How many more failures are tolerated, as text"),
    uptimeSeconds: z.number(),
    keys: z.number(),
    clients: z.number(),
    waitingClients: z.number(),
    commandsPerSecond: z.number(),
    inputBytesPerSecond: z.number(),
    outputBytesPerSecond: z.number(),
    loopBusyRatio: z.number().describe("Event loop utilization, from 0 to 1"),
    writeRefusal: z
      .string()
      .nullable()
      .describe("The error with which writes are currently rejected, or null if they are accepted"),
    loopStallMs: z
      .number()
      .describe("The longest event loop stall since startup or CONFIG RESETSTAT"),
    memory: z.object({
      residentBytes: z.number(),
      heapBytes: z.number(),
      dataBytes: z.number(),
      maxBytes: z.number().describe("The memory limit, or 0 if there is none"),
      systemBytes: z.number(),
      isCache: z.boolean().describe("Whether maxBytes limits the cache of the disk engine"),
    }),
    log: z.object({
      bytes: z.number(),
      segments: z.number(),
      writes: z.number(),
      writtenBytes: z.number(),
      isHealthy: z.boolean(),
    }),
    transfers: z
      .array(transferSchema)
      .describe("Snapshot transfers in progress to or from this node"),
    snapshot: z.object({
      isRunning: z.boolean(),
      lastAtMs: z.number(),
      lastBytes: z.number(),
      isLastOk: z.boolean(),
    }),
    backups: z
      .array(
        z.object({
          where: z.string().describe("The host and directory of the backup"),
          timeMs: z
            .number()
            .describe("The latest reported recovery point, as Unix time in milliseconds"),
          ageMs: z.number(),
          follows: z
            .boolean()
            .describe(
              "Whether it is a continuous backup (`--follow`), which reports once a minute",
            ),
          isOld: z.boolean().describe("Whether a newer recovery point is overdue"),
        }),
      )
      .describe("The cluster's backups, newest first"),
    feed: z.object({
      logKeep: z
        .string()
        .nullable()
        .describe("The `changefeed-retention` setting, or null if the change feed is disabled"),
      keptBytes: z.number().describe("The size of the retained changes on this node"),
      readers: z.number().describe("Change feed readers connected to this node"),
    }),
    redisReplicas: z
      .array(
        z.object({
          host: z.string(),
          port: z
            .number()
            .describe("The replica's listening port, or 0 if it has not reported one"),
          state: z.enum(["wait_bgsave", "send_bulk", "loading", "online"]),
          lagBytes: z
            .number()
            .nullable()
            .describe("Bytes sent but not yet acknowledged, or null if unknown"),
          silentMs: z.number().describe("Milliseconds since the replica last responded"),
        }),
      )
      .describe("The Redis or Valkey replicas that replicate from this node"),
    following: z
      .object({
        source: z.string().describe("The hosts of the primary cluster"),
        state: z.enum(["copying", "following", "stopped"]),
        timeMs: z
          .number()
          .nullable()
          .describe("The primary cluster's time up to which data has been replicated"),
        behindMs: z.number().nullable(),
        copiedKeys: z.number().nullable().describe("Keys copied so far during the initial sync"),
        problem: z
          .string()
          .nullable()
          .describe("Why replication is stalled, or null if it is running"),
      })
      .nullable()
      .describe("The replication status of a standby cluster, or null if this is not a standby"),
    cpuSeconds: z.number(),
    hits: z.number(),
    misses: z.number(),
    expiredKeys: z.number(),
    evictedKeys: z.number(),
  })
  .meta({ id: "State" });
