// How operations get into a shard: through the copy of this node, or to the leader elsewhere.
import type { DataCommand } from "../../commands/command.ts";
import type { LongReads } from "../../replica/reads/long-reads.ts";
import type { Wait } from "../../replica/outcome.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { Args } from "../../resp/args.ts";

/** A shard as a node's clients reach it. */
export interface ShardEntrance {
  readonly id: number;
  /** At which operations go there now: it rises when slots have left. */
  readonly epoch: number;
  /** What an operation would have to wait for; null: a leader takes it. */
  readonly lacks: Wait | null;
  /** Null: this node has no copy that could serve. */
  readonly replica: Replica | null;
  /** The same. */
  readonly longReads: LongReads | null;
  /** Takes an operation; see `Backend.submit`. */
  submit(
    command: DataCommand,
    isWrite: boolean,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void;
  /** The same, encoded. */
  submitEncoded(isWrite: boolean, bytes: Uint8Array, target: ReplyTarget, sequence: number): void;
}
