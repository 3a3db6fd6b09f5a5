// Checks that a node's in-memory structures other than the data stay bounded, however long it runs.
import { limits } from "../../src/base/limits/limits.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import type { Shard } from "../../src/cluster/shard.ts";
import { raftDefaults } from "../../src/raft/raft-config.ts";
import type { Raft } from "../../src/raft/raft-core.ts";
import { entryBytes } from "../../src/raft/log.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { ServerKnobs } from "../cluster/server.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";

const MIB = 1024 * 1024;

interface BoundedTable {
  readonly name: string;
  bytesOf(shard: Shard, knobs: ServerKnobs): number;
  bytesMax(): number;
  /** The allowed overshoot, for data that is already in flight when the table becomes full. */
  readonly overshootBytes: number;
}

const TABLES: readonly BoundedTable[] = [
  {
    name: "the log in memory",
    bytesOf: ({ replica }, { segmentBytes }) => logBytesOf(internalsOf(replica).raft, segmentBytes),
    bytesMax: () => defaultNodeOptions.cachedLogBytes,
    overshootBytes: 8 * MIB,
  },
  {
    name: "replies stored for idempotency tokens",
    bytesOf: ({ replica }) => internalsOf(replica).applier.keyspace.stats().tokenBytes,
    bytesMax: () => limits.tokenBytesMax,
    overshootBytes: 2 * MIB,
  },
  {
    name: "replies of retried writes",
    bytesOf: ({ replica }) => internalsOf(replica).applier.sessions.bytes,
    bytesMax: () => limits.sessionTableBytesMax,
    overshootBytes: 4 * MIB,
  },
  {
    name: "responses queued for other nodes",
    bytesOf: ({ receiver }) => receiver.mostWaitingBytes,
    bytesMax: () => limits.pendingReplyBytesMax,
    // The first reply is always accepted, however long it is.
    overshootBytes: 8 * MIB,
  },
];

/**
 * Returns the size of a log in memory, without the unapplied entries that fill whole log files.
 * They cannot be dropped, and pile up while small files are prepared one by one. Raft accepts no
 * more uncommitted entries than fit into one file of the default size.
 */
export function logBytesOf(
  raft: Pick<Raft, "logBytes" | "appliedIndex" | "lastIndex" | "entryAt">,
  segmentBytes: number,
): number {
  let waitingBytes = 0;
  for (let index = raft.appliedIndex + 1; index <= raft.lastIndex; index++) {
    const entry = raft.entryAt(index);
    if (entry !== null) waitingBytes += entryBytes(entry);
  }
  const files = Math.floor(
    Math.min(waitingBytes, raftDefaults.uncommittedBytesMax - 1) / segmentBytes,
  );
  return raft.logBytes - files * segmentBytes;
}

/** Checks the size of each table on each running node. */
export function checkMemoryBounds(fleet: Fleet, onViolation: (text: string) => void): void {
  for (const { name, server, knobs } of fleet.serving) {
    const shards = [...server!.cluster.node.shards.values()];
    for (const table of TABLES) {
      const bytes = shards.reduce((sum, shard) => sum + table.bytesOf(shard, knobs), 0);
      const bytesLimit = table.bytesMax() * shards.length + table.overshootBytes;
      if (bytes > bytesLimit)
        onViolation(`${name}: ${table.name}: ${bytes} bytes, more than ${bytesLimit}`);
    }
  }
}
