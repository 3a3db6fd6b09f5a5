// The gateway of cross-shard operations, on the client's node. It groups the keys by shard, serves
// reads by optimistic validation if it can, and otherwise sends the operation to the coordinator
// shard. See docs/internals/cross-shard-transactions.md.
import { invariant } from "../../base/invariant.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { isStatusQuery } from "../../commands/internal/once.ts";
import { slotOfKey } from "../../base/slot.ts";
import { CommandId } from "../../commands/ids.ts";
import {
  txnRequestArguments,
  requestTxnCommand,
  type TxnRequest,
} from "../../commands/internal/leader-requests.ts";
import {
  budgetCodeOf,
  isStatus,
  type TxnHeader,
  TxnStatus,
  readUndeclared,
} from "../../commands/internal/txn-format.ts";
import { type NamedKeys, namedKeys, readsAllKeys } from "../../commands/internal/operation-keys.ts";
import { encodedOperation } from "../../commands/internal/operation.ts";
import { ReadPurpose } from "../../commands/internal/read-keys.ts";
import type { ReplyLookup } from "../../commands/internal/reply-lookup.ts";
import { isScripted } from "../../commands/internal/script.ts";
import { systemNamesFor } from "../../commands/locks/fences.ts";
import { pointerOf } from "../../commands/internal/slot-tokens.ts";
import type { UndeclaredKeys } from "../../storage/txn-key-names.ts";
import { REPLY_DISCARDED } from "../../replica/apply/session-table.ts";
import { type Outcome, notExecuted } from "../../replica/outcome.ts";
import { AllKeysReader, NEEDS_LOCKS } from "./all-keys.ts";
import { LegacyTxns, type TxnIdAllocator } from "./legacy-txns.ts";
import { recallReply } from "./recall-reply.ts";
import { CrossShardReader, type CrossShardReaderHost } from "./cross-shard-reader.ts";
import { bulkOf, bytesOf, SHARD_REMOVED, type LogPort } from "./log-port.ts";
import type { TxnFinalizer } from "./txn-finalizer.ts";
import type { CrossShardOperation, SlotOwners } from "./cross-shard-operation.ts";
import { WATCH_VERSION_BYTES } from "../../commands/internal/watch-versions.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { txnTooLarge } from "./txn-coordinator.ts";
import type { FeatureSupport } from "../feature-level.ts";

/**
 * Commands that read no values, so participants need not send any. The same applies to blind
 * writes.
 */
const NEED_NO_VALUES: ReadonlySet<number> = new Set([
  CommandId.dbsize,
  CommandId.keys,
  CommandId.exists,
  CommandId.msetnx,
  CommandId.touch,
]);
/** The reads that usually need only a small part of their values. */
const READ_PARTS_OF_VALUES: ReadonlySet<string> = new Set(["exec", "json.mget", "xread"]);
const TOO_MANY_UNDECLARED = notExecuted(
  "ERR this command accesses undeclared keys, and each attempt found more of them. Use a hash " +
    "tag to keep the keys in one shard",
);
const AGAIN = { outcome: "again" } as const;
const WRONG_SHARD = Uint8Array.of(TxnStatus.wrongShard);
/** The maximum number of attempts for an operation that keeps finding more undeclared keys. */
const ROUNDS_MAX = 32;

/**
 * The outcome of a cross-shard operation. `again` means that it was not executed and never will be,
 * because slots had migrated or were locked. The caller routes it again with the current slot map.
 */
export type CrossShardOutcome = Outcome | typeof AGAIN;

export class TxnGateway implements TxnIdAllocator {
  readonly legacy: LegacyTxns;
  readonly #port: LogPort;
  readonly #identity: number;
  readonly #level: FeatureSupport<"leaderCoordination" | "commandTxns">;
  readonly #notifications: { readonly hasEvents: boolean };
  #lastNumber = 0;
  /** The numbers of the requests that a shard may still receive, in ascending order. */
  readonly #open = new Set<number>();
  readonly #keyReads: CrossShardReader;
  readonly #allKeys: AllKeysReader;

  /** @param identity From `WriterIdentities`. It is unique to this start of this node. */
  constructor(
    port: LogPort,
    finalizer: TxnFinalizer,
    identity: number,
    host: CrossShardReaderHost,
    level: FeatureSupport<"leaderCoordination" | "commandTxns">,
    notifications: { readonly hasEvents: boolean } = { hasEvents: false },
  ) {
    this.#notifications = notifications;
    this.#level = level;
    this.#port = port;
    this.#identity = identity;
    this.legacy = new LegacyTxns(port, finalizer, this);
    this.#keyReads = new CrossShardReader(port, host);
    this.#allKeys = new AllKeysReader(port, host.random);
  }

