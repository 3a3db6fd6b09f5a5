// FT.INFO, FT._LIST and KV.INDEXES, which describe indexes, and FT.CONFIG.
import { searchEngine } from "../../../cluster/search/loaded-engine.ts";
import { limits } from "../../../base/limits/limits.ts";
import { globMatches } from "../../../commands/glob.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import type { Field, IndexDefinition } from "../../../search/definition.ts";
import { SearchError } from "../../../search/documents.ts";
import type { IndexStats } from "../../../search/shard-answers.ts";
import { container, echoed, family, writeBytes, writeTexts } from "../../commands/family.ts";
import { checkParameters } from "../../config/parameters.ts";
import { SharedSettings } from "../../config/shared-settings.ts";
import type { SessionCommand } from "../../core/feature.ts";
import { type LateReply, runAdminOperation } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { IndexCatalog, type NamedIndex } from "./catalog.ts";
import { Cursors } from "./cursors.ts";
import { dialectParameter } from "./default-dialect.ts";
import {
  askShards,
  findIndex,
  mayAccess,
  READS_INDEX,
  searchCommand,
  UNKNOWN_INDEX,
} from "./run-query.ts";

/** A part of a reply. A string is latin1 text, a number is an integer, and an object is a map. */
type Value = string | number | Double | readonly Value[] | { readonly [name: string]: Value };

class Double {
  readonly value: number;

  constructor(value: number) {
    this.value = value;
  }
}

function write(value: Value, reply: ReplyWriter): void {
  if (typeof value === "string") writeBytes(value, reply);
  else if (typeof value === "number") reply.integer(value);
  else if (value instanceof Double) reply.double(`${value.value}`);
  else {
    const isList = Array.isArray(value);
    const items = (isList ? value : Object.entries(value).flat()) as readonly Value[];
    if (isList) reply.array(items.length);
    else reply.map(items.length / 2);
    for (const item of items) write(item, reply);
  }
}

function indexOptionsOf({ isPlainText, skipsInvalid }: IndexDefinition): string[] {
  return [...(isPlainText ? ["PLAINTEXT"] : []), ...(skipsInvalid ? ["SKIPINVALID"] : [])];
}

function optionsOf(field: Field): Record<string, Value> {
  if (field.type === "TEXT") return { WEIGHT: new Double(field.weight) };
  if (field.type === "TAG") return { SEPARATOR: field.separator };
  if (field.type !== "VECTOR") return {};
  const { algorithm, vectorType, dimensions, metric, tuning } = field;
  const common = { algorithm, data_type: vectorType, dim: dimensions, distance_metric: metric };
  if (algorithm === "FLAT") return common;
  const { M = 16, EF_CONSTRUCTION = 200, EF_RUNTIME = 10 } = tuning;
  const effort = EF_RUNTIME !== 10 && { ef_runtime: EF_RUNTIME };
  return { ...common, M, ef_construction: EF_CONSTRUCTION, ...effort };
}

/** In RESP2, the flags follow the pairs. Redis OM depends on their order. */
function attributeOf(field: Field, { on }: IndexDefinition, protocol: number): Value {
  const isWords = field.type === "TEXT" || field.type === "TAG";
  const flags = Object.entries({
    CASESENSITIVE: field.type === "TAG" && field.isCaseSensitive,
    SORTABLE: field.isSortable,
    UNF: field.isSortable && (field.isUnnormalized || on === "JSON"),
    NOSTEM: field.type === "TEXT" && !field.isStemmed,
    NOINDEX: !field.isIndexed,
    WITHSUFFIXTRIE: isWords && field.hasSuffixTrie,
    INDEXEMPTY: isWords && field.indexesEmpty,
    INDEXMISSING: field.indexesMissing,
  }).flatMap(([flag, isSet]) => (isSet ? [flag] : []));
  const { path, name, type } = field;
  const pairs = { identifier: path, attribute: name, type, ...optionsOf(field) };
  return protocol === 3 ? { ...pairs, flags } : [...Object.entries(pairs).flat(), ...flags];
}

/**
 * Figures about Redis's own structures, which are always 0. Version 4 of node-redis reads the reply
 * of FT.INFO by position, and throws unless it has the first 24 properties of RediSearch 2.4.
 */
const UNMEASURED = [
  "inverted_sz_mb",
  "vector_index_sz_mb",
  "total_inverted_index_blocks",
  "offset_vectors_sz_mb",
  "doc_table_size_mb",
  "sortable_values_size_mb",
  "key_table_size_mb",
  "records_per_doc_avg",
  "bytes_per_record_avg",
  "offsets_per_term_avg",
  "offset_bits_per_record_avg",
];

async function info(session: Session, args: Args): Promise<LateReply> {
  const index = findIndex(session, args, 1, UNKNOWN_INDEX);
  const { definition } = index;
  const answers = await askShards(session, index, { kind: "stats" });
  const all = answers.map((answer) => searchEngine().decodeJson(answer) as IndexStats);
  const sum = (name: Exclude<keyof IndexStats, "lastFailure">): number =>
    all.reduce((total, stats) => total + stats[name], 0);
  const failed = all.flatMap(({ lastFailure }) => lastFailure ?? []);
  const lastFailure = failed.sort((left, right) => (left.key < right.key ? -1 : 1)).at(-1);
  const { on, prefixes, score, stopWords, language, fields } = definition;
  const value: Value = {
    index_name: index.name,
    index_options: indexOptionsOf(definition),
    index_definition: {
      key_type: on,
      prefixes,
      ...(language !== undefined && { default_language: language }),
      default_score: new Double(score),
    },
    attributes: fields.map((field) => attributeOf(field, definition, session.protocol)),
    num_docs: sum("documents"),
    max_doc_id: sum("documents"),
    num_terms: sum("terms"),
    num_records: sum("records"),
    ...Object.fromEntries(UNMEASURED.map((name) => [name, new Double(0)])),
    hash_indexing_failures: sum("failures"),
    // The shards have answered, so the index is complete.
    indexing: 0,
    percent_indexed: new Double(1),
    gc_stats: {},
    cursor_stats: session.server.get(Cursors).statsOf(index.id),
    ...(stopWords !== null && { stopwords_list: stopWords }),
    total_index_memory_sz_mb: new Double(sum("bytes") / 2 ** 20),
    "Index Errors": {
      "indexing failures": sum("failures"),
      "last indexing error": lastFailure?.reason ?? "N/A",
      "last indexing error key": lastFailure?.key ?? "N/A",
    },
  };
  return (reply) => write(value, reply);
}

