// Reconstructs the history of one key from a backup (`--history`). It replays the Raft logs of all
// shards, and merges the changes that each one shows into a single order.
import { DbError } from "../base/errors.ts";
import { LATEST_LEVEL } from "../base/features.ts";
import { asCorruption, type BackupDirectory } from "./backup-directory.ts";
import { type KeyChange, KeyWatcher, type TxnKeyHistory, type TimeSpan } from "./key-watcher.ts";
import { FirstStates } from "./first-states.ts";
import { bytesOf, distinct, type StoredFile } from "./recovery-point.ts";
import { ShardReplay, type ReplayHost } from "./shard-replay.ts";
import { noSuchTime, whileRetained } from "./restorable-times.ts";
import {
  filesOfChain,
  newestRecoveryPoint,
  type RestoreChain,
  rootOf,
  sourceChainOf,
} from "./restore-chain.ts";
import { SharedCopies } from "./shared-copies.ts";

/** The platform services and callbacks for building a history. */
export interface HistoryHost extends Omit<ReplayHost, "onRead"> {
  /** Provides an empty temporary directory for values that are not in memory. */
  readonly withDirectory: <T>(use: (directory: string) => Promise<T>) => Promise<T>;
  /** Receives the fraction of the backup that has been read, from 0 to 1. */
  readonly onProgress?: (done: number) => void;
}

/** The key and the period to report. */
export interface HistoryRequest {
  readonly database: number;
  readonly key: Uint8Array;
  /** A hybrid logical timestamp, or 0 to start as early as the backup allows. */
  readonly sinceMs: number;
}

/** The changes of a key, and the periods that they cover. */
export interface KeyHistory {
  /** The periods for which all changes are known, in order, with gaps between them. */
  readonly spans: readonly TimeSpan[];
  /** In order. Each span starts with a change of the kind `found`. */
  readonly changes: readonly KeyChange[];
  /** If there were too many changes, the time from which to request the rest. Otherwise null. */
  readonly nextMs: number | null;
  /** The errors of the recovery points that cannot be read, which cause gaps. */
  readonly corruption: readonly DbError[];
}

/** A shard's log from a base snapshot up to the first gap. Each run is replayed separately. */
interface LogRun extends RestoreChain {
  readonly entries: StoredFile[];
  readonly span: TimeSpan;
  /** Entries up to this time are applied without being observed. */
  readonly watchAfterMs: number;
}

/**
 * Builds the history of a key.
 *
 * @throws DbError `NO_MOMENT`, `BACKUP_NEWER`; `BACKUP_DAMAGED` for a base snapshot or entries.
 */
export async function historyOf(
  host: HistoryHost,
  directory: BackupDirectory,
  { database, key, sinceMs }: HistoryRequest,
): Promise<KeyHistory> {
  // Start 1 ms earlier, so that `found` shows the state before the first requested change.
  const { runs, corruption } = await runsOf(directory, sinceMs - 1);
  if (runs.length === 0) {
    await newestRecoveryPoint(directory);
    throw await noSuchTime(directory, sinceMs);
  }
  const allBytes = bytesOf(distinct(runs.flatMap(filesOfChain)));
  let readBytes = 0;
  const onRead = (bytes: number): void =>
    host.onProgress?.(Math.min(1, (readBytes += bytes) / allBytes));
  const hasValues = runs.some((run) => rootOf(run).base.values !== null);
  const watchAll = async (splits: string): Promise<KeyHistory> => {
    const firstStates = new FirstStates(host, splits, runs[0]!.recoveryPoint.hashSeed);
    const results: WatchResult[] = [];
    for (const run of runs) {
      const watch = async (values: string | null): Promise<WatchResult> => {
        const copies = new SharedCopies(host.disk);
        const context = { directory, chains: runs, firstStates, copies };
        await using replay = await ShardReplay.of({ ...host, onRead }, context, run, values);
        await replay.applyUpTo(run.watchAfterMs);
        const watcher = new KeyWatcher(replay.state.applier, database, key, run.span);
        await replay.applyUpTo(run.span.toMs);
        // Copy the results, because the watcher keeps the whole shard in memory.
        const { changes, txnChanges, spans, truncatedAtMs } = watcher;
        const { commitTimes, partChanges, lockingTxn } = watcher;
        return {
          changes,
          txnChanges,
          spans,
          truncatedAtMs,
          commitTimes,
          partChanges,
          lockingTxn,
        };
      };
      results.push(await (hasValues ? host.withDirectory(watch) : watch(null)));
    }
    return { ...mergeResults(atCommitTimes(results)), corruption };
  };
  const needed = Math.min(...runs.map((run) => rootOf(run).recoveryPoint.number));
  // Without a split to replay, no first state is saved.
  return whileRetained(directory, needed, () =>
    runs.some(({ source }) => source !== null) ? host.withDirectory(watchAll) : watchAll(""),
  );
}

