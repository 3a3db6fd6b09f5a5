// Turns the problems that the server reports into the dashboard's banners.
import { capitalized } from "./format.ts";
import { groupProblems } from "../../src/server/report/health/problem-text.ts";
import type { StateReport } from "../../src/server/report/types.ts";

/** A problem, as a banner shows it. */
export interface Alert {
  readonly code: string;
  readonly level: "bad" | "warning" | "hint";
  readonly title: string;
  readonly advice: string;
}

/** Returns all alerts, the most severe first. */
export function alertsOf({ problems, cluster }: StateReport): Alert[] {
  return groupProblems(problems).map(({ code, severity, nodes, summary, remedy }) => {
    const node = cluster.nodes.find(({ id }) => id === nodes[0]);
    const title = node?.host
      ? summary.replace(`node ${node.id}`, (name) => `${name} (${node.host}:${node.port})`)
      : summary;
    // A single node is often intended.
    const mild = code === "no-failover" ? "hint" : "warning";
    const level = severity === "critical" ? "bad" : mild;
    return { code, level, title: capitalized(title), advice: `${remedy}.` };
  });
}
