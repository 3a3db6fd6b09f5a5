// Renders each view of a simulated cluster's health, as an operator would see it through one node.
import { alertsOf } from "../../../dashboard/src/alerts.ts";
import type { QueriedNode } from "../../../src/cli/cluster/cluster-status.ts";
import { statusJson, statusText } from "../../../src/cli/cluster/status-text.ts";
import { serverMetricsText } from "../../../src/server/metrics/metrics.ts";
import type { Problem } from "../../../src/server/report/health/problem.ts";
import { stateReport, statusReport } from "../../../src/server/report/state-report.ts";
import type { Fleet } from "../fleet.ts";
import type { Machine } from "../machine.ts";

interface HealthViews {
  readonly text: string;
  readonly json: { readonly healthy: boolean; readonly problems: readonly Problem[] };
  readonly banners: readonly string[];
  readonly metrics: string;
  /** The condition on which deploy/kubernetes/before-stop.mjs waits. */
  readonly holdsPod: boolean;
}

export function viewsOf({ machines }: Fleet, observer: Machine): HealthViews {
  const { resp } = observer.server!;
  const state = stateReport(resp);
  const nodes = state.cluster.nodes.map(({ id, host, port, name, zone, isSelf }): QueriedNode => {
    const { server } = machines.find((each) => each.name === host)!;
    const report = server && statusReport(server.resp);
    const failure = report === null ? "connection refused" : "";
    const address = `${host}:${port}`;
    return {
      address,
      host,
      port,
      name,
      zone,
      nodeId: id,
      report,
      failure,
      start: null,
      isUpIndirectly: false,
      isSeed: isSelf,
    };
  });
  const { nodeId, problems } = statusReport(resp);
  const prefixes = resp.node.sharding.crossShardPrefixes();
  return {
    text: statusText(nodes, Infinity, prefixes),
    json: JSON.parse(statusJson(nodes)) as HealthViews["json"],
    banners: alertsOf(state, prefixes).map(({ title }) => title),
    metrics: serverMetricsText(resp),
    holdsPod: problems.some(({ neededNodes }) => neededNodes.includes(nodeId)),
  };
}
