// Records the steps of cross-shard transactions and slot migrations that take effect while a
// shard's log is replayed, and those that its snapshot still has a record of. See
// docs/internals/cross-shard-transactions.md.
import { latin1, viewOf } from "../../base/bytes.ts";
import type { CommandContext, CommandObserver, DataCommand } from "../../commands/command.ts";
import { commitTxnCommand, readCommit } from "../../commands/internal/txn-commit.ts";
import {
  type PreparedTxn,
  preparedTxn,
  preparedTxns,
  committedTxns,
  storedOutcomes,
} from "../../commands/internal/txn-records.ts";
import {
  isCoordinatorDriven,
  type TxnId,
  txnIdAt,
  type TxnOutcome,
  LOCK_NUMBER_BYTES,
} from "../../commands/internal/txn-format.ts";
import {
  changesFor,
  prepareTxnCommand,
  finalizeTxnCommand,
} from "../../commands/internal/txn-steps.ts";
import { importOffsets, importSlotsCommand } from "../../commands/internal/migration-steps.ts";
import { releaseSlotsCommand } from "../../old-data/commands/migration-steps.ts";
import {
  isSplitPossible,
  readSplit,
  splitShardCommand,
} from "../../commands/internal/split-shard.ts";
import { commitPartsCommand, decidedTxnOf } from "../../commands/internal/txn-decision.ts";
import { lockTxnCommand, slotsAddedBy } from "../../commands/internal/txn-lock.ts";
import { isPart, readPartHeader, runPartCommand } from "../../commands/internal/txn-part.ts";
import { stepOfPart, txnName } from "../../commands/internal/txn-pending.ts";
import type { TxnKeyNames } from "../../storage/txn-key-names.ts";
import { isTxnLock, type SlotLock, ALL_SLOTS_TXN_LOCK } from "../../storage/ownership.ts";
import type { Applier } from "../../replica/apply/applier.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { changedKeys, type KeyNames, keysOfPart } from "./changed-keys.ts";

/** The index of the first key among the arguments of a prepare step. */
const FIRST_PREPARED_KEY = 3;
/** The result of a migration is a slot version, which is shorter than any change of keys. */
const MIGRATION_RESULT_BYTES = LOCK_NUMBER_BYTES + 4;

/** A participant has locked slots for a transaction. */
export interface PrepareStep {
  readonly prepareRecord: PreparedTxn;
  /** The hybrid logical timestamp of the step, or null if the step is in the snapshot. */
  readonly hlcMs: number | null;
  readonly names: KeyNames;
  /** The indexes of the logged steps that have acquired, extended or confirmed the lock. */
  readonly lockIndexes?: readonly number[];
}

/** A participant has written back the results of a transaction. */
export interface FinalizeStep {
  readonly coordinator: number;
  readonly hlcMs: number;
  readonly names: KeyNames;
}

/** The results of a transaction for one participant. */
export interface ResultPart {
  readonly shard: number;
  /**
   * The number of the participant's lock. Null in the log format before feature level 8 (release
   * 0.3.0), which does not record it. COMPAT(data 0.2.0)
   */
  readonly lockNumber: number | null;
  /** The index of the participant's last lock step. Null if the results are values. */
  readonly lockIndex: number | null;
  readonly names: KeyNames;
  /** The encoded results. Null if the participant is known not to wait for them. */
  changes: Uint8Array | null;
}

/** A coordinator shard has committed a transaction that changes keys of participants. */
export interface CommitStep {
  readonly index: number;
  readonly hlcMs: number;
  /** The coordinator's own keys. Null if the step is in the snapshot, or has committed parts. */
  readonly names: KeyNames | null;
  readonly parts: readonly ResultPart[];
}

/** A migration has brought slots to this shard. */
export interface ArrivalStep {
  readonly index: number;
  readonly hlcMs: number;
  readonly slots: readonly number[];
  readonly slotVersion: number;
  /** The source of the migration. Null in the log format before feature level 8. */
  readonly from: {
    readonly shard: number;
    readonly txn: string;
    readonly migration: number;
  } | null;
}

/** A migration has removed slots from this shard. */
export interface DepartureStep {
  /** The operation that removed their keys. */
  readonly index: number;
  readonly position: number;
  /** The migration's {@link txnName}. Null in the log format before feature level 8. */
  readonly txn: string | null;
  readonly to: number;
  readonly slots: readonly number[];
  readonly slotVersion: number;
}

/** The recorded steps of one shard. The maps are indexed by {@link txnName}. */
export interface RecordedSteps {
  /** Only the locks that are still held, or that the snapshot held. */
  readonly prepared: Map<string, PrepareStep>;
  readonly finalized: Map<string, FinalizeStep>;
  readonly decided: Map<string, CommitStep>;
  readonly arrivals: ArrivalStep[];
  readonly departures: DepartureStep[];
  /** The index of the split that created each target, by the target's number. */
  readonly splits: Map<number, number>;
}

