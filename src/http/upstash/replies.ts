// Formats RESP2 replies and Pub/Sub messages for the Upstash REST protocol.
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { unmarkScriptError } from "../../resp/script-error-mark.ts";
import type { ChannelNames } from "../../resp/values.ts";
import { jsonBytes } from "../json-values.ts";

/** How strings are written. With `utf8`, bytes that are not valid UTF-8 become `{base64}`. */
export type ResultEncoding = "utf8" | "base64";

/** Returns the JSON text of a command's outcome: `{"result": ...}` or `{"error": ...}`. */
export function outcomeJson(reply: ReplyValue, encoding: ResultEncoding): string {
  if (reply.kind === "error")
    return JSON.stringify({ error: unmarkScriptError(reply.text) ?? reply.text });
  // Clients expect the status OK without encoding, but only if it is the whole result.
  const isOk = reply.kind === "simple" && reply.text === "OK";
  return `{"result":${isOk ? '"OK"' : valueJson(reply, encoding)}}`;
}

/** An integer that a JavaScript client would round is sent as a string, as GET returns it. */
function valueJson(reply: ReplyValue, encoding: ResultEncoding): string {
  if (reply.kind === "nil") return "null";
  if (reply.kind === "integer" && Number.isSafeInteger(Number(reply.text))) return reply.text;
  if (reply.kind === "boolean") return reply.value ? "1" : "0";
  if ("items" in reply) return `[${reply.items.map((item) => valueJson(item, encoding)).join()}]`;
  const bytes = "bytes" in reply ? reply.bytes : Buffer.from(reply.text);
  return JSON.stringify(encoding === "utf8" ? jsonBytes(bytes) : bytes.toString(encoding));
}

/** Returns the events that confirm the subscriptions of a stream. */
export function confirmationEvents({ channels, patterns }: ChannelNames<Buffer>): string {
  return [
    ...channels.map((name, at) => `data: subscribe,${oneLine(name)},${at + 1}\n\n`),
    ...patterns.map((name, at) => `data: psubscribe,${oneLine(name)},${at + 1}\n\n`),
  ].join("");
}

/** Returns the event for a message. `pattern` is null for a subscription to a channel. */
export function messageEvent(channel: Buffer, pattern: Buffer | null, data: Buffer): string {
  const head = pattern === null ? "message" : `pmessage,${oneLine(pattern)}`;
  // A pattern can match a name with a comma, whose rest a client would read as the message.
  return `data: ${head},${oneLine(channel).replaceAll(",", "%2C")},${oneLine(data)}\n\n`;
}

/**
 * Clients treat each line as an event, so a line break would let a publisher forge events. Such
 * text is sent as a JSON string, which the clients decode in messages. Bytes that are not valid
 * UTF-8 are sent as `{base64}`.
 */
function oneLine(bytes: Buffer): string {
  const text = jsonBytes(bytes);
  return typeof text === "string" && !/[\r\n]/.test(text) ? text : JSON.stringify(text);
}
