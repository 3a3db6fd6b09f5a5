// Checks that a node's in-memory structures other than the data stay bounded, however long it runs.
import { limits } from "../../src/base/limits/limits.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import type { Shard } from "../../src/cluster/shard.ts";
import type { Fleet } from "../cluster/fleet.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";

const MIB = 1024 * 1024;

interface BoundedTable {
  readonly name: string;
  bytesOf(shard: Shard): number;
  bytesMax(): number;
  /** The allowed overshoot, for data that is already in flight when the table becomes full. */
  readonly overshootBytes: number;
}

const TABLES: readonly BoundedTable[] = [
  {
    name: "the log in memory",
    bytesOf: ({ replica }) => internalsOf(replica).raft.logBytes,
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

/** Checks the size of each table on each running node. */
export function checkMemoryBounds(fleet: Fleet, onViolation: (text: string) => void): void {
  for (const { name, server } of fleet.serving) {
    const shards = [...server!.cluster.node.shards.values()];
    for (const table of TABLES) {
      const bytes = shards.reduce((sum, shard) => sum + table.bytesOf(shard), 0);
      const bytesLimit = table.bytesMax() * shards.length + table.overshootBytes;
      if (bytes > bytesLimit)
        onViolation(`${name}: ${table.name}: ${bytes} bytes, more than ${bytesLimit}`);
    }
  }
}
