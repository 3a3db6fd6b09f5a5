// What the search commands share: finding an index, querying its shards, and replying in steps.
import { isSearchLoaded, loadSearch, searchEngine } from "../../../cluster/search/loaded-engine.ts";
import { DbError } from "../../../base/errors.ts";
import { type ClusterFeature, UPGRADE_REQUIRED } from "../../../base/features.ts";
import { InvariantError } from "../../../base/invariant.ts";
import { limitText } from "../../../base/limits/limit.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { GatewayQuery } from "../../../cluster/search/gateway-query.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { RespWriter } from "../../../resp/writer.ts";
import type { IndexDefinition } from "../../../search/definition.ts";
import { SearchError, type Steps } from "../../../search/documents.ts";
import { describeFault, INTERNAL_ERROR } from "../../../search/faults.ts";
import type { HitWindow, ShardHits, ShardQuery, TermCounts } from "../../../search/query.ts";
import type { QueryMemory } from "../../../search/query-memory.ts";
import type { QueryCommand, ShardRequest } from "../../../search/shard-requests.ts";
import { echoed } from "../../commands/family.ts";
import type { SessionCommand } from "../../core/feature.ts";
import { type LateReply, replyLater } from "../../core/deferred-replies.ts";
import { logsReads } from "../../core/reads.ts";
import type { Session } from "../../core/session.ts";
import { IndexCatalog, type NamedIndex } from "./catalog.ts";

/** Redis OM compares the whole text. */
export const UNKNOWN_INDEX = "Unknown index name";
/** The size from which the written part of a reply is set aside as a chunk. */
const CHUNK_BYTES = 256 * 1024;

/** Search commands are barriers, so a session has at most one query. */
const queries = new WeakMap<Session, GatewayQuery>();

/** Returns the query of the session's search command. The first call starts its time. */
export function queryOf(session: Session): GatewayQuery {
  let query = queries.get(session);
  if (query === undefined) {
    const options = { needsQuorum: logsReads(session), isGone: () => session.isGone() };
    queries.set(session, (query = session.server.backend.search.open(options)));
  }
  return query;
}

/** Frees the memory of the session's query. Its command may then start another. */
export function endQuery(session: Session): void {
  queries.get(session)?.memory.free();
  queries.delete(session);
}

/**
 * The row fields of a command that reads an index. As a barrier, it sees the earlier writes of its
 * connection, and none of the later ones.
 */
export const READS_INDEX: Pick<SessionCommand, "flags" | "barrier" | "recordsOwnTime"> = {
  flags: ["readonly", "noscript", "no_multi"],
  barrier: true,
  recordsOwnTime: true,
};

/**
 * Creates the `run` function of a search command.
 *
 * @param work It may use `args` only until its first `await`. A `SearchError` or `DbError` becomes
 *   the error reply.
 */
export function searchCommand(
  work: (session: Session, args: Args) => Promise<LateReply>,
): SessionCommand["run"] {
  return (session, given, reply) => {
    const { server } = session;
    if (given.span > limits.searchCommandBytesMax) {
      const most = limitText(limits.searchCommandBytesMax);
      return reply.error(`ERR a search command is limited to ${most}`);
    }
    const [entry, args, startMs] = [session.lastEntry!, given.copy(), server.clock.monotonicMs()];
    replyLater(session, async () => {
      try {
        if (!isSearchLoaded()) await loadSearch();
        return await work(session, args);
      } catch (error) {
        entry.failedCalls++;
        if (error instanceof SearchError) throw new DbError("REFUSED", error.message);
        if (
          changesIndex(entry.description) ||
          error instanceof DbError ||
          error instanceof InvariantError
        )
          throw error;
        server.report("error", "internal error in search", { error: describeFault(error) });
        throw new DbError("REFUSED", INTERNAL_ERROR);
      } finally {
        endQuery(session);
        session.recordTime(entry, (server.clock.monotonicMs() - startMs) * 1000, args);
      }
    });
  };
}

/** @throws SearchError unless all nodes have the feature. */
export function requireFeature({ server }: Session, feature: ClusterFeature): void {
  if (!server.level.supports(feature)) throw new SearchError(UPGRADE_REQUIRED);
}

/**
 * Returns the index that the argument `at` of the current command names, directly or by an alias.
 *
 * @param unknown The error if there is none. The default is that of Redis's queries.
 * @throws SearchError if there is none, or if the session may not use it.
 */
export function findIndex(session: Session, args: Args, at = 1, unknown?: string): NamedIndex {
  if (session.state.database !== 0) throw new SearchError("ERR search works only in database 0");
  const index = session.server.get(IndexCatalog).find(args.text(at));
  if (index === undefined) throw new SearchError(unknown ?? `${echoed(args, at)}: no such index`);
  requireAccess(session, args, index.definition);
  return index;
}

/**
 * Whether the user may run the current command on every key that the index can contain.
 *
 * @param writes Whether it must also be allowed to write them. By default, only a query need not.
 */
