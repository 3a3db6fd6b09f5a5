// The commands that create, change and drop indexes and their aliases.
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import { SYNTAX_ERROR } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import { SearchError } from "../../../search/documents.ts";
import { parseDefinition } from "../../../search/syntax/definition-syntax.ts";
import { family, type SessionCommandRow } from "../../commands/family.ts";
import { writeAuditRecord } from "../../core/audit.ts";
import type { SessionCommand } from "../../core/command-entry.ts";
import type { Session } from "../../core/session.ts";
import { IndexCatalog, type NamedIndex } from "./catalog.ts";
import { deleteDocuments } from "./delete-documents.ts";
import { findIndex, requireAccess, searchCommand, UNKNOWN_INDEX, wordsOf } from "./run-query.ts";

type Change = (session: Session, args: Args, catalog: IndexCatalog) => Promise<void>;

/** Returns the row fields of a command that changes definitions, is audited, and replies OK. */
function changing(change: Change): Pick<SessionCommandRow, "flags" | "categories" | "run"> {
  const run = searchCommand(async (session, args) => {
    const [command, user] = [session.lastEntry!.name, session.state.user.name];
    const record = { command, user, subject: args.text(1).slice(0, limits.searchNameBytesMax) };
    try {
      await change(session, args, session.server.get(IndexCatalog));
    } catch (error) {
      const isUncertain = error instanceof DbError && error.code === "UNCERTAIN";
      writeAuditRecord(session, { ...record, outcome: isUncertain ? "uncertain" : "refused" });
      throw error;
    }
    writeAuditRecord(session, { ...record, outcome: "done" });
    return (reply) => reply.ok();
  });
  const ordering = { barrier: true, recordsOwnTime: true };
  return { ...ordering, flags: ["noscript", "no_multi"], categories: ["write"], run };
}

function newNameOf(args: Args): string {
  if (args.length(1) <= limits.searchNameBytesMax) return args.text(1);
  throw new SearchError(`ERR the name is longer than ${limits.searchNameBytesMax} bytes`);
}

/** A standby accepts definitions, because it receives only keys from its primary. */
function requireMemory({ server }: Session): void {
  const rejection = server.backend.writeRejection(true);
  if (rejection !== null) throw new SearchError(rejection);
}

const create: Change = async (session, args, catalog) => {
  if (session.state.database !== 0) throw new SearchError("Cannot create index on db != 0");
  const [name, definition] = [newNameOf(args), parseDefinition(wordsOf(args, 2))];
  requireAccess(session, args, definition);
  await catalog.change((id) => {
    if (catalog.find(name) !== undefined) throw new SearchError("Index already exists");
    if (catalog.all.length >= limits.searchIndexesMax)
      throw new SearchError(`ERR a cluster can have at most ${limits.searchIndexesMax} indexes`);
    requireMemory(session);
    return { put: [{ name, id, definition, aliases: [] }] };
  });
};

/** Returns the current form of an index, whose permissions were checked before a wait. */
function latest(catalog: IndexCatalog, { id }: NamedIndex): NamedIndex {
  const index = catalog.all.find((each) => each.id === id);
  if (index === undefined) throw new SearchError(UNKNOWN_INDEX);
  return index;
}

/** @param keyword The option that reverses what happens to the documents. */
function drop(keyword: "DD" | "KEEPDOCS"): Change {
  return async (session, args, catalog) => {
    // redis-py sends an empty argument in place of the option.
    const hasOption = args.count === 3 && args.is(2, keyword);
    if (args.count > 3 || (args.count === 3 && !hasOption && args.length(2) > 0))
      throw new SearchError(SYNTAX_ERROR);
    const index = findIndex(session, args, 1, UNKNOWN_INDEX);
    if (hasOption === (keyword === "DD")) await deleteDocuments(session, index);
    await catalog.change(() => ({ remove: [latest(catalog, index)] }));
  };
}

export const definitionCommands: readonly SessionCommand[] = family("search", [
  {
    name: "ft.create",
    summary: "Creates a search index over the hashes or JSON documents with the given prefixes.",
    syntax:
      "index [ON type] [PREFIX count:integer prefix [prefix ...]] [SCORE score:double] " +
      "[STOPWORDS count:integer [word [word ...]]] SCHEMA field type [option [option ...]]",
    arity: -2,
    complexity: "O(1), and the index is built in the background",
    since: "8.0.0",
    ...changing(create),
  },
  {
    name: "ft.dropindex",
    summary: "Drops a search index. With DD, it first deletes the indexed documents.",
    syntax: "index [DD]",
    complexity: "O(1), or O(N) with DD, where N is the number of documents",
    since: "8.0.0",
    ...changing(drop("DD")),
  },
  {
    name: "ft.drop",
    summary: "Deletes the indexed documents unless KEEPDOCS is given, and drops the index.",
    syntax: "index [KEEPDOCS]",
    complexity: "O(N) where N is the number of documents",
    since: "8.0.0",
    ...changing(drop("KEEPDOCS")),
  },
]);
