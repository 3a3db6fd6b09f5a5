// KV.INDEXFAILURES, which lists the documents with values that an index could not take.
import { searchEngine } from "../../../cluster/search/loaded-engine.ts";
import { limits } from "../../../base/limits/limits.ts";
import { SYNTAX_ERROR } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import { wordsOf } from "../../../resp/args-builder.ts";
import { SearchError } from "../../../search/documents.ts";
import type { FailureList } from "../../../search/evaluate/failures.ts";
import { family, writeBytes } from "../../commands/family.ts";
import type { SessionCommand } from "../../core/feature.ts";
import type { LateReply } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { askShards, encodeReply, findIndex, queryOf, READS_INDEX } from "./run-query.ts";
import { requireFeature, searchCommand } from "./run-query.ts";

const DEFAULT_COUNT = 100;

async function listFailures(session: Session, args: Args): Promise<LateReply> {
  const { decodeJson, mergeFailures, WordReader } = searchEngine();
  const [index, reader] = [findIndex(session, args), new WordReader(wordsOf(args, 2))];
  const count = reader.accept("COUNT")
    ? reader.integer("COUNT", 0, limits.searchListedFailuresMax)
    : DEFAULT_COUNT;
  if (!reader.isDone) throw new SearchError(SYNTAX_ERROR);
  requireFeature(session, "indexFailures");
  const answers = await askShards(session, index, { kind: "failures", count });
  const lists = answers.map((answer) => decodeJson(answer) as FailureList);
  const { total, first } = await queryOf(session).run(mergeFailures(lists, count));
  return encodeReply(session, function* (reply) {
    reply.array(2);
    reply.integer(total);
    reply.array(first.length);
    for (const { key, reason } of first) {
      reply.array(2);
      writeBytes(key, reply);
      writeBytes(reason, reply);
      yield;
    }
  });
}

export const failureCommands: readonly SessionCommand[] = family("search", [
  {
    ...READS_INDEX,
    name: "kv.indexfailures",
    summary:
      "Counts the documents that could not be indexed completely, and lists keys and causes.",
    syntax: "index [COUNT count:integer]",
    complexity: "O(N log N) where N is the number of failures",
    since: "0.7.0",
    run: searchCommand(listFailures),
  },
]);
