// Counts the documents that have the terms of a query, for scores.
import type { Steps } from "../documents.ts";
import type { IndexSnapshot } from "../index/search-index.ts";
import type { QueryNode, TermCounts } from "../query.ts";
import type { SegmentTerms, TermNode } from "./segment-terms.ts";

/** Lists the words that can add to a score. */
function wordsOf(node: QueryNode, found: TermNode[] = []): TermNode[] {
  if ("children" in node) for (const child of node.children) wordsOf(child, found);
  else if (node.kind === "weight" || node.kind === "optional") wordsOf(node.child, found);
  else if (node.kind === "word" || node.kind === "fuzzy") found.push(node);
  return found;
}

/** Counts the terms of a filter in the segments of one shard. */
export function* countInSegments(
  { documents, words }: IndexSnapshot,
  segments: readonly SegmentTerms[],
  filter: QueryNode,
): Steps<TermCounts> {
  const nodes = wordsOf(filter);
  const terms = new Map<string, number>();
  for (const segment of segments) {
    const counted = new Set<string>();
    for (const node of nodes) {
      for (const group of yield* segment.groupsOf(node)) {
        const { name } = group;
        if (segment.meter.spend(40)) yield;
        if (counted.has(name)) continue;
        counted.add(name);
        const count = yield* segment.countRows(group);
        if (count === 0) continue;
        terms.set(name, (terms.get(name) ?? 0) + count);
      }
    }
  }
  return { documents, words, terms };
}
