// `FT.AGGREGATE` and `FT.CURSOR`.
import { searchEngine } from "../../../cluster/search/loaded-engine.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import type { Row } from "../../../search/aggregate/values.ts";
import { SearchError, type Steps } from "../../../search/documents.ts";
import { container, family, writeBytes } from "../../commands/family.ts";
import type { SessionCommand } from "../../core/feature.ts";
import type { LateReply } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { type Cursor, Cursors } from "./cursors.ts";
import { queryWordsOf } from "./default-dialect.ts";
import { emptyList, endResults, label, startResults } from "./result-frame.ts";
import { wordsOf } from "../../../resp/args-builder.ts";
import {
  encodeReply,
  fetchHits,
  findIndex,
  queryOf,
  READS_INDEX,
  searchCommand,
} from "./run-query.ts";

const CURSOR_SCOPE = "a cursor belongs to one node, user and index, and expires when it is idle";

function* writeRow(row: Row, reply: ReplyWriter): Steps<void> {
  const { isList, numberText, scalarsOf } = searchEngine();
  reply.map(row.size);
  let count = 0;
  for (const [name, value] of row) {
    writeBytes(name, reply);
    if (isList(value)) reply.array(value.length);
    for (const each of scalarsOf(value)) {
      if (each === null) reply.nil();
      else writeBytes(typeof each === "number" ? numberText(each) : each, reply);
      if (++count % 64 === 0 || (typeof each === "string" && each.length > 4096)) yield;
    }
  }
}

function* writeRows(total: number, rows: readonly Row[], reply: ReplyWriter): Steps<void> {
  startResults(total, rows.length, 1, reply);
  for (const row of rows) {
    if (reply.protocol === 3) reply.map(2);
    label("extra_attributes", reply);
    yield* writeRow(row, reply);
    emptyList("values", reply);
    yield;
  }
  endResults(total, reply);
}

/** A larger `COUNT` is no error, because the other rows follow on the next page. */
function pageSize({ count }: Pick<Cursor, "count">): number {
  return Math.min(count, limits.searchRowsMax);
}

/**
 * Replies with the next page. As in Redis, only a page that is not full ends the cursor.
 *
 * @param total The count in the reply. The default is the size of the page.
 */
async function readPage(
  session: Session,
  id: number,
  cursor: Cursor,
  total?: number,
): Promise<LateReply> {
  const cursors = session.server.get(Cursors);
  const rows = cursor.rows.slice(cursor.position, cursor.position + pageSize(cursor));
  const isLast = rows.length < pageSize(cursor);
  cursor.position += rows.length;
  if (isLast) cursors.close(id);
  try {
    return await encodeReply(session, function* (reply) {
      reply.array(2);
      yield* writeRows(total ?? rows.length, rows, reply);
      reply.integer(isLast ? 0 : id);
    });
  } catch (error) {
    // Otherwise, the next read would skip these rows.
    cursors.close(id);
    throw error;
  }
}

async function aggregate(session: Session, args: Args): Promise<LateReply> {
  const { detachRows, parseAggregate, runPipeline, TYPED } = searchEngine();
  const index = findIndex(session, args);
  const { name, incarnation } = session.state.user;
  const words = queryWordsOf(session, args);
  if (session.server.level.supports("facets")) words.splice(1, 0, TYPED);
  const request = parseAggregate(words, index.definition);
  const hits = await fetchHits(session, index, "aggregate", words, request.shardQuery);
  const query = queryOf(session);
  const result = await query.run(runPipeline(request, hits, query.memory));
  const { rows } = result;
  // In RESP2, Redis writes the count as soon as it has the first row.
  const total =
    request.hasTotal || session.protocol === 3 ? result.total : Math.min(1, result.total);
  if (request.cursor === null) {
    if (rows.length > limits.searchRowsMax) {
      const most = limits.searchRowsMax;
      throw new SearchError(`ERR the result has more than ${most} rows; use LIMIT or WITHCURSOR`);
    }
    return encodeReply(session, (reply) => writeRows(total, rows, reply));
  }
  const fitsPage = rows.length < pageSize(request.cursor);
  const bytes = fitsPage ? 0 : await query.run(detachRows(rows));
  const cursor = {
    ...request.cursor,
    indexId: index.id,
    user: { name, incarnation },
    rows,
    bytes,
    position: 0,
  };
  const id = fitsPage ? 0 : session.server.get(Cursors).open(cursor, query.memory);
  return readPage(session, id, cursor, total);
}

function findCursor(session: Session, args: Args, missing: string): [id: number, cursor: Cursor] {
  const index = findIndex(session, args, 2);
  if (!/^\d{1,20}$/.test(args.text(3))) throw new SearchError("Bad cursor ID");
  const id = Number(args.text(3));
  const cursor = session.server.get(Cursors).use(id, session.state.user, index.id);
  if (cursor === null) throw new SearchError(`${missing}, id: ${args.text(3)} (${CURSOR_SCOPE})`);
  return [id, cursor];
}

async function readCursor(session: Session, args: Args): Promise<LateReply> {
  const { unsupported, WordReader } = searchEngine();
  const reader = new WordReader(wordsOf(args, 4));
  const count = reader.accept("COUNT") ? reader.integer("COUNT") : 0;
  if (!reader.isDone) throw unsupported(`the argument '${reader.next("READ")}' of FT.CURSOR READ`);
  const [id, cursor] = findCursor(session, args, "Cursor not found");
  if (count > 0) cursor.count = count;
  return readPage(session, id, cursor);
}

async function deleteCursor(session: Session, args: Args): Promise<LateReply> {
  const [id] = findCursor(session, args, "Cursor does not exist");
  session.server.get(Cursors).close(id);
  return (reply) => reply.ok();
}

const SINCE = "8.0.0";

export const aggregateCommands: readonly SessionCommand[] = [
  ...family("search", [
    {
      ...READS_INDEX,
      name: "ft.aggregate",
      summary: "Groups, transforms and sorts the documents that match a query.",
      syntax:
        "index query [VERBATIM] [LOAD count:integer field [field ...]] " +
        "[GROUPBY count:integer [property [property ...]] " +
        "[REDUCE function count:integer [argument [argument ...]] [AS name]]] " +
        "[APPLY expression AS name] [FILTER expression] " +
        "[SORTBY count:integer property [property ...]] [LIMIT offset:integer count:integer] " +
        "[WITHCURSOR [COUNT count:integer] [MAXIDLE milliseconds:integer]] " +
        "[PARAMS count:integer name value [name value ...]] [DIALECT dialect:integer]",
      complexity: "O(N log N) where N is the number of matches",
      since: SINCE,
      run: searchCommand(aggregate),
    },
  ]),
  ...container(
    {
      name: "ft.cursor",
      group: "search",
      summary: "A container for the cursors of FT.AGGREGATE.",
      since: SINCE,
    },
    [
      {
        ...READS_INDEX,
        name: "read",
        summary: "Returns the next rows of a cursor.",
        syntax: "index cursor:integer [COUNT count:integer]",
        complexity: "O(N) where N is the number of rows returned",
        since: SINCE,
        run: searchCommand(readCursor),
      },
      {
        ...READS_INDEX,
        name: "del",
        summary: "Deletes a cursor.",
        syntax: "index cursor:integer",
        since: SINCE,
        run: searchCommand(deleteCursor),
      },
    ],
  ),
];
