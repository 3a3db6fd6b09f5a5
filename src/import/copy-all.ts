// Copies all keys of the selected databases from a server to Kvorum, and deletes extra keys for
// `--delete`.
import { copyKey } from "./copy-key.ts";
import { countText, ImportProgress, type ImportSize, keysText } from "./import-progress.ts";
import { expiryOf, type ServerLink } from "./server-link.ts";
import {
  type ImportPlan,
  keyText,
  withContext,
  withRetries,
  type ImportContext,
} from "./context.ts";
import { isPositionKey } from "./replay/lanes.ts";
import { extraKeys } from "./batch-compare.ts";
import { scan, visitAll } from "./walk.ts";
import { numberOf } from "../client/replies.ts";

/**
 * Copies all keys, and lists those that cannot be copied.
 *
 * @param total The estimated size of the data, for the progress display.
 * @returns True if no key failed.
 */
export async function copyAll(
  plan: ImportPlan,
  databases: readonly number[],
  total: ImportSize,
): Promise<boolean> {
  const progress = new ImportProgress("copied", total);
  const counts = { copied: 0, kept: 0, gone: 0, failed: 0 };
  const keepsExisting = plan.existing === "keep";
  try {
    for (const database of databases) {
      await withContext(plan, database, progress, (context) =>
        visitAll(context, context.source, scan(context.source, context), async (key, bytes) => {
          const outcome = await copyKey(context, key, bytes, keepsExisting);
          counts[outcome.kind]++;
          if (outcome.kind === "failed") {
            progress.line.print(`not copied: ${keyText(database, key)}: ${outcome.reason}`);
          }
          progress.add(key, bytes);
        }),
      );
    }
  } finally {
    const sum = progress.end();
    process.stdout.write(
      `scanned ${sum}: ${countText(counts.copied)} copied${otherCountsText(counts)}\n`,
    );
  }
  return counts.failed === 0;
}

/** Deletes the keys in Kvorum that the source does not have. */
export async function deleteExtraKeys(
  plan: ImportPlan,
  databases: readonly number[],
): Promise<void> {
  const progress = new ImportProgress("scanned", { keys: 0, bytes: 0 });
  const count = (key: Buffer): void => progress.add(key, 0);
  let deleted = 0;
  try {
    for (const database of databases) {
      await withContext(plan, database, progress, (context) =>
        visitAll(context, context.target, extraKeys(context, count), async (key) => {
          if (await isOnlyInTarget(context, key)) {
            await withRetries(context, () => context.target.call("UNLINK", key));
            deleted++;
          }
          count(key);
        }),
      );
    }
  } finally {
    progress.end();
    process.stdout.write(`deleted ${keysText(deleted)} that ${plan.sourceName} does not have\n`);
  }
}

/**
 * Whether a key exists only in Kvorum. The keys that store the import's position do not count, and
 * neither does a key whose real expiration time has passed.
 */
export async function isOnlyInTarget(context: ImportContext, key: Buffer): Promise<boolean> {
  const has = async (link: ServerLink): Promise<boolean> =>
    numberOf(await withRetries(context, () => link.call("EXISTS", key))) === 1;
  const { source, target } = context;
  if (isPositionKey(key) || (await has(source))) return false;
  await context.catchUp?.();
  if (!target.hasDeferredExpiries) return has(target);
  // If the source is a Redis replica, it hides an expired key before it deletes it.
  const expireAtMs = await withRetries(context, () => expiryOf(target, key));
  return expireAtMs === 0 || (expireAtMs !== null && expireAtMs > Date.now());
}

function otherCountsText({ kept, gone, failed }: Readonly<Record<string, number>>): string {
  const parts = [
    kept! > 0 ? `${countText(kept!)} kept (already in Kvorum)` : "",
    gone! > 0 ? `${countText(gone!)} no longer in Redis` : "",
    failed! > 0 ? `${countText(failed!)} not copied` : "",
  ];
  return parts.flatMap((part) => (part === "" ? [] : [`, ${part}`])).join("");
}