/** Must be created after the snapshot is loaded and before any entry is applied. */
export class StepRecorder implements CommandObserver {
  readonly steps: RecordedSteps = {
    prepared: new Map(),
    finalized: new Map(),
    decided: new Map(),
    arrivals: [],
    departures: [],
    splits: new Map(),
  };
  readonly #applier: Applier;
  readonly #awaited: ReadonlySet<string>;

  /** @param awaited The transactions for whose results a shard with a lower number waits. */
  constructor(applier: Applier, awaited: ReadonlySet<string>) {
    this.#applier = applier;
    this.#awaited = awaited;
    const { keyspace, appliedIndex: index, hlcMs } = applier;
    for (const prepareRecord of preparedTxns(keyspace).filter(({ lock }) => isTxnLock(lock))) {
      const names = this.#lockedSlotsOf(prepareRecord);
      this.steps.prepared.set(txnName(prepareRecord), { prepareRecord, hlcMs: null, names });
    }
    for (const commitRecord of committedTxns(keyspace)) {
      if (
        commitRecord.outcomes[0]!.changes.length === MIGRATION_RESULT_BYTES &&
        isCoordinatorDriven(commitRecord)
      )
        continue;
      const parts = commitRecord.outcomes.map((outcome) => {
        if (isPart(outcome.changes)) return this.#commandsOf(commitRecord, outcome);
        const changes = outcome.changes.subarray(
          isCoordinatorDriven(commitRecord) ? LOCK_NUMBER_BYTES : 0,
        );
        return this.#partOf(commitRecord, outcome, changedKeys(changes));
      });
      this.steps.decided.set(txnName(commitRecord), { index, hlcMs, names: null, parts });
    }
  }

  run(command: DataCommand, context: CommandContext, args: Args, reply: ReplyWriter): void {
    const apply = (): void => command.apply(context, args, reply);
    if (command === prepareTxnCommand) this.#prepare(args, apply);
    else if (command === lockTxnCommand) this.#lock(args, apply);
    else if (command === finalizeTxnCommand) this.#finalize(args, false, apply);
    else if (command === runPartCommand) this.#finalize(args, true, apply);
    else if (command === commitPartsCommand) this.#commitParts(args, apply);
    else if (command === commitTxnCommand) this.#commit(args, apply);
    else if (command === importSlotsCommand) this.#arrive(args, apply);
    else if (command === splitShardCommand) this.#split(args, apply);
    else if (command === releaseSlotsCommand) {
      const migration = args.view.getFloat64(args.offset(1), true);
      this.#depart(this.#applier.keyspace.ownership.lockOf(migration), null, apply);
    } else apply();
  }

  onMiss(): void {}

  onReplaced(): void {}

