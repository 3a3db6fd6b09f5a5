// Formats the output of `kvorum status` as text or JSON: a table of nodes, followed by warnings and
// advice for the operator.
import type {
  CrossShardPrefix,
  StandbyReport,
  DistributionReport,
  StatusReport,
} from "../../server/report/types.ts";
import { type QueriedNode, startupText } from "./cluster-status.ts";
import { crossShardLines } from "./cross-shard-text.ts";
import { standbyText } from "./standby-text.ts";
import { busyValueLines, scrubLines } from "./scrub-text.ts";
import { placementLines } from "./placement-text.ts";
import { durationText } from "../../base/durations.ts";
import { transferLines } from "./transfer-text.ts";
import {
  healthOf,
  isListOutdated,
  isRemoved,
  leaderOf,
  membersOf,
  seenBy,
} from "./status-health.ts";
import { hasDifferentShards, nodeTable } from "./status-table.ts";
import type { Problem } from "../../server/report/health/problem.ts";
import { groupProblems, summaryWithPrefixes } from "../../server/report/health/problem-text.ts";
import { wrapIndented } from "../../terminal/text-table.ts";

type QueriedNodes = readonly QueriedNode[];
type Prefixes = readonly CrossShardPrefix[] | null;

/** Formats the status as text. The lines below the table are wrapped at `columns`. */
export function statusText(
  nodes: QueriedNodes,
  columns: number = Infinity,
  prefixes: Prefixes = null,
): string {
  const leader = leaderOf(nodes);
  const following = standbyReportOf(nodes);
  const follows =
    following === null || following.state === "stopped"
      ? []
      : [`this cluster ${standbyText(following)}`];
  const crossing = crossShardLines(leader?.sharing.crossShard, prefixes);
  const lines = [
    ...adviceOn(nodes, prefixes),
    ...crossing,
    ...follows,
    ...scrubLines(nodes),
    ...backupLines(nodes),
  ];
  const advice = lines.map((line) => wrapIndented(line, columns));
  return [...nodeTable(nodes, columns), "", ...advice].join("\n");
}

/**
 * Returns the lines about the cluster as a whole: urgent problems, its overall state, then details.
 */
export function adviceOn(nodes: QueriedNodes, prefixes: Prefixes = null): string[] {
  const members = membersOf(nodes);
  const removed = nodes.filter(isRemoved).map(({ nodeId, address }) => {
    return (
      `node ${nodeId} (${address}) was removed from the cluster and no longer serves ` +
      "requests. Stop it"
    );
  });
  if (!isListOutdated(nodes)) return [...adviceOnMembers(members, prefixes), ...removed];
  const member = members.find(({ report }) => report !== null);
  const example = member === undefined ? "" : `, such as ${member.address}`;
  return [
    ...removed,
    `this list is from a removed node and may be outdated. Connect to a member${example}`,
  ];
}

function adviceOnMembers(nodes: QueriedNodes, prefixes: Prefixes): string[] {
  const leader = leaderOf(nodes);
  const { problems, isHealthy, tolerance } = healthOf(nodes);
  const unresponsive = nodes.filter(({ report, start }) => report === null && start === null);
  const transfers = nodes.flatMap(({ report }) => report?.transfers ?? []);
  return [
    ...groupProblems(problems).map((problem) => {
      const { severity, remedy, code } = problem;
      // A remedy can end with a command, after which the code would look like an argument.
      return `${severity}: [${code}] ${summaryWithPrefixes(problem, prefixes)}. ${remedy}`;
    }),
    ...(tolerance === null ? [] : [isHealthy ? `healthy: ${tolerance}` : tolerance]),
    ...(leader === null ? [] : placementLines(placementOf(problems, leader), leader.hosts)),
    ...downLines(unresponsive.filter(({ isUpIndirectly }) => !isUpIndirectly)),
    ...unresponsive.filter(({ isUpIndirectly }) => isUpIndirectly).map(unreachableText),
    ...releaseLines(nodes),
    ...busyValueLines(nodes),
    ...startingLines(nodes),
    ...transferLines(transfers, (leader?.shards.length ?? 0) > 0),
  ];
}

/**
 * Returns the distribution report, without the capacity forecast of nodes that already get a
 * warning about disk space.
 */
function placementOf(problems: readonly Problem[], { sharing }: StatusReport): DistributionReport {
  const short = new Set(
    problems.flatMap(({ code, nodes }) =>
      code === "disk-low" || code === "disk-full" ? nodes : [],
    ),
  );
  const capacities = sharing.capacities.map((each) =>
    short.has(each.nodeId) ? Object.assign({}, each, { leftMs: null }) : each,
  );
  return { ...sharing, capacities };
}

