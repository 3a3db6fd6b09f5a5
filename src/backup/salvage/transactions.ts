// Matches the steps of cross-shard transactions across the restored shards, to find those that are
// applied in only some shards, and the periods for which that cannot be determined.
import { slotOfKey } from "../../base/slot.ts";
import { rangesOf, type SlotRange } from "../../cluster/rebalance/shard-plan.ts";
import { txnName } from "../../commands/internal/txn-pending.ts";
import type { PreparedTxn } from "../../commands/internal/txn-records.ts";
import type { KeyNames } from "./changed-keys.ts";
import type { ShardSurvey } from "./shard-survey.ts";
import { isSeenAtSource, replacedSlots, type SlotSources, type Surveys } from "./slot-owners.ts";
import type { CommitStep, ResultPart } from "./step-recorder.ts";

/** A lock number is the index of its entry times this, plus the position of the operation. */
const POSITIONS = 2 ** 16;

/**
 * Whether a shard has its part of a transaction. `unknown` means that the deciding step is inside a
 * snapshot, or may not have been committed.
 */
type PartState = "applied" | "lost" | "unknown";

/** The part that one shard has in a transaction. */
export interface TransactionPart extends KeyNames {
  readonly shard: number;
  readonly state: PartState;
}

/** A transaction that is, or may be, applied in only some of its shards. */
export interface IncompleteTransaction {
  /** Approximately when it ran, in Unix ms, or 0 if that is not known. */
  readonly timeMs: number;
  readonly parts: readonly TransactionPart[];
}

/** A period in which a shard may have lost its part of transactions that no remaining log shows. */
export interface RiskPeriod {
  readonly shard: number;
  /** The slots that the shard owns, and those that were migrating to it. */
  readonly slots: readonly SlotRange[];
  /** Unix ms, or 0 for the start of the cluster. */
  readonly fromMs: number;
  readonly toMs: number;
}

/** The restored shards, and how they relate to the old cluster. */
export interface RestoredShards {
  readonly surveys: Surveys;
  /**
   * Whether a shard should exist but was not restored. False for one that was merged into others or
   * abandoned.
   */
  readonly isMissing: (shard: number) => boolean;
  /** Whether all restored shards are from the same point in time (a consistent cut). */
  readonly isConsistent: boolean;
}

const UNKNOWN_KEYS: KeyNames = { keys: [], hasAllKeys: false };

/** The results that complete a participant's open transaction, or null if it is aborted. */
export function awaitedResults(
  participant: ShardSurvey,
  prepared: PreparedTxn,
  surveys: Surveys,
): Uint8Array | null {
  const name = txnName(prepared);
  const decided = surveys.get(prepared.coordinatorShard)?.steps.decided.get(name);
  const part = decided?.parts.find(({ shard }) => shard === participant.shard);
  if (part === undefined || (part.lockNumber ?? 0) !== prepared.lockNumber) return null;
  return hasLastLock(participant, name, part) ? part.changes : null;
}

/**
 * Whether a participant's log reaches the last extension of a lock. Otherwise the part would run on
 * slots that miss earlier writes, or that the shard does not own yet.
 */
function hasLastLock(
  { snapshot, steps }: ShardSurvey,
  name: string,
  { lockIndex }: ResultPart,
): boolean {
  if (lockIndex === null || lockIndex <= snapshot.index) return true;
  return steps.prepared.get(name)?.lockIndexes?.includes(lockIndex) === true;
}

