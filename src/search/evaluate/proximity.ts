// Finds the rows in which words are near each other, for phrases and `SLOP`.
import type { Steps } from "../documents.ts";
import { addRow, type RowSet } from "../index/row-sets.ts";
import { ascending, merged, type Meter } from "../index/stepwise.ts";
import { OccurrenceReader } from "../index/occurrences.ts";
import type { QueryNode } from "../query.ts";
import { VALUE_BYTES } from "../query-memory.ts";
import type { SegmentTerms } from "./segment-terms.ts";

// A spot is a row, a field and a position in one number. No slop bridges two fields.
const SLOP_MAX = 2 ** 25;
const FIELD_SPAN = 2 ** 27;
const ROW_SPAN = 2 ** 35;
/** It includes the spare room of a list, and a copy. */
const SPOT_BYTES = 16;

type Spots = readonly number[];
type WordNode = Extract<QueryNode, { kind: "word" | "fuzzy" }>;

/** Returns the rows of `within` where the children are near. Filters among them are ignored. */
export function* nearRows(
  terms: SegmentTerms,
  children: readonly QueryNode[],
  { slop, isOrdered }: { readonly slop: number; readonly isOrdered: boolean },
  within: RowSet,
): Steps<RowSet> {
  const words = children.map(wordsOf).filter((nodes) => nodes.length > 0);
  if (words.length < 2) return within;
  const found = new Uint32Array(within.length);
  const widthMax = Math.min(slop, SLOP_MAX) + words.length - 1;
  const { memory } = terms;
  const heldBytes = memory.bytes;
  if (isOrdered) {
    // Each chain of words takes the earliest next word, so only two lists are needed at a time.
    const starts = yield* spotsOf(terms, words[0]!, within);
    const ends = starts.slice();
    for (const nodes of words.slice(1)) {
      const spots = yield* spotsOf(terms, nodes, within);
      yield* advance(ends, spots, terms.meter);
      memory.free(spots.length * SPOT_BYTES);
    }
    for (let at = 0; at < ends.length; at++) {
      if (ends[at]! - starts[at]! <= widthMax) addRow(found, Math.floor(starts[at]! / ROW_SPAN));
      if (terms.meter.spend(1)) yield;
    }
    memory.freeTo(heldBytes);
    return found;
  }
  const lists: Spots[] = [];
  for (const nodes of words) lists.push(yield* spotsOf(terms, nodes, within));
  const next = new Int32Array(lists.length);
  for (;;) {
    let first = 0;
    let last = 0;
    for (let at = 0; at < lists.length; at++) {
      if (next[at] === lists[at]!.length) {
        memory.freeTo(heldBytes);
        return found;
      }
      const spot = lists[at]![next[at]!]!;
      if (spot < lists[first]![next[first]!]!) first = at;
      last = Math.max(last, spot);
    }
    const start = lists[first]![next[first]!++]!;
    if (last - start <= widthMax) addRow(found, Math.floor(start / ROW_SPAN));
    if (terms.meter.spend(2 * lists.length)) yield;
  }
}

/** Replaces each end with the first spot after it, or with infinity. */
function* advance(ends: number[], spots: Spots, meter: Meter): Steps<void> {
  for (let at = 0, next = 0; at < ends.length;) {
    if (next < spots.length && spots[next]! <= ends[at]!) next++;
    else ends[at++] = next < spots.length ? spots[next]! : Infinity;
    if (meter.spend(1)) yield;
  }
}

function wordsOf(node: QueryNode): WordNode[] {
  if (node.kind === "word" || node.kind === "fuzzy") return [node];
  if (node.kind === "weight") return wordsOf(node.child);
  if (node.kind !== "and" && node.kind !== "or") return [];
  const words = node.children.map(wordsOf);
  // A row can match such a union without having any of its words.
  return node.kind === "or" && words.some((nodes) => nodes.length === 0) ? [] : words.flat();
}

/** The caller must free the memory of the spots. */
function* spotsOf(terms: SegmentTerms, nodes: readonly WordNode[], within: RowSet): Steps<Spots> {
  const { rows, places } = OccurrenceReader;
  const { fieldBits } = terms.view.segment;
  const { memory } = terms;
  const heldBytes = memory.bytes;
  const lists: Spots[] = [];
  for (const node of nodes) {
    for (const { terms: members, fields } of yield* terms.groupsOf(node)) {
      for (const term of members) {
        const spots: number[] = [];
        yield* terms.scan(
          term,
          (count) => {
            memory.allocate(count * SPOT_BYTES);
            for (let at = 0; at < count; at++) {
              const field = places[at]! & ((1 << fieldBits) - 1);
              if (fields?.[field] === 0) continue;
              spots.push(rows[at]! * ROW_SPAN + field * FIELD_SPAN + (places[at]! >>> fieldBits));
            }
          },
          within,
        );
        if (spots.length === 0) continue;
        memory.allocate(VALUE_BYTES);
        lists.push(spots);
      }
    }
  }
  const all = yield* merged(lists, ascending, Infinity, terms.meter);
  memory.freeTo(heldBytes + all.length * SPOT_BYTES);
  return all;
}
