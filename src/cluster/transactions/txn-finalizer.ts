// Finalizes cross-shard transactions: sends each participant its changes, and has the coordinator
// delete the transaction record once all have confirmed. There are no retries, because a lost
// message leaves a record, which `TxnRecovery` picks up.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { queryStatusCommand } from "../../commands/internal/leader-requests.ts";
import {
  isCoordinatorDriven,
  termOf,
  type TxnHeader,
  type TxnId,
  type TxnOutcome,
} from "../../commands/internal/txn-format.ts";
import {
  abortTxnArguments,
  abortTxnCommand,
  cleanUpArguments,
  cleanUpTxnsCommand,
  readStatusReply,
  finalizeArguments,
  finalizeTxnCommand,
} from "../../commands/internal/txn-steps.ts";
import {
  isPart,
  partArguments,
  PartResult,
  runPartCommand,
} from "../../commands/internal/txn-part.ts";
import { bytesOf, numberOf, SHARD_REMOVED, type LogPort } from "./log-port.ts";
import { invariant, strict } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { preparedTxns, committedTxns } from "../../commands/internal/txn-records.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";

const NOTHING = new Uint8Array(0);

/** The outcome of a transaction, with the time of the coordinator's shard clock. */
export interface TxnResult {
  readonly timeMs: number;
  /** The changes for each participant that has any. */
  readonly outcomes: readonly TxnOutcome[];
}

/** The outcome of a transaction that has changed nothing and never will. */
export const UNCHANGED: TxnResult = { timeMs: 0, outcomes: [] };

/** Runs the finalize and cleanup steps for all coordinators and participants on one node. */
export class TxnFinalizer {
  readonly #port: LogPort;
  /** For each coordinator shard, the transactions whose records can be deleted. */
  readonly #finalized = new Map<number, TxnId[]>();
  readonly #onDiverged: (shard: number) => void;

  /** @param onDiverged Called if a part has had other replies than when it was evaluated. */
  constructor(
    port: LogPort,
    onDiverged: (shard: number) => void = () =>
      invariant(false, "a part has its evaluated replies"),
  ) {
    this.#onDiverged = onDiverged;
    this.#port = port;
  }

  /** Sends the finalize step to the participants. Resolves to true if all have confirmed it. */
  async finalize(
    txn: TxnHeader,
    coordinatorShard: number,
    participants: readonly number[],
    { timeMs, outcomes }: TxnResult,
  ): Promise<boolean> {
    const responses = participants.map((participant) => {
      const changes = outcomes.find(({ shard }) => shard === participant)?.changes ?? NOTHING;
      return this.#deliver(participant, txn, timeMs, changes);
    });
    if (injectedBugs.txnRecordDeletedEarly) await this.#cleanUpAt(coordinatorShard, [txn]);
    const isConfirmed = (await Promise.all(responses)).every(Boolean);
    if (!isConfirmed || outcomes.length === 0) return isConfirmed;
    strict.invariant?.(
      outcomes.every(({ shard }) => participants.includes(shard)),
      "a transaction record is deleted only after all its parts are confirmed",
    );
    const finalized = this.#finalized.getOrInsert(coordinatorShard, []);
    finalized.push(txn);
    const isLarge = outcomes.some(({ changes }) => changes.length > limits.txnRetainedBytesMax);
    if (isLarge || finalized.length >= limits.txnCleanupRecordsMax)
      await this.#cleanUpAt(coordinatorShard);
    return true;
  }