/**
 * Divides the backup into runs. A run starts at the latest base snapshot that is early enough for
 * `fromMs`, or else at the first one after a gap.
 */
async function runsOf(
  directory: BackupDirectory,
  fromMs: number,
): Promise<{ readonly runs: LogRun[]; readonly corruption: DbError[] }> {
  const runs: LogRun[] = [];
  const corruption: DbError[] = [];
  /** By shard, the runs that reach the previous recovery point. */
  let open = new Map<number, LogRun>();
  for await (const [, recoveryPoint] of directory.recoveryPoints()) {
    const before = open;
    open = new Map();
    if (recoveryPoint instanceof DbError) {
      corruption.push(recoveryPoint);
      continue;
    }
    if (recoveryPoint.level > LATEST_LEVEL) {
      throw new DbError(
        "BACKUP_NEWER",
        "this backup is from a newer release: use that release to read it",
      );
    }
    for (const { shard, base, entries, isContinued } of recoveryPoint.shards) {
      let run = isContinued ? before.get(shard) : undefined;
      const source =
        base?.splitFrom === undefined
          ? null
          : await sourceChainOf(directory, recoveryPoint, base).catch(asCorruption);
      // A derived base is unusable without the files of its source.
      if (source instanceof DbError || (source === null && base?.splitFrom !== undefined)) continue;
      if (base !== null && (run === undefined || base.fromMs <= fromMs)) {
        const last = runs.findLast((each) => each.shard === shard);
        if (run !== undefined) runs.splice(runs.indexOf(run), 1);
        // A base snapshot may be older than the end of the previous run.
        const knownMs = run?.watchAfterMs ?? last?.span.toMs ?? 0;
        const watchAfterMs = Math.max(fromMs, base.fromMs - 1, knownMs);
        const span = { fromMs: Math.max(watchAfterMs, base.fromMs), toMs: 0 };
        run = { shard, base, recoveryPoint, entries: [], source, span, watchAfterMs };
        runs.push(run);
      }
      if (run === undefined) continue;
      run.entries.push(entries);
      run.span.toMs = recoveryPoint.timeMs;
      open.set(shard, run);
    }
  }
  return { runs: runs.filter(({ span }) => span.fromMs <= span.toMs), corruption };
}

type WatchResult = Pick<
  KeyWatcher,
  | "changes"
  | "txnChanges"
  | "spans"
  | "truncatedAtMs"
  | "commitTimes"
  | "partChanges"
  | "lockingTxn"
>;

/**
 * Gives the changes of each part the time of its commit, from which on a restore contains them. If
 * a run ends before a committed part, the key's changes are known only until that commit.
 */
function atCommitTimes(results: readonly WatchResult[]): WatchResult[] {
  const times = new Map<string | null | undefined, number>(
    results.flatMap(({ commitTimes }) => [...commitTimes]),
  );
  const truncatedAtMs = Math.min(...results.map((each) => each.truncatedAtMs));
  return results.map((result) => {
    const changes = result.changes.map((change) => {
      const commitMs = times.get(result.partChanges.get(change));
      // A change after the truncation is reported by the next request.
      if (commitMs === undefined || change.timeMs >= truncatedAtMs) return change;
      return { ...change, timeMs: Math.max(commitMs, result.spans[0]!.fromMs) };
    });
    const knownMs = (times.get(result.lockingTxn) ?? Infinity) - 1;
    const endMs = Math.max(knownMs, changes.at(-1)?.timeMs ?? 0);
    const spans = result.spans.map(({ fromMs, toMs }) => ({ fromMs, toMs: Math.min(toMs, endMs) }));
    return { ...result, changes, spans };
  });
}

