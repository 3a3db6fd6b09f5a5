// What one session has open in shards, and its one list of operations that cannot go yet.
import type { Wait } from "../../replica/outcome.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { ShardEntrance } from "./entrance.ts";

/** Shards that answer within this do: a long pipeline to and fro may take its time. */
const ANSWER_MS_MAX = 1_000;

/** An operation that waits, encoded. */
export interface WaitingOperation {
  readonly isWrite: boolean;
  readonly bytes: Uint8Array;
  readonly target: ReplyTarget;
  readonly sequence: number;
  readonly sinceMs: number;
}

/** What is known of a session that has something open. */
export class Lane {
  /** Where its open operations are, null for several shards, and the newest of them. */
  shard: ShardEntrance | null = null;
  /** At which the newest went there: one of an older epoch may come back, and others pass it. */
  epoch = 0;
  last: number;
  /** All of them go into the log in the same turn, or have done so in order. */
  isJoint = false;
  target: ReplyTarget;
  /** The newest that was ever sent, and what that was when one came back: more may follow it. */
  sent = -1;
  back = -1;
  /** What the first of those waits for. */
  wait: Wait = "turn";
  /** By sequence. */
  readonly waiting: WaitingOperation[] = [];
  /** Those could not happen together: each goes by itself. */
  isApart = false;
  /** When the last one went, or the first one came. */
  movedMs = 0;
  /** For how long shards have not answered, in all, since somebody waits. */
  stillMs = 0;
  /** What is open reads all keys: it takes as long as there are many, and gives up by itself. */
  isReadingAll = false;

  /** What came before the operation with this sequence may be open anywhere. */
  constructor(target: ReplyTarget, sequence: number) {
    this.target = target;
    this.last = sequence - 1;
  }

  /** Nothing is open. */
  get isIdle(): boolean {
    return this.waiting.length === 0 && this.target.acknowledged > this.last;
  }

  /** For how long shards have not answered, in all, until now. */
  stillAt(nowMs: number): number {
    const gapMs = this.isReadingAll ? 0 : nowMs - this.movedMs;
    return gapMs > ANSWER_MS_MAX ? this.stillMs + gapMs : this.stillMs;
  }

  /** Whether an operation would overtake others that are on their way back. */
  overtakes(sequence: number, { acknowledged }: ReplyTarget): boolean {
    return sequence > this.back && acknowledged <= this.back;
  }

  /** Whether nothing is open in another shard, or went to this one before slots left it. */
  mayGoTo(shard: ShardEntrance | null, { acknowledged }: ReplyTarget): boolean {
    const isSame = shard !== null && this.shard === shard && this.epoch === shard.epoch;
    return isSame || acknowledged > this.last;
  }

  /** The newest operation goes to a shard, or (null) to several. */
  goTo(shard: ShardEntrance | null): void {
    this.shard = shard;
    this.epoch = shard?.epoch ?? 0;
  }
}
