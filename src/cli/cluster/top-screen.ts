// Renders the screen of `kvorum top`: as many lines as fit, with the most important ones first.
import { quoted } from "../../terminal/reply-format.ts";
import { bytesText } from "../../base/sizes.ts";
import { lagText } from "../../base/durations.ts";
import { listText } from "../../server/report/health/problem-text.ts";
import type { NodeReport, ShardReport } from "../../server/report/types.ts";
import { type Column, textTable } from "../../terminal/text-table.ts";
import { type TopSample, writeLatencyQuantile } from "./top-reader.ts";
import { transferLines } from "./transfer-text.ts";

const BARS = "▁▂▃▄▅▆▇█";
const SHARDS_MAX = 4;
/** A key with fewer uses per second is not hot, even if no key has more. */
const HOT_RATE_MIN = 0.1;

const NODE_COLUMNS: readonly Column[] = [
  { heading: "NODE", side: "right" },
  { heading: "ADDRESS" },
  { heading: "ROLE" },
  { heading: "OPS/S", side: "right" },
  { heading: "BUSY", side: "right" },
  { heading: "CLIENTS", side: "right" },
  { heading: "KEYS", side: "right" },
  { heading: "MEMORY", side: "right" },
  { heading: "LAG", side: "right" },
];
const SHARD_COLUMNS: readonly Column[] = [
  { heading: "SHARD", side: "right" },
  { heading: "SLOTS" },
  { heading: "LEADER", side: "right" },
  { heading: "NODES" },
  { heading: "TERM", side: "right" },
  { heading: "ENTRIES", side: "right" },
  { heading: "OPS/S", side: "right" },
];

/** The state that is carried over from earlier samples. */
export interface TopHistory {
  readonly writes: TopSample["writes"];
  /** The total commands per second of each sample, oldest first. */
  readonly rates: readonly number[];
  /** The time since the displayed sample was requested. */
  readonly ageMs: number;
  /** The error of the last attempt to sample. Empty if it succeeded. */
  readonly problem: string;
}

/** Returns the total commands per second of all nodes. */
export function rateOf({ stats }: TopSample): number {
  return [...stats.values()].reduce((sum, { commandsPerSecond }) => sum + commandsPerSecond, 0);
}

/** Renders the lines for a terminal of the given size. */
export function topScreen(
  sample: TopSample,
  history: TopHistory,
  { columns, rows }: { readonly columns: number; readonly rows: number },
): string[] {
  const { shards } = sample.cluster;
  const more = shards.length - SHARDS_MAX;
  const lines = [
    headline(sample, history),
    `${Math.round(rateOf(sample))} commands/s ${sparkline(history.rates, 30)}  ` +
      latency(sample, history),
    "",
    ...textTable(NODE_COLUMNS, nodeRows(sample)),
    ...transfersOf(sample),
    "",
    ...textTable(SHARD_COLUMNS, shardRows(sample)),
    ...(more > 0 ? [`and ${more} more shards`] : []),
    "",
    ...hotKeyLines(sample),
  ];
  return lines.slice(0, rows).map((line) => line.slice(0, columns));
}

function headline({ cluster, stats, starts }: TopSample, { ageMs, problem }: TopHistory): string {
  const { nodes, shards, version } = cluster;
  const missing = nodes.filter(({ id }) => !stats.has(id) && !starts.has(id));
  const absent = (["down", "unreachable"] as const).flatMap((absence) => {
    const ids = missing.filter((node) => absenceOf(node) === absence).map(({ id }) => id);
    if (ids.length === 0) return [];
    return `${listText("node", ids)} ${ids.length === 1 ? "is" : "are"} ${absence}`;
  });
  const rejecting = [...stats].filter(([, { writeRefusal }]) => writeRefusal).map(([id]) => id);
  const behind = nodes.filter(({ isBehind }) => isBehind === true).map(({ id }) => id);
  const leaderless = shards.filter(({ leader }) => leader === null).length;
  const warnings = [
    ...(problem === "" ? [] : [problem]),
    ...absent,
    ...[...starts].map(([id, progress]) => `node ${id} is starting (${progress})`),
    ...(rejecting.length > 0 ? [`writes rejected by node ${rejecting.join(", ")}`] : []),
    ...(leaderless > 0
      ? [`${leaderless} ${leaderless === 1 ? "shard" : "shards"} without a leader`]
      : []),
    ...(behind.length > 0 ? [`node ${behind.join(", ")} behind`] : []),
  ];
  const state = warnings.length === 0 ? "all up, none behind" : warnings.join("; ");
  const age = `${Math.floor(ageMs / 1000)} s ago`;
  const count = `${nodes.length} ${nodes.length === 1 ? "node" : "nodes"}`;
  return `kvorum ${version}, ${age}: ${count}, ${state}   (q to quit)`;
}

