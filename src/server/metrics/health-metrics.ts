// The metric through which alert rules read the list of problems.
import type { Metric } from "../../telemetry/metrics-text.ts";
import type { RespServer } from "../core/resp-server.ts";
import { nodeRules } from "../report/health/node-rules.ts";
import { statusReport } from "../report/state-report.ts";

export const problemsMetric: Metric<RespServer> = {
  name: "kvorum_problems",
  type: "gauge",
  help:
    "Current problems by code; absent if there are none. `view` is `own` for what this node " +
    "has found in itself. For the rest, it is `leader` on the leader of the system shard, and " +
    "`follower` on other nodes, whose view may be outdated.",
  labels: ["code", "severity", "view"],
  read(server, samples) {
    const { problems, nodeId, leaderId } = statusReport(server);
    const role = leaderId === nodeId ? "leader" : "follower";
    const counts = new Map<string, number>();
    for (const { code, severity, nodes } of problems) {
      const isOwn = nodes[0] === nodeId && nodeRules.some((rule) => rule.code === code);
      const labels = `${code} ${severity} ${isOwn ? "own" : role}`;
      counts.set(labels, (counts.get(labels) ?? 0) + 1);
    }
    for (const [labels, count] of counts) samples.add(count, ...labels.split(" "));
  },
};
