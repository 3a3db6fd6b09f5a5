// Gathers the facts for the health rules on a running node. Nothing waits for a disk or a peer,
// so a node can report its problems during an outage.
import { lagText } from "../../../base/durations.ts";
import type { NodeHealth, NodeProblem } from "../../../transport/generated/messages.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { NodeStatus, StateReport } from "../types.ts";
import { type Problem, SEVERITIES } from "./problem.ts";
import { clusterProblems, impairedNodes, nodeProblems } from "./problems.ts";
import { toleranceText } from "./quorums.ts";
import type { MemberFacts } from "./rule.ts";

function ownProblems(server: RespServer): Problem[] {
  const { node, backend } = server;
  const [room, values] = [node.diskSpace(), node.values()];
  return nodeProblems({
    server,
    nodeId: node.identity.nodeId,
    nowMs: server.clock.wallMs(),
    writeRefusal: backend.writeRejection(true) ?? "",
    isLogFull: !node.log().healthy,
    certificateEndMs: Math.min(...node.certificates().map(({ endsAtMs }) => endsAtMs)),
    ...(room !== null && { room }),
    ...(values !== null && { scrub: values.scrub }),
  });
}

/** Returns what this node sends in its heartbeats. */
export function nodeHealthOf(server: RespServer): NodeHealth {
  const room = server.node.diskSpace();
  return {
    problems: ownProblems(server),
    release: server.node.identity.version,
    // The value 0 means that it is unknown.
    freeBytes:
      room === null
        ? 0
        : Math.max(1, Math.min(Math.floor(room.freeBytes), Number.MAX_SAFE_INTEGER)),
  };
}

/** Returns the health of the whole cluster, as this node sees it. */
export function clusterHealthOf(
  server: RespServer,
  report: NodeStatus,
): Pick<StateReport, "problems" | "tolerance"> {
  const nodes = server.node.report.nodes();
  const members = nodes.map(
    ({ id, isOnline, isVoter, downMs, isBehind, lagBytes, lagMs }): MemberFacts => {
      const isUp = isOnline && downMs === null;
      // Only the leader of the system shard receives the lag of every member.
      const isLate = isUp && (isBehind ?? report.leaderId === report.nodeId);
      const text = lagBytes === null ? "" : lagText(lagBytes, lagMs!);
      return { id, isUp, isVoter, downMs, lagText: isLate ? text : null, isEmpty: false };
    },
  );
  const reported = nodes.flatMap(({ id, isSelf }, at) => {
    if (isSelf) return ownProblems(server);
    if (!members[at]!.isUp) return [];
    return server.node.report.problemsOf(id).map((problem) => received(id, problem));
  });
  const facts = { report, members, server };
  const problems = clusterProblems(facts, reported);
  const hasLeader = members.some(({ id, isUp }) => isUp && id === report.leaderId);
  return { problems, tolerance: hasLeader ? toleranceText(facts, impairedNodes(problems)) : null };
}

function received(nodeId: number, problem: NodeProblem): Problem {
  const { code, shards, summary, remedy } = problem;
  const severity = SEVERITIES.find((each) => each === problem.severity) ?? "degraded";
  return { code, severity, nodes: [nodeId], shards, summary, remedy, neededNodes: [] };
}
