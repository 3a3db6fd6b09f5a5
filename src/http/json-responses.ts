// Builds the JSON of responses that contain command replies.
import { bufferPool } from "../base/buffer-pool.ts";
import { viewOf } from "../base/bytes.ts";
import type { ReplyValue } from "../resp/reply-reader.ts";
import { EncodedReply } from "../resp/shared-bulk.ts";
import { ownBuffers } from "../server/local-client.ts";
import { tooLongForJson } from "./json-values.ts";
import { type JsonFormat, JsonWriter } from "./json-writer.ts";
import type { HttpCall } from "./route.ts";
import { isRead } from "./unsent-responses.ts";

/** The writers are used only synchronously, so all requests can share them. */
export const jsonWriters: Readonly<Record<JsonFormat, JsonWriter>> = {
  typed: new JsonWriter("typed"),
  fields: new JsonWriter("fields"),
  scores: new JsonWriter("scores"),
  utf8: new JsonWriter("utf8"),
  base64: new JsonWriter("base64"),
};

/**
 * Returns the body of a response. `write` must not call another function of this file.
 * @throws Problem if it is too long.
 */
export function jsonBody(call: HttpCall, write: (json: JsonWriter) => void): string | Buffer {
  const bytes = jsonWriters[call.format ?? "typed"].render(write);
  if (bytes === null) throw tooLongForJson(isRead(call));
  if (bytes.length >= bufferPool.bytesMin) call.context.unsent.releaseWhenSent(call, bytes);
  return call.context.unsent.asJsonBody(call, bytes);
}

/** Returns the body with the outcome of a request's only command. */
export function outcomeBody(call: HttpCall, reply: ReplyValue): string | Buffer {
  const { unsent } = call.context;
  unsent.releaseWhenSent(call, ownBuffers.get(reply));
  if (reply instanceof EncodedReply) return unsent.asJsonBody(call, reply.bytes);
  return jsonBody(call, (json) => json.outcome(reply));
}

/** Returns the body with the outcomes of several commands. */
export function outcomesBody(call: HttpCall, replies: readonly ReplyValue[]): string | Buffer {
  return jsonBody(call, (json) => {
    const isTyped = json.format === "typed";
    json.text(isTyped ? '{"results":[' : "[");
    for (let at = 0; at < replies.length; at++) {
      if (at > 0) json.text(",");
      json.outcome(replies[at]!);
    }
    json.text(isTyped ? "]}" : "]");
  });
}

/** Returns the outcome of a command as JSON text, or null if that is too long. */
export function encodedOutcome(format: JsonFormat, reply: ReplyValue): EncodedReply | null {
  if (reply instanceof EncodedReply) return reply;
  const bytes = jsonWriters[format].render((json) => json.outcome(reply));
  return bytes && new EncodedReply(bytes, viewOf(bytes), 0, bytes.length);
}

/** Converts a reply, or an element of one, to a JSON value without its type. */
export function jsonOf(reply: ReplyValue): unknown {
  if (reply instanceof EncodedReply)
    return (JSON.parse(reply.bytes.toString()) as { value: unknown }).value;
  const bytes = jsonWriters.typed.render((json) => json.value(reply));
  if (bytes === null) throw tooLongForJson(true);
  const text = bytes.toString();
  bufferPool.release(bytes);
  return JSON.parse(text);
}
