// Writes replies to standard output in chunks, with backpressure.
import { once } from "node:events";
import type { RespClient } from "../../client/resp-client.ts";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { printedParts } from "../../terminal/reply-format.ts";

/** Small chunks are combined into writes of about this size. */
const FLUSH_BYTES = 64 * 1024;

/** Prints the reply to the command `args`, formatted as by redis-cli unless `isRaw` is set. */
export async function printReply(
  args: readonly Uint8Array[],
  reply: ReplyValue,
  isRaw: boolean,
): Promise<void> {
  let waiting: Buffer[] = [];
  let bytes = 0;
  const flush = async (): Promise<void> => {
    const canWriteMore = process.stdout.write(Buffer.concat(waiting));
    waiting = [];
    bytes = 0;
    if (!canWriteMore) await once(process.stdout, "drain");
  };
  for (const part of printedParts(args, reply, isRaw)) {
    const piece = Buffer.from(part as Uint8Array);
    waiting.push(piece);
    bytes += piece.length;
    if (bytes >= FLUSH_BYTES) await flush();
  }
  await flush();
}

/** Whether the server answers a command with messages until the connection ends. */
export function isStreaming([name]: readonly Buffer[]): boolean {
  return /^([ps]?subscribe|monitor)$/i.test(name?.toString() ?? "");
}

/** Prints messages until the connection ends, which throws. Returns only an error reply. */
export function printMessages(
  client: RespClient,
  args: readonly Buffer[],
  isRaw: boolean,
): Promise<ReplyValue> {
  client.isPush = (reply) => reply.kind !== "error";
  client.onPush = (push) => {
    for (const part of printedParts(args, push, isRaw)) process.stdout.write(part);
  };
  return client.send(args).finally(() => (client.isPush = (reply) => reply.kind === "push"));
}
