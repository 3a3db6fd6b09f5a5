// The gateway of cross-shard operations, on the client's node. It groups the keys by shard, serves
// reads by optimistic validation if it can, and otherwise sends the operation to the coordinator
// shard. See docs/internals/cross-shard-transactions.md.
import { invariant } from "../../base/invariant.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { CommandId } from "../../commands/ids.ts";
import {
  txnRequestArguments,
  requestTxnCommand,
  type TxnRequest,
} from "../../commands/internal/leader-requests.ts";
import { budgetCodeOf, isStatus, TxnStatus } from "../../commands/internal/txn-format.ts";
import { type NamedKeys, namedKeys, readsAllKeys } from "../../commands/internal/operation-keys.ts";
import { encodedOperation } from "../../commands/internal/operation.ts";
import {
  PIPELINE_REPLY_BYTES_MAX,
  unmarkPipeline,
} from "../../commands/internal/pipeline-reply.ts";
import { ReadPurpose } from "../../commands/internal/read-keys.ts";
import { isScripted } from "../../commands/internal/script.ts";
import type { UndeclaredKeys } from "../../storage/txn-key-names.ts";
import { REPLY_DISCARDED } from "../../replica/apply/session-table.ts";
import type { Outcome } from "../../replica/outcome.ts";
import { AllKeysReader, NEEDS_LOCKS } from "./all-keys.ts";
import { AtomicReads } from "./atomic-reads.ts";
import { CommandReads } from "./command-reads.ts";
import type { FeatureLevel } from "../feature-level.ts";
import {
  groupByShard,
  keysFor,
  type RoutedOperation,
  transactionOf,
  withUndeclared,
} from "./routed-operation.ts";
import { RequestAdmission } from "./request-admission.ts";
import { recallReply } from "./recall-reply.ts";
import { CrossShardReader, type CrossShardReaderHost } from "./cross-shard-reader.ts";
import { bytesOf, SHARD_REMOVED, type LogPort } from "./log-port.ts";
import type { CrossShardOperation, SlotOwners } from "./cross-shard-operation.ts";
import { readVersions } from "./read-versions.ts";
import { txnTooLarge } from "./txn-coordinator.ts";
import { TxnIds } from "./txn-ids.ts";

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
/** The size of the replies that shards may keep only because an earlier request is still open. */
const RETAINED_BYTES_MAX = 2 * 1024 * 1024;
const AGAIN = { outcome: "again" } as const;
const WRONG_SHARD = Uint8Array.of(TxnStatus.wrongShard);
/**
 * The outcome of a cross-shard operation. `again` means that it was not executed and never will be,
 * because slots had migrated or were locked. The caller routes it again with the current slot map.
 */
export type CrossShardOutcome = Outcome | typeof AGAIN;

export class TxnGateway {
  readonly ids: TxnIds;
  readonly atomicReads: AtomicReads;
  readonly commandReads: CommandReads;
  readonly #port: LogPort;
  readonly #keyReads: CrossShardReader;
  readonly #admission: RequestAdmission;
  readonly #allKeys: AllKeysReader;
  readonly #clock: CrossShardReaderHost["clock"];
  readonly #level: Pick<FeatureLevel, "supports">;

