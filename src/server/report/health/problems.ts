// Runs the health rules. Every view of a cluster's health shows the list that results.
import { INDEX_BUILDING, type Problem, SEVERITIES } from "./problem.ts";
import { capacityRules } from "./capacity-rules.ts";
import { clusterRules } from "./cluster-rules.ts";
import { nodeRules } from "./node-rules.ts";
import { nodesNeededFor } from "./quorums.ts";
import type { ClusterFacts, NodeFacts, Rule } from "./rule.ts";

const CLUSTER_RULES: readonly Rule<ClusterFacts>[] = [...clusterRules, ...capacityRules];

/** All rules by code. A node of a later release can report other codes. */
export const RULES: ReadonlyMap<string, Rule<never>> = new Map(
  [...CLUSTER_RULES, ...nodeRules].map((rule) => [rule.code, rule]),
);

function run<Facts>(rules: readonly Rule<Facts>[], facts: Facts, nodes: number[]): Problem[] {
  return rules.flatMap((rule) => {
    const { code, severity, remedy } = rule;
    return [rule.find(facts) ?? []]
      .flat()
      .map((found) =>
        Object.assign(
          { code, severity, nodes, shards: [], summary: "", remedy, neededNodes: [] },
          found,
        ),
      );
  });
}

/** Returns the problems of one node. */
export function nodeProblems(facts: NodeFacts): Problem[] {
  return run(nodeRules, facts, [facts.nodeId]);
}

/**
 * Returns all problems of a cluster, the most severe first.
 *
 * @param reported What nodes have found. Of those with the same code and nodes, the first counts.
 */
export function clusterProblems(facts: ClusterFacts, reported: readonly Problem[]): Problem[] {
  const keyOf = ({ code, nodes }: Problem): string => `${code} ${nodes.join()}`;
  const all = run(CLUSTER_RULES, facts, []);
  const keys = new Set(all.map(keyOf));
  for (const problem of reported) {
    if (!keys.has(keyOf(problem))) all.push(problem);
    keys.add(keyOf(problem));
  }
  const impaired = impairedNodes(all);
  const broken = impairedNodes(all.filter(({ code }) => code !== "node-lagging"));
  const building = new Set(
    all.flatMap(({ code, nodes }) => (code === INDEX_BUILDING ? nodes : [])),
  );
  const searching = facts.members.filter(({ id, isUp }) => isUp && !building.has(id));
  const withNeededNodes = (problem: Problem): Problem => {
    if (problem.code === INDEX_BUILDING)
      return { ...problem, neededNodes: searching.map(({ id }) => id) };
    const member = facts.members.find(({ id }) => id === problem.nodes[0]);
    if (member === undefined || !RULES.get(problem.code)?.impairsVoter) return problem;
    return { ...problem, neededNodes: nodesNeededFor(member, facts, impaired, broken) };
  };
  return all
    .map(withNeededNodes)
    .sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
}

/** Returns the nodes that cannot help a quorum to commit. */
export function impairedNodes(problems: readonly Problem[]): Set<number> {
  return new Set(
    problems.flatMap(({ code, nodes }) => (RULES.get(code)?.impairsVoter ? nodes : [])),
  );
}

/** Warnings do not count, because a rolling upgrade waits for this before each node. */
export function isHealthy(problems: readonly Problem[]): boolean {
  return problems.every(({ severity }) => severity === "warning");
}
