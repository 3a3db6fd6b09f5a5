// Reads and writes JSON documents in DUMP payloads, in the format of RedisJSON: the module type ID,
// which includes an encoding version, and then the document. Kvorum writes encoding 3, which is
// JSON text.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { NO_EXPIRY, type Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import { openValue, removeKey, setKeyExpiry } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { JsonBudget, JsonCommandError, tooLarge } from "../json/budget.ts";
import { OpenDocument } from "../json/document.ts";
import { parseJson } from "../json/parse.ts";
import { entrySupports, LATEST_SEMANTICS } from "../../base/features.ts";
import { expectWork } from "../work.ts";
import { ByteRange } from "./byte-range.ts";
import { textOfCbor } from "./json-cbor.ts";
import { CorruptDocument } from "./json-text-writer.ts";
import { textOfTree } from "./json-tree.ts";
import type { PayloadWriter } from "./payload-writer.ts";
import { ModuleOpcode } from "./rdb-format.ts";
import { RdbReader } from "./rdb-reader.ts";

/** RDB type 7, then the 64-bit module type ID: the name `ReJSON-RL` and encoding version 3. */
export const JSON_HEAD: Buffer = Buffer.from("078145e25238df912c03", "hex");

const Encoding = { tree: 0, indexedText: 2, text: 3, cbor: 4 } as const;
/** The last ten bits of the header are the encoding version. */
const ENCODING_MASK = 0x3ff;
const ENCODING_AT = JSON_HEAD.length - 2;

/** Returns the RedisJSON encoding of a payload, or null if it is not a JSON document. */
function encodingOf(payload: Uint8Array): number | null {
  if (payload.length < JSON_HEAD.length || payload[0] !== JSON_HEAD[0]) return null;
  if (JSON_HEAD.compare(payload, 0, ENCODING_AT, 0, ENCODING_AT) !== 0) return null;
  const last = (payload[ENCODING_AT]! << 8) | payload[ENCODING_AT + 1]!;
  return (last ^ JSON_HEAD.readUint16BE(ENCODING_AT)) > ENCODING_MASK ? null : last & ENCODING_MASK;
}

/**
 * Whether a payload contains a JSON document. Raft log entries from before `redis8`
 * recognize only encoding 3, and those from before `queuesAndLocks` recognize none.
 */
export function isJsonPayload(payload: Uint8Array, semantics: number = LATEST_SEMANTICS): boolean {
  if (entrySupports(semantics, "redis8")) return encodingOf(payload) !== null;
  return entrySupports(semantics, "json") && encodingOf(payload) === Encoding.text;
}

/** Writes the RDB type and value of the document whose key is in argument 1. */
export function writeJson(context: CommandContext, args: Args, ref: Ref, out: PayloadWriter): void {
  const map = openValue(context.keyspace.documents, context, args, 1, ref);
  // A stored document takes less than ten times the bytes of its JSON text, so this avoids
  // assembling a text that cannot fit.
  out.isFull ||= map.entryBytes > 10 * out.spaceLeft;
  if (out.isFull) return;
  expectWork(context, map.count);
  const text = Buffer.from(new OpenDocument(map, new JsonBudget(null)).root.text(), "latin1");
  out.raw(JSON_HEAD);
  out.count(ModuleOpcode.string);
  out.string(text, viewOf(text), 0, text.length);
  out.count(ModuleOpcode.end);
}

/** Estimates the size of a document without decoding it. `payload` excludes the footer. */
export function jsonBytesOf(payload: Uint8Array): number {
  const reader = readerOf(payload);
  const range = new ByteRange();
  const isString = reader.number() === ModuleOpcode.string && reader.string(range);
  return isString ? range.length : payload.length;
}

/**
 * Returns the unvalidated JSON text of a document. `payload` excludes the footer.
 *
 * @throws JsonCommandError if the document is corrupt, exceeds a limit, or has an unknown encoding.
 */
export function jsonTextOf(
  payload: Uint8Array,
  budget: JsonBudget,
  semantics: number = LATEST_SEMANTICS,
): Buffer {
  const reader = readerOf(payload);
  const text = decode(reader, encodingOf(payload), budget);
  const isAtEnd = reader.number() === ModuleOpcode.end && !reader.isCorrupt;
  if (!isAtEnd || (entrySupports(semantics, "redis8") && reader.remaining > 0))
    throw new CorruptDocument();
  if (text.length > limits.jsonBytesMax) throw tooLarge();
  return text;
}

function readerOf(payload: Uint8Array): RdbReader {
  const reader = new RdbReader();
  reader.open(payload, viewOf(payload), JSON_HEAD.length, payload.length);
  return reader;
}

function decode(reader: RdbReader, encoding: number | null, budget: JsonBudget): Buffer {
  switch (encoding) {
    case Encoding.tree:
      return textOfTree(reader, budget);
    case Encoding.text:
      return readString(reader);
    case Encoding.cbor:
      return textOfCbor(readString(reader), budget);
    case Encoding.indexedText: {
      const text = readString(reader);
      if (reader.number() !== ModuleOpcode.unsigned) throw new CorruptDocument();
      // Two strings that describe a search index may follow. They are ignored.
      for (let left = reader.number() > 0 ? 2 : 0; left > 0; left--) readString(reader);
      return text;
    }
    case null:
      throw new CorruptDocument();
    default:
      throw new JsonCommandError(
        `ERR Bad data format: Kvorum does not read encoding ${encoding} of RedisJSON. ` +
          "Copy the document from a running Redis with JSON.GET, " +
          "as kvorum import redis://HOST does without --follow",
      );
  }
}

function readString(reader: RdbReader): Buffer {
  const range = new ByteRange();
  if (reader.number() !== ModuleOpcode.string || !reader.string(range)) throw new CorruptDocument();
  return Buffer.from(range.bytes.buffer, range.bytes.byteOffset + range.offset, range.length);
}

/**
 * Replaces the value of the key in argument 1 with the document in a payload.
 *
 * @param payload The payload without its footer.
 * @param expireAtMs Unix ms or `NO_EXPIRY`.
 * @returns Null on success, or an error message if nothing was changed.
 */
export function restoreJson(
  context: CommandContext,
  args: Args,
  payload: Uint8Array,
  expireAtMs: number,
): string | null {
  const { keyspace } = context;
  const budget = new JsonBudget(context);
  let document: OpenDocument;
  try {
    // Opening can throw too, because earlier commands of a transaction may have reached the work
    // limit.
    document = new OpenDocument(openValue(keyspace.documents, context, args, 1, 0), budget);
    const text = jsonTextOf(payload, budget, context.semantics);
    document.root.set(parseJson(text.toString("latin1"), budget).text);
    document.prepare();
  } catch (error) {
    if (!(error instanceof JsonCommandError)) throw error;
    return error.message;
  }
  removeKey(context, args, 1);
  if (expireAtMs !== NO_EXPIRY && expireAtMs <= keyspace.nowMs) return null;
  document.store();
  if (expireAtMs !== NO_EXPIRY) setKeyExpiry(context, args, expireAtMs);
  return null;
}
