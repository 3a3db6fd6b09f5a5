// KV.FACETS and FT.TAGVALS, which list the values of fields from the index.
import { searchEngine } from "../../../cluster/search/loaded-engine.ts";
import { formatScore } from "../../../commands/sorted-sets/scores.ts";
import type { Args } from "../../../resp/args.ts";
import { SearchError } from "../../../search/documents.ts";
import { family, writeBytes } from "../../commands/family.ts";
import type { SessionCommand } from "../../core/feature.ts";
import type { LateReply } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { queryWordsOf } from "./default-dialect.ts";
import {
  encodeReply,
  fetchHits,
  findIndex,
  READS_INDEX,
  requireFeature,
  searchCommand,
} from "./run-query.ts";

async function facets(session: Session, args: Args): Promise<LateReply> {
  const { Meter, parseFacets, sorted } = searchEngine();
  const [index, words] = [findIndex(session, args), queryWordsOf(session, args)];
  const request = parseFacets(words, index.definition);
  requireFeature(session, "facets");
  const found = await fetchHits(session, index, "facets", words, request.shardQuery);
  return encodeReply(session, function* (reply) {
    reply.array(2);
    reply.integer(found.total);
    reply.array(found.facets!.length);
    for (const list of found.facets!) {
      // The sort is stable, so ties stay in the order of their values.
      const first = yield* sorted(list, (a, b) => b.count - a.count, request.count, new Meter());
      reply.array(2 * first.length);
      for (const { value, count } of first) {
        writeBytes(typeof value === "number" ? formatScore(value) : value!, reply);
        reply.integer(count);
        yield;
      }
    }
  });
}

async function tagValues(session: Session, args: Args): Promise<LateReply> {
  const index = findIndex(session, args);
  const field = index.definition.fields.find(({ name }) => name === args.text(2));
  if (field?.type !== "TAG") throw new SearchError(field ? "Not a tag field" : "No such field");
  const words = ["*", "FIELDS", "1", field.name];
  const { shardQuery } = searchEngine().parseFacets(words, index.definition);
  requireFeature(session, "facets");
  const list = (await fetchHits(session, index, "facets", words, shardQuery)).facets![0]!;
  return encodeReply(session, function* (reply) {
    reply.set(list.length);
    for (const { value } of list) {
      writeBytes(value as string, reply);
      yield;
    }
  });
}

const COUNTS = {
  ...READS_INDEX,
  complexity: "O(N) where N is the number of documents in the index",
} as const;

export const facetCommands: readonly SessionCommand[] = family("search", [
  {
    ...COUNTS,
    name: "kv.facets",
    summary: "Counts the matches of a query, in total and for the most frequent values of fields.",
    syntax:
      "index query FIELDS count:integer field [field ...] [COUNT count:integer] " +
      "[PARAMS count:integer name value [name value ...]] [DIALECT dialect:integer]",
    since: "0.7.0",
    run: searchCommand(facets),
  },
  {
    ...COUNTS,
    name: "ft.tagvals",
    summary: "Returns the distinct tags of a field.",
    syntax: "index field",
    since: "8.0.0",
    run: searchCommand(tagValues),
  },
]);
