// An import from the first look at both servers to the comparison at its end.
import { DbError } from "../../base/errors.ts";
import { compareAll } from "./compare-all.ts";
import { copyAll, deleteOthers } from "./copy-all.ts";
import { keysText } from "./import-progress.ts";
import type { ImportPlan } from "./context.ts";
import { nameOf, surveySource, surveyTarget } from "./survey.ts";

/** Databases of a Kvorum. */
const DATABASES = 16;

/** Runs it and tells about it. @returns Whether all keys came over and are the same. */
export async function runImport(plan: ImportPlan): Promise<boolean> {
  const [source, target] = [await surveySource(plan.source), await surveyTarget(plan.target)];
  const from = `${source.title} at ${nameOf(plan.source)}`;
  const to = `${target.title} at ${nameOf(plan.target)}`;
  const isWanted = (database: number): boolean => (plan.database ?? database) === database;
  const found = [...source.keys.keys()].filter(isWanted);
  const sumOf = (keys: ReadonlyMap<number, number>): number =>
    [...keys].reduce((sum, [database, count]) => sum + (isWanted(database) ? count : 0), 0);
  const [keys, held] = [sumOf(source.keys), sumOf(target.keys)];
  const where = plan.database === null ? "" : ` in database ${plan.database}`;
  if (keys === 0) throw new DbError("REFUSED", `${from} has no keys${where}`);
  if (plan.deletes && source.isPart) {
    throw new DbError(
      "REFUSED",
      `--delete is not for ${from}: it has only a part of its cluster's keys`,
    );
  }
  if (!plan.onlyCompares && plan.existing === "refuse" && held > 0) {
    const choice = "--replace overwrites those that Redis has, too; --keep leaves them as they are";
    throw new DbError("REFUSED", `${to} has ${keysText(held)} already: ${choice}`);
  }
  process.stdout.write(`from ${from} to ${to}\n`);
  const allKeys = [...source.keys.values()].reduce((sum, count) => sum + count, 0);
  const total = { keys, bytes: (source.bytes * keys) / allKeys };
  const databases = found.filter((database) => database < DATABASES);
  const far = found.filter((database) => database >= DATABASES);
  for (const database of far) {
    const count = keysText(source.keys.get(database)!);
    const reason = `Kvorum has databases 0 to ${DATABASES - 1}`;
    process.stdout.write(`not copied: ${count} of database ${database}: ${reason}\n`);
  }
  // Those that Redis has emptied may still be full in Kvorum.
  const others = [...target.keys.keys()].filter((each) => isWanted(each) && !found.includes(each));
  let isWhole = far.length === 0;
  if (!plan.onlyCompares) {
    if (!(await copyAll(plan, databases, total))) isWhole = false;
    if (plan.deletes) {
      // One that came back without its data would take everything along.
      if ((await surveySource(plan.source)).runId !== source.runId) {
        throw new DbError("REFUSED", "Redis was started anew meanwhile: nothing is deleted");
      }
      await deleteOthers(plan, [...databases, ...others]);
    }
  }
  const allowsMore = source.isPart || plan.existing === "keep";
  const compared = allowsMore ? databases : [...databases, ...others];
  const isSame = await compareAll(plan, compared, total, allowsMore);
  return isWhole && isSame;
}