  /** @param identity From `WriterIdentities`. It is unique to this start of this node. */
  constructor(
    port: LogPort,
    identity: number,
    host: CrossShardReaderHost,
    level: Pick<FeatureLevel, "supports">,
  ) {
    this.#port = port;
    this.#level = level;
    this.#clock = host.clock;
    this.ids = new TxnIds(identity);
    this.commandReads = new CommandReads(port, host);
    this.#keyReads = new CrossShardReader(port, host, this.commandReads);
    this.#admission = new RequestAdmission(host.clock);
    this.atomicReads = new AtomicReads(port, host.random, host.clock, level);
    this.#allKeys = new AllKeysReader(port, host.random, host.clock, this.atomicReads);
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
      // The shards do not know the client, so the whole read is timed here.
      const startMs = this.#clock.monotonicMs();
      const reply = await this.#allKeys.read(operation, map);
      const usec = (this.#clock.monotonicMs() - startMs) * 1000;
      if (reply !== NEEDS_LOCKS) return reply === null ? AGAIN : { outcome: "done", reply, usec };
    }
    const named = operation.slots ? keysFor(operation.slots) : namedKeys(command, args);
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
    const { writers, budgetCode = 0 } = operation;
    // Only parts report their writer, and emit a key's events in order with its other events.
    const needsParts =
      named.isBlind && (writers !== undefined || !!this.#port.notifications?.hasEvents);
    if (!needsParts && readsNoData(operation, named)) {
      // Values with expiring elements are sent even for a blind write.
      const outcome = await this.#runTransaction(operation, {
        ...complete,
        budgetCode: named.isBlind ? budgetFor(complete) : 0,
      });
      if (outcome.outcome !== "notDone" || outcome.isTooLarge !== true || !named.isBlind)
        return outcome;
    }
    return this.#runTransaction(operation, {
      ...complete,
      logsCommands: true,
      budgetCode,
      writers,
    });
  }

  /**
   * Whether several commands may share a request. Shards always store their short replies, so this
   * bounds the memory that those take.
   */
  get acceptsPipelines(): boolean {
    return this.ids.retainedBytes <= RETAINED_BYTES_MAX;
  }

  /** Whether all nodes accept pipelines with arbitrary writes, or with reads that may be long. */
  get acceptsBatches(): boolean {
    return this.#level.supports("batchedOperations");
  }

  /** Tries a read without locks. Returns null if it must run as a transaction. */
  #read(operation: CrossShardOperation, routed: RoutedOperation): Promise<Outcome | null> {
    const { command, budgetCode } = operation;
    const groups = groupByShard(routed, false);
    // Only a transaction can read the system database, as `KV.FENCE` does.
    if (groups.some(({ names }) => names.system.length > 0)) return Promise.resolve(null);
    const keys = groups.map(({ shard, names }) => ({ shard, keys: names.keys }));
    const brief = command.id === CommandId.touch ? ReadPurpose.use : ReadPurpose.presence;
    const read = { ...operation, purpose: routed.keysOnly ? brief : ReadPurpose.values };
    if (budgetCode !== undefined || !READ_PARTS_OF_VALUES.has(command.name))
      return this.#keyReads.read(read, keys, null);
    return this.#keyReads.read({ ...read, budgetCode: budgetFor(routed) }, keys, routed.map);
  }

  async #runTransaction(
    { isAbandoned, session }: CrossShardOperation,
    operation: RoutedOperation,
  ): Promise<CrossShardOutcome> {
    const { allSlots, readsAll } = operation.named;
    const transaction = {
      ...transactionOf(operation, allSlots || readsAll),
      session: this.#level.supports("txnSessions") ? session : undefined,
    };
    const decided = await this.#admission.run(
      transaction.shards.map(({ shard }) => shard).join(),
      isAbandoned,
      () => this.#requestFromCoordinator(transaction),
    );
    if (decided.outcome !== "done" || !isStatus(decided.reply)) return decided;
    const [status] = decided.reply;
    if (status === TxnStatus.tooLarge) return txnTooLarge();
    const isUnknown = status === TxnStatus.outcomeUnknown && !injectedBugs.txnRetriedWithoutRecord;
    return isUnknown ? REPLY_DISCARDED : AGAIN;
  }

  async #requestFromCoordinator(transaction: Omit<TxnRequest, "requestId">): Promise<Outcome> {
    const requestId = this.ids.open();
    const { shard: coordinatorShard } = transaction.shards.at(-1)!;
    const outcome = await this.#port.run(
      coordinatorShard,
      requestTxnCommand,
      txnRequestArguments(requestId, transaction),
    );
    const replyBytes = outcome.outcome === "done" ? outcome.reply.length : 0;
    this.ids.close(requestId, Math.min(replyBytes, PIPELINE_REPLY_BYTES_MAX));
    if (outcome === SHARD_REMOVED) return { outcome: "done", reply: WRONG_SHARD, usec: 0 };
    if (outcome.outcome !== "done") return outcome;
    const reply = bytesOf(outcome);
    invariant(
      reply !== null && reply.length > 0,
      "a coordinator's response contains a reply or a status",
    );
    return { ...outcome, reply: unmarkPipeline(reply) };
  }

  /**
   * Looks up the outcome of a write that was already sent to a single shard. See
   * `recall-reply.ts`.
   */
  findEarlierReply(operation: Uint8Array, map: SlotOwners): ReturnType<typeof recallReply> {
    return recallReply(this.#port, operation, map);
  }
}

/**
 * Whether the effects of an operation do not depend on the data. Its coordinator can then run it in
 * the commit, which saves a lock. A flush and a swap also qualify.
 */
function readsNoData({ command, args }: CrossShardOperation, named: NamedKeys): boolean {
  const { id } = command;
  // After a failover, many clients query their tokens at once. In groups, they share their locks.
  if (id === CommandId.follow || id === CommandId.stampedOnce) return false;
  if (id === CommandId.exec) return named.isBlind && args.length(1) === 0;
  return !isScripted(id) && (named.isBlind || named.allSlots);
}

/** Returns the budget for the values of an operation that can also run without copying any. */
function budgetFor({ bytes }: RoutedOperation): number {
  return budgetCodeOf(limits.pipelineValueBytesMax + 8 * bytes.length);
}
