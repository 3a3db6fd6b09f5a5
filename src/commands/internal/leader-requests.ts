// Requests that a shard's leader handles itself and never logs. It proposes separate log entries to
// carry them out. The command names are fixed, and use older terms. See
// docs/internals/cross-shard-transactions.md.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import { InvariantError } from "../../base/invariant.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { CommandId } from "../ids.ts";
import {
  afterTxnHeader,
  flagBits,
  flagsFrom,
  type TxnHeader,
  type TxnFlags,
  type TxnId,
  type NamesToPrepare,
  packNames,
  readTxnHeader,
  unpackNames,
  packTxnHeader,
  putNames,
} from "./txn-format.ts";
import { packSlots, unpackSlots } from "./migration-steps.ts";
import { unpackRepeatedSources } from "./repeated-sources.ts";

const common = {
  flags: ["write"],
  since: "0.3.0",
  complexity: "That of the steps that follow",
  apply(): void {
    throw new InvariantError("a leader request is never proposed or applied");
  },
} as const;

/**
 * Sends a client's operation to the coordinator shard. Replies with the client's reply or a
 * `TxnStatus`.
 */
export const requestTxnCommand: DataCommand = internalCommand("server", {
  ...common,
  name: "kvorum.transact",
  arity: -5,
  summary: "Internal: requests a cross-shard transaction.",
});

/**
 * Queries the coordinator shard for a transaction's outcome. Replies with the time and the changes,
 * or with nil if the participant must wait.
 */
export const queryStatusCommand: DataCommand = internalCommand("server", {
  ...common,
  name: "kvorum.query-txn-status",
  arity: 2,
  summary: "Internal: queries the status of a cross-shard transaction or slot migration.",
});

/**
 * Requests a group of slots from the source shard of a migration. Replies with all their data.
 * Without the argument for slots, it requests a page of idempotency tokens. See `MigrationSource`.
 */
export const exportSlotsCommand: DataCommand = internalCommand("server", {
  ...common,
  name: "kvorum.export-slots",
  arity: -2,
  summary:
    "Internal: requests the migration of slots that the placement plan assigns to another shard.",
});

/** Evaluates commands of a cross-shard transaction. See `evaluation-format.ts`. */
export const evaluateCommand: DataCommand = internalCommand("server", {
  ...common,
  name: "kvorum.evaluate",
  since: "0.5.0",
  arity: -4,
  summary: "Internal: returns the replies of commands without applying them.",
});

/** Queries a shard's search index. See `search-format.ts`. */
export const searchCommand: DataCommand = internalCommand("server", {
  name: "kvorum.search",
  since: "0.6.0",
  arity: 4,
  flags: ["readonly"],
  summary: "Internal: runs one shard's part of a search.",
  complexity: "That of the query",
  // A new leader can run it among its queued reads. The sender then repeats it.
  apply: (_context, _args, reply) => reply.nil(),
});

/** Starts, extends or ends a hold. Replies with 1 if it is in effect. See `txn-holds.ts`. */
export const holdTxnsCommand: DataCommand = internalCommand("server", {
  name: "kvorum.hold-txns",
  since: "0.7.0",
  arity: 2,
  flags: ["readonly"],
  summary: "Internal: holds back cross-shard transactions for a read of all shards.",
  // A new leader can run it among its queued reads.
  apply: (_context, _args, reply) => reply.integer(0),
});

/** All requests to leaders. */
export const leaderRequests: readonly DataCommand[] = [
  requestTxnCommand,
  queryStatusCommand,
  exportSlotsCommand,
  evaluateCommand,
  searchCommand,
  holdTxnsCommand,
];

/** Whether an operation is a request to a leader. */
export function isLeaderRequest(commandId: number): boolean {
  if (commandId === CommandId.evaluate || commandId === CommandId.search) return true;
  if (commandId === CommandId.holdTxns) return true;
  return commandId >= CommandId.transact && commandId <= CommandId.exportSlots;
}

/** The client keys, and the keys in the system database, that an operation needs from one shard. */
export interface ShardNames {
  readonly shard: number;
  readonly names: NamesToPrepare;
}

/**
 * An operation on keys of several shards, as the gateway (the client's node) has split it by shard.
 */
export interface TxnRequest {
  /**
   * The request ID, which is the same for every retry. The gateway has received the responses to
   * all its requests with a number less than `requestId.below`.
   */
  readonly requestId: TxnHeader;
  readonly flags: TxnFlags;
  readonly isScript: boolean;
  /** Whether the transaction logs commands instead of values. */
  readonly logsCommands?: boolean;
  /**
   * The session that must get no invalidations for the operation's writes (`NOLOOP`). A pipeline
   * from a node of 0.6.0 has a session or 0 for each command. Requires `logsCommands`.
   */
  readonly writers?: readonly number[] | undefined;
  /** The client's session, for the coordinator's slow log. */
  readonly session?: number | undefined;
  /** The RESP version of the reply. */
  readonly protocol: number;
  /** In ascending order of shard number. The last one is the coordinator. */
  readonly shards: readonly ShardNames[];
  readonly operation: Uint8Array;
}

