// Counts the documents that have the terms of a query, for scores and the limit on expansions.
import type { Steps } from "../documents.ts";
import type { IndexSnapshot } from "../index/search-index.ts";
import type { QueryNode, TermCounts } from "../query.ts";
import { checkExpansions, EXPANDED, type SegmentTerms, type TermNode } from "./segment-terms.ts";

/** Lists the nodes that have words or tags. */
export function termNodesOf(node: QueryNode, found: TermNode[] = []): TermNode[] {
  if ("children" in node) for (const child of node.children) termNodesOf(child, found);
  else if ("child" in node) termNodesOf(node.child, found);
  else if (node.kind === "word" || node.kind === "fuzzy" || node.kind === "tags") found.push(node);
  return found;
}

/** Whether a node can stand for any number of terms. */
export function isPattern(node: TermNode): boolean {
  if (node.kind === "tags") return node.tags.some(({ match }) => match !== "exact");
  return node.kind === "fuzzy" || node.match !== "exact";
}

/** Counts the terms of a filter in the segments of one shard. */
export function* countInSegments(
  { documents, words }: IndexSnapshot,
  segments: readonly SegmentTerms[],
  filter: QueryNode,
): Steps<TermCounts> {
  const nodes = termNodesOf(filter).filter((node) => node.kind !== "tags" || isPattern(node));
  const terms = new Map<string, number>();
  let expansions = 0;
  for (const segment of segments) {
    // Exact tags have no name, because they are neither scored nor limited.
    const counted = new Set([""]);
    for (const node of nodes) {
      for (const { name, terms: members } of yield* segment.groupsOf(node)) {
        if (segment.meter.spend(40)) yield;
        if (counted.has(name)) continue;
        counted.add(name);
        const count = yield* segment.countRows(members);
        if (count === 0) continue;
        if (name.startsWith(EXPANDED) && !terms.has(name)) checkExpansions(++expansions);
        terms.set(name, (terms.get(name) ?? 0) + count);
      }
    }
  }
  return { documents, words, terms };
}