/** Lists the incomplete transactions that the logs and snapshots show, newest first. */
export function findIncomplete(
  shards: RestoredShards,
  sources: SlotSources,
): IncompleteTransaction[] {
  const isReplaced = replacedPartsOf(shards.surveys, sources);
  const found: IncompleteTransaction[] = [];
  for (const coordinator of shards.surveys.values()) {
    for (const [name, decided] of coordinator.steps.decided) {
      const parts = decided.parts.flatMap((part): TransactionPart[] => {
        const state = stateOf(name, part, decided, coordinator, shards);
        return state === null ? [] : [{ shard: part.shard, state, ...part.names }];
      });
      // Only a commit with values changes the coordinator's keys itself.
      if (decided.parts[0]!.lockIndex === null) {
        const names = decided.names ?? UNKNOWN_KEYS;
        parts.push({ shard: coordinator.shard, state: "applied", ...names });
      }
      // Slots that migrated later have the writes only if the old cluster committed them.
      if (!isKnownCommitted(name, decided, coordinator, shards)) {
        for (const [at, part] of parts.entries()) {
          if (part.state === "applied" && isReplaced(part))
            parts[at] = { ...part, state: "unknown" };
        }
      }
      if (parts.some(({ state }) => state !== "applied"))
        found.push({ timeMs: decided.hlcMs, parts });
    }
  }
  return [...found, ...findUndecided(shards)].toSorted((left, right) => right.timeMs - left.timeMs);
}

/** Whether the old cluster cannot have replaced the entry with a coordinator's decision. */
function isKnownCommitted(
  name: string,
  { index, parts }: CommitStep,
  coordinator: ShardSurvey,
  { surveys, isConsistent }: RestoredShards,
): boolean {
  if (isConsistent || index <= coordinator.committed.index) return true;
  return parts.some(({ shard }) => surveys.get(shard)?.steps.finalized.has(name) === true);
}

/** Returns a test of whether a part has keys in slots for which its shard's data is not used. */
function replacedPartsOf(
  surveys: Surveys,
  sources: SlotSources,
): (part: TransactionPart) => boolean {
  const replaced = new Map<number, Set<number>>();
  for (const { shard, ownership } of surveys.values())
    replaced.set(shard, new Set(replacedSlots(shard, ownership, sources)));
  return ({ shard, keys, hasAllKeys }) => {
    const slots = replaced.get(shard)!;
    if (hasAllKeys) return slots.size > 0;
    return keys.some((key) => slots.has(slotOfKey(Buffer.from(key, "latin1"))));
  };
}

/** Whether a participant has the results. Null if the participant has left the cluster. */
function stateOf(
  name: string,
  part: ResultPart,
  decided: CommitStep,
  coordinator: ShardSurvey,
  { surveys, isMissing, isConsistent }: RestoredShards,
): PartState | null {
  const { shard, lockNumber } = part;
  const participant = surveys.get(shard);
  if (participant === undefined) return isMissing(shard) ? "lost" : null;
  const { steps, openTxns, snapshot } = participant;
  if (steps.finalized.has(name)) return "applied";
  const prepared = steps.prepared.get(name);
  const isSameLock =
    prepared !== undefined && prepared.prepareRecord.lockNumber === (lockNumber ?? 0);
  // The restore completes the transaction if the lock is still held.
  if (isSameLock && openTxns.has(name))
    return hasLastLock(participant, name, part) ? "applied" : "lost";
  if (isConsistent) return "applied";
  // The log shows an abort.
  if (isSameLock) return "lost";
  if (lockNumber === null) return decided.hlcMs < snapshot.hlcMs ? "applied" : "unknown";
  if (Math.floor(lockNumber / POSITIONS) > snapshot.index) return "lost";
  // The lock began and ended inside the snapshot, with the outcome that the old cluster committed.
  return decided.index <= coordinator.committed.index ? "applied" : "unknown";
}

