// Maps collections and JSON documents to the JSON of the key endpoints: how each type is read in
// pages and written as a whole.
import * as z from "zod";
import { JsonBudget, JsonCommandError } from "../../commands/json/budget.ts";
import { parseJson } from "../../commands/json/parse.ts";
import { parseScore } from "../../commands/sorted-sets/scores.ts";
import type { EncodedReply } from "../../resp/shared-bulk.ts";
import { requireUniqueNames } from "../json-body.ts";
import { jsonOf } from "../json-responses.ts";
import type { JsonFormat, JsonWriter } from "../json-writer.ts";
import { jsonPairs, argOf, argSchema } from "../json-values.ts";
import { Problem } from "../problem.ts";
import type { HttpCommand } from "../run-command.ts";
import { quotedName, validate } from "../validation.ts";

const ID = /^(\d{1,20})(?:-(\d{1,20}))?$/;
const ID_PART_MAX = 2n ** 64n - 1n;
const scoredSchema = z.array(z.strictObject({ member: argSchema, score: argSchema }));
const entriesSchema = z.array(z.strictObject({ id: argSchema.nullish(), fields: z.unknown() }));

/** One page of a collection. */
export interface CollectionPage {
  readonly write: (json: JsonWriter) => void;
  /** The cursor of the next page, or null if this is the last page. */
  readonly cursor: string | null;
}

/** The commands that read and write one data type. */
export interface CollectionType {
  /** The command that returns the number of elements, or the size of a JSON document. */
  readonly sizeCommand: string;
  /** Returns the command that reads the page at a cursor. The first cursor is `0`. */
  readonly read: (key: Buffer, cursor: string, limit: number) => HttpCommand;
  readonly format?: JsonFormat;
  /** @param end The offset after the page, or null if the collection is shorter than that. */
  readonly pageOf: (outcome: EncodedReply, end: string | null, limit: number) => CollectionPage;
  /**
   * Returns the commands that write a whole value after DEL. A JSON document is not parsed, and
   * has {@link documentWrite} instead.
   * @throws Problem
   */
  readonly write?: (key: Buffer, value: unknown) => readonly HttpCommand[];
}

const list: CollectionType = {
  sizeCommand: "LLEN",
  read: (key, cursor, limit) => ["LRANGE", key, cursor, `${Number(cursor) + limit - 1}`],
  pageOf: wholePage,
  write: (key, value) => [["RPUSH", key, ...parseArgs(value)]],
};

const set: CollectionType = {
  sizeCommand: "SCARD",
  read: (key, cursor, limit) => ["SSCAN", key, cursor, "COUNT", String(limit)],
  pageOf: scannedPage,
  write: (key, value) => [["SADD", key, ...parseArgs(value)]],
};

const hash: CollectionType = {
  sizeCommand: "HLEN",
  read: (key, cursor, limit) => ["HSCAN", key, cursor, "COUNT", String(limit)],
  format: "fields",
  pageOf: scannedPage,
  write: (key, value) => [["HSET", key, ...uniquePairsOf(value).flat()]],
};

const zset: CollectionType = {
  sizeCommand: "ZCARD",
  read: (key, cursor, limit) => {
    return ["ZRANGE", key, cursor, `${Number(cursor) + limit - 1}`, "WITHSCORES"];
  },
  format: "scores",
  pageOf: wholePage,
  write: (key, value) => [["ZADD", key, ...scoresOf(value)]],
};

const stream: CollectionType = {
  sizeCommand: "XLEN",
  read: (key, cursor, limit) => {
    return ["XRANGE", key, cursor === "0" ? "-" : `(${cursor}`, "+", "COUNT", String(limit)];
  },
  pageOf: (outcome, _end, limit) => {
    const found = jsonOf(outcome) as [id: string, fields: unknown[]][];
    const entries = found.map(([id, fields]) => ({ id, fields: jsonPairs(fields, true) }));
    const cursor = entries.length < limit ? null : entries.at(-1)!.id;
    return { write: (json) => json.text(JSON.stringify(entries)), cursor };
  },
  write: (key, value) => {
    const entries = validate(entriesSchema, value, "body");
    // Unlike other collections, a stream can be empty. Only a consumer group creates one.
    if (entries.length === 0) {
      return [
        ["XGROUP", "CREATE", key, "", "0", "MKSTREAM"],
        ["XGROUP", "DESTROY", key, ""],
      ];
    }
    // The previous entry's ID, or null after an ID of `*`. That ID is generated during the write,
    // so later explicit IDs cannot be checked against it.
    let last: readonly [bigint, bigint] | null = [0n, 0n];
    return entries.map((entry) => {
      const id = argOf(entry.id ?? "*");
      if (id === "*") last = null;
      else if (last === null)
        throw invalidValue("entries without IDs to come after all entries with IDs");
      else last = idAfter(last, String(id));
      return ["XADD", key, id].concat(pairsOf(entry.fields).flat());
    });
  },
};

const document: CollectionType = {
  sizeCommand: "JSON.DEBUG MEMORY",
  read: (key) => ["JSON.GET", key],
  pageOf: (outcome) => wholePage(outcome, null),
};

