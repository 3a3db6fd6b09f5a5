// Defines how the key browser shows each collection type as rows, and which commands edit it.
import type { Bytes } from "./api.ts";
import { isSame, pairsOf, toText, splitArgs } from "./bytes.ts";

type CommandLine = readonly (Bytes | number)[];

/** One element of a collection. */
export interface Row {
  /** Identifies the element: its index, field, member or stream entry ID. */
  readonly id: Bytes | number;
  readonly cells: readonly (Bytes | number)[];
  /** When the element expires, in Unix milliseconds. It is read just before an edit. */
  readonly expiresAtMs?: number | string;
}

/**
 * The parts in which the commands for element TTLs differ by type, as in `HPTTL key FIELDS 1 name`.
 */
interface ExpirySyntax {
  readonly letter: "H" | "S" | "Z";
  readonly word: "FIELDS" | "MEMBERS";
  /** The index of the column that has the element's name. */
  readonly nameColumn: number;
}

/** The columns and edit commands of one collection type. */
export interface KeyType {
  readonly columns: readonly string[];
  /** Null if elements cannot expire. */
  readonly expiry: ExpirySyntax | null;
  /**
   * Converts a page of the value to rows.
   * @param start The number of elements before this page.
   */
  readonly rows: (value: unknown, start: number) => readonly Row[];
  /** Returns the command that reads one element. */
  readonly read: (key: Bytes, id: Row["id"]) => CommandLine;
  /** The column that `read` returns, or null if an element can only exist or not. */
  readonly valueColumn: number | null;
  readonly add: (key: Bytes, cells: readonly Bytes[]) => readonly CommandLine[];
  /** Null if elements cannot be edited. */
  readonly edit: ((key: Bytes, row: Row, cells: readonly Bytes[]) => readonly CommandLine[]) | null;
  readonly remove: (key: Bytes, row: Row) => readonly CommandLine[];
}

const list: KeyType = {
  columns: ["Element"],
  expiry: null,
  rows: (value, start) =>
    (value as Bytes[]).map((element, at) => ({ id: start + at, cells: [element] })),
  read: (key, id) => ["LINDEX", key, id],
  valueColumn: 0,
  add: (key, [element]) => [["RPUSH", key, element!]],
  edit: (key, { id }, [element]) => [["LSET", key, id, element!]],
  remove: (key, { id }) => {
    // A list has no removal by index, so replace the element with a unique value and remove that.
    const placeholder = `removed ${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;
    return [
      ["LSET", key, id, placeholder],
      ["LREM", key, 1, placeholder],
    ];
  },
};

const set: KeyType = {
  columns: ["Member"],
  expiry: { letter: "S", word: "MEMBERS", nameColumn: 0 },
  rows: (value) => (value as Bytes[]).map((member) => ({ id: member, cells: [member] })),
  read: (key, id) => ["SMISMEMBER", key, id],
  valueColumn: null,
  add: (key, [member]) => [["SADD", key, member!]],
  edit: (key, row, cells) => replace(set, key, row, cells),
  remove: (key, { id }) => [["SREM", key, id]],
};

const hash: KeyType = {
  columns: ["Field", "Value"],
  expiry: { letter: "H", word: "FIELDS", nameColumn: 0 },
  rows: (value) => pairsOf(value).map(([field, text]) => ({ id: field, cells: [field, text] })),
  read: (key, id) => ["HGET", key, id],
  valueColumn: 1,
  add: (key, [field, value]) => [["HSET", key, field!, value!]],
  edit: (key, row, cells) => replace(hash, key, row, cells),
  remove: (key, { id }) => [["HDEL", key, id]],
};

const zset: KeyType = {
  columns: ["Score", "Member"],
  expiry: { letter: "Z", word: "MEMBERS", nameColumn: 1 },
  rows: (value) =>
    (value as { member: Bytes; score: number }[]).map(({ member, score }) => ({
      id: member,
      cells: [score, member],
    })),
  read: (key, id) => ["ZSCORE", key, id],
  valueColumn: 0,
  add: (key, [score, member]) => [["ZADD", key, score!, member!]],
  edit: (key, row, cells) => replace(zset, key, row, cells),
  remove: (key, { id }) => [["ZREM", key, id]],
};

const stream: KeyType = {
  columns: ["Fields and values"],
  expiry: null,
  rows: (value) =>
    (value as { id: string; fields: unknown }[]).map(({ id, fields }) => ({
      id,
      cells: [pairsOf(fields).flat().map(quoted).join(" ")],
    })),
  read: (key, id) => ["XRANGE", key, id, id],
  valueColumn: null,
  add: (key, [fields]) => [["XADD", key, "*", ...splitArgs(toText(fields))]],
  edit: null,
  remove: (key, { id }) => [["XDEL", key, id]],
};

/** The name that TYPE returns for a JSON document. */
export const JSON_TYPE = "ReJSON-RL";

/** The label of a type in badges and menus. */
export function typeLabel(type: string): string {
  return type === JSON_TYPE ? "JSON" : type;
}

/** The collection types, by the names that TYPE returns. Strings and JSON are not included. */
export const keyTypes: Readonly<Record<string, KeyType>> = { hash, list, set, zset, stream };

/**
 * Replaces an element and keeps its TTL. The new element is added first, because removing the last
 * element would delete the key together with the key's own TTL.
 */
function replace(
  type: KeyType,
  key: Bytes,
  row: Row,
  cells: readonly Bytes[],
): readonly CommandLine[] {
  const { letter, word, nameColumn } = type.expiry!;
  const name = cells[nameColumn]!;
  const { id, expiresAtMs } = row;
  return [
    ...type.add(key, cells),
    ...(isSame(id, name) ? [] : type.remove(key, row)),
    ...(expiresAtMs === undefined ? [] : [[`${letter}PEXPIREAT`, key, expiresAtMs, word, 1, name]]),
  ];
}

/** Quotes an argument if necessary, so that `splitArgs` can parse it. */
function quoted(word: Bytes): string {
  const text = toText(word);
  if (typeof word !== "string") return `"${text.replaceAll('"', '\\"')}"`;
  return /^[^\s"'\\]+$/.test(text) ? text : JSON.stringify(text);
}
