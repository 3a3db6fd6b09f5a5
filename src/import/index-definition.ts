// Converts a reply of FT.INFO in RESP2 back into the arguments of FT.CREATE. Options that Kvorum
// lacks are kept, so that it rejects the index instead of creating a different one.
import { fieldsOf } from "../client/replies.ts";
import { itemsOf, type ReplyValue } from "../resp/reply-reader.ts";
import { bytesOf } from "./server-link.ts";

/** The entries of `index_definition`, with their option and the value that needs no option. */
const INDEX_OPTIONS = [
  ["filter", "FILTER", ""],
  ["default_language", "LANGUAGE", "english"],
  ["language_field", "LANGUAGE_FIELD", "__language"],
  ["score_field", "SCORE_FIELD", "__score"],
  ["payload_field", "PAYLOAD_FIELD", "__payload"],
] as const;
/** The entries of a vector field, with their option. The others have no effect in Kvorum. */
const VECTOR_OPTIONS = [
  ["data_type", "TYPE"],
  ["dim", "DIM"],
  ["distance_metric", "DISTANCE_METRIC"],
  ["M", "M"],
  ["ef_construction", "EF_CONSTRUCTION"],
  ["ef_runtime", "EF_RUNTIME"],
] as const;
const FLAGS: ReadonlySet<string> = new Set([
  "CASESENSITIVE",
  "INDEXEMPTY",
  "INDEXMISSING",
  "NOINDEX",
  "NOSTEM",
  "SORTABLE",
  "UNF",
  "WITHSUFFIXTRIE",
]);

function wordOf(reply: ReplyValue | undefined): string {
  return bytesOf(reply).toString("latin1");
}

function counted(words: readonly string[]): string[] {
  return [String(words.length), ...words];
}

/** An attribute is a list of pairs, among which a flag has no value. */
function fieldWords(attribute: ReplyValue): string[] {
  const items = itemsOf(attribute).map(wordOf);
  const values = new Map<string, string>();
  const flags: string[] = [];
  for (let at = 0; at < items.length; at++) {
    if (FLAGS.has(items[at]!)) flags.push(items[at]!);
    else values.set(items[at]!, items[++at] ?? "");
  }
  const get = (name: string): string => values.get(name) ?? "";
  const words = [get("identifier"), "AS", get("attribute"), get("type")];
  if (values.has("WEIGHT")) words.push("WEIGHT", String(Number(get("WEIGHT"))));
  if (get("SEPARATOR") !== "") words.push("SEPARATOR", get("SEPARATOR"));
  if (get("type") === "VECTOR") {
    // Only some servers list the default, which must not make two definitions differ.
    if (get("ef_runtime") === "10") values.delete("ef_runtime");
    const known = VECTOR_OPTIONS.filter(([name]) => values.has(name));
    words.push(get("algorithm"), ...counted(known.flatMap(([name, as]) => [as, get(name)])));
  }
  return [...words, ...flags.toSorted()];
}

/** Returns the words after the name of the index, with one character per byte. */
export function definitionWords(info: ReplyValue): string[] {
  const entries = fieldsOf(info);
  const definition = fieldsOf(entries.get("index_definition") ?? { kind: "nil" });
  const words = ["ON", wordOf(definition.get("key_type"))];
  words.push("PREFIX", ...counted(itemsOf(definition.get("prefixes")).map(wordOf)));
  words.push("SCORE", String(Number(wordOf(definition.get("default_score")) || 1)));
  for (const [name, option, usual] of INDEX_OPTIONS) {
    const value = wordOf(definition.get(name));
    if (value !== "" && value !== usual) words.push(option, value);
  }
  // Redis's own options only save memory.
  const options = entries.has("index_options") ? itemsOf(entries.get("index_options")) : [];
  words.push(...options.map(wordOf).filter((each) => /^(?:PLAINTEXT|SKIPINVALID)$/.test(each)));
  const stopWords = entries.get("stopwords_list");
  if (stopWords !== undefined) {
    words.push("STOPWORDS", ...counted(itemsOf(stopWords).map(wordOf).toSorted()));
  }
  return [...words, "SCHEMA", ...itemsOf(entries.get("attributes")).flatMap(fieldWords)];
}
