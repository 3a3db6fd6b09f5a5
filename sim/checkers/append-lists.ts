// Checks that transactions on lists are strictly serializable, following Elle's list-append test
// (Kingsbury and Alvaro, 2020). A read of an append-only list reveals the order of its writes.
import { type Finding, type CheckResult, tookEffect } from "./history.ts";
import { findCycles } from "./list-graph.ts";
import type { ListTransaction } from "./list-transactions.ts";
import { checkElements, checkInternal, checkOrder, versionsOf } from "./list-versions.ts";

const FINDINGS_PER_RULE_MAX = 3;

/**
 * Returns the anomalies that rule out a total order of the transactions that is consistent with
 * real time. If there are no findings, such an order exists.
 *
 * @param history Transactions in any order. An indeterminate transaction counts as committed if one
 *   of its elements was read, and as aborted otherwise.
 * @throws InvariantError if two transactions append the same element to the same list.
 * @remarks O(n) in the transactions and elements read, times the number of concurrent clients.
 */
export function checkAppendLists(history: readonly ListTransaction[]): CheckResult {
  const lists = versionsOf(history);
  const unordered = lists.flatMap(checkOrder);
  const findings = [...unordered, ...lists.flatMap(checkElements)];
  findings.push(...history.flatMap(checkInternal));
  // Dependency edges are meaningful only if each list has a known version order and each of its
  // elements has a valid writer.
  if (findings.every(({ rule }) => rule === "lost element" || rule === "G1b")) {
    const seen = new Set<ListTransaction | undefined>();
    for (const { order, writers } of lists) {
      for (const element of order) seen.add(writers.get(element));
    }
    const committed = history.filter((one) => tookEffect(one.outcome) || seen.has(one));
    findings.push(...findCycles(committed, lists));
  }
  return { checkedCount: history.length, findings: firstOfEachRule(findings), undecided: [] };
}

function firstOfEachRule(findings: readonly Finding[]): Finding[] {
  const counts = new Map<string, number>();
  return findings.filter(({ rule }) => {
    const count = (counts.get(rule) ?? 0) + 1;
    counts.set(rule, count);
    return count <= FINDINGS_PER_RULE_MAX;
  });
}
