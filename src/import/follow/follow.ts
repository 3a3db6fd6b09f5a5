// Runs a continuous import (`kvorum import --follow`), from the initial copy to the cutover, when
// clients switch to Kvorum. The import's position in the source's stream is stored in Kvorum. See
// docs/internals/import.md.
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { DbError } from "../../base/errors.ts";
import { type ImportPlan, withRetries, type TargetPlan } from "../context.ts";
import { keysIn, transfer } from "../import.ts";
import { keysText } from "../import-progress.ts";
import { type ReplayState, ImportJournal } from "../replay/import-journal.ts";
import { finishReplay } from "../replay/finish-replay.ts";
import { ImportReport } from "../import-report.ts";
import { copyIndexes } from "../indexes.ts";
import {
  evictedKeysOf,
  nameOf,
  type ServerSurvey,
  surveyBoth,
  surveySource,
  surveyTarget,
} from "../survey.ts";
import { SourceBackoff } from "./backoff.ts";
import { NotificationReplicator } from "./notification-replicator.ts";
import type { SourceReplicator } from "./source-replicator.ts";
import { waitForQuiet } from "./quiet.ts";
import { PsyncReplicator } from "./psync-replicator.ts";
import { currentState } from "./source-state.ts";

const POLL_MS = 50;
const RESTART_ADVICE = "use --replace --delete to start over with a full copy";

/** Describes the data in Kvorum, by the stage in which the import ended. */
const DATA_AFTER_STAGE: Readonly<Record<ReplayState["stage"], string>> = {
  copying: "Kvorum may have only part of the data",
  loading: "Kvorum has only part of the data",
  broken: "Kvorum is missing the effect of a command that failed",
  following: "Kvorum has the writes that the import had applied when it stopped",
};

/** When and how a continuous import finishes. */
export interface CutoverOptions {
  /** Whether to start the cutover immediately. If false, it starts when the user presses Enter. */
  readonly isImmediate: boolean;
  readonly compares: boolean;
}

/**
 * Replicates until the cutover. @returns True if all data was copied and no difference was found.
 */
export async function follow(plan: ImportPlan, cutover: CutoverOptions): Promise<boolean> {
  const [source, target] = await surveyBoth(plan);
  using report = new ImportReport(plan.signal);
  using journal = new ImportJournal(plan, report);
  const hasPosition = await acquirePosition(plan, journal, source, target);
  report.line.print(
    `from ${source.title} at ${nameOf(plan.source)} to ${target.title} at ${nameOf(plan.target)}`,
  );
  if (journal.state.isEnding) {
    // The earlier import had begun to restore the real expiration times, so no more commands may
    // be replayed, although Redis may have received further writes.
    await finishReplay(journal, plan, report);
    const state =
      "the import was interrupted while it was finishing, and cannot resume replication";
    const choice =
      "To see the differences, use --compare instead of --follow or --finish. Alternatively, " +
      RESTART_ADVICE;
    throw new DbError(
      "REFUSED",
      `not compared: ${state}. ${remainingDataText(journal.state)} ${choice}`,
    );
  }
  const fenced = { ...plan, target: journal.target };
  const replicator = await lockTarget(plan, journal, hasPosition)
    .then(() => createReplicator(fenced, journal, report, source))
    .catch((error: unknown) => {
      if (hasPosition) throw error;
      return journal.abandon(error);
    });
  if (!(await runUntilCutover(fenced, journal, replicator, report, cutover))) return false;
  await (replicator.hasDeferredExpiries ? finishReplay(journal, plan, report) : journal.remove());
  plan.omissions.hasOthers = report.hasLeftBehind;
  report.line.end();
  await copyIndexes(plan);
  return true;
}

/** Ends an unfinished import without connecting to its source. @returns The message to print. */
export async function detach(plan: TargetPlan): Promise<string> {
  const target = await surveyTarget(plan.target);
  using report = new ImportReport(plan.signal);
  using journal = new ImportJournal(plan, report);
  const hasPosition = (await journal.peek()) !== null;
  if (!(await journal.takeOver())) await journal.claim();
  await finishReplay(journal, plan, report);
  if (hasPosition) return remainingDataText(journal.state);
  const to = `${target.title} at ${nameOf(plan.target)}`;
  return (
    `${to} has no unfinished import. Any expiration times that an earlier import had ` +
    "postponed have been restored."
  );
}

