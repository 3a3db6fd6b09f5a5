// The inputs of a cross-shard operation: the decoded command, and the owners of the hash slots.
import type { DataCommand } from "../../commands/command.ts";
import type { Args } from "../../resp/args.ts";

/** A cross-shard operation as its client sent it. */
export interface CrossShardOperation {
  readonly command: DataCommand;
  readonly args: Args;
  readonly database: number;
  /** The RESP version of the reply. */
  readonly protocol: number;
  /** True for a write or a `quorum` read, which must not rely on leases alone. */
  readonly needsQuorum?: boolean;
  /** Returns true if the client no longer waits for the reply. */
  readonly isGone?: () => boolean;
  /** See `ReplyTarget.isAbandoned`. */
  readonly isAbandoned?: (waitedMs: number) => boolean;
  /**
   * The operation in the encoding of the Raft log, if the caller has it. It must have no origin,
   * the header that identifies a forwarded write.
   */
  readonly encoded?: Uint8Array | undefined;
  /** The limit on the values that a pipeline may fetch. See `TxnFlags.budgetCode`. */
  readonly budgetCode?: number;
  /** The slots of a pipeline of writes. Its keys then need not be collected. */
  readonly slots?: ReadonlySet<number> | undefined;
  /** See `TxnRequest.writers`. */
  readonly writers?: readonly number[] | undefined;
  /** See `TxnRequest.session`. */
  readonly session?: number | undefined;
}

/** The owners of the hash slots according to this node's slot map. */
export interface SlotOwners {
  shardOf(slot: number): number;
  /**
   * The shards that owned slots when the operation started. If `isPartial` is true, these are only
   * the shards that a cluster client's read of all keys covers on this node.
   */
  readonly shards: readonly number[];
  readonly isPartial?: boolean;
  /** See `ReplyTarget.hidesKeys`. */
  readonly hidesKeys?: boolean;
  /** Increases when the slot map changes. */
  readonly version: number;
}