/**
 * Returns the command that writes a JSON document. The text is validated first, because JSON.SET
 * would reject it only after the old value has been deleted.
 * @throws Problem
 */
export function documentWrite(key: Buffer, text: Buffer): HttpCommand {
  try {
    parseJson(text.toString("latin1"), new JsonBudget(null));
  } catch (error) {
    if (error instanceof JsonCommandError) throw invalidValue(`JSON (${error.message})`);
    throw error;
  }
  requireUniqueNames(text);
  return ["JSON.SET", key, "$", text];
}

/** The supported types, by the names that TYPE returns. */
export const collectionTypes: ReadonlyMap<string, CollectionType> = new Map([
  ["list", list],
  ["set", set],
  ["hash", hash],
  ["zset", zset],
  ["stream", stream],
  ["ReJSON-RL", document],
]);

/** Takes the page from the outcome `{"type":TYPE,"value":PAGE}`. */
function wholePage(outcome: EncodedReply, cursor: string | null): CollectionPage {
  const head = outcome.bytes.indexOf(",") + ',"value":'.length;
  return { write: (json) => json.copy(outcome, head, "}".length), cursor };
}

/** Takes the page from the outcome `{"type":"array","value":[CURSOR,PAGE]}`. */
function scannedPage(outcome: EncodedReply): CollectionPage {
  const [head, cursor] = /^.*?\["(\d+)",/.exec(outcome.bytes.toString("latin1", 0, 64))!;
  return {
    write: (json) => json.copy(outcome, head.length, "]}".length),
    cursor: cursor === "0" ? null : cursor!,
  };
}

/**
 * Validates a JSON value and converts it to a command argument.
 * @throws Problem
 */
export function parseArg(value: unknown): string | Buffer {
  const result = argSchema.safeParse(value);
  if (!result.success) throw invalidValue("strings, numbers or {base64}");
  return argOf(result.data);
}

/**
 * Validates a JSON array and converts it to command arguments.
 * @throws Problem
 */
export function parseArgs(value: unknown): (string | Buffer)[] {
  if (!Array.isArray(value)) throw invalidValue("a list");
  return value.map(parseArg);
}

/**
 * Converts an object or an array of pairs to pairs of command arguments.
 * @throws Problem
 */
export function pairsOf(value: unknown): [string | Buffer, string | Buffer][] {
  if (typeof value !== "object" || value === null)
    throw invalidValue("an object or a list of pairs");
  const pairs: unknown[] = Array.isArray(value) ? value : Object.entries(value);
  return pairs.map((pair) => {
    if (!Array.isArray(pair) || pair.length !== 2) throw invalidValue("pairs of two elements");
    return [parseArg(pair[0]), parseArg(pair[1])];
  });
}

/**
 * Like {@link pairsOf}, for names of which only the last value would be kept.
 * @throws Problem
 */
export function uniquePairsOf(value: unknown): [string | Buffer, string | Buffer][] {
  const pairs = pairsOf(value);
  // The parser has checked the names of an object.
  if (!Array.isArray(value)) return pairs;
  const names = new Set<string>();
  for (const [name] of pairs) {
    const bytes = Buffer.from(name).toString("latin1");
    if (names.has(bytes)) throw new Problem("ERR", `${quotedName(String(name))} occurs twice`);
    names.add(bytes);
  }
  return pairs;
}

/**
 * Converts pairs, or a list of `{member, score}`, to alternating scores and members for ZADD.
 * @throws Problem
 */
export function scoresOf(value: unknown): (string | Buffer)[] {
  const isScored = Array.isArray(value) && !Array.isArray(value[0]);
  const pairs = isScored
    ? validate(scoredSchema, value, "body").map(({ member, score }) => [member, score])
    : value;
  return uniquePairsOf(pairs).flatMap(([member, score]) => [scoreOf(score), member]);
}

/**
 * Validates a score, because ZADD would reject it only after the old value has been deleted.
 * @throws Problem
 */
function scoreOf(value: unknown): string {
  const text = String(parseArg(value));
  const bytes = Buffer.from(text);
  if (Number.isNaN(parseScore(bytes, 0, bytes.length))) throw invalidValue("numbers as scores");
  return text;
}

/**
 * Parses a stream entry ID and checks that it is greater than the previous one.
 * @throws Problem
 */
function idAfter(
  [lastMs, lastNumber]: readonly [bigint, bigint],
  text: string,
): readonly [bigint, bigint] {
  const [, ms, number = "0"] = ID.exec(text) ?? [];
  if (ms === undefined) throw invalidValue('IDs such as "1718000000000-0", or no IDs');
  const id = [BigInt(ms), BigInt(number)] as const;
  if (id.some((part) => part > ID_PART_MAX)) throw invalidValue("IDs of two 64-bit numbers");
  const isGreater = id[0] > lastMs || (id[0] === lastMs && id[1] > lastNumber);
  if (!isGreater) throw invalidValue("increasing IDs");
  return id;
}

function invalidValue(wanted: string): Problem {
  return new Problem("ERR", `invalid value for this type: expected ${wanted}`);
}
