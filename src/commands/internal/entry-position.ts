// A no-op write that returns the index and the hybrid logical timestamp of its Raft log entry. See
// docs/internals/backups.md.
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { openTxns } from "./txn-records.ts";

/** The index and the hybrid logical timestamp of an entry in a shard's Raft log. */
export interface EntryPosition {
  readonly index: number;
  readonly hlcMs: number;
  /**
   * The lowest and the highest lock number of the open cross-shard transactions. Empty if there is
   * none, and in the replies of releases before 0.5.0.
   */
  readonly lockRange: readonly number[];
}

/** Replies with the numbers of an {@link EntryPosition}, separated by spaces. */
export const entryPositionCommand: DataCommand = internalCommand("server", {
  name: "kvorum.entry-position",
  since: "0.3.0",
  arity: 1,
  flags: ["write"],
  summary: "Internal: returns the position of its entry in the Raft log.",
  apply({ index, state, keyspace }, _args, reply) {
    const locks = openTxns(keyspace).map(({ lockNumber }) => lockNumber);
    const lockRange = locks.length === 0 ? [] : [Math.min(...locks), Math.max(...locks)];
    reply.bulkText([index, state?.hlcMs ?? 0, ...lockRange].join(" "));
  },
});

/** Parses the reply of {@link entryPositionCommand}. */
export function readEntryPosition(text: Uint8Array): EntryPosition {
  const [index = 0, hlcMs = 0, ...lockRange] = Buffer.from(text).toString().split(" ").map(Number);
  return { index, hlcMs, lockRange };
}
