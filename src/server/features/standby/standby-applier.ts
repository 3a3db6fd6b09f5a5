// Applies the changes of a stored batch to the standby's shards. This is idempotent, so any node
// may do it at any time.
import { DbError } from "../../../base/errors.ts";
import type { KvorumNode } from "../../../cluster/node.ts";
import { runAsTransaction } from "../../../cluster/routing/pipeline-runs.ts";
import type { DataCommand } from "../../../commands/command.ts";
import {
  replicateArguments,
  replicateCommand,
} from "../../../commands/internal/standby-changes.ts";
import { encodedOperation } from "../../../commands/internal/operation.ts";
import { dataCommands } from "../../../commands/table.ts";
import { Evaluator } from "../../../replica/cross-shard/evaluator.ts";
import { errorOf, type Failure, type Outcome } from "../../../replica/outcome.ts";
import type { Args } from "../../../resp/args.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { itemsOf, ReplyReader, type ReplyValue, textOf } from "../../../resp/reply-reader.ts";
import { RawReplyTarget } from "../../core/backend.ts";
import {
  CANNOT_FOLLOW,
  canFailMidTransaction,
  halvesOf,
  roundsOf,
  type StoredChange,
  describeStoredChange,
} from "./batch.ts";

const OK = Buffer.from("+OK\r\n");
const DBSIZE = dataCommands.find(({ name }) => name === "dbsize")!;
const GET = dataCommands.find(({ name }) => name === "get")!;

interface ApplyOptions {
  /** Whether clients can read. If they cannot, the shards need not advance together. */
  readonly isReadable: boolean;
  /** Awaited before a change that has failed is skipped. If null, such a change throws. */
  readonly beforeSkipping: (() => Promise<void>) | null;
  /** Awaited before a transaction is divided, and after a failure that was not rolled back. */
  readonly rejectReads: () => Promise<void>;
}

type ApplierNode = Pick<KvorumNode, "changeFeed" | "replicas" | "router" | "transactions">;

export class StandbyApplier extends RawReplyTarget {
  readonly isUnordered = true;
  /** The number of the last change of the last batch that this node has applied completely. */
  appliedChanges = -1;
  readonly #node: ApplierNode;
  readonly #open = new Map<number, (outcome: Outcome) => void>();
  #nextSequence = 0;

  constructor(node: ApplierNode, sessionId: number) {
    super(2, sessionId);
    this.#node = node;
  }

  /** A time that no applied change exceeds, on the clock of this cluster's feed IDs. */
  get latestMs(): number {
    return this.#node.changeFeed.latestMs;
  }

