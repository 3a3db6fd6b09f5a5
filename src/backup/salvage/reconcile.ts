// Builds one cluster from shards that were restored to different times, or of which some are
// missing. See docs/internals/restore-from-data-directories.md.
import { SLOT_COUNT } from "../../base/slot.ts";
import {
  pendingSplitsOf,
  plannedOwners,
  rangesOf,
  type ShardPlan,
  type SlotRange,
  slotVersionOf,
} from "../../cluster/rebalance/shard-plan.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import type { NewCluster } from "../new-cluster.ts";
import { type ReconcileDecisions, ShardRepair } from "./shard-repair.ts";
import { isRecordedOwner, type ShardSurvey } from "./shard-survey.ts";
import { chooseSlotSources, type SlotSources } from "./slot-owners.ts";
import {
  findIncomplete,
  findRisks,
  type IncompleteTransaction,
  type RiskPeriod,
} from "./transactions.ts";

/** What the new cluster lacks, apart from the last writes of each shard. */
export interface RestoreLosses {
  /** Any transaction that involved one of these shards has lost its part there. */
  readonly missingShards: readonly number[];
  /** The slots of which no restored shard had the keys. */
  readonly emptySlots: readonly SlotRange[];
  /** The slots whose keys date from before a migration, because the target shard's data is lost. */
  readonly outdatedSlots: readonly SlotRange[];
  readonly incompleteTransactions: readonly IncompleteTransaction[];
  readonly risks: readonly RiskPeriod[];
}

/** The properties of the restore's source as a whole. */
export interface SourceInfo {
  /** The time of its newest data, in Unix ms. */
  readonly timeMs: number;
  /** Whether all of its shards are from the same point in time (a consistent cut). */
  readonly isConsistent: boolean;
}

/**
 * Adds the surveyed shards (see `shard-survey.ts`) to the new cluster, and replaces missing shards
 * with empty ones.
 * @param list In ascending order, starting with the system shard.
 */
export async function reconcile(
  cluster: NewCluster,
  list: readonly ShardSurvey[],
  { timeMs, isConsistent }: SourceInfo,
): Promise<RestoreLosses> {
  const surveys = new Map(list.map((survey) => [survey.shard, survey]));
  const absent = knownShards(list).filter((shard) => !surveys.has(shard));
  // Nothing is lost with the target of a split that its source has not applied.
  const unsplit = pendingSplitsOf(list[0]!.plan).filter(
    ({ id, splitFrom }) => surveys.has(splitFrom!) && !isRecordedOwner(id, list),
  );
  const missingShards = absent.filter((shard) => unsplit.every(({ id }) => id !== shard));
  const sources = chooseSlotSources(surveys);
  const plan = newPlan(list, absent, sources);
  const decisions = {
    surveys,
    sources,
    plan,
    fences: lowestFences(list, cluster.host.clock.wallMs()),
  };
  for (const { id } of plan.shards) await addShard(cluster, id, decisions, timeMs);
  for (const { shard } of list) {
    if (!plan.shards.some(({ id }) => id === shard)) await cluster.discardValues(shard);
  }
  const shards = { surveys, isConsistent, isMissing: (id: number) => missingShards.includes(id) };
  return {
    missingShards,
    emptySlots: rangesOf(sources.shards, 0),
    outdatedSlots: rangesOf(sources.outdated, 1),
    incompleteTransactions: findIncomplete(shards, sources),
    risks: findRisks(shards, sources),
  };
}

async function addShard(
  cluster: NewCluster,
  shard: number,
  decisions: ReconcileDecisions,
  timeMs: number,
): Promise<void> {
  const source = decisions.surveys.get(shard)?.source;
  const opened = await source?.open(cluster.valueDirectoryOf(shard), cluster.files);
  await using state = opened?.state ?? (await cluster.emptyShard(shard));
  const repair = new ShardRepair(shard, decisions);
  state.applier.observe(repair);
  await opened?.applyLog(() => {});
  state.applier.observe(null);
  await cluster.add(state, timeMs, repair);
}

/** The shards of the plan, and newer ones that only other shards have a record of. */
function knownShards(list: readonly ShardSurvey[]): number[] {
  const { shards, lastId } = list[0]!.plan;
  const mentioned = list.flatMap(({ shard, ownership, steps }) => [
    shard,
    ...ownership.runs().flatMap((run) => [run.shard, run.to]),
    ...steps.arrivals.map(({ from }) => from?.shard ?? 0),
    ...new Set([...steps.finalized.values()].map(({ coordinator }) => coordinator)),
    ...new Set([...steps.decided.values()].flatMap(({ parts }) => parts.map((part) => part.shard))),
  ]);
  const ids = new Set([...shards.map(({ id }) => id), ...mentioned.filter((id) => id > lastId)]);
  return [...ids].toSorted((left, right) => left - right);
}

/** A plan that leaves every slot where its keys are. It has only the fields that still apply. */
function newPlan(
  list: readonly ShardSurvey[],
  missingShards: readonly number[],
  sources: SlotSources,
): ShardPlan {
  const old = list[0]!.plan;
  const planned = plannedOwners(old);
  const owners = sources.shards.map((shard, slot) => shard || planned[slot]!);
  const ids = [...list.map(({ shard }) => shard), ...missingShards];
  const obsolete = new Set([
    ...missingShards,
    ...list.filter(({ hasEnded }) => hasEnded).map(({ shard }) => shard),
    ...old.shards.filter(({ leaves }) => leaves === true).map(({ id }) => id),
  ]);
  const shards = ids
    .toSorted((left, right) => left - right)
    .map((id) => ({ id, voters: [], slots: rangesOf(owners, id) }))
    .filter(({ id, slots }) => id === SYSTEM_SHARD || slots.length > 0 || !obsolete.has(id));
  // A slot migrates only under a plan that is newer than the plan of its last migration.
  let version = old.version ?? 0;
  for (const { ownership } of list) {
    for (const { moves } of ownership.runs()) {
      version = Math.max(version, moves - slotVersionOf({ ...old, version: 0 }));
    }
  }
  const { copies, isOwn, ended } = old;
  return {
    version: version + 1,
    lastId: Math.max(old.lastId, ...ids),
    shards,
    ...(copies !== undefined && { copies }),
    ...(isOwn !== undefined && { isOwn }),
    ...(ended !== undefined && { ended }),
  };
}

/**
 * Returns, by slot, the value that new fencing tokens must exceed, or 0 if the clock ensures that.
 * Any shard may have recorded the slot's last token, or had a clock that was ahead.
 */
function lowestFences(list: readonly ShardSurvey[], nowMs: number): Float64Array {
  const clockMs = Math.ceil(Math.max(...list.map((survey) => survey.clockMs)));
  const fences = new Float64Array(SLOT_COUNT).fill(clockMs > nowMs ? clockMs : 0);
  for (const { fencesAhead } of list) {
    for (const [slot, fence] of fencesAhead) fences[slot] = Math.max(fences[slot]!, fence);
  }
  return fences;
}