function remainingDataText({ stage, isInDoubt }: ReplayState): string {
  const caveat = stage === "following" && isInDoubt ? ", unless keys or commands have failed" : "";
  return `${DATA_AFTER_STAGE[stage]}${caveat}. Keys expire again, and clients can write.`;
}

/**
 * Takes over the position that is stored in Kvorum, or creates one. From then on, another import
 * can take over from this one.
 *
 * @returns True if a position existed.
 * @throws DbError `REFUSED` if the import may not start.
 */
async function acquirePosition(
  plan: ImportPlan,
  journal: ImportJournal,
  source: ServerSurvey,
  target: ServerSurvey,
): Promise<boolean> {
  const from = `${source.title} at ${nameOf(plan.source)}`;
  const to = `${target.title} at ${nameOf(plan.target)}`;
  if (source.isClusterNode) {
    const advice = "import each master separately, without --follow";
    throw new DbError(
      "REFUSED",
      `${from} is a Redis Cluster node, which --follow and --finish do not support: ${advice}`,
    );
  }
  const keyCount = keysIn(plan, target);
  if (plan.deletes && keyCount > 0 && keysIn(plan, source) === 0) {
    throw new DbError("REFUSED", `${from} has no keys, so nothing was deleted from Kvorum`);
  }
  const requireStart = (state: ReplayState | null): void => {
    const obstacle = plan.deletes ? null : obstacleOf(state, keyCount);
    if (obstacle !== null) throw new DbError("REFUSED", `${to} has ${obstacle}`);
  };
  // Check before taking over, so that a rejected import does not stop the running one.
  const seen = await journal.peek();
  requireStart(seen);
  const hasPosition = await journal.takeOver();
  requireStart(hasPosition ? journal.state : null);
  if (!hasPosition || (plan.deletes && journal.state.isEnding)) await journal.claim();
  return seen !== null;
}

/**
 * Returns why the import cannot start without `--delete`, or null if it can.
 *
 * @param keyCount The number of keys in Kvorum.
 */
function obstacleOf(state: ReplayState | null, keyCount: number): string | null {
  if (state === null) {
    const advice = "use --replace --delete to delete them and make Kvorum an exact copy of Redis";
    return keyCount === 0 ? null : `${keysText(keyCount)} already: ${advice}`;
  }
  if (state.isEnding) return null;
  if (state.stage === "broken") return `an import in which a command failed: ${RESTART_ADVICE}`;
  // The key that stores the position counts as one.
  if (state.stage === "copying")
    return keyCount <= 1 ? null : `an import that cannot be resumed: ${RESTART_ADVICE}`;
  return state.stream === "" ? `an unfinished import of a file: ${RESTART_ADVICE}` : null;
}

/** @throws DbError `REFUSED` if a client has written since Kvorum was found to be empty. */
async function lockTarget(
  plan: ImportPlan,
  journal: ImportJournal,
  hasPosition: boolean,
): Promise<void> {
  await journal.lock();
  if (hasPosition || plan.deletes) return;
  // The key that stores the position counts as one.
  const obstacle = obstacleOf(null, Math.max(0, keysIn(plan, await surveyTarget(plan.target)) - 1));
  if (obstacle !== null) throw new DbError("REFUSED", `Kvorum has ${obstacle}`);
}

async function createReplicator(
  plan: ImportPlan,
  journal: ImportJournal,
  report: ImportReport,
  source: ServerSurvey,
): Promise<SourceReplicator> {
  const hasPosition = journal.state.stage !== "copying";
  const start = { hasPosition, keys: keysIn(plan, source), isKvorum: source.clusterId !== null };
  const replica = new PsyncReplicator(plan, journal, report, start);
  const rejection = await replica.connect();
  if (rejection === null) return replica;
  replica.stop();
  if (hasPosition && !plan.deletes)
    throw new DbError(
      "REFUSED",
      `cannot resume, because PSYNC is now rejected (${rejection}): ${RESTART_ADVICE}`,
    );
  report.line.print(`PSYNC was rejected (${rejection}): following keyspace notifications instead`);
  const replicator = new NotificationReplicator(plan, report, source);
  await replicator.requireNotifications();
  await journal.claim();
  return replicator;
}

