// Formats RESP replies as text, either in the style of redis-cli or raw for other programs.
import { isUtf8 } from "node:buffer";
import type { ReplyValue } from "../resp/reply-reader.ts";

const ESCAPED: ReadonlyMap<number, string> = new Map([
  [0x5c, "\\"],
  [0x22, '"'],
  [0x0a, "n"],
  [0x0d, "r"],
  [0x09, "t"],
  [0x07, "a"],
  [0x08, "b"],
]);

/**
 * The form of each byte inside quotes: itself if it is printable ASCII, and otherwise an escape.
 */
const ESCAPED_BYTES: readonly Buffer[] = Array.from({ length: 256 }, (_, byte) => {
  const letter = ESCAPED.get(byte);
  if (letter !== undefined) return Buffer.from(`\\${letter}`);
  const isPrintable = byte >= 0x20 && byte < 0x7f;
  return isPrintable ? Buffer.of(byte) : Buffer.from(`\\x${byte.toString(16).padStart(2, "0")}`);
});
const ESCAPE_BYTES_MAX = 4;
/** The number of bytes of a string that are escaped at a time. */
const PIECE_BYTES = 64 * 1024;

const LINE_END = 0x0a;
const QUOTE = Buffer.from('"');

/** A chunk of output. */
type OutputChunk = string | Uint8Array;

function* quotedParts(bytes: Uint8Array): Generator<Buffer> {
  yield QUOTE;
  for (let from = 0; from < bytes.length; from += PIECE_BYTES) {
    const piece = bytes.subarray(from, from + PIECE_BYTES);
    const shown = Buffer.allocUnsafe(piece.length * ESCAPE_BYTES_MAX);
    let length = 0;
    for (const byte of piece) {
      const text = ESCAPED_BYTES[byte]!;
      for (let at = 0; at < text.length; at++) shown[length++] = text[at]!;
    }
    yield shown.subarray(0, length);
  }
  yield QUOTE;
}

/** Returns bytes as a quoted string, with everything but printable ASCII escaped. */
export function quoted(bytes: Uint8Array): string {
  return Buffer.concat([...quotedParts(bytes)]).toString();
}

/** Decodes UTF-8 for a JSON result. If that is invalid, bytes above 127 are written as `\xHH`. */
export function readableText(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString();
  const escape = (byte: string): string => `\\x${byte.codePointAt(0)!.toString(16)}`;
  return bytes.toString("latin1").replaceAll(/[\u0080-\u00ff]/g, escape);
}

/**
 * Escapes control and format characters in unquoted text, so that it cannot control the terminal.
 */
function escapedLine(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cf}]/gu, (character) => {
    const code = character.codePointAt(0)!;
    return code < 0x100 ? ESCAPED_BYTES[code]!.toString() : `\\u{${code.toString(16)}}`;
  });
}

function* replyParts(reply: ReplyValue, indent: string): Generator<OutputChunk> {
  switch (reply.kind) {
    case "simple":
    case "number":
      yield escapedLine(reply.text);
      break;
    case "error":
      yield `(error) ${escapedLine(reply.text)}`;
      break;
    case "integer":
      yield `(integer) ${reply.text}`;
      break;
    case "double":
      yield `(double) ${reply.text}`;
      break;
    case "boolean":
      yield reply.value ? "(true)" : "(false)";
      break;
    case "nil":
      yield "(nil)";
      break;
    case "bulk":
      yield* quotedParts(reply.bytes);
      break;
    case "verbatim":
      yield reply.bytes;
      break;
    case "array":
    case "set":
    case "push":
    case "map":
      yield* itemParts(reply.kind, reply.items, indent);
      break;
    default:
      reply satisfies never;
  }
}

const EMPTY = {
  array: "(empty array)",
  set: "(empty set)",
  push: "(empty push)",
  map: "(empty hash)",
};
const SIGN = { array: ")", set: "~", push: ")", map: "#" };

function* itemParts(
  kind: keyof typeof EMPTY,
  items: readonly ReplyValue[],
  indent: string,
): Generator<OutputChunk> {
  if (items.length === 0) {
    yield EMPTY[kind];
    return;
  }
  const step = kind === "map" ? 2 : 1;
  const count = items.length / step;
  const width = String(count).length;
  const inner = indent + " ".repeat(width + 2);
  for (let at = 0; at < items.length; at += step) {
    const number = String(at / step + 1).padStart(width);
    yield `${at === 0 ? "" : `\n${indent}`}${number}${SIGN[kind]} `;
    yield* replyParts(items[at]!, inner);
    if (step === 1) continue;
    yield " => ";
    // A map value with several elements starts on a new line.
    if (partCount(items[at + 1]!) > 1) yield `\n${inner}`;
    yield* replyParts(items[at + 1]!, inner);
  }
}

function partCount(value: ReplyValue): number {
  return "items" in value ? value.items.length / (value.kind === "map" ? 2 : 1) : 0;
}

/** Commands whose reply is already human-readable text, which is printed unchanged. */
const TEXT_COMMANDS = /^(info|lolwut|client (list|info)|cluster (info|nodes)|latency doctor)$/;

/**
 * Generates the output for the reply to the command `args` in chunks, including the final newline.
 *
 * @param isRaw Whether to omit type labels and quotes, for use by another program.
 */
export function* printedParts(
  args: readonly Uint8Array[],
  reply: ReplyValue,
  isRaw: boolean,
): Generator<OutputChunk> {
  const [name = "", second = ""] = args.map((word) => Buffer.from(word).toString("latin1"));
  const isText =
    TEXT_COMMANDS.test(name.toLowerCase()) || TEXT_COMMANDS.test(`${name} ${second}`.toLowerCase());
  if (isText && "bytes" in reply) {
    yield reply.bytes;
    if (reply.bytes.at(-1) !== LINE_END) yield "\n";
    return;
  }
  yield* isRaw ? rawParts(reply) : replyParts(reply, "");
  yield "\n";
}

/** Generates raw output: strings unchanged, and each element on its own line. */
function* rawParts(reply: ReplyValue): Generator<OutputChunk> {
  if ("bytes" in reply) yield reply.bytes;
  else if ("text" in reply) yield reply.text;
  else if (reply.kind === "boolean") yield reply.value ? "(true)" : "(false)";
  else if ("items" in reply) {
    for (const [at, item] of reply.items.entries()) {
      if (at > 0) yield reply.kind === "map" && at % 2 === 1 ? " " : "\n";
      yield* rawParts(item);
    }
  }
}