  open(): TxnHeader {
    const number = ++this.#lastNumber;
    const [below = number] = this.#open;
    invariant(below <= number, "an open request is never reported as finished");
    this.#open.add(number);
    return { owner: this.#identity, number, below };
  }

  close({ number }: TxnHeader): void {
    invariant(this.#open.delete(number), "a request is closed only once");
  }

  /**
   * Runs an operation. Its arguments must not change until the promise settles.
   *
   * @param undeclared The undeclared keys that an earlier attempt has found.
   */
  async run(
    operation: CrossShardOperation,
    map: SlotOwners,
    undeclared: UndeclaredKeys | null = null,
  ): Promise<CrossShardOutcome> {
    const { command, args, database, protocol } = operation;
    if (command.id === CommandId.watchVersions) {
      const reply = await readVersions(this.#port, operation, map);
      return reply === null ? AGAIN : { outcome: "done", reply };
    }
    if (readsAllKeys(command.id)) {
      const reply = await this.#allKeys.read(operation, map);
      if (reply !== NEEDS_LOCKS) return reply === null ? AGAIN : { outcome: "done", reply };
    }
    const named = namedKeys(command, args);
    const keysOnly = named.isBlind || NEED_NO_VALUES.has(command.id);
    const encoded: RoutedOperation = {
      bytes: operation.encoded ?? encodedOperation(command.id, database, args),
      isScript: isScripted(command.id),
      keysOnly,
      logsCommands: false,
      budgetCode: keysOnly ? 0 : (operation.budgetCode ?? 0),
      protocol,
      named,
      map,
    };
    const done = named.onlyReads && !named.readsAll ? await this.#read(operation, encoded) : null;
    if (done !== null) return done;
    const complete = undeclared === null ? encoded : withUndeclared(encoded, undeclared);
    if (!this.logsCommands) return this.#runWithUndeclared(complete);
    const { writers, budgetCode = 0 } = operation;
    // Only parts report their writer, and emit a key's events in order with its other events.
    const needsParts = named.isBlind && (writers !== undefined || this.#notifications.hasEvents);
    if (!needsParts && readsNoData(operation, named)) {
      // Values with expiring elements are sent even for a blind write.
      const outcome = await this.#runWithUndeclared({
        ...complete,
        budgetCode: named.isBlind ? budgetFor(complete) : 0,
      });
      if (outcome.outcome !== "notDone" || outcome.isTooLarge !== true || !named.isBlind)
        return outcome;
    }
    return this.#runWithUndeclared({ ...complete, logsCommands: true, budgetCode, writers });
  }

  /** Whether transactions log commands instead of values. They can then contain several scripts. */
  get logsCommands(): boolean {
    return this.#level.supports("commandTxns");
  }

  /** Tries a read without locks. Returns null if it must run as a transaction. */
  #read(operation: CrossShardOperation, routed: RoutedOperation): Promise<Outcome | null> {
    const { command, budgetCode } = operation;
    const keys = groupByShard(routed, false).map(({ shard, names }) => ({
      shard,
      keys: names.keys,
    }));
    const brief = command.id === CommandId.touch ? ReadPurpose.use : ReadPurpose.presence;
    const read = { ...operation, purpose: routed.keysOnly ? brief : ReadPurpose.values };
    if (!this.logsCommands || budgetCode !== undefined || !READ_PARTS_OF_VALUES.has(command.name))
      return this.#keyReads.read(read, keys, null);
    return this.#keyReads.read({ ...read, budgetCode: budgetFor(routed) }, keys, routed.map);
  }

  /**
   * Runs an operation as a transaction, and repeats it with any further keys or slots that it
   * needs.
   */
  async #runWithUndeclared(first: RoutedOperation): Promise<CrossShardOutcome> {
    let operation = first;
    let allSlots = first.named.allSlots;
    for (let round = 0; round < ROUNDS_MAX; round++) {
      allSlots ||= operation.named.readsAll;
      const transaction = transactionOf(operation, allSlots);
      const decided = await (this.#level.supports("leaderCoordination")
        ? this.#requestFromCoordinator(transaction)
        : this.legacy.run(transaction));
      if (decided.outcome !== "done" || !isStatus(decided.reply)) return decided;
      const [status] = decided.reply;
      const undeclared = readUndeclared(decided.reply);
      if (undeclared !== null) operation = withUndeclared(operation, undeclared);
      else if (status === TxnStatus.needsAllSlots && !allSlots) allSlots = true;
      else if (status === TxnStatus.tooLarge) return txnTooLarge();
      else if (status !== TxnStatus.outcomeUnknown || injectedBugs.txnRetriedWithoutRecord)
        return AGAIN;
      else return REPLY_DISCARDED;
    }
    return TOO_MANY_UNDECLARED;
  }

  async #requestFromCoordinator(transaction: Omit<TxnRequest, "requestId">): Promise<Outcome> {
    const requestId = this.open();
    const { shard: coordinatorShard } = transaction.shards.at(-1)!;
    const outcome = await this.#port.run(
      coordinatorShard,
      requestTxnCommand,
      txnRequestArguments(requestId, transaction),
    );
    this.close(requestId);
    if (outcome === SHARD_REMOVED) return { outcome: "done", reply: WRONG_SHARD, usec: 0 };
    if (outcome.outcome !== "done") return outcome;
    const reply = bytesOf(outcome);
    invariant(
      reply !== null && reply.length > 0,
      "a coordinator's response contains a reply or a status",
    );
    return { outcome: "done", reply, usec: outcome.usec };
  }

  /**
   * Looks up the outcome of a write that was already sent to a single shard. See
   * `recall-reply.ts`.
   */
  findEarlierReply(operation: Uint8Array, map: SlotOwners): Promise<ReplyLookup> {
    return recallReply(this.#port, operation, map);
  }
}