function mergeResults(results: readonly WatchResult[]): Omit<KeyHistory, "corruption"> {
  const truncatedAtMs = Math.min(...results.map((each) => each.truncatedAtMs));
  const spans = mergeSpans(results.flatMap((each) => each.spans)).filter(
    (one) => one.fromMs < truncatedAtMs,
  );
  for (const span of spans) span.toMs = Math.min(span.toMs, truncatedAtMs - 1);
  const own = results.flatMap((each) => each.changes);
  own.sort((left, right) => left.timeMs - right.timeMs || left.slotVersion - right.slotVersion);
  const beginnings = new Set(spans.map(({ fromMs }) => fromMs));
  const reported = own.flatMap((change): KeyChange[] => {
    const isBoundary = change.kind === "found" || change.kind === "moved";
    if (isBoundary && beginnings.delete(change.timeMs)) return [{ ...change, kind: "found" }];
    return change.kind === "found" || (isBoundary && change.value === null) ? [] : [change];
  });
  const txnHistories = results.flatMap((each) => each.txnChanges);
  const changes = withTxnCommands(reported, txnHistories).filter(({ timeMs }) =>
    spans.some(({ fromMs, toMs }) => fromMs <= timeMs && timeMs <= toMs),
  );
  return { spans, changes, nextMs: truncatedAtMs === Infinity ? null : truncatedAtMs };
}

/** Sorts the spans, and merges those that touch or overlap. */
function mergeSpans(spans: readonly TimeSpan[]): TimeSpan[] {
  const all: TimeSpan[] = [];
  for (const span of spans.toSorted((left, right) => left.fromMs - right.fromMs)) {
    const last = all.at(-1);
    if (last === undefined || span.fromMs > last.toMs) all.push({ ...span });
    else last.toMs = Math.max(last.toMs, span.toMs);
  }
  return all;
}

/**
 * Replaces each finalize step (`returned`), in which a participant shard stores the results of a
 * cross-shard transaction, with the commands that the coordinator shard ran.
 */
function withTxnCommands(own: readonly KeyChange[], all: readonly TxnKeyHistory[]): KeyChange[] {
  const timeOf = ({ changes }: TxnKeyHistory): number => changes[0]!.timeMs;
  const upcoming = all.toSorted((left, right) => timeOf(right) - timeOf(left));
  const due: TxnKeyHistory[] = [];
  const changes: KeyChange[] = [];
  // Without a finalize step, a transaction left the key unchanged, or the backup ends before that
  // step.
  const addUnfinalized = (unfinalized: readonly TxnKeyHistory[]): void => {
    for (const each of unfinalized) if (!each.isUncertain) changes.push(...each.changes);
  };
  for (const change of own) {
    while (upcoming.length > 0 && timeOf(upcoming.at(-1)!) <= change.timeMs)
      due.push(upcoming.pop()!);
    if (change.kind !== "returned") {
      addUnfinalized(due.splice(0, due.filter((each) => timeOf(each) < change.timeMs).length));
      changes.push(change);
      continue;
    }
    const outcome = JSON.stringify(change.value);
    let at = due.findIndex(
      (each) => !each.isUncertain && JSON.stringify(each.changes.at(-1)!.value) === outcome,
    );
    if (at === -1) at = due.length - 1;
    const unfinalized = due.splice(0, at + 1);
    const cause = unfinalized.pop()?.changes ?? [change];
    addUnfinalized(unfinalized);
    changes.push(...cause.slice(0, -1), { ...cause.at(-1)!, value: change.value });
  }
  addUnfinalized([...due, ...upcoming.toReversed()]);
  return changes;
}
