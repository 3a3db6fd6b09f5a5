// An empty state machine and snapshot metadata for tests.
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { Applier } from "../apply/applier.ts";
import type { SnapshotMeta } from "../snapshots/snapshot-file.ts";

export const META: SnapshotMeta = {
  shard: 1,
  index: 7,
  term: 2,
  timeMs: 5,
  ceilingMs: 0,
  conf: { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
  members: "",
};

export function newApplier(): Applier {
  return new Applier(new ShardKeyspace({ seed0: 1, seed1: 2 }), appliedCommands);
}
