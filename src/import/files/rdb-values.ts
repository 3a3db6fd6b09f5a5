// Reads one value from an RDB file. A large value is split into parts to limit memory use, except
// for a JSON document or a single packed string. This file only finds the boundaries of elements;
// `commands/rdb/` decodes them.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { isJsonPayload, JSON_HEAD, jsonTextOf } from "../../commands/rdb/json-payload.ts";
import { CorruptDocument } from "../../commands/rdb/json-text-writer.ts";
import {
  foreignTypeOf,
  isRdbStream,
  isTemplateType,
  ModuleOpcode,
  RDB_VERSION_VALKEY,
  rdbEncoding,
  type RdbEncoding,
  RdbForeignType,
  RdbStreamType,
  RdbType,
} from "../../commands/rdb/rdb-format.ts";
import type { ByteRange } from "../../commands/rdb/byte-range.ts";
import { JsonBudget, JsonCommandError, tooLarge } from "../../commands/json/budget.ts";
import { RecordType } from "../../storage/keyspace.ts";
import { longString } from "./long-string.ts";
import { lengthBytes, rangeOf, type RdbInput } from "./rdb-input.ts";

/**
 * A value or a part of it. The buffers are valid until the callback that receives them finishes.
 */
export type ValuePart =
  /** The complete value, as a RESTORE payload without its type and footer. */
  | { readonly kind: "whole"; readonly body: ByteRange }
  /** Some of the elements, encoded like a complete value. */
  | { readonly kind: "elements"; readonly body: Buffer }
  /** The next bytes of a string. */
  | { readonly kind: "text"; readonly bytes: Buffer }
  /** Some nodes of a stream, each as two strings. */
  | { readonly kind: "nodes"; readonly bytes: Buffer }
  /** Follows the nodes. `body` is the stream without them, and `setIdArgs` are XSETID arguments. */
  | { readonly kind: "groups"; readonly body: Buffer; readonly setIdArgs: readonly string[] }
  /** The value cannot be imported, and any earlier parts must be discarded. */
  | { readonly kind: "refused"; readonly reason: string }
  /** The value's bytes are not valid, but the next key can still be found. */
  | { readonly kind: "corrupt" };

/** Receives the parts of a value. */
export type PartHandler = (part: ValuePart) => Promise<void> | void;

/** The size from which a value is split into parts. */
export const PART_BYTES: number = 1024 * 1024;
/** The size limit of an unsplit value. A single packed string may be longer than a part. */
export const WHOLE_BYTES_MAX: number = 8 * 1024 * 1024;
/** A collection below this size is read in one step, which restarts whenever bytes are missing. */
const SMALL_BYTES = 16 * 1024;
/** The binary encodings of a JSON document may take this many times the space of its text. */
const DOCUMENT_EXPANSION = 4;
const ID_BYTES = 16;
const TIME_BYTES = 8;
/** For a score in text form, length bytes from this value on stand for NaN or infinity. */
const SCORE_WITHOUT_TEXT = 253;
const ArrayTag = { string: 0, integer: 1, float: 2, shortString: 3 } as const;

/** Reads a value that {@link skipSmallValue} has left. @throws DbError `BAD_FILE`. */
export function readValue(
  rdb: RdbInput,
  type: number,
  version: number,
  onPart: PartHandler,
): Promise<void> {
  if (type === RdbType.string) return readLongString(rdb, onPart);
  const form = rdbEncoding(type, version);
  if (form !== undefined) return readCollection(rdb, form, onPart);
  if (isRdbStream(type, version)) return readStream(rdb, type, onPart);
  return readForeign(rdb, type, onPart);
}

/** Whether the import can find the end of a value of this type. */
export function isTypeRead(type: number, version: number): boolean {
  if (isTemplateType(type, version)) return true;
  if (rdbEncoding(type, version) !== undefined || isRdbStream(type, version)) return true;
  if (type === RdbForeignType.array) return version !== RDB_VERSION_VALKEY;
  return type === RdbForeignType.module2;
}

