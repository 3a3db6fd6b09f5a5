// The snapshot transfers of one replica: those that it sends to other nodes, and the one that it
// receives. This file dispatches events to the sender and the receiver.
import { SnapshotOutcome } from "../../transport/generated/messages.ts";
import type { SnapshotChunk, SnapshotStatus } from "../../transport/peer-message.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Replica } from "../../replica/replica.ts";
import type { SnapshotFile, SnapshotStore } from "../../replica/snapshots/snapshot-store.ts";
import type { ReplicaSnapshotStream } from "../../replica/snapshots/snapshot-stream.ts";
import type { IncomingStateOwner } from "../../replica/snapshots/incoming-state.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { Applier } from "../../replica/apply/applier.ts";
import { SnapshotReceiver } from "./snapshot-receiver.ts";
import { SnapshotSender } from "./snapshot-sender.ts";
import type { TransferView } from "./transfer-view.ts";
import type { TransferPacer } from "./transfer-pacer.ts";
import type { TransferQueue } from "./transfer-queue.ts";

/** The interval between snapshot requests to the leader, while no transfer is in progress. */
const REQUEST_INTERVAL_MS = 5_000;

/** What snapshot transfers need from the node and the shard. */
export interface TransfersOwner {
  readonly replica: Replica;
  readonly store: SnapshotStore;
  readonly clock: Clock;
  readonly nodeId: number;
  /** The queue that limits concurrent transfers. All shards of the node share it. */
  readonly queue: TransferQueue;
  /** Limits the rate of transfers. All shards of the node share it. */
  readonly pacer: Pick<TransferPacer, "onSent" | "onReceived" | "isLimitingSenders">;
  /** The base of this process's transfer IDs, so that they differ from those before a restart. */
  readonly counterBase: number;
  /** Returns the current state as a stream for a node. Later writes do not affect it. */
  readonly stream: (to: number) => ReplicaSnapshotStream;
  /** Returns the approximate size of a snapshot of the current state. */
  readonly stateBytes: () => number;
  /**
   * Whether the state is about to change outside the Raft log, because corrupt keys are being
   * discarded. No transfer may start until that change is durable.
   */
  readonly blocksTransfers: () => boolean;
  /** Whether a snapshot may replace the state now. A split may still depend on that state. */
  readonly mayInstall: () => boolean;
  /** Whether a local split is about to give the replica its state. */
  readonly expectsSplit: () => boolean;
  /** Returns the protocol version of a peer, or 0 if it is not connected. */
  readonly versionOf: (id: number) => number;
  readonly newApplier: () => Applier;
  /** Releases the resources of a state from {@link newApplier} that will not be installed. */
  readonly release: (applier: Applier) => void;
  /** With the disk engine, what is needed to load a state while it arrives. */
  readonly disk?: IncomingStateOwner;
  /** Makes a received snapshot the replica's newest one, and records its metadata in the WAL. */
  readonly adopt: (file: SnapshotFile) => Promise<void>;
  readonly send: (to: number, message: SnapshotChunk | SnapshotStatus) => boolean;
  readonly scheduleIteration: () => void;
  readonly report: NodeEnvironment["report"];
}

/** The transfers of one replica: any number of outgoing ones, and at most one incoming. */
export class SnapshotTransfers {
  readonly #owner: TransfersOwner;
  readonly sender: SnapshotSender;
  readonly receiver: SnapshotReceiver;
  #requestedMs = Number.NEGATIVE_INFINITY;

  constructor(owner: TransfersOwner) {
    this.#owner = owner;
    this.sender = new SnapshotSender(owner);
    this.receiver = new SnapshotReceiver(owner);
  }

  /** Whether no snapshot is being sent or received. */
  get isIdle(): boolean {
    return this.sender.isIdle && !this.receiver.isReceiving;
  }

  /** Whether a follower is receiving a snapshot. A transfer that is queued does not count. */
  get isSending(): boolean {
    return this.sender.list().some(({ phase }) => phase !== "waits");
  }

  /** Whether a snapshot is being received, or is about to be installed. */
  get isReceiving(): boolean {
    return this.receiver.isReceiving;
  }

  onStatus(from: number, status: SnapshotStatus): void {
    if (status.outcome === SnapshotOutcome.waiting) this.receiver.onWaiting(from, status.detail);
    else if (status.outcome !== SnapshotOutcome.wanted) this.sender.onStatus(from, status);
    else if (this.#owner.replica.serving) this.sender.start({ to: from, indexMin: 0 });
  }

  onPeerDown(id: number): void {
    this.sender.onPeerDown(id);
    this.receiver.onPeerDown(id);
  }

  tick(): void {
    this.sender.tick();
    this.receiver.tick();
  }

  /** Requests a snapshot while the replica has a log but no state. Called on every tick. */
  requestLostState(): void {
    const { replica, clock, expectsSplit } = this.#owner;
    const { isStateLost, leader, nodeId: id } = replica;
    if (!isStateLost || leader === 0 || leader === id || this.isReceiving || expectsSplit()) return;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#requestedMs < REQUEST_INTERVAL_MS) return;
    this.#requestedMs = nowMs;
    this.receiver.requestSnapshot(leader);
  }

  /** Lists all transfers, for status reports. */
  list(): readonly TransferView[] {
    const incoming = this.receiver.view();
    return incoming === null ? this.sender.list() : [...this.sender.list(), incoming];
  }
}
