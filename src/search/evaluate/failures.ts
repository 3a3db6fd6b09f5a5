// Lists the documents that an index could not take completely.
import type { Steps } from "../documents.ts";
import { nextRow } from "../index/row-sets.ts";
import type { IndexFailure, IndexSnapshot } from "../index/search-index.ts";
import { ascending, merged, Meter, sorted } from "../index/stepwise.ts";

/** The number of failures, and the first ones in the order of their keys. */
export interface FailureList {
  readonly total: number;
  readonly first: readonly IndexFailure[];
}

const byKey = (left: IndexFailure, right: IndexFailure): number => ascending(left.key, right.key);

/** Returns the first `count` failures of a shard. */
export function* listFailures(snapshot: IndexSnapshot, count: number): Steps<FailureList> {
  const meter = new Meter();
  let first: readonly IndexFailure[] = [];
  for (const { segment, rows } of count > 0 ? snapshot.failed : []) {
    const found = [...first];
    for (let row = nextRow(rows, 0); row >= 0; row = nextRow(rows, row + 1)) {
      found.push({ key: segment.keyOf(row), reason: segment.failureOf(row) });
      if (meter.spend(60)) yield;
    }
    first = yield* sorted(found, byKey, count, meter);
  }
  return { total: snapshot.failures, first };
}

/** Combines the lists of all shards. */
export function* mergeFailures(all: readonly FailureList[], count: number): Steps<FailureList> {
  const lists = all.map(({ first }) => first);
  const total = all.reduce((sum, list) => sum + list.total, 0);
  return { total, first: yield* merged(lists, byKey, count, new Meter()) };
}
