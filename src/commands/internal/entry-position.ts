// A no-op write that returns the index and the hybrid logical timestamp of its Raft log entry. See
// docs/internals/backups.md.
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";

/** The index and the hybrid logical timestamp of an entry in a shard's Raft log. */
export interface EntryPosition {
  readonly index: number;
  readonly hlcMs: number;
}

/** Replies with the index and the hybrid logical timestamp of its entry, separated by a space. */
export const entryPositionCommand: DataCommand = internalCommand("server", {
  name: "kvorum.entry-position",
  since: "0.3.0",
  arity: 1,
  flags: ["write"],
  summary: "Internal: returns the position of its entry in the Raft log.",
  apply: ({ index, state }, _args, reply) => reply.bulkText(`${index} ${state?.hlcMs ?? 0}`),
});

/** Parses the reply of {@link entryPositionCommand}. */
export function readEntryPosition(text: Uint8Array): EntryPosition {
  const [index = 0, hlcMs = 0] = Buffer.from(text).toString().split(" ").map(Number);
  return { index, hlcMs };
}