function visibleIndexes(session: Session, args: Args, prefix = ""): NamedIndex[] {
  const { all } = session.server.get(IndexCatalog);
  return all
    .filter(({ name, aliases }) => name.startsWith(prefix) || aliases.includes(prefix))
    .filter(({ definition }) => mayAccess(session, args, definition));
}

function list(session: Session, args: Args, reply: ReplyWriter): void {
  const indexes = visibleIndexes(session, args);
  reply.set(indexes.length);
  for (const { name } of indexes) writeBytes(name, reply);
}

async function listProgress(session: Session, args: Args): Promise<LateReply> {
  if (args.count > 2) throw new SearchError("ERR syntax error");
  const { search } = session.server.backend;
  const describe = async ({ name, aliases, definition }: NamedIndex): Promise<Value> => {
    const { fraction, error } = await search.progress(definition);
    return {
      name,
      aliases,
      on: definition.on,
      prefixes: definition.prefixes,
      fields: definition.fields.map(({ name: own, path, type }) => ({ name: own, path, type })),
      progress: new Double(fraction),
      ...(error !== null && { error }),
      attributes: definition.fields.map((each) => attributeOf(each, definition, session.protocol)),
      options: indexOptionsOf(definition),
      language: definition.language ?? "english",
      ...(definition.stopWords !== null && { stopwords: definition.stopWords }),
    };
  };
  const indexes = visibleIndexes(session, args, args.count === 2 ? args.text(1) : "");
  const value = await Promise.all(indexes.map(describe));
  return (reply) => write(value, reply);
}

/** The settings of Redis that describe Kvorum's behavior. Only the dialect can be changed. */
function settings({ server }: Session): [name: string, value: string][] {
  return Object.entries({
    DEFAULT_DIALECT: dialectParameter.get(server),
    MAXEXPANSIONS: "unlimited",
    MAXPREFIXEXPANSIONS: "unlimited",
    MAXSEARCHRESULTS: `${limits.searchResultsMax}`,
    ON_TIMEOUT: "fail",
    TIMEOUT: `${limits.searchMsMax}`,
  });
}

function getConfig(session: Session, args: Args, reply: ReplyWriter): void {
  const pattern = Buffer.from(echoed(args, 2).toUpperCase());
  const found = settings(session).filter(([name]) =>
    globMatches(pattern, 0, pattern.length, Buffer.from(name), 0, name.length),
  );
  if (reply.protocol === 3) return write(Object.fromEntries(found), reply);
  reply.array(found.length);
  for (const pair of found) writeTexts(pair, reply);
}

function setDialect(session: Session, text: string, reply: ReplyWriter): void {
  const change = [{ parameter: dialectParameter, text }];
  const failure = checkParameters(session.server, change);
  if (failure !== null) return reply.error(`ERR DEFAULT_DIALECT: ${failure.why}`);
  runAdminOperation(session, dialectParameter.name, () =>
    session.server.get(SharedSettings).change(change),
  );
}

function setConfig(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.is(2, "DEFAULT_DIALECT")) return setDialect(session, echoed(args, 3), reply);
  const [name, value] = settings(session).find(([each]) => args.is(2, each)) ?? [];
  if (value === undefined)
    reply.error(`ERR the search setting ${echoed(args, 2)} is not supported`);
  else if (echoed(args, 3).toLowerCase() === value) reply.ok();
  else reply.error(`ERR the search setting ${name} is always ${value}`);
}

const LISTS = { ...READS_INDEX, complexity: "O(N) where N is the number of indexes" };

export const infoCommands: readonly SessionCommand[] = [
  ...family("search", [
    {
      ...READS_INDEX,
      name: "ft.info",
      summary: "Returns the definition and statistics of an index, once the index is complete.",
      syntax: "index",
      since: "8.0.0",
      run: searchCommand(info),
    },
    {
      ...LISTS,
      name: "ft._list",
      summary: "Lists the indexes whose keys the user may read.",
      since: "8.0.0",
      run: list,
    },
    {
      ...LISTS,
      name: "kv.indexes",
      summary: "Lists the indexes with their fields, build progress from 0 to 1, and any error.",
      syntax: "[prefix]",
      since: "0.6.0",
      run: searchCommand(listProgress),
    },
  ]),
  ...container(
    {
      name: "ft.config",
      group: "search",
      summary: "A container for search settings.",
      since: "8.0.0",
    },
    [
      {
        name: "get",
        flags: ["noscript", "no_multi"],
        summary: "Returns the search settings that match a pattern.",
        syntax: "pattern:pattern",
        since: "8.0.0",
        run: getConfig,
      },
      {
        name: "set",
        flags: ["admin", "noscript", "no_multi"],
        summary: "Sets DEFAULT_DIALECT on all nodes. Other search settings cannot be changed.",
        syntax: "name value",
        since: "8.0.0",
        run: setConfig,
      },
    ],
  ),
];
