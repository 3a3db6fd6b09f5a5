// On a node that votes alone in all of its shards, one log has everything, and what gets into it in
// one turn takes effect together. So a connection may have operations open in several shards there,
// as long as all of them are ready for the same turn; else they go back, and one after the other.
import { failpoints } from "../../base/failpoints.ts";
import { standsAlone } from "../../raft/conf-change.ts";
import type { Batch } from "../../replica/operations/batch.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ShardEntrance } from "./entrance.ts";

/** A crash keeps a frame of the log whole or not at all: so much fits into one, with room. */
const FRAME_BYTES = 3 * 1024 * 1024;
/** What a node may add to a batch of its own accord as it closes. */
const ADDED_BYTES = 1024 * 1024;

/** The node around it. */
export interface SharedLogFrameHost {
  readonly replicas: ReadonlyMap<number, { readonly replica: Replica }>;
  /** Bytes that wait for the log's next frame. */
  logPendingBytes(): number;
  /** These operations go to their shards one after the other. */
  takeBack(batch: Batch): void;
}

export class SharedLogFrame {
  /** This node is alone: all of what it takes is in its own log first. */
  isAlone = false;
  readonly #host: SharedLogFrameHost;
  /** Who has operations in several shards that are not in the log yet. */
  readonly #sessions = new Set<number>();

  constructor(host: SharedLogFrameHost) {
    this.#host = host;
  }

  /** Whether nobody else decides anything, nor is about to. */
  look(): void {
    this.isAlone = false;
    for (const { replica } of this.#host.replicas.values()) {
      const { conf, id } = replica.raft;
      if (!standsAlone(conf, id) || conf.learners.length > 0 || !replica.serving) return;
    }
    this.isAlone = true;
  }

  /**
   * Whether an operation may be open beside those that its session has in other shards.
   *
   * @param before The one shard that has these; null: several have.
   */
  enter(
    { replica }: ShardEntrance,
    isWrite: boolean,
    session: number,
    before: ShardEntrance | null,
  ): boolean {
    if (!this.isAlone || replica === null) return false;
    const { operations, slots } = replica;
    const { open } = operations;
    // A read takes its place among writes: alone it would run before those of other shards.
    if (!isWrite && open.loggedCount === 0) return false;
    if (open.isFull || open.scripts > 0 || !operations.isOneBatch || !slots.isOpen) return false;
    open.sharesFrame = true;
    if (before !== null) before.replica!.operations.open.sharesFrame = true;
    this.#sessions.add(session);
    return true;
  }

  /** Batches are about to be closed: what cannot go with the others goes back. */
  beforeTurn(): void {
    if (this.#sessions.size === 0) return;
    if (!this.#isReady()) this.#giveBack();
    this.#sessions.clear();
  }

  #isReady(): boolean {
    if (!this.isAlone) return false;
    let bytes = this.#host.logPendingBytes();
    for (const { replica } of this.#host.replicas.values()) {
      const { open } = replica.operations;
      bytes += open.bytes;
      if (open.sharesFrame && !takesAll(replica)) return false;
    }
    return bytes <= FRAME_BYTES;
  }

  #giveBack(): void {
    failpoints.reached?.("lanes.joint.apart");
    for (const { replica } of this.#host.replicas.values()) {
      const { operations } = replica;
      if (!operations.open.sharesFrame) continue;
      const batch = operations.takeOpen();
      const [joint, others] = operations.divide(batch, ({ sessionId }) =>
        this.#sessions.has(sessionId),
      );
      if (others.count > 0) operations.putFirst([others]);
      operations.recycle(batch);
      if (joint.count > 0) this.#host.takeBack(joint);
    }
  }
}

/** Whether the next turn puts all that waits for a shard into the log, and applies it at once. */
function takesAll({ serving, operations, options, persister, slots, raft }: Replica): boolean {
  const { open, isOneBatch } = operations;
  if (!serving || !isOneBatch || open.scripts > 0 || open.isLong) return false;
  if (options.relaxedSync && !persister.isIdle) return false;
  if (open.count === 0) return slots.isOpen;
  return slots.isOpenFor(open) && raft.refusal(open.bytes + ADDED_BYTES) === null;
}