/** Describes a node that did not reply. It is not down if its peers can reach it. */
function absenceOf({ isOnline, downMs }: NodeReport): "down" | "unreachable" {
  return !isOnline || typeof downMs === "number" ? "down" : "unreachable";
}

function latency({ writes }: TopSample, history: TopHistory): string {
  const [half, most] = [0.5, 0.99].map((part) =>
    writeLatencyQuantile(history.writes, writes, part),
  );
  if (half === null || half === undefined) return "no writes";
  return `write p50 <= ${milliseconds(half)}, p99 <= ${milliseconds(most!)}`;
}

function milliseconds(seconds: number): string {
  const ms = seconds * 1000;
  return `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;
}

/** Lists the nodes that are receiving a snapshot. */
function transfersOf({ cluster, stats }: TopSample): string[] {
  const reported = [...stats.values()].flatMap(({ transfers }) => transfers ?? []);
  const isSharded = cluster.shards.length > 1;
  return transferLines(reported, isSharded);
}

/** Renders the last `count` values as a sparkline, scaled to the highest one. */
function sparkline(values: readonly number[], count: number): string {
  const shown = values.slice(-count);
  const most = Math.max(1, ...shown);
  return shown.map((value) => BARS[Math.round((value / most) * (BARS.length - 1))]).join("");
}

function nodeRows({ cluster, stats, starts }: TopSample): string[][] {
  return cluster.nodes.map((node) => {
    const { id, host, port, isVoter, leads, lagBytes, lagMs } = node;
    const found = stats.get(id);
    const address = `${host}:${port}`;
    if (found === undefined) {
      const absence = starts.has(id) ? "starting" : absenceOf(node);
      return [String(id), address, absence, "-", "-", "-", "-", "-", "-"];
    }
    const shardCount = cluster.shards.length;
    const leader = shardCount > 1 ? `leader ${leads.length}/${shardCount}` : "leader";
    const role = leads.length > 0 ? leader : isVoter ? "follower" : "learner";
    return [
      String(id),
      address,
      role,
      String(Math.round(found.commandsPerSecond)),
      `${Math.round(found.loopBusyRatio * 100)} %`,
      String(found.clients),
      String(found.keys),
      bytesText(found.memory.residentBytes),
      // The column fits only one value: the lag in bytes, or in seconds from one second on.
      typeof lagBytes === "number" && typeof lagMs === "number"
        ? lagText(lagMs < 1000 ? lagBytes : 0, lagMs)
        : "-",
    ];
  });
}

/** Lists the busiest shards in the order of their numbers. */
function shardRows({ cluster, shardLoads }: TopSample): string[][] {
  const loadOf = ({ number }: ShardReport) => shardLoads.get(number);
  const byLoad = cluster.shards.toSorted(
    (left, right) => (loadOf(right) ?? 0) - (loadOf(left) ?? 0),
  );
  const busiest = new Set(byLoad.slice(0, SHARDS_MAX));
  const shown = cluster.shards.filter((shard) => busiest.has(shard));
  return shown.map((shard) => [
    String(shard.number),
    slotsText(shard),
    shard.leader === null ? "none" : String(shard.leader),
    shard.nodes.join(" "),
    String(shard.term),
    // The reporting node has no commit index for a shard of which it has no replica.
    shard.nodes.includes(cluster.self) ? String(shard.commitIndex) : "-",
    loadOf(shard)?.toFixed(0) ?? "-",
  ]);
}

/** Returns text such as `0-99` or `0-99 and 2 more`. A new shard has no slots. */
function slotsText({ slots }: ShardReport): string {
  if (slots.length === 0) return "none";
  const [first, last] = slots[0]!;
  const more = slots.length - 1;
  return `${first}-${last}${more === 0 ? "" : ` and ${more} more`}`;
}

/** Keys are arbitrary bytes, so terminal control characters are escaped. */
function hotKeyLines({ hotKeys }: TopSample): string[] {
  const hot = hotKeys.filter(({ perSecond }) => perSecond >= HOT_RATE_MIN);
  if (hot.length === 0) return [];
  const rows = hot.map(({ key, perSecond }) => [perSecond.toFixed(1), quoted(Buffer.from(key))]);
  return textTable([{ heading: "USES/S", side: "right" }, { heading: "HOT KEY" }], rows);
}
