// Formats Pub/Sub messages for the Upstash REST protocol.
import type { ChannelNames } from "../../resp/values.ts";
import { jsonBytes } from "../json-values.ts";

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
