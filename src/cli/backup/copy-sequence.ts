// Copies a large list or stream from a temporary database in parts of a bounded size. A range
// command limits only the number of elements, and the large ones may all be next to each other.
import type { PagedCopy } from "../../import/pages.ts";
import type { CommandArg } from "../../import/server-link.ts";
import { pinCommands } from "../../replica/changefeed/value-commands.ts";
import { findLive } from "../../replica/changefeed/whole-value.ts";
import { RecordType } from "../../storage/keyspace.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";

/** How much of a large list or stream is sent before the cluster must acknowledge it. */
const RESTORE_PART_BYTES = 1024 * 1024;

/** Writes the value to the temporary key. Returns false if it is not a large list or stream. */
export async function copySequence(
  keyspace: ShardKeyspace,
  database: number,
  { key, target, staging, endPage }: PagedCopy,
): Promise<boolean> {
  const found = findLive(keyspace, database, key);
  const type = found && keyspace.typeOf(found.ref);
  if (type !== RecordType.list && type !== RecordType.stream) return false;
  const value = pinCommands(keyspace, found!);
  if (value === null) return false;
  try {
    for (let next = value.commands.next(); next.done !== true;) {
      const part: CommandArg[][] = [];
      for (let bytes = 0; next.done !== true && bytes < RESTORE_PART_BYTES;) {
        const command = next.value.map((word) =>
          typeof word === "string" ? word : Buffer.from(word ?? staging.name),
        );
        for (const { length } of command) bytes += length;
        part.push(command);
        next = value.commands.next();
      }
      await Promise.all(part.map((command) => target.send(command)));
      await endPage([]);
    }
    return true;
  } finally {
    value.release();
  }
}
