// Tells the log how much of it to keep for members that are behind: for who is away as much as is
// quicker than a whole state, for who is catching up whatever the disk has room for.
import { limits } from "../base/limits/limits.ts";
import { membersOf } from "../raft/conf-change.ts";
import type { Raft } from "../raft/raft-core.ts";
import type { KvorumNode } from "./node.ts";

/** Pause between looks at what is worth it, milliseconds. */
const LOOK_MS = 1_000;

export class LogKeeper {
  readonly #node: KvorumNode;
  #lookedMs = Number.NEGATIVE_INFINITY;
  /** When a member was last seen to catch up with what this node leads. */
  #servedMs = Number.NEGATIVE_INFINITY;

  constructor(node: KvorumNode) {
    this.#node = node;
    node.wal.history.onUnreadable = ({ message }) => {
      const what = "the log cannot be read back: a member that is behind gets all data";
      node.environment.report("warn", what, { error: message });
    };
  }

  /** With the node's tick. */
  tick(): void {
    const { environment, shards, shardSet, wal } = this.#node;
    const nowMs = environment.clock.monotonicMs();
    const looks = nowMs - this.#lookedMs >= LOOK_MS;
    for (const [shard, { replica }] of shards) {
      wal.history.setNeeded(shard, replica.raft.neededIndex());
      if (looks && isServing(replica.raft)) this.#servedMs = nowMs;
    }
    if (!looks) return;
    this.#lookedMs = nowMs;
    const reservedBytes = shardSet.dataBytesBeside(null);
    const isCatchingUp = nowMs - this.#servedMs <= limits.catchUpPauseMsMax;
    const bytesMax = Math.max(
      limits.awayLogBytesMin,
      reservedBytes / limits.dataBytesPerAwayLogByte,
    );
    wal.history.keep({ bytesMax: isCatchingUp ? Infinity : bytesMax, reservedBytes });
  }
}

/** Whether a member is getting a state, or entries that have left memory. */
function isServing(raft: Raft): boolean {
  for (const id of membersOf(raft.conf)) {
    const progress = id === raft.id ? null : raft.progress(id);
    if (progress === null || !progress.active) continue;
    if (progress.state === "snapshot" || progress.next < raft.firstIndex) return true;
  }
  return false;
}
