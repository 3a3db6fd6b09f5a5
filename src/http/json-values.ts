// Converts RESP replies to JSON, and JSON to command arguments. Valid UTF-8 is a JSON string, and
// other bytes are {"base64": "..."}.
import { isUtf8 } from "node:buffer";
import * as z from "zod";
import type { ReplyValue } from "../resp/reply-reader.ts";
import { throwIfError, Problem } from "./problem.ts";

/** Bytes that are not valid UTF-8. */
export interface Base64 {
  readonly base64: string;
}

/** Arbitrary bytes in their JSON form. */
export type JsonBytes = string | Base64;

/** The schema of {@link Base64}. */
export const base64Schema: z.ZodType<Base64> = z.strictObject({ base64: z.base64() });

/** The schema of bytes in responses. */
export const bytesSchema: z.ZodType<JsonBytes> = z
  .union([z.string(), base64Schema])
  .meta({ id: "Bytes", description: "A string, or {base64} for bytes that are not valid UTF-8." });

/** The schema of a command argument in requests. A number stands for its decimal text. */
export const argSchema: z.ZodType<JsonBytes | number> = z
  .union([z.string(), z.number(), base64Schema])
  .meta({
    id: "Word",
    description: "A command argument: a string, a number, or arbitrary bytes as {base64}.",
  });

/** The schema of a command name followed by its arguments. */
export const commandSchema: z.ZodType<readonly (JsonBytes | number)[]> = z
  .array(argSchema)
  .min(1)
  .meta({ id: "Command", description: "A Redis command name followed by its arguments." });

/** A command reply in JSON, with its RESP3 type. */
export interface JsonReply {
  readonly type: string;
  readonly value: unknown;
}

/** The schema of {@link JsonReply}. */
export const replySchema: z.ZodType<JsonReply> = z
  .object({
    type: z
      .enum(["string", "status", "integer", "double", "boolean", "null"])
      .or(z.enum(["array", "set", "map", "error"])),
    value: z.unknown(),
  })
  .meta({ id: "Reply", description: "The reply of a command, with its RESP3 type." });

const TYPES: Readonly<Record<ReplyValue["kind"], string>> = {
  simple: "status",
  error: "error",
  double: "double",
  number: "integer",
  bulk: "string",
  verbatim: "string",
  integer: "integer",
  boolean: "boolean",
  nil: "null",
  array: "array",
  set: "set",
  push: "array",
  map: "map",
};

/** Encodes bytes as a string if they are valid UTF-8, and as base64 otherwise. */
export function jsonBytes(bytes: Buffer): JsonBytes {
  return isUtf8(bytes) ? bytes.toString("utf8") : { base64: bytes.toString("base64") };
}

/** Converts a validated JSON value to a command argument. */
export function argOf(value: JsonBytes | number): string | Buffer {
  if (typeof value === "object") return Buffer.from(value.base64, "base64");
  return String(value);
}

/** Converts a reply to JSON, together with its type. */
export function jsonReply(reply: ReplyValue): JsonReply {
  return {
    type: TYPES[reply.kind],
    value: reply.kind === "map" ? jsonPairs(reply.items) : jsonOf(reply),
  };
}

/** Converts a reply, or an element of one, to JSON without its type. */
export function jsonOf(reply: ReplyValue): unknown {
  switch (reply.kind) {
    case "nil":
      return null;
    case "boolean":
      return reply.value;
    case "bulk":
    case "verbatim":
      return jsonBytes(reply.bytes);
    case "integer":
    case "number":
    case "double":
      return jsonNumber(reply.text);
    case "simple":
      return reply.text;
    case "error":
      return Problem.ofReply(reply.text);
    case "map":
      // Without its type, an object with only this name could not be told from bytes.
      return reply.items.length === 2 && jsonOf(reply.items[0]!) === "base64"
        ? [reply.items.map(jsonOf)]
        : jsonPairs(reply.items);
    case "array":
    case "set":
    case "push":
      return reply.items.map(jsonOf);
  }
}

/** Returns a number, or the original text if a JSON number cannot represent it exactly. */
function jsonNumber(text: string): number | string {
  const value = Number(text);
  if (!Number.isFinite(value)) return text;
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? text : value;
}

/**
 * Converts alternating names and values to an object. Returns an array of pairs instead if a name
 * is not text or occurs twice.
 *
 * @param isOrdered Whether the order matters. JavaScript moves integer names to the front.
 */
export function jsonPairs(items: readonly ReplyValue[], isOrdered = false): unknown {
  const pairs: [unknown, unknown][] = [];
  for (let at = 0; at + 1 < items.length; at += 2) {
    pairs.push([jsonOf(items[at]!), jsonOf(items[at + 1]!)]);
  }
  const names = new Set(pairs.map(([name]) => name));
  const isObject = names.size === pairs.length && pairs.every(([name]) => typeof name !== "object");
  if (!isObject) return pairs;
  // `fromEntries` creates own properties for all names, including `__proto__`.
  const object = Object.fromEntries(pairs) as object;
  const isReordered = isOrdered && Object.keys(object).some((name, at) => name !== pairs[at]![0]);
  return isReordered ? pairs : object;
}

/**
 * Returns the text of a scalar reply, or an empty string if it has none.
 * @throws Problem if the reply is an error.
 */
export function textOf(reply: ReplyValue | undefined): string {
  if (reply === undefined) return "";
  throwIfError(reply);
  if ("bytes" in reply) return reply.bytes.toString("utf8");
  return "text" in reply ? reply.text : "";
}

/**
 * Returns the elements of an aggregate reply, or an empty array for other replies.
 * @throws Problem if the reply is an error.
 */
export function itemsOf(reply: ReplyValue | undefined): readonly ReplyValue[] {
  if (reply === undefined) return [];
  throwIfError(reply);
  return "items" in reply ? reply.items : [];
}
