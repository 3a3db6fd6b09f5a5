// Runs a one-time import from a server: inspects both servers, copies the keys, and compares them.
import { DbError } from "../base/errors.ts";
import { DATABASE_COUNT } from "../storage/keyspace.ts";
import { compareAll, reportLibraries } from "./compare-all.ts";
import { copyAll, deleteExtraKeys } from "./copy-all.ts";
import { keysText } from "./import-progress.ts";
import {
  UNSUPPORTED_DATABASE,
  type ImportPlan,
  isDatabaseSelected,
  withRetries,
  type TargetPlan,
} from "./context.ts";
import { ImportJournal } from "./replay/import-journal.ts";
import { finishReplay } from "./replay/finish-replay.ts";
import { ImportReport } from "./import-report.ts";
import { copyIndexes } from "./indexes.ts";
import { nameOf, requireAllKeys, runIdOf, type ServerSurvey, surveyBoth } from "./survey.ts";

/** Runs the import and prints its results. @returns True if all keys were copied and are equal. */
export async function runImport(plan: ImportPlan): Promise<boolean> {
  const [source, target] = await surveyBoth(plan);
  const from = `${source.title} at ${nameOf(plan.source)}`;
  const where = plan.database === null ? "" : ` in database ${plan.database}`;
  if (keysIn(plan, source) === 0) throw new DbError("REFUSED", `${from} has no keys${where}`);
  if (plan.deletes && source.isClusterNode) {
    throw new DbError(
      "REFUSED",
      `--delete cannot be used with ${from}, because that node has only part of its cluster's keys`,
    );
  }
  const hasUnfinishedImport = await requireUsableTarget(plan, target, plan.sourceName);
  process.stdout.write(`from ${from} to ${target.title} at ${nameOf(plan.target)}\n`);
  const isSame = await withTakeover(
    { ...plan, hasDeferredExpiries: hasUnfinishedImport && plan.onlyCompares },
    (own) => transfer(own, source, target),
  );
  await reportLibraries(plan);
  await copyIndexes(plan);
  return isSame;
}

/**
 * Runs `copy`. With `--delete`, it first takes over any unfinished import, which can then no longer
 * be resumed.
 */
export async function withTakeover(
  plan: ImportPlan,
  copy: (plan: ImportPlan) => Promise<boolean>,
): Promise<boolean> {
  if (!plan.deletes || plan.onlyCompares) return copy(plan);
  using report = new ImportReport(plan.signal);
  using journal = new ImportJournal(plan, report);
  if ((await journal.peek()) === null) return await copy(plan);
  await journal.takeOver();
  await journal.claim();
  const succeeded = await copy({ ...plan, target: journal.target });
  // A key that failed still has the earlier import's value, whose expiration time was deferred
  // (moved far into the future). `finishReplay` restores it.
  await (succeeded ? journal.remove() : finishReplay(journal, plan, report));
  return succeeded;
}

/** Returns the number of keys that a server has in the selected databases. */
export function keysIn(plan: TargetPlan, { keys }: ServerSurvey): number {
  return [...keys].reduce(
    (sum, [each, count]) => sum + (isDatabaseSelected(plan, each) ? count : 0),
    0,
  );
}

/**
 * Checks that the import may start, given the current contents of Kvorum.
 *
 * @returns True if another import is in progress or was interrupted.
 * @throws DbError `REFUSED` if Kvorum has keys or an unfinished import, and the options do not
 *   specify what to do with them.
 */
export async function requireUsableTarget(
  plan: TargetPlan,
  target: ServerSurvey,
  sourceName: string,
): Promise<boolean> {
  const to = `${target.title} at ${nameOf(plan.target)}`;
  const keyCount = keysIn(plan, target);
  const seeksExtraKeys = plan.onlyCompares || plan.existing === "replace";
  if (keyCount > 0 && seeksExtraKeys) await requireAllKeys("the target", plan.target);
  using journal = new ImportJournal(plan, plan);
  if (plan.onlyCompares) return target.keys.size > 0 && (await journal.hasPosition());
  const hasUnfinishedImport = target.keys.size > 0 && (await journal.peek()) !== null;
  if (hasUnfinishedImport && !plan.deletes) {
    const choice =
      "use --replace --delete to start over, or run kvorum import --detach to keep the data " +
      "imported so far";
    throw new DbError("REFUSED", `${to} has an unfinished import: ${choice}`);
  }
  if (plan.existing === "refuse" && keyCount > 0) {
    const replace = `use --replace to overwrite the keys that ${sourceName} also has`;
    const choice = `${replace}, or --keep to leave them unchanged`;
    throw new DbError("REFUSED", `${to} already has ${keysText(keyCount)}: ${choice}`);
  }
  return hasUnfinishedImport;
}

/**
 * Copies, deletes and compares keys, as the options specify.
 * @param compares False to skip the comparison.
 * @returns True if no key failed and the comparison, if any, found no difference.
 */
export async function transfer(
  plan: ImportPlan,
  source: ServerSurvey,
  target: ServerSurvey,
  compares = true,
): Promise<boolean> {
  const found = [...source.keys.keys()].filter((each) => isDatabaseSelected(plan, each));
  const keys = keysIn(plan, source);
  const allKeys = [...source.keys.values()].reduce((sum, count) => sum + count, 0);
  const total = { keys, bytes: (source.bytes * keys) / Math.max(1, allKeys) };
  const databases = found.filter((database) => database < DATABASE_COUNT);
  const unsupported = found.filter((database) => database >= DATABASE_COUNT);
  for (const database of unsupported) {
    const count = keysText(source.keys.get(database)!);
    process.stdout.write(`not copied: ${count} of database ${database}: ${UNSUPPORTED_DATABASE}\n`);
  }
  // Databases that are empty in the source may still have keys in Kvorum.
  const others = [...target.keys.keys()].filter(
    (each) => isDatabaseSelected(plan, each) && !found.includes(each),
  );
  let isComplete = unsupported.length === 0;
  if (!plan.onlyCompares) {
    if (!(await copyAll(plan, databases, total))) isComplete = false;
    if (plan.deletes) {
      requireSameRun(await runIdOf(plan.source), source);
      await deleteExtraKeys(plan, [...databases, ...others]);
    }
  }
  if (compares) {
    const allowsExtraKeys = source.isClusterNode || plan.existing === "keep";
    const compared = allowsExtraKeys ? databases : [...databases, ...others];
    if (!(await compareAll(plan, compared, total, allowsExtraKeys))) isComplete = false;
    if (await reportRestart(plan, source)) isComplete = false;
  }
  // If the user has lost a key pattern since the start, the scans have omitted keys.
  if (source.clusterId !== null) await requireAllKeys("the source", plan.source);
  return isComplete;
}

/** If the source has restarted without its data, all keys in Kvorum would be deleted. */
export function requireSameRun(runId: string, source: ServerSurvey): void {
  if (runId === source.runId) return;
  const outcome = "so the import stopped instead of deleting keys from Kvorum";
  throw new DbError("REFUSED", `Redis restarted and may have lost data, ${outcome}`);
}

/**
 * Returns true, and prints a warning, if Redis has restarted. It may have lost its keys, and a SCAN
 * cursor does not survive a restart.
 */
async function reportRestart(plan: ImportPlan, source: ServerSurvey): Promise<boolean> {
  if (source.clusterId !== null) return false;
  if ((await withRetries(plan, () => runIdOf(plan.source))) === source.runId) return false;
  process.stdout.write("Redis restarted during this run, so keys may have been missed.\n");
  return true;
}
