// Formats the table of nodes in `kvorum status`.
import { durationText, lagText } from "../../base/durations.ts";
import { bytesText } from "../../base/sizes.ts";
import type { StatusReport } from "../../server/report/types.ts";
import { textTable } from "../../terminal/text-table.ts";
import type { QueriedNode } from "./cluster-status.ts";
import { isRemoved, isVoting, lagOf, leaderOf, seenBy } from "./status-health.ts";

const HEADINGS = [
  "NODE",
  "ZONE",
  "ADDRESS",
  "ROLE",
  "TERM",
  "APPLIED",
  "LAG",
  "KEYS",
  "MEMORY",
  "DISK",
  "FREE",
  "SYNC",
  "VERSION",
  "LEADS",
] as const;
type Heading = (typeof HEADINGS)[number];
type Row = Partial<Record<Heading, string | undefined>>;

const LEFT_ALIGNED = new Set<Heading>(["ZONE", "ADDRESS", "ROLE", "VERSION"]);
/** These columns are omitted, in this order, until the table fits the terminal. */
const DISPENSABLE: readonly Heading[] = ["TERM", "APPLIED", "DISK", "MEMORY", "KEYS", "ZONE"];

/** Returns the lines of the table. A column is shown only if some node has a value for it. */
export function nodeTable(nodes: readonly QueriedNode[], width: number): string[] {
  const leader = leaderOf(nodes);
  const view = leader ?? nodes.find(({ report }) => report !== null)?.report ?? null;
  const rows = nodes.map((node) => rowOf(node, leader, view));
  for (let count = 0; ; count++) {
    const omitted = new Set(DISPENSABLE.slice(0, count));
    const shown = HEADINGS.filter((name) => !omitted.has(name) && rows.some((row) => row[name]));
    const lines = textTable(
      shown.map((heading) => ({ heading, side: LEFT_ALIGNED.has(heading) ? "left" : "right" })),
      rows.map((row, at) =>
        shown.map((name) => row[name] || (nodes[at]!.isUpIndirectly ? "?" : "-")),
      ),
    );
    if (count === DISPENSABLE.length || lines.every(({ length }) => length <= width)) return lines;
  }
}

function rowOf(node: QueriedNode, leader: StatusReport | null, view: StatusReport | null): Row {
  const { address, nodeId, zone, report, start, isUpIndirectly } = node;
  const seen = seenBy(report ?? view, nodeId);
  const known = {
    NODE: String(nodeId ?? "?"),
    ZONE: zone,
    ADDRESS: address,
    VERSION: report?.version ?? seen?.version ?? "",
  };
  if (isRemoved(node)) return { ...known, ROLE: "removed" };
  if (start !== null) return { ...known, ROLE: start.isJoining === true ? "empty" : "starting" };
  if (report === null && !isUpIndirectly)
    return { ...known, ROLE: seen?.downMs ? `down ${durationText(seen.downMs)}` : "down" };
  const shards = leader?.shards ?? [];
  const led = shards.filter((shard) => shard.leader === nodeId);
  const freeBytes = report?.room?.freeBytes ?? seen?.freeBytes ?? null;
  const up = {
    ...known,
    FREE: freeBytes === null ? "" : bytesText(freeBytes),
    SYNC: seen?.diskLatencyUsec ? `${(seen.diskLatencyUsec / 1000).toFixed(1)} ms` : "",
    LEADS: shards.length > 1 ? `${led.length}/${shards.length}` : "",
  };
  if (report !== null) return { ...up, ...reportedCells(report, leader) };
  const { isVoter = false, lagBytes = null, lagMs } = seen ?? {};
  const follows = isVoter ? "follower" : "learner";
  return {
    ...up,
    ROLE: leader?.leaderId === nodeId ? "leader" : follows,
    LAG: lagBytes === null ? "-" : lagText(lagBytes, lagMs!),
  };
}

function reportedCells(report: StatusReport, leader: StatusReport | null): Row {
  const { role, shards, diskBytes } = report;
  return {
    ROLE: role === "follower" && !isVoting(report, leader) ? "learner" : role,
    TERM: String(report.term),
    APPLIED: String(report.appliedIndex),
    // A node that leads some shards is a follower in others, so it can lag too.
    LAG: role === "leader" && shards.length === 0 ? "-" : (lagOf(report, leader)?.text ?? "-"),
    KEYS: String(report.localKeys),
    MEMORY: bytesText(report.residentBytes),
    DISK: diskBytes === null ? "" : bytesText(diskBytes),
  };
}

/** Whether some nodes store only some of the shards. */
export function hasDifferentShards({ sharing, shards, nodes }: StatusReport): boolean {
  const { copies } = sharing;
  return shards.length > 1 && copies > 0 && copies < nodes.length;
}