/** The transactions that participants have seen, and of which the coordinator has no record. */
function findUndecided({
  surveys,
  isMissing,
  isConsistent,
}: RestoredShards): IncompleteTransaction[] {
  const byName = new Map<
    string,
    { coordinatorShard: number; timeMs: number; parts: TransactionPart[] }
  >();
  const add = (
    name: string,
    coordinatorShard: number,
    hlcMs: number,
    part: TransactionPart,
  ): void => {
    if (surveys.get(coordinatorShard)?.steps.decided.has(name) === true) return;
    const known = byName.get(name) ?? { coordinatorShard, timeMs: hlcMs, parts: [] };
    byName.set(name, known);
    known.timeMs = Math.max(known.timeMs, hlcMs);
    if (known.parts.every(({ shard }) => shard !== part.shard)) known.parts.push(part);
  };
  for (const { shard, steps, openTxns } of surveys.values()) {
    for (const [name, { coordinator, hlcMs, names }] of steps.finalized) {
      add(name, coordinator, hlcMs, { shard, state: "applied", ...names });
    }
    for (const [name, { prepareRecord, hlcMs, names }] of steps.prepared) {
      if (openTxns.has(name))
        add(name, prepareRecord.coordinatorShard, hlcMs ?? 0, { shard, state: "lost", ...names });
    }
  }
  const hiddenUntil = hiddenHistoryOf(surveys);
  return [...byName.values()].flatMap(({ coordinatorShard, timeMs, parts }) => {
    const coordinator = surveys.get(coordinatorShard);
    let state: PartState | null = isMissing(coordinatorShard) ? "lost" : null;
    if (coordinator !== undefined && !isConsistent)
      state = coordinatorState(coordinator, timeMs, parts, hiddenUntil(coordinatorShard));
    if (state === null) return [];
    return parts.some(({ shard }) => shard === coordinatorShard)
      ? [{ timeMs, parts }]
      : [{ timeMs, parts: [...parts, { shard: coordinatorShard, state, ...UNKNOWN_KEYS }] }];
  });
}

/**
 * Returns the state of a coordinator that has no record of a transaction. Null if the transaction
 * is applied either everywhere or nowhere.
 */
function coordinatorState(
  { snapshot, committed }: ShardSurvey,
  timeMs: number,
  parts: readonly TransactionPart[],
  hiddenUntilMs: number,
): PartState | null {
  // The coordinator keeps its record until every participant has finalized.
  const mayHaveCleanedUp = snapshot.index > 0 && timeMs <= snapshot.hlcMs;
  const isApplied = ({ state }: TransactionPart): boolean => state === "applied";
  if (!mayHaveCleanedUp && parts.some(isApplied)) return "lost";
  // It may have committed after the end of this log, and have left writes in hidden history.
  if (!mayHaveCleanedUp)
    return hiddenUntilMs >= Math.max(timeMs, committed.hlcMs) ? "unknown" : null;
  return parts.every(isApplied) && timeMs < committed.hlcMs ? null : "unknown";
}

/**
 * Finds the shards that may have lost their part of transactions without a trace: their log ends
 * within a period for which another shard's history is hidden.
 */
export function findRisks(
  { surveys, isConsistent }: RestoredShards,
  sources: SlotSources,
): RiskPeriod[] {
  if (isConsistent) return [];
  const writers = sources.shards.map((shard, slot) => sources.reclaimed.get(slot)?.to ?? shard);
  const hiddenUntil = hiddenHistoryOf(surveys);
  return [...surveys.values()].flatMap(({ shard, committed, end }) => {
    const untilMs = hiddenUntil(shard);
    const slots = rangesOf(writers, shard);
    if (untilMs < committed.hlcMs || slots.length === 0) return [];
    return [{ shard, slots, fromMs: committed.hlcMs, toMs: Math.max(untilMs, end.hlcMs) }];
  });
}

/**
 * Returns, for a shard, the time until which the history of any other shard is hidden, or -1. It is
 * hidden inside a snapshot, or if it came with slots from a shard whose log lacks the migration.
 */
function hiddenHistoryOf(surveys: Surveys): (shard: number) => number {
  const hidden = [...surveys.values()].map(({ shard, snapshot, steps }) => {
    const unseen = steps.arrivals.filter((arrival) => !isSeenAtSource(arrival, surveys));
    const snapshotMs = snapshot.index > 0 ? snapshot.hlcMs : -1;
    return { shard, untilMs: Math.max(snapshotMs, unseen.at(-1)?.hlcMs ?? -1) };
  });
  return (shard) =>
    Math.max(-1, ...hidden.map((other) => (other.shard === shard ? -1 : other.untilMs)));
}