export function mayAccess(
  { state, lastEntry }: Session,
  args: Args,
  { prefixes }: IndexDefinition,
  writes: boolean = changesIndex(lastEntry!.description),
): boolean {
  return state.user.mayUsePrefixes(prefixes, { entry: lastEntry!, args }, writes);
}

/** @throws SearchError unless {@link mayAccess} is true. */
export function requireAccess(
  session: Session,
  args: Args,
  definition: IndexDefinition,
  writes: boolean = changesIndex(session.lastEntry!.description),
): void {
  if (mayAccess(session, args, definition, writes)) return;
  const patterns = definition.prefixes.map((prefix) => `${prefix}*`);
  session.server.users.noteKeyDenial(session, patterns.join(" "));
  const use = writes ? "read and write" : "read";
  throw new SearchError(`NOPERM No permissions to ${use} all keys with the prefixes of the index`);
}

function changesIndex({ flags }: Pick<SessionCommand, "flags">): boolean {
  return !flags.includes("readonly");
}

/** Returns one answer per shard. Together, they cover every slot once. */
export function askShards(
  session: Session,
  { definition }: NamedIndex,
  request: ShardRequest,
): Promise<Uint8Array[]> {
  const { search } = session.server.backend;
  return search.queryShards(
    definition,
    searchEngine().encodeShardRequest(request),
    queryOf(session),
  );
}

/**
 * Returns the merged hits of all shards from the query's offset on, in their final order.
 *
 * @param words The client's words from the query text on, which each shard parses again.
 * @param shardQuery What the command's parser has made of them.
 */
export async function fetchHits(
  session: Session,
  index: NamedIndex,
  command: QueryCommand,
  words: readonly string[],
  shardQuery: ShardQuery,
): Promise<ShardHits> {
  const { fetchPage, fromOffset, isDeep, needsTermCounts } = searchEngine();
  const { backend, level } = session.server;
  const { count, offset = 0 } = shardQuery;
  const query = queryOf(session);
  const { memory } = query;
  const heldBytes = memory.bytes;
  const usesSketches = level.supports("sketches");
  const hasWindows = level.supports("searchWindows");
  let counts: TermCounts | null = null;
  const ask = (window?: HitWindow): Promise<Uint8Array[]> => {
    memory.freeTo(heldBytes);
    const request = { kind: "hits", command, words, counts, window, usesSketches } as const;
    return askShards(session, index, request);
  };
  const merge = (answers: Uint8Array[], most = count): Promise<ShardHits> =>
    query.run(mergeAnswers({ ...shardQuery, count: most }, answers, memory));
  if (backend.search.shardCount === 1 && !isDeep(shardQuery)) {
    const answers = await ask(hasWindows ? { count, skip: offset } : undefined);
    // The only shard may have split in the meantime.
    if (answers.length === 1) return fromOffset(await merge(answers), hasWindows ? 0 : offset);
  }
  const askAll = async (window?: HitWindow): Promise<ShardHits> => {
    if (counts === null && needsTermCounts(shardQuery)) {
      // The only shard uses its own counts, which are from the same instant as its hits.
      const own = backend.search.shardCount === 1 ? await ask(window) : [];
      if (own.length === 1) return merge(own, window?.count);
      const answers = await askShards(session, index, { kind: "counts", command, words });
      counts = await query.run(sumAnswers(answers));
    }
    return merge(await ask(window), window?.count);
  };
  return hasWindows ? fetchPage(shardQuery, askAll) : fromOffset(await askAll(), offset);
}

function* sumAnswers(answers: readonly Uint8Array[]): Steps<TermCounts> {
  const all: TermCounts[] = [];
  for (const answer of answers) {
    all.push(searchEngine().decodeCounts(answer));
    yield;
  }
  return yield* searchEngine().sumTermCounts(all);
}

function* mergeAnswers(
  shardQuery: ShardQuery,
  answers: readonly Uint8Array[],
  memory: QueryMemory,
): Steps<ShardHits> {
  const all: ShardHits[] = [];
  for (const answer of answers) all.push(yield* searchEngine().decodeHits(answer, memory));
  return yield* searchEngine().mergeHits(shardQuery, all);
}

/** Encodes a reply that may be large. `write` should yield after each row. */
export function encodeReply(
  session: Session,
  write: (reply: ReplyWriter) => Steps<void>,
): Promise<LateReply> {
  return queryOf(session).run(chunksOf(session, write));
}

function* chunksOf(session: Session, write: (reply: ReplyWriter) => Steps<void>): Steps<Buffer[]> {
  const writer = new RespWriter(4096, Infinity);
  writer.protocol = session.protocol;
  const chunks: Buffer[] = [];
  let bytes = 0;
  for (const step of write(writer)) {
    if (writer.length >= CHUNK_BYTES) {
      bytes += writer.length;
      const rejection = session.longReplyError(bytes);
      if (rejection !== null) throw new SearchError(rejection);
      chunks.push(writer.take());
    }
    yield step;
  }
  return [...chunks, writer.take()];
}
