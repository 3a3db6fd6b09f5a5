// An optimization for a node that is the only member of all its shards. The entries of one event
// loop iteration share an atomic WAL frame, so a session may have operations in flight in several
// shards. If those cannot all be written together, they are requeued.
import { failpoints } from "../../base/failpoints.ts";
import { isSoleVoter } from "../../raft/conf-change.ts";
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
      const { conf, id } = replica.raft;
      if (!isSoleVoter(conf, id) || conf.learners.length > 0 || !replica.serving) return;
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
    const { operations, slotGate } = replica;
    const { open } = operations;
    // A read needs writes in its batch, or it would run before the earlier writes in other shards.
    if (!isWrite && open.loggedCount === 0) return false;
    if (open.isFull || open.scripts > 0 || !operations.isOneBatch || !slotGate.isOpen) return false;
    open.sharesFrame = true;
    if (before !== null) before.replica!.operations.open.sharesFrame = true;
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
      const { open } = replica.operations;
      bytes += open.bytes;
      if (open.sharesFrame && !canWriteWholeBatch(replica)) return false;
    }
    return bytes <= FRAME_BYTES;
  }

  #requeueShared(): void {
    failpoints.reached?.("sessionQueue.shared.requeued");
    for (const { replica } of this.#host.replicas.values()) {
      const { operations } = replica;
      if (!operations.open.sharesFrame) continue;
      const batch = operations.takeOpen();
      const [shared, others] = operations.partition(batch, ({ sessionId }) =>
        this.#sessions.has(sessionId),
      );
      if (others.count > 0) operations.putFirst([others]);
      operations.recycle(batch);
      if (shared.count > 0) this.#host.reroute(shared);
    }
  }
}

/**
 * Returns whether the next iteration will log a shard's whole open batch and apply it immediately.
 */
function canWriteWholeBatch({
  serving,
  operations,
  options,
  persister,
  slotGate,
  raft,
}: Replica): boolean {
  const { open, isOneBatch } = operations;
  if (!serving || !isOneBatch || open.scripts > 0 || open.isLong) return false;
  if (options.relaxedSync && !persister.isIdle) return false;
  if (open.count === 0) return slotGate.isOpen;
  return slotGate.isOpenFor(open) && raft.proposalRejection(open.bytes + ADDED_BYTES) === null;
}
