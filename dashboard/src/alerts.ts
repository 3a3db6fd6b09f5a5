// Turns the problems that the server reports into the dashboard's banners.
import { capitalized, formatTime } from "./format.ts";
import { groupProblems, summaryWithPrefixes } from "../../src/server/report/health/problem-text.ts";
import type { CrossShardPrefix, StateReport } from "../../src/server/report/types.ts";

/** A problem, as a banner shows it. */
export interface Alert {
  readonly code: string;
  readonly level: "bad" | "warning" | "hint";
  readonly title: string;
  readonly advice: string;
  /** How many more failures the cluster tolerates. Only the first alert can have this. */
  readonly tolerance: string | null;
}

/** The server writes the time of a backup in UTC, but the dashboard shows local times. */
function inLocalTime(summary: string, atMs: number | undefined): string {
  if (atMs === undefined) return summary;
  return summary.replace(`up to ${new Date(atMs).toISOString()}`, `up to ${formatTime(atMs)}`);
}

/** Returns all alerts, the most severe first. */
export function alertsOf(
  { problems, tolerance, cluster, backups }: StateReport,
  prefixes: readonly CrossShardPrefix[] | null,
): Alert[] {
  return groupProblems(problems).map((problem, at) => {
    const { code, severity, nodes, remedy } = problem;
    const summary = inLocalTime(summaryWithPrefixes(problem, prefixes), backups[0]?.timeMs);
    const node = cluster.nodes.find(({ id }) => id === nodes[0]);
    const title = node?.host
      ? summary.replace(`node ${node.id}`, (name) => `${name} (${node.host}:${node.port})`)
      : summary;
    // A single node is often intended.
    const mild = code === "no-failover" ? "hint" : "warning";
    const level = severity === "critical" ? "bad" : mild;
    return {
      code,
      level,
      title: capitalized(title),
      advice: `${remedy}.`,
      tolerance: at === 0 && severity !== "warning" ? tolerance : null,
    };
  });
}
