// Who asked: the side of a client session, or of a forwarding peer, that replicas answer to.
import type { DataCommand } from "../commands/command.ts";
import type { Args } from "../resp/args.ts";
import type { Reply } from "../resp/reply.ts";
import type { RespWriter } from "../resp/writer.ts";
import type { Failure } from "./outcome.ts";

/**
 * Receives the reply of each operation it submitted, identified by the sequence it gave.
 *
 * Calls come as `openReply`, exactly one reply written to the result, `closeReply`; or one
 * `failReply`. Never interleaved with another target's.
 */
export interface ReplyTarget {
  /** Makes ready for the reply of operation `sequence`; returns where to write it. */
  openReply(sequence: number): Reply;
  /** @param isRead The operation has changed nothing: an error may take the reply's place. */
  closeReply(sequence: number, isRead?: boolean): void;
  /**
   * Makes ready for the replies of operations in a row from `sequence` on: they are written one
   * behind the other, then `closeReplies` tells how many. Null, or absent: `openReply` for each.
   */
  openReplies?(sequence: number): RespWriter | null;
  closeReplies?(count: number): void;
  /** What was written of the open reply is void: `failReply` comes next. */
  dropReply?(sequence: number): void;
  /** The operation has no reply of its own; one that is an error comes as any other. */
  failReply(sequence: number, failure: Failure): void;
  /**
   * A reply that is RESP bytes already (from the leader that ran the operation); bytes are kept.
   */
  rawReply(sequence: number, bytes: Uint8Array, isRead?: boolean): void;
  /** As `rawReply` for a read's reply in pieces: of one that does not want it put together. */
  longReply?(sequence: number, pieces: readonly Buffer[]): void;
  /**
   * Slots have left the shard since an operation was sent there. Absent: this node routes it again
   * itself.
   *
   * @param wasSent It is a write that went to another node, which may have run it.
   */
  moved?(sequence: number, wasSent: boolean): void;
  /**
   * One of its operations, of a kind that may be slow, took so long to run; comes behind its reply.
   *
   * @param args Without the command's name; good only during the call.
   * @param quickRuns Above 0: it is quick; one in some is timed, and stands for so many.
   */
  ran?(command: DataCommand, usec: number, args: Args, quickRuns: number): void;
  /** Its operations come from many callers: those for one shard wait for none of another. */
  readonly isUnordered?: boolean;
  /** Not even within a shard: each goes to the leader as soon as it can. */
  readonly keepsNoOrder?: boolean;
  /** It knows what to do when a script turns out to use keys of other shards. */
  readonly takesUndeclared?: boolean;
  /** Its writes may run twice: no shard has to remember their replies. */
  readonly isRepeatable?: boolean;
  /** Nobody waits for this reply any more: a long read may be given up, without a reply. */
  isGone?(sequence: number): boolean;
  /** The error that a read gets whose reply has more bytes than it takes; null: it takes them. */
  refusalOfLong?(bytes: number): string | null;
  /**
   * Whoever wants this reply has gone, or sends no more, which looks the same. What had to wait for
   * a leader is not run for him then: he may have sent it again elsewhere.
   */
  isAbandoned?(sequence: number): boolean;
  /** Operations that are not answered, with the one that it submits now. */
  readonly openOperations?: number;
  /** It stands for a client of another node, which judges for itself what became of a write. */
  readonly isFar?: boolean;
  /** The shards that it means by all keys; absent or null: all of them. */
  readonly shardsMeant?: readonly number[] | null;
  /** What a client has asked for: with `noTouch`, that its commands are no use of keys. */
  readonly state?: { readonly noTouch: boolean };
  /** The protocol its replies are in, 2 or 3. */
  readonly protocol: number;
  /** Identity for writes that are retried: the same for all operations of one client session. */
  readonly sessionId: number;
  /** Every operation below this sequence has been answered to the client. */
  readonly acknowledged: number;
}
