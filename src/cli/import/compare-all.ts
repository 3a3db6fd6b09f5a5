// Redis and Kvorum side by side: every key of some databases.
import { type Column, textTable } from "../text-table.ts";
import { differenceOf } from "./compare-key.ts";
import { isOnlyInTarget } from "./copy-all.ts";
import { countText, ImportProgress, type ImportSize } from "./import-progress.ts";
import { type ImportPlan, keyText, withContext } from "./context.ts";
import { doubtfulKeys, surplusKeys } from "./sift.ts";
import { visitAll } from "./walk.ts";

function columnsOf({ sourceName }: ImportPlan): Column[] {
  const own = `KEYS IN ${sourceName.toUpperCase()}`;
  const headings = ["DATABASE", own, "THE SAME IN KVORUM", "DIFFERENT", "ONLY IN KVORUM"];
  return headings.map((heading) => ({ heading, side: "right" }));
}

/**
 * Compares all keys, names those that differ, and prints the numbers.
 *
 * @param total What there is, about.
 * @param allowsMore Whether Kvorum may have keys that Redis does not have.
 * @returns Whether all are the same.
 */
export async function compareAll(
  plan: ImportPlan,
  databases: readonly number[],
  total: ImportSize,
  allowsMore: boolean,
): Promise<boolean> {
  const progress = new ImportProgress("compared", total);
  const rows: string[][] = [];
  let isSame = true;
  try {
    for (const database of databases) {
      const counts = { all: 0, different: 0, more: 0 };
      const differs = (key: Buffer, how: string): void => {
        progress.say(`differs: ${keyText(database, key)}: ${how}`);
        isSame = false;
      };
      await withContext(plan, database, progress, async (context) => {
        const count = (key: Buffer, bytes: number): void => {
          counts.all++;
          progress.add(key, bytes);
        };
        await visitAll(
          context,
          context.source,
          doubtfulKeys(context, count),
          async (key, bytes) => {
            const difference = await differenceOf(context, key, bytes, (what) => {
              progress.say(`left behind: ${keyText(database, key)}: ${what}`);
            });
            if (difference !== null) {
              differs(key, difference);
              counts.different++;
            }
            count(key, bytes);
          },
        );
        if (allowsMore) return;
        await visitAll(context, context.target, surplusKeys(context), async (key) => {
          if (!(await isOnlyInTarget(context, key))) return;
          differs(key, "only in Kvorum");
          counts.more++;
        });
      });
      const { all, different, more } = counts;
      const numbers = [all, all - different, different].map(countText);
      rows.push([String(database), ...numbers, allowsMore ? "-" : countText(more)]);
    }
  } finally {
    progress.end();
  }
  process.stdout.write(`${textTable(columnsOf(plan), rows).join("\n")}\n`);
  return isSame;
}
