// Describes everything that queries can see of an index, and builds the same by a full scan.
import { invariant } from "../../../base/invariant.ts";
import { viewOf } from "../../../base/bytes.ts";
import { slotOf } from "../../../base/slot.ts";
import type { IndexDefinition } from "../../../search/definition.ts";
import type { Steps } from "../../../search/documents.ts";
import { runQuery } from "../../../search/evaluate/run-query.ts";
import { SearchIndex } from "../../../search/index/search-index.ts";
import type { Order, ShardQuery } from "../../../search/query.ts";
import { storedDocument } from "../../../search/stored-documents.ts";
import { keyStringOf } from "../../../storage/expiry/expiry-links.ts";
import { RecordType } from "../../../storage/keyspace.ts";
import type { ShardKeyspace } from "../../../storage/shard-keyspace.ts";

/** Runs steps that never wait. */
export function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const next = steps.next();
    if (next.done === true) return next.value;
  }
}

/** Returns the counts of an index, and the keys and values of its sortable fields. */
export function describeIndex(index: SearchIndex, { fields }: IndexDefinition): string {
  const snapshot = index.snapshot();
  const { documents, failures, lastFailure } = snapshot;
  const source = { load: () => invariant(false, "sortable fields need no document") };
  const rowsBy = (order: Order): string[] => {
    const query: ShardQuery = {
      query: { filter: { kind: "all" }, nearest: null },
      order,
      count: 10_000,
      scorer: null,
      loadsAll: false,
      load: [],
      loadsArrays: false,
    };
    const { hits } = finish(runQuery(snapshot, query, null, source));
    return hits.map(({ key, sortKey }) => `${key}=${sortKey}`);
  };
  const rows = fields.map((_, field) => rowsBy({ by: "field", field, isDescending: false }));
  return JSON.stringify({ documents, failures, lastFailure, rows });
}

/** Like {@link describeIndex}, for a new index of the keys that a command would find. */
export function describeByScan(
  keyspace: ShardKeyspace,
  definition: IndexDefinition,
  nowMs: number,
): string {
  const { on, prefixes } = definition;
  const before = keyspace.nowMs;
  keyspace.nowMs = nowMs;
  const names: string[] = [];
  keyspace.walk(0, { slot: 0, hash: 0 }, (ref) => {
    if (keyspace.typeOf(ref) === (on === "HASH" ? RecordType.hash : RecordType.json))
      names.push(keyStringOf(keyspace.store, ref));
    return true;
  });
  const index = new SearchIndex(definition);
  for (const name of names.filter((each) => prefixes.some((prefix) => each.startsWith(prefix)))) {
    const key = Buffer.from(name, "latin1");
    const find = (): number => keyspace.peek(0, viewOf(key), 0, key.length);
    const document = storedDocument(on, { keyspace, key, nowMs, find });
    finish(index.put(name, slotOf(viewOf(key), 0, key.length), Infinity, document));
  }
  keyspace.nowMs = before;
  return describeIndex(index, definition);
}