  /**
   * Applies changes to their shards.
   *
   * @throws DbError {@link CANNOT_FOLLOW} if a change fails, or the error with which the cluster
   *   rejects the write.
   */
  async apply(changes: readonly StoredChange[], options: ApplyOptions): Promise<void> {
    if (changes.length === 0) return;
    const { map } = this.#node.router;
    const rounds = options.isReadable
      ? [[changes]]
      : roundsOf(changes, (slot) => map.ownerOf(slot));
    for (const groups of rounds) {
      const all = await Promise.allSettled(groups.map((group) => this.#run(group, options)));
      for (const each of all) if (each.status === "rejected") throw each.reason;
    }
  }

  /** Whether a database has no keys, not even expired ones, in any shard. */
  async isEmpty(database: number): Promise<boolean> {
    return textOf(await this.#call(DBSIZE, database, argsOf(["DBSIZE"]))) === "0";
  }

  /** Returns a string, even from a hidden database, or null if it is missing. */
  async get(database: number, key: Uint8Array): Promise<Uint8Array | null> {
    const reply = await this.#call(GET, database, argsOf(["GET", key]));
    return reply.kind === "bulk" ? reply.bytes : null;
  }

  async #call(command: DataCommand, database: number, args: Args): Promise<ReplyValue> {
    const outcome = await this.#submit(command, database, args);
    if (outcome.outcome !== "done") throw errorOf(outcome);
    return replyOf(outcome.reply);
  }

  async #run(group: readonly StoredChange[], options: ApplyOptions): Promise<void> {
    const isAtomic = options.isReadable;
    const rollsBack = isAtomic && canFailMidTransaction(group) && !this.#passesDryRun(group);
    const outcome = await (rollsBack
      ? this.#transact(group)
      : this.#submit(replicateCommand, 0, replicateArguments(group)));
    if (outcome.outcome !== "done") {
      if (group.length === 1 || outcome.isTooLarge !== true) throw errorOf(outcome);
      const halves = halvesOf(group);
      if (halves[0].at(-1)!.more) await options.rejectReads();
      for (const half of halves) await this.apply(half, options);
      return;
    }
    // An error reply is not from a change. Slots have migrated, or a value on disk is corrupt.
    const reply = replyOf(outcome.reply);
    if (reply.kind !== "array") return;
    const [number, error] = itemsOf(reply).map(textOf);
    const index = group.findIndex((change) => change.number === Number(number));
    if (options.beforeSkipping !== null) {
      await options.beforeSkipping();
      // The earlier changes may have been rolled back.
      await this.apply(group.slice(0, index), options);
      return this.apply(group.slice(index + 1), options);
    }
    const isWhole = rollsBack || (isAtomic && group[index - 1]?.more !== true);
    if (!isWhole) await options.rejectReads();
    throw new DbError(
      CANNOT_FOLLOW,
      `${describeStoredChange(group[index]!)} failed on the standby cluster: ${error}`,
    );
  }

  /** Saves a single-shard standby the transaction. No other writer can change the result. */
  #passesDryRun(group: readonly StoredChange[]): boolean {
    const { router, replicas } = this.#node;
    const replica = router.map.only?.replica;
    if (replica?.serving !== true || replica.isStateLost) return false;
    const { state } = replica;
    if (state.keyspace.ownership.hasLocks) return false;
    const operation = encodedOperation(replicateCommand.id, 0, replicateArguments(group));
    const pinned = { timeMs: 0, workMax: replicas.workMax, semantics: replicas.semantics };
    const evaluator = Evaluator.on({ state, isLeader: true, budgetBytes: Infinity }, pinned);
    try {
      return OK.equals(evaluator.run({ operation, seed: 0 }).reply);
    } finally {
      evaluator.close();
    }
  }

  /** Uses the transaction protocol even for one shard, because a log entry cannot roll back. */
  async #transact(group: readonly StoredChange[]): Promise<Outcome> {
    const { router, transactions } = this.#node;
    const call = {
      command: replicateCommand,
      args: replicateArguments(group),
      database: 0,
      protocol: 2,
    };
    const outcome = await runAsTransaction(transactions, router.map, call);
    if (outcome.outcome !== "again") return outcome;
    throw new DbError("REFUSED", "hash slots of the standby cluster are migrating or locked");
  }

  #submit(command: DataCommand, database: number, args: Args): Promise<Outcome> {
    return new Promise((resolve) => {
      const sequence = this.#nextSequence++;
      this.#open.set(sequence, resolve);
      this.#node.router.submit(
        command,
        command === replicateCommand,
        database,
        args,
        this,
        sequence,
      );
    });
  }

  get acknowledged(): number {
    const [first = this.#nextSequence] = this.#open.keys();
    return first;
  }

  rawReply(sequence: number, reply: Uint8Array): void {
    this.#settle(sequence, { outcome: "done", reply });
  }

  failReply(sequence: number, failure: Failure): void {
    this.#settle(sequence, failure);
  }

  #settle(sequence: number, outcome: Outcome): void {
    this.#open.get(sequence)?.(outcome);
    this.#open.delete(sequence);
  }
}

/** @throws DbError `REFUSED` for an error reply. */
function replyOf(bytes: Uint8Array): ReplyValue {
  const reader = new ReplyReader();
  reader.push(Buffer.from(bytes));
  const reply = reader.next()!;
  if (reply.kind === "error") throw new DbError("REFUSED", reply.text);
  return reply;
}
