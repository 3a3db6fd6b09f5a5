// Combines the problems that the queried nodes report. The server's rules also run here, for
// nodes that hang but are not yet seen as down by their peers.
import { lagText } from "../../base/durations.ts";
import { nodeRules } from "../../server/report/health/node-rules.ts";
import type { Problem } from "../../server/report/health/problem.ts";
import {
  clusterProblems,
  impairedNodes,
  isHealthy,
  RULES,
} from "../../server/report/health/problems.ts";
import { toleranceText } from "../../server/report/health/quorums.ts";
import type { MemberFacts } from "../../server/report/health/rule.ts";
import type { StatusReport } from "../../server/report/types.ts";
import type { QueriedNode } from "./cluster-status.ts";

type QueriedNodes = readonly QueriedNode[];

interface Health {
  readonly problems: readonly Problem[];
  readonly isHealthy: boolean;
  /** Whether the cluster accepts writes, and the node that was queried first is still a member. */
  readonly isServing: boolean;
  /** How many more failures the cluster tolerates, if that is meaningful. */
  readonly tolerance: string | null;
}

/** Returns the health of the cluster. The view of the system shard's leader has priority. */
export function healthOf(listed: QueriedNodes): Health {
  const nodes = membersOf(listed);
  const leader = leaderOf(nodes);
  const reports = nodes.flatMap(({ report }) => report ?? []);
  const best = leader ?? reports.toSorted((left, right) => right.voters - left.voters)[0];
  if (best === undefined || isListOutdated(listed))
    return { problems: [], isHealthy: false, isServing: false, tolerance: null };
  const members = nodes.map((node) => memberFactsOf(node, best, leader));
  const facts = { report: leader ?? { ...best, leaderId: 0 }, members };
  // A node's own report is newer than its last heartbeat.
  const relayed = best.problems.filter(
    (each) => !reports.some((report) => isFoundBy(report, each)),
  );
  const problems = clusterProblems(facts, [...reports.flatMap(ownProblemsOf), ...relayed]);
  return {
    problems,
    isHealthy: isHealthy(problems),
    isServing: !problems.some(({ code }) => RULES.get(code)?.blocksWrites),
    tolerance: leader === null ? null : toleranceText(facts, impairedNodes(problems)),
  };
}

function isFoundBy({ nodeId }: StatusReport, { code, nodes }: Problem): boolean {
  return nodes[0] === nodeId && nodeRules.some((rule) => rule.code === code);
}

function ownProblemsOf(report: StatusReport): Problem[] {
  return report.problems.filter((each) => isFoundBy(report, each));
}

function memberFactsOf(
  node: QueriedNode,
  view: StatusReport,
  leader: StatusReport | null,
): MemberFacts {
  const { nodeId, report, start, isUpIndirectly } = node;
  const seen = seenBy(view, nodeId);
  const isUp = (report !== null || isUpIndirectly) && seenBy(leader, nodeId)?.isOnline !== false;
  return {
    id: nodeId ?? 0,
    isUp,
    isVoter: report === null ? seen?.isVoter === true : isVoting(report, view),
    lagText: isUp && leader !== null ? excessiveLagOf(node, leader) : null,
    downMs: seen?.downMs ?? null,
    isEmpty: start?.isJoining === true,
  };
}

function excessiveLagOf({ nodeId, report }: QueriedNode, leader: StatusReport): string | null {
  const seen = seenBy(leader, nodeId);
  if (report === null) return seen?.isBehind ? lagText(seen.lagBytes!, seen.lagMs!) : null;
  if (report === leader && report.role === "leader" && report.shards.length === 0) return null;
  const { isBehind, text } = lagOf(report, leader)!;
  if (!isBehind) return null;
  return seen?.lagBytes === null ? "" : text;
}

/**
 * Returns the report of the self-declared leader with the highest term. With several shards, the
 * leader of the system shard (shard 1) is preferred, because that shard holds the cluster-wide
 * state. Falls back to {@link leaderStandInOf}.
 */
export function leaderOf(nodes: QueriedNodes): StatusReport | null {
  const leaders = membersOf(nodes).flatMap(({ report }) =>
    report?.role === "leader" ? [report] : [],
  );
  const systemShardLeaders = leaders.filter(({ nodeId, leaderId, shards }) => {
    return shards.length === 0 || leaderId === nodeId;
  });
  let leader: StatusReport | null = null;
  for (const report of systemShardLeaders.length === 0 ? leaders : systemShardLeaders) {
    if (report.term >= (leader?.term ?? 0)) leader = report;
  }
  return leader ?? leaderStandInOf(nodes);
}

/** Whether a node has learned that it is no longer a member. */
export function isRemoved({ report }: QueriedNode): boolean {
  return report?.isRemoved === true;
}

/** Omits the nodes that were removed. */
export function membersOf(nodes: QueriedNodes): QueriedNodes {
  return nodes.filter((node) => !isRemoved(node));
}

/** A removed node no longer receives membership changes, so its member list may be stale. */
export function isListOutdated(nodes: QueriedNodes): boolean {
  return nodes.some((node) => node.isSeed && isRemoved(node));
}

/** Returns a follower's report in place of a leader that is up but unreachable from here. */
function leaderStandInOf(nodes: QueriedNodes): StatusReport | null {
  const indirect = new Set(
    nodes.filter(({ isUpIndirectly }) => isUpIndirectly).map(({ nodeId }) => nodeId),
  );
  return (
    nodes.find(({ report }) => report !== null && indirect.has(report.leaderId))?.report ?? null
  );
}

/** Returns the entry for `nodeId` in another node's report. */
export function seenBy(
  observer: StatusReport | null,
  nodeId: number | null,
): StatusReport["nodes"][number] | undefined {
  return observer?.nodes.find(({ id }) => id === nodeId);
}

/** Prefers the leader's view, because a node that has just joined may not know its role yet. */
export function isVoting({ nodeId, role }: StatusReport, leader: StatusReport | null): boolean {
  if (leader === null) return role !== "learner";
  return seenBy(leader, nodeId)?.isVoter === true;
}

/** How far a node is behind the leader's log. */
interface Lag {
  /** For example `5.9 MiB, 12 s`, or `0` if the node is caught up. */
  readonly text: string;
  /** True if the node is too far behind to take over immediately. */
  readonly isBehind: boolean;
}

/** Returns null if there is no leader. */
export function lagOf(report: StatusReport, leader: StatusReport | null): Lag | null {
  if (leader === null) return null;
  const { lagBytes = null, lagMs, isBehind } = seenBy(leader, report.nodeId) ?? {};
  if (lagBytes === null) return { text: "unknown", isBehind: true };
  return { text: lagText(lagBytes, lagMs!), isBehind: isBehind! };
}
