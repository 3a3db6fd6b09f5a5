// Runs `WATCH` for keys in several shards.
import { slotOfKey } from "../../base/slot.ts";
import { WATCH_VERSION_BYTES } from "../../commands/internal/watch-versions.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { CrossShardOperation, SlotOwners } from "./cross-shard-operation.ts";
import { bulkOf, type LogPort } from "./log-port.ts";

/**
 * Reads the versions for `WATCH` across shards. Each version comes from the Raft log of the key's
 * shard, and is comparable only within that shard. Returns null if slots have migrated.
 */
export async function readVersions(
  port: LogPort,
  { command, args, database }: CrossShardOperation,
  map: SlotOwners,
): Promise<Uint8Array | null> {
  const parts = await Promise.all(
    Array.from({ length: args.count - 1 }, (_, index) => {
      const key = Uint8Array.from(args.bytesAt(index + 1));
      const shard = map.shardOf(slotOfKey(key));
      return port.read(shard, command, argsOf(["", key]), database);
    }),
  );
  const replies = parts.filter((reply) => reply !== null);
  if (replies.length < parts.length) return null;
  const versions = replies.map((reply) => bulkOf(reply));
  const failed = versions.findIndex((version) => version?.length !== WATCH_VERSION_BYTES);
  if (failed !== -1) return replies[failed]!;
  const bytes = Buffer.concat(versions.map((version) => version!));
  return Buffer.concat([Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from("\r\n")]);
}
