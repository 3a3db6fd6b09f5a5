// The MEMORY subcommands that report on the server. MEMORY USAGE is a data command and is defined
// elsewhere.
import { limits } from "../../base/limits/limits.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { SessionCommand } from "../core/feature.ts";
import { humanBytes, ratio } from "../info/section.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { Session } from "../core/session.ts";
import { container } from "./family.ts";
import { clientBufferBytes } from "../info/server-sections.ts";
import { UsedMemory } from "../info/used-memory.ts";
import { allocatedBytes } from "../report/state-report.ts";

/** Below this allocation, DOCTOR skips the ratio checks, which are meaningless for a small heap. */
const DOCTOR_BYTES_MIN = 64 * 1024 * 1024;
/**
 * The ratios above which DOCTOR reports a problem: resident to allocated memory, and dead to live
 * data.
 */
const RESIDENT_RATIO_MAX = 1.4;
const DEAD_RATIO_MAX = 0.25;
/** The ratio of idempotency token records to live data above which DOCTOR reports a problem. */
const TOKEN_RATIO_MAX = 0.1;
const TOKEN_BYTES_MIN = 4 * 1024 * 1024;

/** A statistic, whose value is an integer or a double formatted as text. */
type MemoryStat = readonly [name: string, value: number | string];

function memoryStats(server: RespServer): readonly MemoryStat[] {
  const { node, backend } = server;
  const keyspace = node.keyspace();
  const process = node.process();
  const { usedBytes: used, peakBytes: peak } = server.get(UsedMemory).sample(keyspace);
  const allocated = allocatedBytes(node, keyspace);
  const active = process.heapTotalBytes + process.externalBytes;
  const keys = keyspace.databases.reduce((sum, database) => sum + database.keys, 0);
  return [
    ["peak.allocated", peak],
    ["total.allocated", used],
    ["startup.allocated", 0],
    ["replication.backlog", 0],
    ["clients.slaves", 0],
    ["clients.normal", clientBufferBytes(server)],
    ["cluster.links", 0],
    ["aof.buffer", backend.pendingBytes],
    ["lua.caches", 0],
    ["functions.caches", 0],
    ["overhead.total", 0],
    ["keys.count", keys],
    ["keys.bytes-per-key", keys === 0 ? 0 : Math.floor(used / keys)],
    ["dataset.bytes", keyspace.liveBytes],
    ["dataset.percentage", ratio(keyspace.liveBytes * 100, used)],
    ["peak.percentage", ratio(used * 100, peak)],
    ["allocator.allocated", allocated],
    ["allocator.active", active],
    ["allocator.resident", process.rssBytes],
    ["allocator-fragmentation.ratio", ratio(active, allocated)],
    ["allocator-fragmentation.bytes", active - allocated],
    ["allocator-rss.ratio", ratio(process.rssBytes, active)],
    ["allocator-rss.bytes", process.rssBytes - active],
    ["rss-overhead.ratio", ratio(1, 1)],
    ["rss-overhead.bytes", 0],
    ["fragmentation", ratio(process.rssBytes, allocated)],
    ["fragmentation.bytes", process.rssBytes - allocated],
  ];
}

function stats(session: Session, _args: Args, reply: ReplyWriter): void {
  const all = memoryStats(session.server);
  reply.map(all.length);
  for (const [name, value] of all) {
    reply.bulkText(name);
    if (typeof value === "number") reply.integer(value);
    else reply.double(value);
  }
}

function doctor(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.verbatim("txt", `${diagnosis(session.server)}\n`);
}

function diagnosis({ node }: RespServer): string {
  const keyspace = node.keyspace();
  const used = allocatedBytes(node, keyspace);
  const { rssBytes } = node.process();
  const { liveBytes, deadBytes, tokenBytes } = keyspace;
  const findings: string[] = [];
  // Check this before the low-memory case, because with a small `maxmemory`, writes with tokens are
  // rejected even at low memory use.
  if (tokenBytes > Math.max(TOKEN_BYTES_MIN, liveBytes * TOKEN_RATIO_MAX)) {
    findings.push(
      "Stored replies for idempotency tokens (KV.ONCE, Idempotency-Key) use " +
        `${humanBytes(tokenBytes)}, in addition to ${humanBytes(liveBytes)} of data. Each reply ` +
        `expires ${limits.tokenMsMax / 60_000} minutes after its write and cannot be freed ` +
        "earlier.",
    );
  }
  if (used < DOCTOR_BYTES_MIN) {
    return findings[0] ?? `Memory use is low (${humanBytes(used)}).`;
  }
  if (rssBytes > used * RESIDENT_RATIO_MAX) {
    findings.push(
      `The process has ${humanBytes(rssBytes)} of resident memory, of which ` +
        `${humanBytes(used)} is allocated. The rest has been freed, but the operating system has ` +
        "not reclaimed it yet.",
    );
  }
  if (deadBytes > liveBytes * DEAD_RATIO_MAX) {
    findings.push(
      `Deleted or overwritten data occupies ${humanBytes(deadBytes)}, in addition to ` +
        `${humanBytes(liveBytes)} of live data. Background compaction reclaims it when the load ` +
        "is low.",
    );
  }
  return findings.length === 0 ? "No memory problems were detected." : findings.join("\n");
}

const SPECIAL_TIPS = [
  "nondeterministic_output",
  "request_policy:all_shards",
  "response_policy:special",
];

/** MEMORY and its server-level subcommands. */
export const memoryCommands: readonly SessionCommand[] = container(
  {
    name: "memory",
    group: "server",
    summary: "A container for memory diagnostics commands.",
    since: "4.0.0",
  },
  [
    {
      name: "doctor",
      flags: [],
      tips: SPECIAL_TIPS,
      summary: "Reports memory problems in human-readable form.",
      since: "4.0.0",
      run: doctor,
    },
    {
      name: "malloc-stats",
      flags: [],
      tips: SPECIAL_TIPS,
      summary: "Replies that allocator statistics are not supported.",
      since: "4.0.0",
      run: (_session, _args, reply) =>
        reply.bulkText("Stats not supported for the current allocator"),
    },
    {
      name: "purge",
      flags: [],
      tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
      summary: "Has no effect, because free memory is released automatically.",
      since: "4.0.0",
      run: (_session, _args, reply) => reply.ok(),
    },
    {
      name: "stats",
      flags: [],
      tips: SPECIAL_TIPS,
      summary: "Returns memory usage statistics.",
      since: "4.0.0",
      run: stats,
    },
  ],
);
