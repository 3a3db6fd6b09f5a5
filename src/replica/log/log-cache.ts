// How much of the log the core keeps in memory; the rest is in the log's files: see
// docs/decisions/0002-single-raft-entry-cache.md.
import { largeBuffers } from "../../base/large-buffers.ts";
import { entryBytes } from "../../raft/log.ts";
import type { Entry } from "../../raft/types.ts";
import type { Raft } from "../../raft/raft-core.ts";
import type { ReplicaLog } from "../replica-host.ts";

/** Bytes of entries that a node without followers keeps in memory at most. */
const LONE_LOG_BYTES = 256 * 1024;

/**
 * Drops the oldest applied entries when they are too many, until half is left. At a time when no
 * message with entries waits to be encoded: their memory is used again.
 *
 * @param cachedBytes Bytes of entries to keep for followers.
 */
export function trimLog(raft: Raft, log: ReplicaLog, cachedBytes: number): void {
  if (raft.logBytes <= Math.min(LONE_LOG_BYTES, cachedBytes)) return;
  const bytesMax = raft.hasOneVoter ? Math.min(LONE_LOG_BYTES, cachedBytes) : cachedBytes;
  let bytes = raft.logBytes;
  if (bytes <= bytesMax) return;
  const long: Entry[] = [];
  let index = raft.firstIndex - 1;
  while (bytes > bytesMax / 2 && index < raft.appliedIndex) {
    const entry = raft.entryAt(++index)!;
    const { length } = entry.data;
    bytes -= entryBytes(entry);
    if (length >= largeBuffers.bytesMin && log.copies(length)) long.push(entry);
  }
  raft.compact(index);
  for (const entry of long) if (entry.index < raft.firstIndex) largeBuffers.give(entry.data);
}
