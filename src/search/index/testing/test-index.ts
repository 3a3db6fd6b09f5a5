// An index with its documents, which tests change and query without a server.
import { Buffer } from "node:buffer";
import type { IndexDefinition } from "../../definition.ts";
import type { DocumentSource, Steps, StoredDocument } from "../../documents.ts";
import { mergeHits } from "../../evaluate/merge-hits.ts";
import { countTerms, needsTermCounts, runQuery, sumTermCounts } from "../../evaluate/run-query.ts";
import type { ShardHits, ShardQuery } from "../../query.ts";
import type { IndexSnapshot } from "../search-index.ts";

/** A JSON document's values by path, or a hash. */
export type Values = Readonly<Record<string, unknown>>;

/** Runs steps that never wait. */
export function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Converts text to UTF-8, with one character per byte. */
export function utf8(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/** Returns a document whose JSONPaths are `$`, `$.name` and `$.name[*]`. */
export function documentOf({ on }: IndexDefinition, values: Values): StoredDocument {
  if (on === "JSON") {
    return {
      on,
      select(path) {
        const value = path === "$" ? values : values[path.replace(/^\$\.|\[\*\]$/g, "")];
        const all = value === undefined ? [] : path.endsWith("[*]") ? [value].flat() : [value];
        return all.map((each) => Buffer.from(JSON.stringify(each)));
      },
    };
  }
  const get = (name: string): Uint8Array | null =>
    name in values ? Buffer.from(values[name] as string) : null;
  return {
    on,
    get,
    *entries() {
      yield;
      return Object.keys(values).map((name) => [name, get(name)!] as const);
    },
  };
}

/** Queries shards as a gateway does. */
export function search(
  shards: readonly IndexSnapshot[],
  documents: ReadonlyMap<string, Values>,
  request: ShardQuery,
): ShardHits {
  const source: DocumentSource = {
    *load(key) {
      yield;
      return documentOf(shards[0]!.definition, documents.get(key)!);
    },
  };
  const counts =
    shards.length > 1 && needsTermCounts(request)
      ? finish(sumTermCounts(shards.map((shard) => finish(countTerms(shard, request.query)))))
      : null;
  const answers = shards.map((shard) => finish(runQuery(shard, request, counts, source)));
  return finish(mergeHits(request, answers));
}
