// What `FT.SEARCH` and `FT.AGGREGATE` write around their results, in both protocols.
import type { ReplyWriter } from "../../../resp/reply-writer.ts";

/** Writes the name of a part, which only RESP3 has. */
export function label(name: string, reply: ReplyWriter): void {
  if (reply.protocol === 3) reply.simple(name);
}

/** Writes a part that only RESP3 has, and that is always empty. */
export function emptyList(name: string, reply: ReplyWriter): void {
  label(name, reply);
  if (reply.protocol === 3) reply.array(0);
}

/** @param parts The number of elements that each result has in RESP2. */
export function startResults(
  total: number,
  count: number,
  parts: number,
  reply: ReplyWriter,
): void {
  if (reply.protocol !== 3) {
    reply.array(1 + count * parts);
    return reply.integer(total);
  }
  reply.map(5);
  emptyList("attributes", reply);
  reply.simple("format");
  reply.simple("STRING");
  reply.simple("results");
  reply.array(count);
}

export function endResults(total: number, reply: ReplyWriter): void {
  if (reply.protocol !== 3) return;
  reply.simple("total_results");
  reply.integer(total);
  emptyList("warning", reply);
}