  #prepare(args: Args, apply: () => void): void {
    const { keyspace, hlcMs } = this.#applier;
    const txn = txnIdAt(args.view, args.offset(1));
    const isRepeated = preparedTxn(keyspace, txn) !== null;
    apply();
    const prepareRecord = preparedTxn(keyspace, txn);
    if (isRepeated || prepareRecord === null) return;
    const keys: string[] = [];
    for (let at = FIRST_PREPARED_KEY; at < args.count; at++) keys.push(latin1(args.bytesAt(at)));
    const names = { keys, hasAllKeys: prepareRecord.lock === ALL_SLOTS_TXN_LOCK };
    // A late duplicate of the step must not hide that the snapshot held the first lock.
    if (this.steps.prepared.get(txnName(txn))?.hlcMs === null) return;
    this.steps.prepared.set(txnName(txn), { prepareRecord, hlcMs, names });
  }

  #lock(args: Args, apply: () => void): void {
    const { keyspace, context, hlcMs } = this.#applier;
    const txn = txnIdAt(args.view, args.offset(1));
    apply();
    if (slotsAddedBy(keyspace, args)?.length !== 0) return;
    const prepareRecord = preparedTxn(keyspace, txn)!;
    const known = this.steps.prepared.get(txnName(txn));
    // As for a prepare step, the lock that the snapshot held stays recorded.
    if (known !== undefined && known.prepareRecord.lockNumber !== prepareRecord.lockNumber) return;
    this.steps.prepared.set(txnName(txn), {
      prepareRecord,
      hlcMs: known === undefined ? hlcMs : known.hlcMs,
      names: this.#lockedSlotsOf(prepareRecord),
      lockIndexes: [...(known?.lockIndexes ?? []), context.index],
    });
  }

  #lockedSlotsOf({ lock }: PreparedTxn): KeyNames {
    const hasAllKeys = lock === ALL_SLOTS_TXN_LOCK;
    const slots = hasAllKeys ? [] : (this.#applier.keyspace.ownership.lockOf(lock)?.slots ?? []);
    return { keys: [], hasAllKeys, slots };
  }

  #finalize(args: Args, runsPart: boolean, apply: () => void): void {
    const { keyspace, hlcMs } = this.#applier;
    const txn = txnIdAt(args.view, args.offset(1));
    const [name, prepareRecord] = [txnName(txn), preparedTxn(keyspace, txn)];
    if (prepareRecord !== null && !isTxnLock(prepareRecord.lock)) {
      this.#depart(keyspace.ownership.lockOf(prepareRecord.lock), name, apply);
      return;
    }
    apply();
    if (prepareRecord === null || preparedTxn(keyspace, txn) !== null) return;
    const prepared = this.steps.prepared.get(name)!;
    const isInLog = prepared.hlcMs !== null;
    if (isInLog) this.steps.prepared.delete(name);
    const changes = runsPart ? null : changesFor(prepareRecord, args.bytesAt(2))!;
    if (changes?.length === 0) return;
    let { names } = prepared;
    if (changes === null) names = keysOfPart(args);
    else if (!isInLog) names = changedKeys(changes);
    for (const part of this.steps.decided.get(name)?.parts ?? [])
      if (part.shard === keyspace.ownership.shard) part.changes = null;
    this.steps.finalized.set(name, { coordinator: prepareRecord.coordinatorShard, hlcMs, names });
  }

  #commit(args: Args, apply: () => void): void {
    const { keyspace, context, hlcMs } = this.#applier;
    const { txnId, requestId: txn, own, parts: participants, flags } = readCommit(args);
    const id = txnId ?? txn;
    apply();
    const outcomes = storedOutcomes(keyspace, id);
    if (outcomes.length === 0 || this.steps.decided.has(txnName(id))) return;
    const parts = outcomes.map((outcome) => {
      const { names } = participants.find(({ shard }) => shard === outcome.shard)!;
      return this.#partOf(id, outcome, namesOf(names, flags.allSlots));
    });
    const names = namesOf(own, flags.allSlots);
    this.steps.decided.set(txnName(id), { index: context.index, hlcMs, names, parts });
  }

  #commitParts(args: Args, apply: () => void): void {
    const { keyspace, context, hlcMs } = this.#applier;
    const txn = decidedTxnOf(args);
    apply();
    const parts = storedOutcomes(keyspace, txn).map((outcome) => this.#commandsOf(txn, outcome));
    if (parts.length === 0 || this.steps.decided.has(txnName(txn))) return;
    this.steps.decided.set(txnName(txn), { index: context.index, hlcMs, names: null, parts });
  }

  #commandsOf(txn: TxnId, { shard, changes }: TxnOutcome): ResultPart {
    const step = stepOfPart(txn, changes);
    const { lockNumber, lockIndex } = readPartHeader(step);
    // A part can be for any shard, and only those with lower numbers have been surveyed.
    const mayWait =
      shard >= this.#applier.keyspace.ownership.shard || this.#awaited.has(txnName(txn));
    return {
      shard,
      lockNumber,
      lockIndex,
      names: keysOfPart(step),
      changes: mayWait ? changes : null,
    };
  }

  #partOf(txn: TxnId, { shard, changes }: TxnOutcome, names: KeyNames): ResultPart {
    const lockNumber = isCoordinatorDriven(txn) ? viewOf(changes).getFloat64(0, true) : null;
    const isAwaited = this.#awaited.has(txnName(txn));
    return { shard, lockNumber, lockIndex: null, names, changes: isAwaited ? changes : null };
  }

  #arrive(args: Args, apply: () => void): void {
    const { keyspace, context, hlcMs } = this.#applier;
    const { ownership } = keyspace;
    const txn = importOffsets(args).decision?.txn;
    const before = new Set(ownership.slots);
    apply();
    const slots = Array.from(ownership.slots).filter((slot) => !before.has(slot));
    if (slots.length === 0) return;
    let from: ArrivalStep["from"] = null;
    if (txn !== undefined) {
      const { shard, changes } = storedOutcomes(keyspace, txn)[0]!;
      from = { shard, txn: txnName(txn), migration: viewOf(changes).getFloat64(0, true) };
    }
    const slotVersion = ownership.versionOf(slots[0]!);
    this.steps.arrivals.push({ index: context.index, hlcMs, slots, slotVersion, from });
  }

  #split(args: Args, apply: () => void): void {
    const { keyspace, context } = this.#applier;
    const split = readSplit(args);
    const targets = isSplitPossible(keyspace, split) ? split.targets : [];
    apply();
    for (const { shard } of targets) this.steps.splits.set(shard, context.index);
  }

  #depart(lock: SlotLock | undefined, txn: string | null, apply: () => void): void {
    const { keyspace, context } = this.#applier;
    apply();
    if (lock === undefined || keyspace.ownership.has(lock.slots[0]!)) return;
    const { index, position } = context;
    const { to, slots } = lock;
    const slotVersion = keyspace.ownership.versionOf(slots[0]!);
    this.steps.departures.push({ index, position, txn, to, slots, slotVersion });
  }
}

function namesOf({ bytes, offsets, lengths, keys }: TxnKeyNames, hasAllKeys: boolean): KeyNames {
  const textAt = (at: number, place: number): string =>
    latin1(bytes.subarray(at, at + lengths[place]!));
  return { keys: offsets.slice(0, keys).map(textAt), hasAllKeys };
}