interface RoutedOperation {
  readonly bytes: Uint8Array;
  readonly isScript: boolean;
  readonly keysOnly: boolean;
  readonly logsCommands: boolean;
  readonly writers?: readonly number[] | undefined;
  readonly budgetCode: number;
  readonly protocol: number;
  readonly named: NamedKeys;
  readonly map: SlotOwners;
}

interface ShardKeyGroup {
  readonly shard: number;
  readonly names: { readonly keys: Uint8Array[]; readonly system: Uint8Array[] };
}

/**
 * Whether the effects of an operation do not depend on the data. Its coordinator can then run it in
 * the commit, which saves a lock. A flush, a swap and the status query of a token also qualify.
 */
function readsNoData({ command, args }: CrossShardOperation, named: NamedKeys): boolean {
  const { id } = command;
  if (id === CommandId.follow) return false;
  if (id === CommandId.stampedOnce) return isStatusQuery(args.bytesAt(2));
  if (id === CommandId.exec) return named.isBlind && args.length(1) === 0;
  return !isScripted(id) && (named.isBlind || named.allSlots);
}

/** Returns the budget for the values of an operation that can also run without copying any. */
function budgetFor({ bytes }: RoutedOperation): number {
  return budgetCodeOf(limits.pipelineValueBytesMax + 8 * bytes.length);
}

function withUndeclared(
  operation: RoutedOperation,
  { keys, wantsAll }: UndeclaredKeys,
): RoutedOperation {
  const { named } = operation;
  const readsAll = named.readsAll || wantsAll;
  return { ...operation, named: { ...named, keys: [...named.keys, ...keys], readsAll } };
}

/** Groups the keys by shard, in ascending order of shard. The last group is the coordinator's. */
function groupByShard({ named, map }: RoutedOperation, allSlots: boolean): ShardKeyGroup[] {
  const groups = new Map<number, ShardKeyGroup>();
  const groupOf = (shard: number): ShardKeyGroup => {
    const known = groups.get(shard) ?? { shard, names: { keys: [], system: [] } };
    groups.set(shard, known);
    return known;
  };
  for (const key of named.keys) {
    const { names } = groupOf(map.shardOf(slotOfKey(key)));
    names.keys.push(key);
    names.system.push(...systemNamesFor(key));
  }
  if (allSlots) for (const shard of map.shards) groupOf(shard);
  for (const { slot, name } of named.tokens) {
    const tokenShards = allSlots ? [...map.shards] : [Math.min(...map.shards)];
    for (const shard of slot === null ? tokenShards : [map.shardOf(slot)]) {
      groupOf(shard).names.system.push(name);
    }
    if (slot !== null) groupOf(map.shardOf(slot)).names.system.push(pointerOf(slot, name));
  }
  // A script without declared keys still needs a shard, and may flush databases.
  if (groups.size === 0) groupOf(Math.min(...map.shards));
  return [...groups.values()].toSorted((left, right) => left.shard - right.shard);
}

function transactionOf(
  operation: RoutedOperation,
  allSlots: boolean,
): Omit<TxnRequest, "requestId"> {
  const { bytes, isScript, keysOnly, logsCommands, budgetCode, protocol, named } = operation;
  const shards = groupByShard(operation, allSlots);
  // Only slots can be locked, so a participant with an idempotency token but no key locks all of
  // them.
  const hasKeylessParticipant = shards.slice(0, -1).some(({ names }) => names.keys.length === 0);
  if (hasKeylessParticipant && !allSlots) return transactionOf(operation, true);
  const flags = { allSlots, keysOnly, hasAllKeys: named.readsAll, noWait: false, budgetCode };
  const { writers } = operation;
  return { flags, isScript, logsCommands, writers, protocol, shards, operation: bytes };
}

/**
 * Reads the versions for `WATCH` across shards. Each version comes from the Raft log of the key's
 * shard, and is comparable only within that shard. Returns null if slots have migrated.
 */
async function readVersions(
  port: LogPort,
  { command, args, database }: CrossShardOperation,
  map: SlotOwners,
): Promise<Uint8Array | null> {
  const parts = await Promise.all(
    Array.from({ length: args.count - 1 }, (_, index) => {
      const key = Uint8Array.from(args.bytesAt(index + 1));
      const shard = map.shardOf(slotOfKey(key));
      return port.read(shard, command, argsOf(["", key]), database);
    }),
  );
  const replies = parts.filter((reply) => reply !== null);
  if (replies.length < parts.length) return null;
  const versions = replies.map((reply) => bulkOf(reply));
  const failed = versions.findIndex((version) => version?.length !== WATCH_VERSION_BYTES);
  if (failed !== -1) return replies[failed]!;
  const bytes = Buffer.concat(versions.map((version) => version!));
  return Buffer.concat([Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from("\r\n")]);
}
