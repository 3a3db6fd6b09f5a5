// An optimization for a node that is the only member of all its shards. The entries of one event
// loop iteration share an atomic WAL frame, so a session may have operations in flight in several
// shards. If those cannot all be written together, they are requeued.
import { failpoints } from "../../base/failpoints.ts";
import type { Batch } from "../../replica/operations/batch.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";

/** The size that safely fits in one WAL frame, which survives a crash completely or not at all. */
const FRAME_BYTES = 3 * 1024 * 1024;
/** The allowance for operations that the node itself adds to a batch when it closes the batch. */
const ADDED_BYTES = 1024 * 1024;

/** What the shared frame needs from its node. */
export interface SharedLogFrameHost {
  readonly replicas: ReadonlyMap<number, { readonly replica: Replica }>;
  /** Returns the number of bytes that are already waiting for the next WAL frame. */
  logPendingBytes(): number;
  /** Returns the disk space for further entries. */
  logSpaceBytes(): number;
  /** Requeues operations, so that they are sent to one shard at a time. */
  reroute(batch: Batch): void;
}

export class SharedLogFrame {
  /**
   * True if this node is the only member of all its shards, so its WAL alone determines the order.
   */
  isOnlyMember = false;
  readonly #host: SharedLogFrameHost;
  /** The sessions that have unwritten operations in several shards. */
  readonly #sessions = new Set<number>();

  constructor(host: SharedLogFrameHost) {
    this.#host = host;
  }

  /** Updates `isOnlyMember`. A learner rules it out, because the learner may become a voter. */
  refresh(): void {
    this.isOnlyMember = false;
    for (const { replica } of this.#host.replicas.values()) {
      if (!replica.isSoleVoter || replica.conf.learners.length > 0 || !replica.serving) return;
    }
    this.isOnlyMember = true;
  }

  /**
   * Returns whether an operation may be in flight together with its session's operations in other
   * shards. If so, marks the open batches as sharing a frame.
   *
   * @param before The shard that has those operations, or null if several do.
   */
  tryJoin(
    { replica }: ShardEndpoint,
    isWrite: boolean,
    session: number,
    before: ShardEndpoint | null,
  ): boolean {
    if (!this.isOnlyMember || replica === null) return false;
    const open = replica.openBatch;
    // A read needs writes in its batch, or it would run before the earlier writes in other shards.
    if (!isWrite && open.loggedCount === 0) return false;
    if (open.isFull || open.scripts > 0 || !replica.isOpenBatchNext) return false;
    open.sharesFrame = true;
    if (before !== null) before.replica!.openBatch.sharesFrame = true;
    this.#sessions.add(session);
    return true;
  }

  /**
   * Called before batches are closed. Requeues the operations if they cannot be written together.
   */
  beforeIteration(): void {
    if (this.#sessions.size === 0) return;
    if (!this.#isReady()) this.#requeueShared();
    this.#sessions.clear();
  }

  #isReady(): boolean {
    if (!this.isOnlyMember) return false;
    let bytes = this.#host.logPendingBytes();
    for (const { replica } of this.#host.replicas.values()) {
      const open = replica.openBatch;
      bytes += open.bytes;
      if (open.sharesFrame && !(replica.serving && replica.canWriteOpenBatch(ADDED_BYTES)))
        return false;
    }
    // A batch with a rejected write is proposed one iteration later.
    return bytes <= FRAME_BYTES && FRAME_BYTES + ADDED_BYTES <= this.#host.logSpaceBytes();
  }

  #requeueShared(): void {
    failpoints.reached?.("sessionQueue.shared.requeued");
    for (const { replica } of this.#host.replicas.values()) {
      if (!replica.openBatch.sharesFrame) continue;
      const shared = replica.withdraw(this.#sessions);
      if (shared.count > 0) this.#host.reroute(shared);
    }
  }
}