/** A step that skips most values, so that they cost no promise. Consumes nothing of the others. */
export function skipSmallValue(rdb: RdbInput, type: number, version: number): void {
  const { input } = rdb;
  const from = input.at;
  let isSmall = false;
  if (type === RdbType.string) {
    const { size, decompressedSize } = rdb.stringHeader();
    isSmall = Math.max(size, decompressedSize ?? 0) <= WHOLE_BYTES_MAX;
    if (isSmall) input.consume(size);
  } else if (!isTemplateType(type, version)) {
    const [form, end] = [rdbEncoding(type, version), rdb.weight + SMALL_BYTES];
    for (let left = form ? readCount(rdb, form) : 0; left > 0 && rdb.weight < end; left--) {
      skipElement(rdb, form!);
      isSmall = rdb.weight < end;
    }
  }
  if (!isSmall) input.at = from;
}

async function readLongString(rdb: RdbInput, onPart: PartHandler): Promise<void> {
  const head = await rdb.input.parse(() => rdb.stringHeader());
  for await (const bytes of longString(rdb.input, head)) await onPart({ kind: "text", bytes });
}

/** Reads the start of a collection, and returns the number of its elements or packed strings. */
function readCount(rdb: RdbInput, form: RdbEncoding): number {
  if (form.expiry === "relative") rdb.input.consume(TIME_BYTES);
  return isCounted(form) ? rdb.length() : 1;
}

const isCounted = (form: RdbEncoding): boolean => form.packing === null || form.nodes !== undefined;

async function readCollection(
  rdb: RdbInput,
  form: RdbEncoding,
  onPart: PartHandler,
): Promise<void> {
  const { input } = rdb;
  const firstExpiryBytes = form.expiry === "relative" ? TIME_BYTES : 0;
  const step = (): void => skipElement(rdb, form);
  input.startCapture();
  const { offset } = input;
  const { weight } = rdb;
  let left = await input.parse(() => readCount(rdb, form));
  const headBytes = input.offset - offset;
  // Older Redis releases wrote empty collections, and Redis skips them when it loads a file.
  if (left === 0) return void input.endCapture();
  let count = await skipOnePart(rdb, left, step);
  const body = input.endCapture();
  if (count === left && rdb.weight - weight <= WHOLE_BYTES_MAX)
    return onPart({ kind: "whole", body: rangeOf(body) });
  const firstExpiry = Buffer.from(body.subarray(0, firstExpiryBytes));
  for (let bytes = body.subarray(headBytes); ; bytes = input.endCapture()) {
    const head = isCounted(form) ? [firstExpiry, lengthBytes(count)] : [firstExpiry];
    await onPart({ kind: "elements", body: Buffer.concat([...head, bytes]) });
    left -= count;
    if (left === 0) return;
    input.startCapture();
    count = await skipOnePart(rdb, left, step);
  }
}

/** Skips one element, including its value, score and expiration time, or one packed string. */
function skipElement(rdb: RdbInput, { record, packing, nodes, score, expiry }: RdbEncoding): void {
  const { input } = rdb;
  const hasTimeBefore = packing === null && (expiry === "absolute" || expiry === "relative");
  if (nodes === "any" || hasTimeBefore) rdb.length();
  rdb.skipString();
  if (packing !== null) return;
  if (record === RecordType.hash) rdb.skipString();
  if (expiry === "behind") input.consume(TIME_BYTES);
  if (score === "binary") input.consume(8);
  if (score === "text") {
    const length = input.byte();
    if (length < SCORE_WITHOUT_TEXT) input.consume(length);
  }
}

/** Runs `step` until it has consumed one part, at most `countMax` times. @returns The count. */
async function skipOnePart(rdb: RdbInput, countMax: number, step: () => void): Promise<number> {
  const end = rdb.weight + PART_BYTES;
  let count = 0;
  await rdb.input.repeat(
    () => count < countMax && rdb.weight < end,
    () => {
      step();
      count++;
    },
  );
  return count;
}

