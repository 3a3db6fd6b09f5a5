// The interface through which a replica delivers replies. It is implemented by client sessions, by
// sessions that other nodes forward, and by the node's internal writers.
import type { DataCommand } from "../commands/command.ts";
import type { Args } from "../resp/args.ts";
import type { ReplyRecipient, ReplyWriter } from "../resp/reply-writer.ts";
import type { RespWriter } from "../resp/writer.ts";
import type { Failure } from "./outcome.ts";

/**
 * Receives the reply to each operation that it has submitted, identified by its sequence number.
 *
 * Usually, the replica calls `openReply`, writes exactly one reply and calls `closeReply`. An
 * operation can also end with `closeReplies`, `rawReply`, `longReply`, `failReply` or `moved`. An
 * open reply is never interleaved with calls for another target.
 */
export interface ReplyTarget extends ReplyRecipient {
  /** Starts the reply to an operation, and returns the writer for it. */
  openReply(sequence: number): ReplyWriter;
  /** @param isRead The operation changed nothing, so its reply may be replaced with an error. */
  closeReply(sequence: number, isRead?: boolean): void;
  /**
   * Starts the replies to consecutive operations from `sequence` on. They are written back to back,
   * and `closeReplies` then reports their number. If this is absent or returns null, `openReply` is
   * called for each.
   */
  openReplies?(sequence: number): RespWriter | null;
  closeReplies?(count: number): void;
  /**
   * Discards what was written of the open reply. A call to `failReply` follows. A target without
   * this method must empty its writer in `openReply`.
   */
  dropReply?(sequence: number): void;
  /**
   * Reports that the operation has no reply from its command. An error that the command itself
   * returns is an ordinary reply.
   */
  failReply(sequence: number, failure: Failure): void;
  /**
   * Delivers a reply that is already encoded as RESP, such as one from a remote leader. The target
   * may keep `bytes`.
   */
  rawReply(sequence: number, bytes: Uint8Array, isRead?: boolean): void;
  /** Like `rawReply`, but delivers the reply to a read in chunks, to avoid concatenating them. */
  longReply?(sequence: number, chunks: readonly Buffer[]): void;
  /**
   * Reports that slots have left the shard since the operation was routed to it. If this method is
   * absent, the node routes the operation again.
   *
   * @param wasSent It is a write that was sent to another node, which may have run it.
   */
  moved?(sequence: number, wasSent: boolean): void;
  /**
   * Reports the run time of an operation that was timed. It is called after the reply, except for
   * a script, which runs before it is logged.
   *
   * @param args The arguments without the command name. They are valid only during the call.
   * @param sampledRuns If above 0, this is a sample of a fast command, and represents that many
   * runs.
   * @param source The source of a script, if `args` does not contain it.
   * @param client The client's session, if an internal session has sent the operation for it.
   */
  onTimed?(
    command: DataCommand,
    usec: number,
    args: Args,
    sampledRuns: number,
    source?: Uint8Array,
    client?: number,
  ): void;
  /**
   * The operations come from independent callers, so their order across shards need not be kept.
   */
  readonly isUnordered?: boolean;
  /**
   * The order need not be kept even within a shard. Each operation is forwarded as soon as
   * possible.
   */
  readonly isFullyUnordered?: boolean;
  /** The target can handle a script that turns out to use undeclared keys in other shards. */
  readonly handlesUndeclared?: boolean;
  /** The writes are idempotent, so shards need not store their replies to detect retries. */
  readonly isIdempotent?: boolean;
  /** Whether the reply is no longer wanted. A slow read may then be canceled without a reply. */
  isGone?(sequence: number): boolean;
  /**
   * Returns the error for a read whose reply has `bytes` bytes, or null if that size is accepted.
   *
   * @param earlierBytes The size of the earlier replies that will be delivered together with it.
   */
  longReplyError?(bytes: number, earlierBytes?: number): string | null;
  /**
   * Whether the client has disconnected or half-closed its connection, which cannot be
   * distinguished. If so, an operation that had to wait for a leader is not run, because the client
   * may have retried it elsewhere. A session accepts a short wait, such as that of a shard split.
   */
  isAbandoned?(sequence: number, waitedMs: number): boolean;
  /** Whether a write that may have run should wait for its outcome instead of timing out. */
  awaitsOutcome?(sequence: number): boolean;
  /** The number of unanswered operations, including the one being submitted. */
  readonly openOperations?: number;
  /**
   * The number of submitted operations that have failed. Only a target that delivers its replies in
   * order has this count. Its operations wait for earlier ones as long as none of those fails.
   */
  readonly failures?: number | undefined;
  /**
   * The target represents a client of another node. Only that node has seen all attempts of a
   * write, so it determines the final outcome.
   */
  readonly isRemote?: boolean;
  /** The shards that a command on all keys applies to. Absent or null means all shards. */
  readonly shardScope?: readonly number[] | null;
  /** Whether keys are removed from the reply of a `SCAN`, so its cursor must not reveal them. */
  readonly hidesKeys?: boolean;
  /**
   * The client's options. With `noTouch`, its commands do not update the access statistics of keys.
   */
  readonly state?: { readonly noTouch: boolean };
  /** Whether the client tracks keys with `NOLOOP`, so that its writes must identify it. */
  readonly noLoop?: boolean;
  /** The RESP version of the replies, 2 or 3. */
  readonly protocol: number;
  /**
   * Identifies the session, so that retried writes can be detected. All its operations share it.
   */
  readonly sessionId: number;
  /** The client has received the reply to every operation below this sequence number. */
  readonly acknowledged: number;
}
