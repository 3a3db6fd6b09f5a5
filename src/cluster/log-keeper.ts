// Tells the log how much of it to keep for members that are behind: for who is away as much as is
// quicker than a whole state, for who is catching up whatever the disk has room for.
import { limits } from "../base/limits/limits.ts";
import { membersOf } from "../raft/conf-change.ts";
import type { Raft } from "../raft/raft-core.ts";
import type { Replica } from "../replica/replica.ts";
import type { LogHistory } from "../wal/log-history.ts";
import type { NodeEnvironment } from "./node-environment.ts";

/** Pause between looks at what is worth it, milliseconds. */
const LOOK_MS = 1_000;

/** What the keeper works with. */
export interface LogKeeperOwner {
  readonly environment: Pick<NodeEnvironment, "clock" | "report">;
  readonly history: LogHistory;
  readonly shards: ReadonlyMap<number, { readonly replica: Replica }>;
  /** Bytes of data at this node. */
  dataBytes(): number;
}

export class LogKeeper {
  readonly #owner: LogKeeperOwner;
  #lookedMs = Number.NEGATIVE_INFINITY;
  /** When a member was last seen to catch up with what this node leads. */
  #servedMs = Number.NEGATIVE_INFINITY;

  constructor(owner: LogKeeperOwner) {
    this.#owner = owner;
    owner.history.onUnreadable = ({ message }) => {
      const what = "the log cannot be read back: a member that is behind gets all data";
      owner.environment.report("warn", what, { error: message });
    };
  }

  /** With the node's tick. */
  tick(): void {
    const { environment, history, shards } = this.#owner;
    const nowMs = environment.clock.monotonicMs();
    const looks = nowMs - this.#lookedMs >= LOOK_MS;
    for (const [shard, { replica }] of shards) {
      history.setNeeded(shard, replica.raft.neededIndex());
      if (looks && isServing(replica.raft)) this.#servedMs = nowMs;
    }
    if (!looks) return;
    this.#lookedMs = nowMs;
    const reservedBytes = this.#owner.dataBytes();
    const isCatchingUp = nowMs - this.#servedMs <= limits.catchUpPauseMsMax;
    const bytesMax = Math.max(
      limits.awayLogBytesMin,
      reservedBytes / limits.dataBytesPerAwayLogByte,
    );
    history.keep({ bytesMax: isCatchingUp ? Infinity : bytesMax, reservedBytes });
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
