// Logs the steps of cross-shard transactions as a gateway did below feature level 8, so that tests
// can apply and resolve them. See docs/internals/cross-shard-transactions.md.
import {
  commitArguments,
  commitTxnCommand,
  readCommitReply,
} from "../../../commands/internal/txn-commit.ts";
import type { TxnRequest } from "../../../commands/internal/leader-requests.ts";
import { type TxnHeader, TxnStatus } from "../../../commands/internal/txn-format.ts";
import { bytesOf, SHARD_REMOVED, type LogPort } from "../log-port.ts";
import { type TxnResult, type TxnFinalizer, UNCHANGED } from "../txn-finalizer.ts";
import type { Outcome } from "../../../replica/outcome.ts";
import { prepareAll } from "../txn-coordinator.ts";
import type { TxnIds } from "../txn-ids.ts";

export class GatewayDriver {
  readonly #port: LogPort;
  readonly #finalizer: TxnFinalizer;
  readonly #ids: TxnIds;

  constructor(port: LogPort, finalizer: TxnFinalizer, ids: TxnIds) {
    this.#port = port;
    this.#finalizer = finalizer;
    this.#ids = ids;
  }

  /**
   * @param noWait Prepare all participants concurrently. If one finds a lock, the transaction is
   *   aborted and repeated with the participants in ascending order.
   */
  async run(
    transaction: Omit<TxnRequest, "requestId">,
    noWait: boolean = !transaction.flags.allSlots && transaction.shards.length > 2,
  ): Promise<Outcome> {
    const { protocol, shards, operation } = transaction;
    const { shard: coordinatorShard, names: own } = shards.at(-1)!;
    const flags = { ...transaction.flags, noWait };
    const txn = this.#ids.open();
    const { parts, participants } = await prepareAll(
      this.#port,
      txn,
      coordinatorShard,
      shards.slice(0, -1),
      flags,
    );
    if (!Array.isArray(parts)) {
      void this.#finish(txn, coordinatorShard, participants, UNCHANGED);
      if (noWait && parts === TxnStatus.locked) return this.run(transaction, false);
      return typeof parts === "number" ? statusOf(parts) : parts;
    }
    const args = commitArguments(
      { requestId: txn, txnId: null, flags, protocol, own, parts },
      operation,
    );
    const outcome = await this.#port.run(coordinatorShard, commitTxnCommand, args);
    if (outcome.outcome !== "done") {
      void this.#finish(txn, coordinatorShard, participants, null);
      return outcome === SHARD_REMOVED ? statusOf(TxnStatus.wrongShard) : outcome;
    }
    const result = readCommitReply(bytesOf(outcome)!);
    void this.#finish(txn, coordinatorShard, participants, result);
    return { outcome: "done", reply: result.reply, usec: outcome.usec };
  }

  /**
   * Finalizes the participants. The transaction stays open until all have confirmed, because they
   * ignore the finalize step of a closed transaction.
   *
   * @param end Null if the coordinator has not reported the outcome.
   */
  async #finish(
    txn: TxnHeader,
    coordinatorShard: number,
    participants: readonly number[],
    end: TxnResult | null,
  ): Promise<void> {
    const finalizer = this.#finalizer;
    const confirmations =
      end === null
        ? await Promise.all(
            participants.map((participant) =>
              finalizer.resolveParticipant(txn, coordinatorShard, participant),
            ),
          )
        : [await finalizer.finalize(txn, coordinatorShard, participants, end)];
    if (!confirmations.includes(false)) this.#ids.close(txn);
  }
}

function statusOf(status: number): Outcome {
  return { outcome: "done", reply: Uint8Array.of(status), usec: 0 };
}
