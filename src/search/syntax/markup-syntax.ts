// Parses `HIGHLIGHT` and `SUMMARIZE`, with the defaults of Redis.
import type { IndexDefinition } from "../definition.ts";
import { SearchError } from "../documents.ts";
import type { ShardQuery } from "../query.ts";
import { fieldNamed } from "./query-options.ts";
import { shown, type WordReader } from "./word-reader.ts";

const COUNT_MAX = 2 ** 31 - 1;

interface Chosen {
  /** The names of the fields, or null for all text fields. */
  readonly names: ReadonlySet<string> | null;
}

/** What `HIGHLIGHT` puts around a match. */
export interface Tags extends Chosen {
  readonly open: string;
  readonly close: string;
}

/** `SUMMARIZE` keeps `count` fragments of `words` words, and ends each with the separator. */
export interface Summary extends Chosen {
  readonly count: number;
  readonly words: number;
  readonly separator: string;
}

/** Both options, each of which is null if it is absent. */
export interface Markup {
  readonly tags: Tags | null;
  readonly summary: Summary | null;
}

function readNames(reader: WordReader): Chosen["names"] {
  const names = reader.accept("FIELDS") ? reader.list("FIELDS") : [];
  return names.length === 0 ? null : new Set(names);
}

/** Reads the arguments after `HIGHLIGHT`. */
export function readHighlight(reader: WordReader): Tags {
  const names = readNames(reader);
  if (!reader.accept("TAGS")) return { names, open: "<b>", close: "</b>" };
  return { names, open: reader.next("TAGS"), close: reader.next("TAGS") };
}

/** Reads the arguments after `SUMMARIZE`. */
export function readSummarize(reader: WordReader): Summary {
  const summary = { names: readNames(reader), count: 3, words: 20, separator: "... " };
  for (;;) {
    if (reader.accept("FRAGS")) summary.count = reader.integer("FRAGS", 1, COUNT_MAX);
    else if (reader.accept("LEN")) summary.words = reader.integer("LEN", 1, COUNT_MAX);
    else if (reader.accept("SEPARATOR")) summary.separator = reader.next("SEPARATOR");
    else return summary;
  }
}

/**
 * Replaces the names after `FIELDS` with those in the reply. A name of the schema that the reply
 * lacks stands for every returned copy of its field. Returns null without either option.
 */
export function resolveMarkup(
  { tags, summary }: Markup,
  { load, loadsAll }: ShardQuery,
  definition: IndexDefinition,
): Markup | null {
  if (tags === null && summary === null) return null;
  if (loadsAll && definition.on === "JSON") {
    throw new SearchError(
      "ERR in a JSON index, HIGHLIGHT and SUMMARIZE need RETURN with text fields",
    );
  }
  const loaded = new Set(load.map(({ name }) => name));
  const copiesOf = (name: string): string[] => {
    if (!loadsAll && loaded.has(name)) return [name];
    const path = definition.fields[fieldNamed(definition, name)]?.path;
    if (path === undefined) throw new SearchError(`Property \`${shown(name)}\` is not in schema`);
    const copies = load.filter((each) => each.path === path).map((each) => each.name);
    return loadsAll ? [path, ...copies] : copies;
  };
  const resolved = <Part extends Chosen>(part: Part | null): Part | null =>
    part?.names ? { ...part, names: new Set([...part.names].flatMap(copiesOf)) } : part;
  return { tags: resolved(tags), summary: resolved(summary) };
}
