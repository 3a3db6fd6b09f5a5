// The JSON forms of replies and command arguments. Valid UTF-8 is a JSON string, and
// other bytes are {"base64": "..."}.
import { isUtf8 } from "node:buffer";
import * as z from "zod";
import { limitText } from "../base/limits/limit.ts";
import { limits } from "../base/limits/limits.ts";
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

/** The schema of a command reply, with its RESP3 type. */
export const replySchema: z.ZodType = z
  .object({
    type: z
      .enum(["string", "status", "integer", "double", "boolean", "null"])
      .or(z.enum(["array", "set", "map", "error"])),
    value: z.unknown(),
  })
  .meta({ id: "Reply", description: "The reply of a command, with its RESP3 type." });

/** The size of a control character in JSON, such as `\u0000`. */
export const ESCAPE_BYTES = 6;

/** Encodes bytes as a string if they are valid UTF-8, and as base64 otherwise. */
export function jsonBytes(bytes: Buffer): JsonBytes {
  return isUtf8(bytes) ? bytes.toString("utf8") : { base64: bytes.toString("base64") };
}

/** Converts a validated JSON value to a command argument. */
export function argOf(value: JsonBytes | number): string | Buffer {
  if (typeof value === "object") return Buffer.from(value.base64, "base64");
  return String(value);
}

/** Returns a number, or the original text if a JSON number cannot represent it exactly. */
export function jsonNumber(text: string): number | string {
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
export function jsonPairs(values: readonly unknown[], isOrdered = false): unknown {
  // Without a prototype, `__proto__` is a name like any other.
  const object = Object.create(null) as Record<string, unknown>;
  let at = 0;
  for (; at + 1 < values.length; at += 2) {
    const name = values[at] as string;
    if (typeof name === "object" || object[name] !== undefined) break;
    object[name] = values[at + 1];
  }
  const isReordered = isOrdered && Object.keys(object).some((name, i) => name !== values[2 * i]);
  if (at + 1 >= values.length && !isReordered) return object;
  return Array.from({ length: values.length >> 1 }, (_, i) => values.slice(2 * i, 2 * i + 2));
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

/** Checks the strings of a value before its conversion to JSON, which can be six times as large. */
export function jsonFits(value: unknown, bytesMax: number): boolean {
  return (
    sumOfStrings(value, null) * ESCAPE_BYTES <= bytesMax ||
    sumOfStrings(value, jsonBytesOf) <= bytesMax
  );
}

/** Returns the problem of a response that exceeds `httpJsonBytesMax`. */
export function tooLongForJson(isRead: boolean): Problem {
  const limit = limitText(limits.httpJsonBytesMax);
  const why = `its response is longer than ${limit} as JSON. Request less data`;
  return isRead
    ? new Problem("TOO_LARGE", `the read was rejected, because ${why}`)
    : new Problem("UNCERTAIN", `the request has run, but ${why}`);
}

/** @param sizeOf Null stands for the length. */
function sumOfStrings(value: unknown, sizeOf: typeof jsonBytesOf | null): number {
  if (typeof value === "string" || value instanceof Buffer) return sizeOf?.(value) ?? value.length;
  if (typeof value !== "object" || value === null) return 0;
  let sum = 0;
  if (Array.isArray(value)) for (const item of value) sum += sumOfStrings(item, sizeOf);
  else
    for (const name in value)
      sum += sumOfStrings(name, sizeOf) + sumOfStrings(value[name as never], sizeOf);
  return sum;
}

/** Estimates the size in JSON. Bytes that are not valid UTF-8 are encoded as base64. */
function jsonBytesOf(text: string | Buffer): number {
  const isString = typeof text === "string";
  if (!isString && !isUtf8(text)) return (text.length * 4) / 3;
  let bytes = Buffer.byteLength(text);
  for (let at = 0; at < text.length && bytes <= limits.httpJsonBytesMax; at++) {
    const code = isString ? text.charCodeAt(at) : text[at]!;
    if (code < 0x20) bytes += code === 0x0a || code === 0x09 ? 1 : ESCAPE_BYTES - 1;
  }
  return bytes;
}
