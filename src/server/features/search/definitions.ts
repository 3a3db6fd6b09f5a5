// The commands that create, change and drop indexes and their aliases.
import { searchEngine } from "../../../cluster/search/loaded-engine.ts";
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import { SYNTAX_ERROR } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import { SearchError } from "../../../search/documents.ts";
import { family, type SessionCommandRow } from "../../commands/family.ts";
import { writeAuditRecord } from "../../core/audit.ts";
import type { SessionCommand } from "../../core/feature.ts";
import type { Session } from "../../core/session.ts";
import { IndexCatalog, type NamedIndex } from "./catalog.ts";
import { deleteDocuments } from "./delete-documents.ts";
import { wordsOf } from "../../../resp/args-builder.ts";
import {
  findIndex,
  requireAccess,
  requireFeature,
  searchCommand,
  UNKNOWN_INDEX,
} from "./run-query.ts";

const NO_ALIAS_TARGET = `${UNKNOWN_INDEX} (or name is an alias itself)`;
/** Redis OM for .NET ignores the error of a drop only with this capital letter. */
const NOTHING_TO_DROP = "Unknown Index name";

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
  const [name, definition] = [newNameOf(args), searchEngine().parseDefinition(wordsOf(args, 2))];
  requireAccess(session, args, definition, false);
  const hasTextOptions = definition.isPlainText ?? definition.language !== undefined;
  if (hasTextOptions) requireFeature(session, "textOptions");
  if (definition.skipsInvalid) requireFeature(session, "indexFailures");
  await catalog.change((id) => {
    if (catalog.find(name) !== undefined) throw new SearchError("Index already exists");
    // An application that only reads may still ensure at its start that the index exists.
    requireAccess(session, args, definition);
    if (catalog.all.length >= limits.searchIndexesMax)
      throw new SearchError(`ERR a cluster can have at most ${limits.searchIndexesMax} indexes`);
    requireMemory(session);
    return { put: [{ name, id, definition, aliases: [] }] };
  });
};

/** Returns the current form of an index, whose permissions were checked before a wait. */
function latest(catalog: IndexCatalog, { id }: NamedIndex, unknown = UNKNOWN_INDEX): NamedIndex {
  const index = catalog.all.find((each) => each.id === id);
  if (index === undefined) throw new SearchError(unknown);
  return index;
}

/** @param keyword The option that reverses what happens to the documents. */
function drop(keyword: "DD" | "KEEPDOCS"): Change {
  return async (session, args, catalog) => {
    // redis-py sends an empty argument in place of the option.
    const hasOption = args.count === 3 && args.is(2, keyword);
    if (args.count > 3 || (args.count === 3 && !hasOption && args.length(2) > 0))
      throw new SearchError(SYNTAX_ERROR);
    const index = findIndex(session, args, 1, NOTHING_TO_DROP);
    const remove = (): Promise<void> =>
      catalog.change(() => ({ remove: [latest(catalog, index, NOTHING_TO_DROP)] }));
    await (hasOption === (keyword === "DD") ? deleteDocuments(session, index, remove) : remove());
  };
}

const alter: Change = async (session, args, catalog) => {
  if (args.is(2, "SKIPINITIALSCAN")) throw searchEngine().unsupported("SKIPINITIALSCAN");
  if (!args.is(2, "SCHEMA")) throw new SearchError("ALTER must be followed by SCHEMA");
  if (!args.is(3, "ADD")) throw new SearchError("Unknown action passed to ALTER SCHEMA");
  const [found, words] = [findIndex(session, args, 1, UNKNOWN_INDEX), wordsOf(args, 4)];
  await catalog.change(() => {
    const index = latest(catalog, found);
    const definition = searchEngine().withFields(index.definition, words);
    requireMemory(session);
    return { put: [{ ...index, definition }] };
  });
};

/**
 * Changes an alias. The user needs access to the index that loses it, too.
 *
 * @param mode Whether the alias must be new, may exist, or is deleted.
 */
function alias(mode: "add" | "update" | "delete"): Change {
  return async (session, args, catalog) => {
    const name = newNameOf(args);
    const target = mode === "delete" ? null : findIndex(session, args, 2, NO_ALIAS_TARGET);
    if (target !== null && target.name !== args.text(2)) throw new SearchError(NO_ALIAS_TARGET);
    await catalog.change(() => {
      const owner = catalog.all.find(({ aliases }) => aliases.includes(name));
      const put: NamedIndex[] = [];
      if (owner !== undefined) {
        if (mode === "add") throw new SearchError("Alias already exists");
        requireAccess(session, args, owner.definition);
        if (owner.id === target?.id) return {};
        put.push({ ...owner, aliases: owner.aliases.filter((each) => each !== name) });
      } else if (target === null) throw new SearchError("Alias does not exist");
      else if (catalog.find(name) !== undefined)
        throw new SearchError("Alias conflicts with an existing index name");
      if (target === null) return { put };
      const index = latest(catalog, target);
      if (index.aliases.length >= limits.searchAliasesMax) throw tooManyAliases();
      return { put: [...put, { ...index, aliases: [...index.aliases, name] }] };
    });
  };
}

/** The index keeps its ID, so a flush that began before its creation does not drop it. */
const replace: Change = async (session, args, catalog) => {
  const found = [1, 2].map((at) => findIndex(session, args, at, UNKNOWN_INDEX));
  await catalog.change(() => {
    const [old, index] = [latest(catalog, found[0]!), latest(catalog, found[1]!)];
    if (old === index) return {};
    const aliases = [...old.aliases, ...index.aliases];
    if (aliases.length > limits.searchAliasesMax) throw tooManyAliases();
    return { remove: [old, index], put: [{ ...index, name: old.name, aliases }] };
  });
};

function tooManyAliases(): SearchError {
  return new SearchError(`ERR an index can have at most ${limits.searchAliasesMax} aliases`);
}

export const definitionCommands: readonly SessionCommand[] = family("search", [
  {
    name: "ft.create",
    summary: "Creates a search index over the hashes or JSON documents with the given prefixes.",
    syntax:
      "index [ON type] [PREFIX count:integer prefix [prefix ...]] [SCORE score:double] " +
      "[STOPWORDS count:integer [word [word ...]]] [LANGUAGE language] [PLAINTEXT] [SKIPINVALID] " +
      "SCHEMA field type [option [option ...]]",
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
  {
    name: "ft.alter",
    summary: "Adds fields to a search index. Queries wait until it has been rebuilt.",
    syntax: "index SCHEMA ADD field type [option [option ...]]",
    arity: -5,
    complexity: "O(1), and the index is rebuilt in the background",
    since: "8.0.0",
    ...changing(alter),
  },
  {
    name: "ft.aliasadd",
    summary: "Gives a search index another name.",
    syntax: "alias index",
    since: "8.0.0",
    ...changing(alias("add")),
  },
  {
    name: "ft.aliasupdate",
    summary: "Adds an alias to a search index, or moves it there atomically.",
    syntax: "alias index",
    since: "8.0.0",
    ...changing(alias("update")),
  },
  {
    name: "ft.aliasdel",
    summary: "Deletes an alias of a search index.",
    syntax: "alias",
    since: "8.0.0",
    ...changing(alias("delete")),
  },
  {
    name: "kv.indexreplace",
    summary: "Drops a search index, and gives its name and aliases to another one, atomically.",
    syntax: "index replacement",
    since: "0.7.0",
    ...changing(replace),
  },
]);
