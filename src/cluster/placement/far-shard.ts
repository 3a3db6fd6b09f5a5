// A shard of which this node has no copy: its operations wait here and go to the leader, which is
// known by the leader's own word. No log, no keys.
import { viewOf } from "../../base/bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import { Ownership, type SlotOwnership } from "../../keyspace/ownership.ts";
import { Batch, LOCAL, LOGGED } from "../../replica/operations/batch.ts";
import type { Forwarder } from "../../replica/forwarding/forwarder.ts";
import { sessionOperationsMax } from "../../replica/operations/intake.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { BatchObserver } from "../../replica/operations/stage-times.ts";
import type { Args } from "../../resp/args.ts";
import type { ShardEntrance } from "../routing/entrance.ts";
import type { HeardNews } from "./shard-news.ts";
import { patienceMs, type Wait } from "../../replica/outcome.ts";

/** Leaders tell of themselves every second: one that is silent for so long leads no more. */
const SILENT_MS_MAX = 5_000;

export class FarShard implements ShardEntrance {
  readonly id: number;
  readonly replica = null;
  readonly longReads = null;
  readonly #forwarder: Forwarder;
  readonly #wantFlush: () => void;
  #news: HeardNews | null = null;
  /** Before anybody has told: a shard that has nothing. */
  readonly #unknown: SlotOwnership;
  #open: Batch = new Batch();
  /** Slots have left since the newest news: more of it is on its way. */
  #isOutdated = false;
  /** No majority answers this node. */
  #isAlone = false;

  /** @param wantFlush Sees to it that `flush` is called once the input at hand is taken in. */
  constructor(id: number, forwarder: Forwarder, wantFlush: () => void) {
    this.id = id;
    this.#forwarder = forwarder;
    this.#wantFlush = wantFlush;
    this.#unknown = new Ownership(id);
  }

  get news(): HeardNews | null {
    return this.#news;
  }

  /** 0: nobody has said that he leads. */
  get leader(): number {
    return this.#news?.leader ?? 0;
  }

  /** In which {@link leader} has said so. */
  get term(): number {
    return this.#news?.term ?? 0;
  }

  /** As {@link leader}; 0, too, when that node is not heard any more. */
  leaderAt(nowMs: number): number {
    return nowMs - (this.#news?.atMs ?? nowMs) > SILENT_MS_MAX ? 0 : this.leader;
  }

  get ownership(): SlotOwnership {
    return this.#news?.ownership ?? this.#unknown;
  }

  /** Operations may go there: else they wait until it is known where their keys are. */
  get isOpen(): boolean {
    return !this.#isOutdated;
  }

  get epoch(): number {
    return this.ownership.epoch;
  }

  get lacks(): Wait | null {
    if (this.leader !== 0) return null;
    return this.#isAlone ? "alone" : "leader";
  }

  /** Bytes that are not with the forwarder yet. */
  get openBytes(): number {
    return this.#open.bytes;
  }

  /** See `Backend.openMax`. */
  get openMax(): number {
    const { count, bytesInFlight, sessions } = this.#forwarder;
    const nodes = (this.#news?.voters.length ?? 0) + 1;
    return sessionOperationsMax(count + this.#open.count, bytesInFlight, sessions, nodes);
  }

  submit(
    command: DataCommand,
    isWrite: boolean,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void {
    const batch = this.#batch();
    batch.add(isWrite ? LOGGED : LOCAL, command.id, database, args, target, sequence);
  }

  submitEncoded(isWrite: boolean, bytes: Uint8Array, target: ReplyTarget, sequence: number): void {
    const kind = isWrite ? LOGGED : LOCAL;
    this.#batch().addEncoded(kind, bytes, viewOf(bytes), 0, bytes.length, target, sequence);
  }

  /** See `Operations.observeNewest`. */
  observeNewest(observer: BatchObserver, target: ReplyTarget, sequence: number): boolean {
    if (!this.#open.askers.isLast(target, sequence)) return false;
    this.#open.observers.push(observer);
    return true;
  }

  #batch(): Batch {
    if (this.#open.isFull) this.flush();
    const { epoch } = this.ownership;
    if (this.#open.count > 0 && this.#open.epoch !== epoch) this.flush();
    if (this.#open.count === 0) {
      this.#open.epoch = epoch;
      this.#wantFlush();
    }
    return this.#open;
  }

  /** Sends what has come since the last time. */
  flush(): void {
    if (this.#open.count === 0) return;
    const batch = this.#open;
    this.#open = new Batch();
    this.#forwarder.forward(batch, this.leader, this.term);
  }

  /** The leader, or a new one, has told more than was known. */
  hear(news: HeardNews): void {
    this.flush();
    const isNewLeader = news.leader !== this.leader || news.term !== this.term;
    if (news.ownership.epoch > this.ownership.epoch) this.#isOutdated = false;
    this.#news = news;
    if (isNewLeader) this.#forwarder.sendAll(news.leader, news.term);
  }

  /** An operation came back that was sent at this epoch. */
  onMoved(epoch: number): void {
    if (epoch >= this.ownership.epoch) this.#isOutdated = true;
  }

  /** With the node's tick. Returns whether replies were written. */
  tick(nowMs: number, isAlone: boolean): boolean {
    this.flush();
    this.#isAlone = isAlone;
    const unsentMsMax = patienceMs(isAlone ? "alone" : "leader");
    return this.#forwarder.tick(nowMs, this.leader !== 0, unsentMsMax);
  }
}