async function readStream(rdb: RdbInput, type: number, onPart: PartHandler): Promise<void> {
  const { input } = rdb;
  const nodes = await input.parse(() => rdb.length());
  const pieces: Buffer[] = [];
  const { weight } = rdb;
  let isWhole = true;
  for (let left = nodes; left > 0;) {
    input.startCapture();
    left -= await skipOnePart(rdb, left, () => {
      rdb.skipString();
      rdb.skipString();
    });
    isWhole &&= left === 0 && rdb.weight - weight <= WHOLE_BYTES_MAX;
    if (isWhole) pieces.push(Buffer.from(input.endCapture()));
    else await onPart({ kind: "nodes", bytes: input.endCapture() });
  }
  // The length and last ID. Later formats add the first ID, max deleted ID and entries added.
  const numberCount = type === RdbStreamType.redis5 ? 3 : 8;
  input.startCapture();
  const numbers = await input.parse(() => Array.from({ length: numberCount }, () => rdb.integer()));
  pieces.push(Buffer.from(input.endCapture()));
  const groups = await new StreamTrailer(rdb, type).read();
  if (groups === null) {
    return onPart({
      kind: "refused",
      reason: "it has too many pending entries or producer names",
    });
  }
  if (isWhole)
    return onPart({
      kind: "whole",
      body: rangeOf(Buffer.concat([lengthBytes(nodes), ...pieces, ...groups])),
    });
  const setIdArgs = [`${numbers[1]}-${numbers[2]}`];
  if (type !== RdbStreamType.redis5) {
    setIdArgs.push("ENTRIESADDED", `${numbers[7]}`, "MAXDELETEDID", `${numbers[5]}-${numbers[6]}`);
  }
  const body = Buffer.concat([Buffer.alloc(1 + numberCount), ...groups]);
  return onPart({ kind: "groups", body, setIdArgs });
}

/** Reads the consumer groups and producers that follow the counters of a stream. */
class StreamTrailer {
  readonly #rdb: RdbInput;
  readonly #type: number;
  #pieces: Buffer[] | null = [];
  #bytes = 0;

  constructor(rdb: RdbInput, type: number) {
    this.#rdb = rdb;
    this.#type = type;
  }

  /** Returns the encoded bytes, or null if they exceed what RESTORE accepts. */
  async read(): Promise<Buffer[] | null> {
    const rdb = this.#rdb;
    rdb.input.startCapture();
    for (let left = await this.#count(); left > 0; left--) await this.#skipGroup();
    if (this.#type >= RdbStreamType.redis86) await this.#skipProducers();
    this.#collect();
    rdb.input.endCapture();
    return this.#pieces;
  }

  async #skipProducers(): Promise<void> {
    const rdb = this.#rdb;
    await rdb.input.parse(() => rdb.skipLengths(2));
    for (let left = await this.#count(); left > 0; left--) {
      await rdb.input.parse(() => rdb.skipString());
      await this.#skipList(() => {
        rdb.skipString();
        rdb.skipLengths(2);
      });
    }
    await rdb.input.parse(() => rdb.skipLengths(2));
  }

  async #skipGroup(): Promise<void> {
    const rdb = this.#rdb;
    const { input } = rdb;
    await input.parse(() => {
      rdb.skipString();
      rdb.skipLengths(this.#type === RdbStreamType.redis5 ? 2 : 3);
    });
    await this.#skipList(() => {
      input.consume(ID_BYTES + TIME_BYTES);
      rdb.length();
    });
    const skipId = (): void => void input.consume(ID_BYTES);
    for (let left = await this.#count(); left > 0; left--) {
      await input.parse(() => {
        rdb.skipString();
        input.consume(this.#type >= RdbStreamType.redis72 ? 2 * TIME_BYTES : TIME_BYTES);
      });
      await this.#skipList(skipId);
    }
    if (this.#type >= RdbStreamType.redis88) await this.#skipList(skipId);
  }

  async #skipList(step: () => void): Promise<void> {
    let left = await this.#count();
    do {
      left -= await skipOnePart(this.#rdb, left, step);
      this.#collect();
    } while (left > 0);
  }

  async #count(): Promise<number> {
    return this.#rdb.input.parse(() => this.#rdb.length());
  }

  #collect(): void {
    const { input } = this.#rdb;
    const bytes = input.endCapture();
    this.#bytes += bytes.length;
    if (this.#bytes > limits.valueBytesMax) this.#pieces = null;
    this.#pieces?.push(Buffer.from(bytes));
    input.startCapture();
  }
}

async function skipAll(rdb: RdbInput, count: number, step: () => void): Promise<void> {
  for (let left = count; left > 0;) left -= await skipOnePart(rdb, left, step);
}

async function readForeign(rdb: RdbInput, type: number, onPart: PartHandler): Promise<void> {
  const start = type === RdbForeignType.array ? null : await moduleStartOf(rdb);
  if (start !== null && isJsonPayload(start)) return onPart(await readDocument(rdb, start));
  if (start !== null) await skipModuleValues(rdb);
  const name = start === null ? await skipArray(rdb) : foreignTypeOf(viewOf(start))!;
  return onPart({ kind: "refused", reason: `type ${name}, which Kvorum does not support` });
}

