// The reports of `server/report/` as the OpenAPI document describes them.
import { z } from "zod";
import { type ClusterReport, type StateReport, SUMMED } from "../server/report/types.ts";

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
    zone: z.string().describe("Where its machine stands; empty: nobody has said so"),
    hostLabel: z
      .string()
      .describe("Nodes with the same one share a machine; empty: it has one for itself"),
    isReplica: z.boolean().describe("It follows and never votes"),
    leads: z.array(z.string()).describe("Shards that it leads"),
    durableIndex: z.number().nullable().describe("Known at the leader alone"),
    lag: z.number().nullable().describe("Log entries behind the leader; known there alone"),
    lagBytes: z.number().nullable().describe("Bytes of the leader's log that it lacks"),
    lagMs: z.number().nullable().describe("How long ago its newest entry was the leader's newest"),
    isBehind: z.boolean().nullable().describe("It lacks too much to take over at once"),
    isLogFull: z.boolean().describe("The disk of its log is full: it takes no writes"),
  })
  .meta({ id: "Node" });

const shard = z
  .object({
    id: z.string(),
    number: z.number().describe("From 1, as metrics name it"),
    firstSlot: z.number().describe("The lowest of its slots; 0 without any"),
    lastSlot: z.number().describe("The highest of its slots; -1 without any"),
    slots: z.array(z.tuple([z.number(), z.number()])).describe("Ranges, both ends included"),
    leader: z.number().nullable().describe("Node id"),
    nodes: z.array(z.number()).describe("Who has a copy; at others the indexes are 0"),
    role: z.enum(["leader", "follower", "candidate", "learner"]).describe("Of this node"),
    term: z.number(),
    lastIndex: z.number(),
    commitIndex: z.number(),
    appliedIndex: z.number(),
    snapshotIndex: z.number(),
  })
  .meta({ id: "Shard" });

const transfer = z
  .object({
    shard: z.number(),
    from: z.number().describe("Node id, as `to`"),
    to: z.number(),
    phase: z
      .enum(["waits", "sends", "loads", "elsewhere"])
      .describe("It waits for its turn, is sent, is loaded there, or comes from another node"),
    bytes: z.number().describe("Of `totalBytes`, so many were taken, or loaded"),
    totalBytes: z.number().describe("As far as known; 0: not at all"),
    bytesPerSecond: z.number().describe("-1: not known yet"),
    leftMs: z.number().describe("If it goes on like this; -1: nobody knows"),
    attempt: z
      .number()
      .describe("How often one was begun since that node last had all; 0 at the receiver"),
  })
  .meta({ id: "Transfer" });

const sums = Object.fromEntries(SUMMED.map((name) => [name, z.number()]));

const totals = z
  .object({
    nodes: z.array(z.number()).describe("Who is counted: not who is away, or of an older release"),
    ...(sums as Record<(typeof SUMMED)[number], z.ZodNumber>),
    loopBusyRatio: z.number().describe("0 to 1, of the busiest node"),
    busiestNode: z.number(),
    fullest: z
      .object({ node: z.number(), ratio: z.number() })
      .nullable()
      .describe("Whose data take most of its maxmemory; null: no node has a limit"),
  })
  .describe("Added up over the nodes, copies of data included; up to two seconds old")
  .meta({ id: "Totals" });

/** Nodes and shards. */
export const clusterSchema: z.ZodType<ClusterReport> = z
  .object({
    id: z.string(),
    self: z.number().describe("Id of the node that answers"),
    version: z.string(),
    nodes: z.array(node),
    shards: z.array(shard),
  })
  .meta({ id: "Cluster" });

/** What changes from second to second at the node that answers. */
export const stateSchema: z.ZodType<StateReport> = z
  .object({
    atMs: z.number().describe("Unix time"),
    cluster: clusterSchema,
    totals,
    uptimeSeconds: z.number(),
    keys: z.number(),
    clients: z.number(),
    waitingClients: z.number(),
    commandsPerSecond: z.number(),
    inputBytesPerSecond: z.number(),
    outputBytesPerSecond: z.number(),
    loopBusyRatio: z.number().describe("0 to 1: how busy the event loop was"),
    writeRefusal: z.string().nullable().describe("What writes are told now; null: all is well"),
    loopStallMs: z.number().describe("Its longest stall since the start or CONFIG RESETSTAT"),
    memory: z.object({
      residentBytes: z.number(),
      heapBytes: z.number(),
      dataBytes: z.number(),
      maxBytes: z.number().describe("0: no limit"),
      systemBytes: z.number(),
    }),
    log: z.object({
      bytes: z.number(),
      segments: z.number(),
      writes: z.number(),
      writtenBytes: z.number(),
      isHealthy: z.boolean(),
    }),
    transfers: z.array(transfer).describe("Whole states on their way between this node and others"),
    snapshot: z.object({
      isRunning: z.boolean(),
      lastAtMs: z.number(),
      lastBytes: z.number(),
      isLastOk: z.boolean(),
    }),
    backups: z
      .array(
        z.object({
          where: z.string().describe("Machine and folder"),
          timeMs: z.number().describe("Its newest moment, as far as it has told"),
          ageMs: z.number(),
          follows: z.boolean().describe("Taken with `--follow`, which tells once a minute"),
          isOld: z.boolean().describe("A newer moment is overdue"),
        }),
      )
      .describe("Backups of the cluster, the newest first"),
    feed: z.object({
      logKeep: z.string().nullable().describe("The setting `log-keep`; null: there is no feed"),
      keptBytes: z.number().describe("Of changes in this node's files"),
      readers: z.number().describe("At this node"),
    }),
    redisReplicas: z
      .array(
        z.object({
          host: z.string(),
          port: z.number().describe("0: it has not said"),
          state: z.enum(["wait_bgsave", "send_bulk", "loading", "online"]),
          lagBytes: z.number().nullable().describe("Sent and not acknowledged; null: not known"),
          silentMs: z.number().describe("Since its last sign of life"),
        }),
      )
      .describe("Each Redis or Valkey that follows this node"),
    following: z
      .object({
        source: z.string().describe("Its hosts"),
        state: z.enum(["copying", "following", "stopped"]),
        timeMs: z.number().nullable().describe("The moment of the source that the data are of"),
        behindMs: z.number().nullable(),
        copiedKeys: z.number().nullable().describe("So far, while all keys are copied"),
        problem: z.string().nullable().describe("Why it does not go on; null: it does"),
      })
      .nullable()
      .describe("How this cluster follows another one; null: it follows none"),
    cpuSeconds: z.number(),
    hits: z.number(),
    misses: z.number(),
    expiredKeys: z.number(),
    evictedKeys: z.number(),
  })
  .meta({ id: "State" });
