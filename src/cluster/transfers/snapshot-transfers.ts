// Whole states on their way between nodes, of one shard: those that others need of this node, and
// the one that comes here.
import { SnapshotOutcome } from "../../transport/generated/messages.ts";
import type { SnapshotChunk, SnapshotStatus } from "../../transport/peer-message.ts";
import type { SnapshotMark, SnapshotRequest } from "../../raft/types.ts";
import type { Applier } from "../../replica/apply/applier.ts";
import { type ReceiverOwner, StateReceiver } from "./state-receiver.ts";
import { type SenderOwner, StateSender } from "./state-sender.ts";
import type { TransferView } from "./transfer-view.ts";

/** What transfers need of their node. */
export interface TransfersOwner extends SenderOwner, ReceiverOwner {}

/** Transfers of one replica: any number out, one in. */
export class SnapshotTransfers {
  readonly #owner: TransfersOwner;
  readonly #sender: StateSender;
  readonly #receiver: StateReceiver;

  constructor(owner: TransfersOwner) {
    this.#owner = owner;
    this.#sender = new StateSender(owner);
    this.#receiver = new StateReceiver(owner);
  }

  /** No state is on its way from here or to here. */
  get isIdle(): boolean {
    return this.#sender.isIdle && !this.#receiver.isReceiving;
  }

  /** Somebody needs a state of this node, or is just getting it. */
  get isSending(): boolean {
    return !this.#sender.isIdle;
  }

  /** A state is on its way here, or about to be installed. */
  get isReceiving(): boolean {
    return this.#receiver.isReceiving;
  }

  /** A follower needs what the log no longer has. */
  start(request: SnapshotRequest): void {
    this.#sender.start(request);
  }

  /** What is damaged here is asked of the leader. */
  ask(leader: number): void {
    this.#receiver.ask(leader);
  }

  onStatus(from: number, status: SnapshotStatus): void {
    if (status.outcome === SnapshotOutcome.waiting) this.#receiver.onWaiting(from, status.detail);
    else if (status.outcome !== SnapshotOutcome.wanted) this.#sender.onStatus(from, status);
    else if (this.#owner.replica.serving) this.#sender.start({ to: from, indexMin: 0 });
  }

  /** The next part of a snapshot; its bytes are good only during the call. */
  onChunk(from: number, chunk: SnapshotChunk): void {
    this.#receiver.onChunk(from, chunk);
  }

  onWritable(id: number): void {
    this.#sender.onWritable(id);
  }

  onPeerUp(id: number): void {
    this.#sender.onPeerUp(id);
  }

  onPeerDown(id: number): void {
    this.#sender.onPeerDown(id);
    this.#receiver.onPeerDown(id);
  }

  tick(): void {
    this.#sender.tick();
    this.#receiver.tick();
  }

  /** The core wants this state installed: returns it, loaded. */
  install(mark: SnapshotMark): Applier | null {
    return this.#receiver.install(mark);
  }

  /** For people: all that is on its way. */
  list(): readonly TransferView[] {
    const incoming = this.#receiver.view();
    return incoming === null ? this.#sender.list() : [...this.#sender.list(), incoming];
  }

  /** The shard leaves this node: nothing more goes out. */
  close(): void {
    this.#sender.close();
  }
}
