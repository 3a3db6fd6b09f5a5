// FT.SEARCH and its replies in both protocols.
import { searchEngine } from "../../../cluster/search/loaded-engine.ts";
import { viewOf } from "../../../base/bytes.ts";
import { formatScore } from "../../../commands/sorted-sets/scores.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import type { Steps } from "../../../search/documents.ts";
import type { Hit, ShardHits, SortKey } from "../../../search/query.ts";
import type { SearchRequest } from "../../../search/syntax/search-syntax.ts";
import type { Highlighter } from "../../../search/text/highlights.ts";
import { family, writeBytes } from "../../commands/family.ts";
import type { SessionCommand } from "../../core/feature.ts";
import type { LateReply } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { queryWordsOf } from "./default-dialect.ts";
import { emptyList, endResults, label, startResults } from "./result-frame.ts";
import {
  encodeReply,
  fetchHits,
  findIndex,
  queryOf,
  READS_INDEX,
  requireFeature,
  searchCommand,
} from "./run-query.ts";

type ReturnedField = readonly [name: string, value: Uint8Array];

/** The significant digits of a distance, as in Redis. */
const DISTANCE_DIGITS = 12;
/** A hash can have very many fields, so a row is also written in steps. */
const FIELDS_PER_STEP = 256;

async function search(session: Session, args: Args): Promise<LateReply> {
  const { Highlighter, parseSearch } = searchEngine();
  const [index, words] = [findIndex(session, args), queryWordsOf(session, args)];
  const request = parseSearch(words, index.definition);
  const { markup, shardQuery } = request;
  if (markup !== null) requireFeature(session, "textOptions");
  const found = await fetchHits(session, index, "search", words, shardQuery);
  const marker =
    markup && new Highlighter(index.definition, shardQuery, markup, queryOf(session).memory);
  return encodeReply(session, (reply) => writeResults(request, found, marker, reply));
}

function* writeResults(
  request: SearchRequest,
  { total, hits }: ShardHits,
  marker: Highlighter | null,
  reply: ReplyWriter,
): Steps<void> {
  const { hasContent, withScores, withSortKeys } = request;
  const parts = 1 + Number(withScores) + Number(withSortKeys) + Number(hasContent);
  startResults(total, hits.length, parts, reply);
  for (const hit of hits) {
    if (reply.protocol === 3) reply.map(parts + 1);
    label("id", reply);
    writeBytes(hit.key, reply);
    if (withScores) {
      label("score", reply);
      reply.double(formatScore(hit.score));
    }
    if (withSortKeys) {
      label("sortkey", reply);
      writeSortKey(hit.sortKey, reply);
    }
    if (hasContent) {
      label("extra_attributes", reply);
      const fields = fieldsOf(request, hit);
      yield* writeFields(marker === null ? fields : yield* marker.apply(fields), reply);
    }
    emptyList("values", reply);
    yield;
  }
  endResults(total, reply);
}

function writeSortKey(sortKey: SortKey, reply: ReplyWriter): void {
  if (sortKey === null) reply.nil();
  else writeBytes(typeof sortKey === "number" ? `#${formatScore(sortKey)}` : `$${sortKey}`, reply);
}

/** A distance hides a stored field with the same name. */
function fieldsOf({ returned, shardQuery }: SearchRequest, hit: Hit): readonly ReturnedField[] {
  const distances = hit.distances.map(([alias, distance]): ReturnedField => {
    return [alias, Buffer.from(formatScore(Number(distance.toPrecision(DISTANCE_DIGITS))))];
  });
  const stored = hit.fields.filter(([name]) => distances.every(([alias]) => alias !== name));
  if (returned === null) {
    // As in Redis, the sorted field comes before the document.
    const at = stored.findIndex(([name]) => name === shardQuery.load[0]?.name);
    return [...distances, ...(at < 0 ? [] : stored.splice(at, 1)), ...stored];
  }
  const values = new Map([...distances, ...stored]);
  return returned.flatMap((name) => (values.has(name) ? [[name, values.get(name)!] as const] : []));
}

function* writeFields(fields: readonly ReturnedField[], reply: ReplyWriter): Steps<void> {
  reply.map(fields.length);
  let written = 0;
  for (const [name, value] of fields) {
    writeBytes(name, reply);
    reply.bulk(value, viewOf(value), 0, value.length);
    if (++written % FIELDS_PER_STEP === 0) yield;
  }
}

export const searchCommands: readonly SessionCommand[] = family("search", [
  {
    ...READS_INDEX,
    name: "ft.search",
    summary: "Returns the number of documents that match a query, and the first of them.",
    syntax:
      "index query [NOCONTENT] [VERBATIM] [WITHSCORES] [WITHSORTKEYS] " +
      "[INKEYS count:integer name [name ...]] [INFIELDS count:integer field [field ...]] " +
      "[RETURN count:integer field [field ...]] [SLOP slop:integer] [INORDER] [SCORER scorer] " +
      "[SUMMARIZE [option [option ...]]] [HIGHLIGHT [option [option ...]]] " +
      "[SORTBY field [order=ASC|DESC]] [LIMIT offset:integer count:integer] " +
      "[PARAMS count:integer name value [name value ...]] [DIALECT dialect:integer]",
    complexity: "O(N) where N is the number of documents in the index",
    since: "8.0.0",
    run: searchCommand(search),
  },
]);
