// Bounds the data that reads bring into memory with the disk engine. Nothing can be offloaded while
// a command, transaction or script runs. See docs/internals/paged-collections.md.
import { limits } from "../base/limits/limits.ts";
import { bytesText } from "../base/sizes.ts";
import type { Args } from "../resp/args.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import { RespWriter } from "../resp/writer.ts";
import type { Keyspace } from "../storage/keyspace-interface.ts";
import type { CommandContext, DataCommand } from "./command.ts";
import { visitKeys } from "./table.ts";

/** Interrupts a command that has collected too much. */
class TooMuchCollected extends Error {}

function errorOf(bytesMax: number): string {
  return (
    `ERR the request needs more than ${bytesText(bytesMax)} of uncached data at once. ` +
    "Read the data in smaller parts, or raise maxmemory"
  );
}

/** Returns the error if the uncached values of a read do not fit into memory now, or null. */
export function loadErrorOf(
  keyspace: Keyspace,
  database: number,
  { keys, flags }: DataCommand,
  args: Args,
): string | null {
  if (!flags.includes("readonly")) return null;
  const cache = keyspace.disk?.reader.cache;
  const hasOneKey = keys.first > 0 && keys.first === keys.last;
  if (cache === undefined || (hasOneKey && cache.overloadBytes === 0)) return null;
  const counted = new Set<string>();
  let [bytes, largest] = [0, 0];
  visitKeys(keys, args, (index) => {
    const [at, length] = [args.offset(index), args.length(index)];
    const cold = keyspace.coldBytesOf(database, args.view, at, length, true);
    if (cold > 0 && counted.size < counted.add(args.text(index)).size) bytes += cold;
    largest = Math.max(largest, cold);
    return true;
  });
  const fits = bytes === 0 || cache.overloadBytes + bytes - largest <= cache.overloadBytesMax;
  return fits ? null : errorOf(cache.overloadBytesMax);
}

/**
 * Runs a read, or replies with an error if it needs too much uncached data. That depends on the
 * local cache, so the read must not be part of a log entry.
 */
export function applyRead(
  command: DataCommand,
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
): void {
  const error = loadErrorOf(context.keyspace, context.database, command, args);
  if (error === null) applyCollecting(command, context, args, reply);
  else reply.error(error);
}

/** Like {@link applyRead} after {@link loadErrorOf}. It measures what the command collects. */
export function applyCollecting(
  command: DataCommand,
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
): void {
  const { disk, trees } = context.keyspace;
  const { memory = [], flags } = command;
  const collects = memory.includes("collects") && flags.includes("readonly");
  const resp = reply instanceof RespWriter ? reply : null;
  if (!collects || disk === null || (resp === null && reply.discard === undefined))
    return command.apply(context, args, reply);
  const { pager, reader } = disk;
  const { cache } = reader;
  const replyBytesMax = Math.max(reply.replyBytesMax ?? 0, limits.defaultReplyBytesMax);
  const bytesMax = Math.max(cache.overloadBytesMax, replyBytesMax);
  // A command that does not report its copies keeps all pages that it passes.
  const keepsPages = !memory.includes("reportsCopies");
  const [from, copiedBefore, overloadBefore] = [
    resp?.length ?? 0,
    pager.copiedBytes,
    cache.overloadBytes,
  ];
  let reportedBytes = 0;
  const check = (bytes: number): void => {
    reportedBytes += bytes;
    const keptBytes = keepsPages ? pager.copiedBytes - copiedBefore : reportedBytes;
    if (keptBytes + cache.overloadBytes - overloadBefore > bytesMax) throw new TooMuchCollected();
  };
  const { observer } = trees;
  trees.observer = { onStep: () => check(0), onCopy: check, beforeChange: () => {} };
  try {
    command.apply(context, args, reply);
  } catch (error) {
    if (!(error instanceof TooMuchCollected)) throw error;
    // The cursor of the interrupted command must not be reused.
    trees.layoutChanges++;
    resp?.truncate(from);
    reply.discard?.();
    reply.error(errorOf(bytesMax));
  } finally {
    trees.observer = observer;
  }
}