/** Reads a document of RedisJSON, which follows `head`, and converts it to the text encoding. */
async function readDocument(rdb: RdbInput, head: Buffer): Promise<ValuePart> {
  const saved = await readModuleValues(rdb, DOCUMENT_EXPANSION * limits.jsonBytesMax);
  try {
    if (saved === null) throw tooLarge();
    const text = jsonTextOf(Buffer.concat([head, saved]), new JsonBudget(null));
    const [start, end] = [Buffer.of(ModuleOpcode.string), Buffer.of(ModuleOpcode.end)];
    const body = Buffer.concat([JSON_HEAD.subarray(1), start, lengthBytes(text.length), text, end]);
    return { kind: "whole", body: rangeOf(body) };
  } catch (error) {
    if (error instanceof CorruptDocument) return { kind: "corrupt" };
    if (!(error instanceof JsonCommandError)) throw error;
    return { kind: "refused", reason: error.message };
  }
}

/** Returns the bytes that a module wrote, valid until the next read, or null if too long. */
async function readModuleValues(rdb: RdbInput, bytesMax: number): Promise<Buffer | null> {
  const { input } = rdb;
  // A single long string is skipped in pieces, so that it is never in memory as a whole.
  const long = await input.parse(() => {
    const from = input.at;
    const head = rdb.length() === ModuleOpcode.string ? rdb.stringHeader() : null;
    if (head !== null && Math.max(head.size, head.decompressedSize ?? 0) > bytesMax) return head;
    input.at = from;
    return null;
  });
  if (long === null) {
    input.startCapture();
    const isComplete = await skipModuleValues(rdb, bytesMax);
    const bytes = input.endCapture();
    if (isComplete) return bytes;
  } else for (const pieces = longString(input, long); (await pieces.next()).done !== true;);
  await skipModuleValues(rdb);
  return null;
}

async function skipArray(rdb: RdbInput): Promise<string> {
  const { input } = rdb;
  const count = await input.parse(() => {
    const elements = rdb.length();
    // The optional insertion index.
    if (rdb.length() === 1) rdb.length();
    return elements;
  });
  await skipAll(rdb, count, () => {
    rdb.length();
    const tag = rdb.length();
    if (tag === ArrayTag.string || tag === ArrayTag.shortString) rdb.skipString();
    else if (tag === ArrayTag.integer || tag === ArrayTag.float) input.consume(8);
    else throw input.corruptError("unknown encoding of an array element");
  });
  return "array";
}

/** Skips a module's type ID and the data that the module wrote. @returns The name of the type. */
export async function skipModuleData(rdb: RdbInput): Promise<string> {
  const start = await moduleStartOf(rdb);
  await skipModuleValues(rdb);
  return foreignTypeOf(viewOf(start))!;
}

/** Reads a module's type ID, and returns it as the start of a RESTORE payload. */
async function moduleStartOf(rdb: RdbInput): Promise<Buffer> {
  rdb.input.startCapture();
  await rdb.input.parse(() => rdb.length());
  return Buffer.concat([Buffer.of(RdbForeignType.module2), rdb.input.endCapture()]);
}

/**
 * Skips what a module wrote. Each value starts with its kind.
 *
 * @returns False if it stopped early, after more than `bytesMax` bytes.
 */
export async function skipModuleValues(
  rdb: RdbInput,
  bytesMax: number = Infinity,
): Promise<boolean> {
  const { input } = rdb;
  const end = rdb.weight + bytesMax;
  let isAtEnd = false;
  const step = (): void => {
    const opcode = rdb.length();
    if (opcode === ModuleOpcode.end) isAtEnd = true;
    else if (opcode === ModuleOpcode.signed || opcode === ModuleOpcode.unsigned) rdb.length();
    else if (opcode === ModuleOpcode.float) input.consume(4);
    else if (opcode === ModuleOpcode.double) input.consume(8);
    else if (opcode === ModuleOpcode.string) rdb.skipString();
    else throw input.corruptError("unknown encoding of a module value");
  };
  await input.repeat(() => !isAtEnd && rdb.weight <= end, step);
  return isAtEnd;
}