  /**
   * Queries the coordinator for a transaction's outcome, and finalizes one participant with it.
   * Resolves to false if the transaction is still running or a step has failed.
   */
  async resolveParticipant(
    txn: TxnId,
    coordinatorShard: number,
    participant: number,
  ): Promise<boolean> {
    // A transaction from below feature level 8 is decided by an entry. COMPAT(data 0.2.0)
    const query = isCoordinatorDriven(txn) ? queryStatusCommand : abortTxnCommand;
    const queryOutcome = await this.#port.run(
      coordinatorShard,
      query,
      abortTxnArguments(txn, participant),
    );
    const bytes = bytesOf(queryOutcome);
    if (bytes === null && queryOutcome !== SHARD_REMOVED) return false;
    // A removed coordinator has no changes to deliver, because a shard is removed only if it has no
    // transaction records.
    const { timeMs, changes } =
      bytes === null ? { timeMs: 0, changes: NOTHING } : readStatusReply(bytes);
    return this.#deliver(participant, { ...txn, below: 0 }, timeMs, changes);
  }

  /** Sends a participant its part or its values. Resolves to true if it has confirmed them. */
  async #deliver(
    participant: number,
    txn: TxnHeader,
    timeMs: number,
    changes: Uint8Array,
  ): Promise<boolean> {
    const result = await (isPart(changes)
      ? this.#port.run(participant, runPartCommand, partArguments(txn, timeMs, changes))
      : this.#port.run(participant, finalizeTxnCommand, finalizeArguments(txn, timeMs, changes)));
    if (isPart(changes) && numberOf(result) === PartResult.diverged) this.#onDiverged(participant);
    // A removed shard counts as confirmed, because a shard is removed only if it has no locked
    // keys.
    return result.outcome === "done" || result === SHARD_REMOVED;
  }

  /** Has the coordinators delete the records of finalized transactions. Called periodically. */
  async cleanUp(): Promise<void> {
    await Promise.all(
      [...this.#finalized.keys()].map((coordinatorShard) => this.#cleanUpAt(coordinatorShard)),
    );
  }

  async #cleanUpAt(
    coordinatorShard: number,
    txns = this.#finalized.get(coordinatorShard),
  ): Promise<void> {
    this.#finalized.delete(coordinatorShard);
    if (txns !== undefined)
      await this.#port.run(coordinatorShard, cleanUpTxnsCommand, cleanUpArguments(txns));
  }
}

/** A shard that this node leads. */
export interface LedShard {
  readonly id: number;
  readonly keyspace: Keyspace;
  readonly term: number;
}

interface SeenRecord {
  /** The time at which this leader first found the record. */
  readonly sinceMs: number;
  isResuming: boolean;
}

/**
 * The only recovery timer of cross-shard transactions. Each shard's leader scans its records. As a
 * participant, it queries the status of transactions that have been prepared for too long. As a
 * coordinator, it resends the changes that have not been confirmed.
 */
export class TxnRecovery {
  readonly #finalizer: TxnFinalizer;
  /** The records that the last scan found. A coordinator can have both kinds for a transaction. */
  #seen = new Map<string, SeenRecord>();

  constructor(finalizer: TxnFinalizer) {
    this.#finalizer = finalizer;
  }

  /**
   * Scans the records of `shards`, and resumes the overdue transactions. Called periodically.
   *
   * @param nowMs The monotonic time. The shard clock is unsuitable, because it stands still after
   *   it has jumped forward to match another clock.
   */
  scan(shards: readonly LedShard[], nowMs: number): void {
    const before = this.#seen;
    this.#seen = new Map();
    const resumeIfOverdue = (
      kind: "lock" | "commit",
      shard: number,
      txn: TxnId,
      afterMs: number,
      run: () => Promise<unknown>,
    ): void => {
      const name = `${kind}/${shard}/${txn.owner}/${txn.number}`;
      const seen = before.get(name) ?? { sinceMs: nowMs, isResuming: false };
      this.#seen.set(name, seen);
      if (seen.isResuming || nowMs - seen.sinceMs < afterMs) return;
      seen.isResuming = true;
      void run().finally(() => {
        seen.isResuming = false;
      });
    };
    for (const { id, keyspace, term } of shards) {
      for (const prepared of keyspace.ownership.hasLocks ? preparedTxns(keyspace) : []) {
        // Only this leader can end the transactions of its predecessors.
        const isInherited = prepared.coordinatorShard === id && termOf(prepared) < term;
        resumeIfOverdue("lock", id, prepared, isInherited ? 0 : limits.txnStatusQueryMs, () =>
          this.#finalizer.resolveParticipant(prepared, prepared.coordinatorShard, id),
        );
      }
      for (const { owner, number, sinceMs: timeMs, outcomes } of committedTxns(keyspace)) {
        const txn = { owner, number, below: 0 };
        const participants = outcomes.map(({ shard }) => shard);
        resumeIfOverdue("commit", id, txn, limits.txnFinalizeRetryMs, () =>
          this.#finalizer.finalize(txn, id, participants, { timeMs, outcomes }),
        );
      }
    }
  }
}
