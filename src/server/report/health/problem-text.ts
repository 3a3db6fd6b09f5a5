// Formats problems for display. The dashboard also uses this file, so it imports no server code.
import type { CrossShardPrefix } from "../types.ts";
import { COSTLY_SPLIT, type Problem } from "./problem.ts";

const IDS_SHOWN = 16;
export const PREFIXES_SHOWN = 3;

/** Returns text such as `shard 2` or `nodes 1, 3`. */
export function listText(noun: string, ids: readonly number[]): string {
  const more = ids.length > IDS_SHOWN ? ` and ${ids.length - IDS_SHOWN} more` : "";
  return `${noun}${ids.length === 1 ? "" : "s"} ${ids.slice(0, IDS_SHOWN).join(", ")}${more}`;
}

/** Combines the problems that differ only in their node, because one cause often affects all. */
export function groupProblems(problems: readonly Problem[]): Problem[] {
  const groups = new Map<string, Problem[]>();
  for (const problem of problems) {
    const key = problem.code + problem.summary.replace(`node ${problem.nodes[0]}`, "");
    groups.set(key, [...(groups.get(key) ?? []), problem]);
  }
  return [...groups.values()].map(([first, ...rest]) => {
    const others = rest.flatMap(({ nodes }) => nodes);
    if (others.length === 0) return first!;
    const summary = `${first!.summary} (also reported for ${listText("node", others)})`;
    return Object.assign({}, first, { summary, nodes: first!.nodes.concat(others) });
  });
}

/** Returns the summary of a problem, with the key prefixes if it concerns them. */
export function summaryWithPrefixes(
  { code, summary }: Problem,
  prefixes: readonly CrossShardPrefix[] | null,
): string {
  const shown = (prefixes ?? []).slice(0, PREFIXES_SHOWN).map(({ prefix }) => prefix);
  if (code !== COSTLY_SPLIT || shown.length === 0) return summary;
  return `${summary}. This affects the keys ${shown.join(", ")}`;
}