/** Replicates until the cutover is complete. @returns True if no difference was found. */
async function runUntilCutover(
  plan: ImportPlan,
  journal: ImportJournal,
  replicator: SourceReplicator,
  report: ImportReport,
  cutover: CutoverOptions,
): Promise<boolean> {
  const over = new AbortController();
  const signal = AbortSignal.any([plan.signal, over.signal]);
  const running = replicator.run();
  const cuttingOver = cutOver({ ...plan, signal }, journal, replicator, report, cutover);
  try {
    await Promise.race([running, cuttingOver]);
    return await cuttingOver;
  } finally {
    over.abort();
    replicator.stop();
    await Promise.allSettled([running]);
  }
}

async function cutOver(
  plan: ImportPlan,
  journal: ImportJournal,
  replicator: SourceReplicator,
  report: ImportReport,
  cutover: CutoverOptions,
): Promise<boolean> {
  const { signal } = plan;
  while (replicator.lag === null) await pause(POLL_MS, undefined, { signal });
  if (!replicator.hasDeferredExpiries) await journal.setReadable(true);
  if (!cutover.isImmediate) await waitForEnter(replicator, report, signal);
  const comparisons = new SourceBackoff({
    work: "comparisons",
    advice: "Stop all clients that write to Redis, and then use --finish",
    signal,
    print: (line) => report.line.print(line),
  });
  for (let mayRepair = true; ;) {
    const writes = await waitForQuiet(plan, replicator, report);
    await replicator.complete();
    report.line.print("Redis is receiving no writes, and the import has caught up.");
    const compares = cutover.compares || (await mustCompare(plan, replicator, report));
    const isSame = !compares || (await compare(plan, replicator, report));
    const { obstacle } = await currentState(plan.source, report);
    await replicator.catchUp();
    const change =
      replicator.writes.count === writes
        ? obstacle
        : "Redis received more writes during the final check";
    if (change !== null && compares) await comparisons.wait(change);
    else if (change !== null) report.line.print(`${change}: checking again`);
    else if (isSame || !mayRepair || !(await replicator.repair()))
      return isSame && report.isComplete;
    else mayRepair = false;
  }
}

/** Whether there is a reason to compare in spite of `--quick`. If so, it is printed. */
async function mustCompare(
  plan: ImportPlan,
  replicator: SourceReplicator,
  report: ImportReport,
): Promise<boolean> {
  let reason = report.isComplete ? replicator.unverifiedReason : "Keys or commands have failed";
  if (reason === null && (await withRetries(report, () => evictedKeysOf(plan.target))) > 0) {
    reason = "Kvorum has evicted keys";
  }
  if (reason !== null) report.line.print(`${reason}: comparing despite --quick`);
  return reason !== null;
}

/** Waits for the user to press Enter. Without a terminal, waits until the import is interrupted. */
async function waitForEnter(
  replicator: SourceReplicator,
  report: ImportReport,
  signal: AbortSignal,
): Promise<void> {
  const { stdin } = process;
  const flags = replicator.hasDeferredExpiries ? "--finish" : "--finish --replace --delete";
  const how = stdin.isTTY
    ? "press Enter"
    : `run the same command with ${flags} instead of --follow`;
  report.line.print(
    "Kvorum is replicating from Redis. To cut over, stop all clients that write to Redis, then " +
      `${how}.`,
  );
  try {
    await (stdin.isTTY ? once(stdin, "data", { signal }) : once(signal, "abort"));
    signal.throwIfAborted();
  } finally {
    if (stdin.isTTY) stdin.pause();
  }
}

async function compare(
  plan: ImportPlan,
  replicator: SourceReplicator,
  report: ImportReport,
): Promise<boolean> {
  const { status } = report;
  // The comparison has its own status line.
  report.status = () => ({ details: [], fraction: null });
  const source = await withRetries(report, () => surveySource(plan.source));
  const target = await withRetries(report, () => surveyTarget(plan.target));
  const { hasDeferredExpiries } = replicator;
  const catchUp = (): Promise<void> => replicator.catchUp();
  const isSame = await transfer(
    { ...plan, onlyCompares: true, hasDeferredExpiries, catchUp },
    source,
    target,
  );
  report.status = status;
  return isSame;
}