function startingLines(nodes: QueriedNodes): string[] {
  return nodes.flatMap(({ start, nodeId, address }) => {
    return start === null ? [] : [startupText(start, nodeId === null ? address : `node ${nodeId}`)];
  });
}

/** Explains why a node that responds may count as down. */
function releaseLines(nodes: QueriedNodes): string[] {
  const reports = nodes.flatMap(({ report }) => report ?? []);
  for (const own of reports) {
    const other = reports.find(
      (each) => each.version !== own.version && seenBy(own, each.nodeId)?.isOnline === false,
    );
    if (other === undefined) continue;
    return [
      `node ${own.nodeId} (${own.version}) and node ${other.nodeId} (${other.version}) are ` +
        "running, but not connected. If their logs say that the releases are incompatible, " +
        "upgrade all nodes with a full stop, as docs/operations/upgrades.md describes",
    ];
  }
  return [];
}

function downLines(down: QueriedNodes): string[] {
  return down.map(({ address, failure }) => {
    return failure.includes(address) ? failure : `${address} is unreachable: ${failure}`;
  });
}

/** The other nodes can reach this node, so the problem is on the host that runs the command. */
function unreachableText({ nodeId, address, failure }: QueriedNode): string {
  return `node ${nodeId} (${address}) is up, but cannot be reached from here: ${failure}`;
}

/** Prefers the leader's report. */
function bestReportOf(nodes: QueriedNodes): StatusReport | null {
  return leaderOf(nodes) ?? nodes.find(({ report }) => report !== null)?.report ?? null;
}

/** Returns the standby status, preferably the leader's. Null if the cluster is not a standby. */
function standbyReportOf(nodes: QueriedNodes): StandbyReport | null {
  return bestReportOf(nodes)?.following ?? null;
}

/** Describes the newest backup, unless it is stale and therefore among the problems. */
function backupLines(nodes: QueriedNodes): string[] {
  const backups = bestReportOf(nodes)?.backups;
  if (backups === undefined) return [];
  if (backups.length === 0) return ["no backup yet. To create one, run kvorum backup DIR"];
  const { where, timeMs, ageMs, follows, isOld } = backups[0]!;
  const reach = `up to ${new Date(timeMs).toISOString()} (${durationText(ageMs)} ago) in ${where}`;
  return isOld ? [] : [`backup: ${reach}${follows ? ", continuous" : ""}`];
}

/** Formats the status as JSON. */
export function statusJson(nodes: QueriedNodes, prefixes: Prefixes = null): string {
  const leader = leaderOf(nodes);
  const { isHealthy, problems } = healthOf(nodes);
  const summary = {
    healthy: isHealthy,
    problems,
    leader: leader?.role === "leader" ? leader.nodeId : (leader?.leaderId ?? null),
    term: leader?.term ?? null,
    voters: leader?.voters ?? null,
    advice: adviceOn(nodes, prefixes),
    backups: bestReportOf(nodes)?.backups ?? [],
    following: standbyReportOf(nodes),
    sharing: leader?.sharing ?? null,
    ...(prefixes !== null && { crossShardPrefixes: prefixes }),
    nodes: nodes.map((node) => nodeJson(node, leader)),
    ...(leader === null || leader.shards.length === 0 ? {} : { shards: leader.shards }),
  };
  return JSON.stringify(summary, null, 2);
}

function nodeJson(node: QueriedNode, leader: StatusReport | null): object {
  const { address, name, nodeId, zone, report, failure, start, isUpIndirectly } = node;
  const { diskLatencyUsec = null, downMs = null } = seenBy(report ?? leader, nodeId) ?? {};
  const online = report !== null || isUpIndirectly;
  const who = { address, name, nodeId, zone, online, diskLatencyUsec, downMs };
  if (report === null) return { ...who, failure, start, lag: null, lagBytes: null, lagMs: null };
  const { peerTls: _a, nodes: _b, shards: _c, backups: _d, sharing: _e, ...rest } = report;
  const { joinSettings: _f, problems: _g, ...details } = rest;
  const lag = leader === null ? null : entriesBehind(leader, report);
  const { lagBytes = null, lagMs = null } = seenBy(leader, nodeId) ?? {};
  return { ...who, ...details, lag, lagBytes, lagMs };
}

/**
 * Returns a node's lag in log entries. The reported indexes are sums over a node's shards, so they
 * cannot be compared if nodes store different shards. The result is then null.
 */
function entriesBehind(leader: StatusReport, { appliedIndex }: StatusReport): number | null {
  return hasDifferentShards(leader) ? null : Math.max(0, leader.lastIndex - appliedIndex);
}