const TRANSACTION_BYTES = 3;
const IS_SCRIPT = 1;
const LOGS_COMMANDS = 2;
const IS_PACKED = 4;
const SESSION_BYTES = 8;
const SHARD_BYTES = 4;

/** Encodes the arguments of {@link requestTxnCommand}. */
export function txnRequestArguments(
  requestId: TxnHeader,
  transaction: Omit<TxnRequest, "requestId">,
): Args {
  const { flags, protocol, isScript, logsCommands = false, shards, operation } = transaction;
  const kind = (isScript ? IS_SCRIPT : 0) | (logsCommands ? LOGS_COMMANDS : 0);
  const head = packTxnHeader(requestId, (out) => {
    out.u8(flagBits(flags)).u8(protocol).u8(kind);
    return transaction.session === undefined ? out : out.f64(transaction.session);
  });
  const parts = [head, operation];
  for (const { shard, names } of shards) {
    const keys = pack((out) => putNames(out.u32(shard), names.keys));
    parts.push(keys, packNames(names.system));
  }
  if (transaction.writers !== undefined) parts.push(Buffer.from(transaction.writers.join(" ")));
  return argsOfParts(parts);
}

/** Decodes what {@link txnRequestArguments} wrote. The result may point into the arguments. */
export function readTxnRequest(args: Args): TxnRequest {
  const { bytes, view } = args;
  const at = afterTxnHeader(args);
  const hasSession = args.offset(1) + args.length(1) > at + TRANSACTION_BYTES;
  const requestId = readTxnHeader(args, TRANSACTION_BYTES + (hasSession ? SESSION_BYTES : 0));
  const shards: ShardNames[] = [];
  for (let index = 3; index + 1 < args.count; index += 2) {
    const keys = unpackNames(args.bytesAt(index).subarray(SHARD_BYTES));
    const names = { keys, system: unpackNames(args.bytesAt(index + 1)) };
    shards.push({ shard: view.getUint32(args.offset(index), true), names });
  }
  const [flags, protocol, kind] = [flagsFrom(bytes[at]!), bytes[at + 1]!, bytes[at + 2]!];
  const [isScript, logsCommands] = [(kind & IS_SCRIPT) !== 0, (kind & LOGS_COMMANDS) !== 0];
  const hasWriters = args.count % 2 === 0;
  const writers = hasWriters
    ? args
        .text(args.count - 1)
        .split(" ")
        .map(Number)
    : undefined;
  return {
    requestId,
    flags,
    protocol,
    isScript,
    logsCommands,
    writers,
    session: hasSession ? view.getFloat64(at + TRANSACTION_BYTES, true) : undefined,
    shards,
    operation: (kind & IS_PACKED) === 0 ? args.bytesAt(2) : unpackRepeatedSources(args.bytesAt(2)),
  };
}

/** A target shard's request for slots. */
export interface SlotRequest {
  readonly txn: TxnId;
  /**
   * The slot version of the placement plan that assigns the slots to the target. See
   * `slotVersionOf`.
   */
  readonly version: number;
  /** In ascending order. */
  readonly slots: readonly number[];
}

/** Encodes the arguments of {@link exportSlotsCommand}. */
export function exportArguments({ txn, version, slots }: SlotRequest): Args {
  return argsOfParts([packTxnHeader({ ...txn, below: version }), packSlots(slots)]);
}

/** Decodes what {@link exportArguments} wrote. */
export function readSlotRequest(args: Args): SlotRequest {
  const { owner, number, below } = readTxnHeader(args, 0);
  return { txn: { owner, number }, version: below, slots: unpackSlots(args.bytesAt(2)) };
}

/** A target shard's request for tokens of status queries, while its migration has locked slots. */
export interface TokenPageRequest {
  readonly txn: TxnId;
  readonly cursor: number;
}

/** Encodes the arguments of {@link exportSlotsCommand} for a page of tokens. */
export function tokenPageArguments({ txn, cursor }: TokenPageRequest): Args {
  return argsOfParts([packTxnHeader({ ...txn, below: cursor })]);
}

/** Decodes what {@link tokenPageArguments} wrote. Returns null for a request for slots. */
export function readTokenPageRequest(args: Args): TokenPageRequest | null {
  if (args.count > 2) return null;
  const { owner, number, below } = readTxnHeader(args, 0);
  return { txn: { owner, number }, cursor: below };
}

/** A request about a hold. */
export interface HoldRequest {
  readonly id: number;
  /** The time after which the hold expires. With 0, it ends at once. */
  readonly leaseMs: number;
  /** Without this, the request only changes a hold that exists. */
  readonly isNew: boolean;
}

/** Encodes the arguments of {@link holdTxnsCommand}. */
export function holdArguments({ id, leaseMs, isNew }: HoldRequest): Args {
  return argsOfParts([pack((out) => out.f64(id).u32(leaseMs).u8(Number(isNew)))]);
}

/** Decodes what {@link holdArguments} wrote. */
export function readHoldRequest(args: Args): HoldRequest {
  const input = new ByteReader(args.bytesAt(1));
  return { id: input.f64(), leaseMs: input.u32(), isNew: input.u8() === 1 };
}
