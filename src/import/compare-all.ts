// Compares all keys of the selected databases between the source and Kvorum, and prints the result.
import { type Column, textTable } from "../terminal/text-table.ts";
import { differenceOf } from "./compare-key.ts";
import { isOnlyInTarget } from "./copy-all.ts";
import { countText, ImportProgress, type ImportSize, keysText } from "./import-progress.ts";
import { type ImportPlan, keyText, withRetries, withContext } from "./context.ts";
import { librariesIfListed } from "./libraries.ts";
import { ServerLink } from "./server-link.ts";
import { keysToCompare, extraKeys } from "./batch-compare.ts";
import { visitAll } from "./walk.ts";

const SCOPE =
  "Compared: keys, values, expiration times and stream state. Not compared: users and settings.";

function columnsOf({ sourceName }: ImportPlan): Column[] {
  const own = `KEYS IN ${sourceName.toUpperCase()}`;
  const headings = ["DATABASE", own, "THE SAME IN KVORUM", "DIFFERENT", "ONLY IN KVORUM"];
  return headings.map((heading) => ({ heading, side: "right" }));
}

/**
 * Compares all keys, lists those that differ, and prints a table of counts.
 *
 * @param total The estimated size of the data, for the progress display.
 * @param allowsExtraKeys Whether Kvorum may have keys that the source does not have.
 * @returns True if no key differs.
 */
export async function compareAll(
  plan: ImportPlan,
  databases: readonly number[],
  total: ImportSize,
  allowsExtraKeys: boolean,
): Promise<boolean> {
  const progress = new ImportProgress("compared", total);
  const rows: string[][] = [];
  let isSame = true;
  const incomplete = new Set<string>();
  try {
    for (const database of databases) {
      const counts = { all: 0, different: 0, more: 0 };
      const differs = (key: Buffer, how: string): void => {
        progress.line.print(`differs: ${keyText(database, key)}: ${how}`);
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
          keysToCompare(context, count),
          async (key, bytes) => {
            const difference = await differenceOf(context, key, bytes, (what) => {
              incomplete.add(keyText(database, key));
              progress.line.print(`left behind: ${keyText(database, key)}: ${what}`);
            });
            if (difference !== null) {
              differs(key, difference);
              counts.different++;
            }
            count(key, bytes);
          },
        );
        if (allowsExtraKeys) return;
        await visitAll(context, context.target, extraKeys(context), async (key) => {
          if (!(await isOnlyInTarget(context, key))) return;
          differs(key, "only in Kvorum");
          counts.more++;
        });
      });
      const { all, different, more } = counts;
      const numbers = [all, all - different, different].map(countText);
      rows.push([String(database), ...numbers, allowsExtraKeys ? "-" : countText(more)]);
    }
  } finally {
    progress.end();
  }
  plan.omissions.streams = incomplete.size;
  plan.omissions.ignoresExtraKeys = allowsExtraKeys;
  const lines = [...textTable(columnsOf(plan), rows), SCOPE];
  if (incomplete.size > 0) {
    lines.push(`${keysText(incomplete.size)} counted as the same despite the state listed above.`);
  }
  if (allowsExtraKeys) lines.push("Keys that exist only in Kvorum were not checked.");
  if (plan.database !== null) lines.push(`Only database ${plan.database} was compared.`);
  process.stdout.write(`${lines.join("\n")}\n`);
  return isSame;
}

/**
 * Names the function libraries that differ. They do not fail the comparison, because a plain import
 * does not copy them.
 */
export async function reportLibraries(plan: ImportPlan): Promise<void> {
  using source = new ServerLink(plan.sourceName, plan.source, 0);
  using target = new ServerLink("Kvorum", plan.target, 0);
  const [inSource, inTarget] = await withRetries(plan, () =>
    Promise.all([source, target].map(librariesIfListed)),
  );
  if (!inSource || !inTarget) {
    const server = inSource ? "Kvorum" : plan.sourceName;
    process.stdout.write(`Functions were not compared: ${server} rejects FUNCTION LIST.\n`);
    return;
  }
  for (const name of new Set([...inSource.keys(), ...inTarget.keys()])) {
    const [left, right] = [inSource.get(name), inTarget.get(name)];
    if (right !== undefined && left?.equals(right) === true) continue;
    const holder = left === undefined ? "Kvorum" : plan.sourceName;
    const how = left && right ? "its code differs" : `only ${holder} has it`;
    plan.omissions.libraries++;
    process.stdout.write(`left behind: function library ${name}: ${how}\n`);
  }
}
