// The first pass of reconciling restored shards: replays one shard, and records its slots and its
// part in cross-shard transactions and slot migrations. See
// docs/internals/restore-from-data-directories.md.
import { decodeMemberList } from "../../cluster/membership/member-list.ts";
import { decodePlan, PLAN_NAME, type ShardPlan } from "../../cluster/rebalance/shard-plan.ts";
import { txnName } from "../../commands/internal/txn-pending.ts";
import { preparedTxns, hasEnded } from "../../commands/internal/txn-records.ts";
import { readSystemValue } from "../../commands/internal/system.ts";
import type { SlotOwnership } from "../../storage/ownership.ts";
import type { ReplayFiles } from "../first-states.ts";
import type { NewCluster } from "../new-cluster.ts";
import { fencesAhead } from "../renewal.ts";
import type { OfflineShard } from "../offline-shard.ts";
import { StepRecorder, type RecordedSteps } from "./step-recorder.ts";

/** A shard at its snapshot, with the log that follows. */
export interface OpenShard {
  readonly state: OfflineShard;
  /** Applies the log. Calls `onCommitted` once, after the last entry known to be committed. */
  readonly applyLog: (onCommitted: () => void) => Promise<void>;
}

/** The data of one shard, in a backup or a data directory. It can be opened more than once. */
export interface RestorableShard {
  readonly shard: number;
  /** @param valueDirectory Receives a copy of the value log, unless it already has one. */
  open(valueDirectory: string | null, files: ReplayFiles): Promise<OpenShard>;
}

/** A position in the log of a shard. */
export interface LogPoint {
  readonly index: number;
  /** The hybrid logical timestamp, or 0 if no entry up to here has one. */
  readonly hlcMs: number;
  /** The number of the last migration for which the shard has locked slots. */
  readonly lastMigration: number;
}

/** What is known of a shard after its whole log is applied. */
export interface ShardSurvey {
  readonly shard: number;
  readonly source: RestorableShard;
  /**
   * The end of the snapshot. The steps of transactions and migrations up to this point cannot be
   * observed individually.
   */
  readonly snapshot: LogPoint;
  /** The last entry that is known to be committed. The old cluster may have replaced later ones. */
  readonly committed: LogPoint;
  readonly end: LogPoint;
  /** The shard clock. No fencing token that was derived from it is higher. */
  readonly clockMs: number;
  readonly fencesAhead: ReadonlyMap<number, number>;
  readonly ownership: SlotOwnership;
  readonly hasEnded: boolean;
  /** The names of the transactions and migrations for which slots are still locked. */
  readonly openTxns: ReadonlySet<string>;
  readonly steps: RecordedSteps;
  /** Only the system shard has the placement plan and the IDs of the members. */
  readonly plan: ShardPlan;
  readonly members: readonly number[];
}

/** Whether any of the surveyed shards has recorded that a slot went to `shard`. */
export function isRecordedOwner(shard: number, surveys: readonly ShardSurvey[]): boolean {
  return surveys.some(({ ownership }) => ownership.runs().some((run) => run.shard === shard));
}

/**
 * Surveys a shard.
 *
 * @param lower The surveys of the shards with lower numbers. Only they can wait for values
 *   from a transaction that this shard coordinates.
 */
export async function surveyShard(
  cluster: NewCluster,
  source: RestorableShard,
  lower: readonly ShardSurvey[],
): Promise<ShardSurvey> {
  const { shard } = source;
  const opened = await source.open(cluster.valueDirectoryOf(shard), cluster.files);
  await using state = opened.state;
  const { applier } = state;
  const { keyspace } = applier;
  const here = (): LogPoint => {
    const { appliedIndex: index, hlcMs } = applier;
    return { index, hlcMs, lastMigration: keyspace.ownership.lastMigration };
  };
  const awaited = new Set(lower.flatMap(({ openTxns }) => [...openTxns]));
  const recorder = new StepRecorder(applier, awaited);
  const snapshot = here();
  let committed = snapshot;
  applier.observe(recorder);
  await opened.applyLog(() => {
    committed = here();
  });
  return {
    shard,
    source,
    snapshot,
    committed,
    end: here(),
    clockMs: applier.timeMs,
    fencesAhead: fencesAhead(applier, cluster.host.clock.wallMs()),
    ownership: keyspace.ownership,
    hasEnded: hasEnded(keyspace),
    openTxns: new Set(preparedTxns(keyspace).map(txnName)),
    steps: recorder.steps,
    plan: decodePlan(readSystemValue(keyspace, PLAN_NAME)),
    members: decodeMemberList(applier.members).members.map(({ id }) => id),
  };
}
