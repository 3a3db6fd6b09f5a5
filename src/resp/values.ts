// Command arguments and replies as JavaScript values. They are the same for an embedded node and
// for one that is reached over a socket.
import { isUtf8 } from "node:buffer";
import { DbError } from "../base/errors.ts";
import type { ReplyValue } from "./reply-reader.ts";
import { splitError } from "./error-replies.ts";
import { unmarkScriptError } from "./script-error-mark.ts";

/** A command name or argument. Strings are sent as UTF-8, and numbers as decimal text. */
export type Word = string | number | bigint | Uint8Array;

/**
 * A command's reply. Integers beyond 2^53 are `bigint`. Maps are flat arrays of alternating keys
 * and values. Floating-point numbers are strings, formatted as in Redis.
 */
export type Reply = string | number | bigint | null | readonly Reply[];

/** Like {@link Reply}, but with strings as bytes. */
export type BytesReply = Buffer | number | bigint | null | readonly BytesReply[];

/** A {@link Reply} or {@link BytesReply} that may also be, or contain, an error. */
export type ReplyOrError =
  | string
  | number
  | bigint
  | Buffer
  | DbError
  | null
  | readonly ReplyOrError[];

/**
 * Checks for a `Uint8Array` of any JavaScript realm. `instanceof` is not enough, because some test
 * runners give each test file its own `Uint8Array` class.
 */
export function isBytes(word: unknown): word is Uint8Array {
  return word instanceof Uint8Array || Object.prototype.toString.call(word) === BYTES;
}

const BYTES = "[object Uint8Array]";

/** The errors of scripts that have written, although the code is that of a rejection. */
const errorsAfterWrites = new WeakSet<DbError>();

/** The error for a reply. As in other Redis clients, its message is the whole text of the reply. */
export function errorFrom(text: string, cause?: unknown): DbError {
  const own = unmarkScriptError(text);
  const error = new DbError(splitError(own ?? text).code, own ?? text, {}, cause);
  if (own !== null) errorsAfterWrites.add(error);
  return error;
}

/** Records that an error is the reply of a command that has run, whatever its code. */
export function markAsExecuted(reply: ReplyOrError): void {
  if (reply instanceof DbError) errorsAfterWrites.add(reply);
}

/**
 * Returns the code by which to decide whether a command was rejected. It is empty for a value that
 * is not a `DbError`, and for the error of a script that has written.
 */
export function rejectionCodeOf(error: unknown): string {
  return error instanceof DbError && !errorsAfterWrites.has(error) ? error.code : "";
}

/** The message of an error without its leading code, for output that shows the code separately. */
export function detailOf({ code, message }: DbError): string {
  return message.startsWith(`${code} `) ? message.slice(code.length + 1) : message;
}

/** Parses a decimal integer. Returns a `bigint` if it is not a safe integer. */
export function integerFrom(digits: string): number | bigint {
  const number = Number(digits);
  return Number.isSafeInteger(number) ? number : BigInt(digits);
}

/**
 * Decodes UTF-8. Bytes that are not valid UTF-8 are returned as a copy instead, because replacement
 * characters would lose them. An application that stores only text never sees that case, so the
 * declared type is `string`.
 */
export function textOrBytes(bytes: Buffer): string {
  const text = bytes.toString("utf8");
  return !text.includes("\ufffd") || isUtf8(bytes) ? text : (Buffer.from(bytes) as never);
}

/** Converts a parsed RESP reply to a JavaScript value. With `asBytes`, strings become buffers. */
export function valueFrom(reply: ReplyValue, asBytes: boolean): ReplyOrError {
  switch (reply.kind) {
    case "simple":
    case "double":
    case "number":
      return asBytes ? Buffer.from(reply.text) : reply.text;
    case "bulk":
    case "verbatim":
      return asBytes ? reply.bytes : textOrBytes(reply.bytes);
    case "error":
      return errorFrom(reply.text);
    case "integer":
      return integerFrom(reply.text);
    case "boolean":
      return reply.value ? 1 : 0;
    case "nil":
      return null;
    case "array":
    case "set":
    case "push":
    case "map":
      return reply.items.map((item) => valueFrom(item, asBytes));
    default:
      return reply satisfies never;
  }
}

/** Returns `value`, or throws it if it is an error. */
export function valueOrThrow<T extends ReplyOrError>(value: T): Exclude<T, DbError> {
  if (value instanceof DbError) throw value;
  return value as Exclude<T, DbError>;
}

/** The channels and patterns of a Pub/Sub subscription. Neither list contains duplicates. */
export interface ChannelNames<Name = string> {
  readonly channels: readonly Name[];
  readonly patterns: readonly Name[];
}
