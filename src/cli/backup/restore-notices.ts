// Formats the notices of a restore or export: where the data came from, and what is missing.
import { BackupDirectory } from "../../backup/backup-directory.ts";
import type { BulkChange } from "../../backup/bulk-changes.ts";
import type { RestoreResult } from "../../backup/restore.ts";
import type { RestoreLosses } from "../../backup/salvage/reconcile.ts";
import type { SalvageResult } from "../../backup/salvage/salvage.ts";
import type { IncompleteTransaction, TransactionPart } from "../../backup/salvage/transactions.ts";
import { newestCompleteRecoveryPoint, timeText } from "../../backup/restore-chain.ts";
import { viewOf } from "../../base/bytes.ts";
import type { SlotRange } from "../../cluster/rebalance/shard-plan.ts";
import type { RevokedLock } from "../../commands/locks/held-locks.ts";
import { DATABASE_COUNT, RecordType } from "../../storage/keyspace.ts";
import type { ShardState } from "../../replica/apply/applier.ts";
import { keyText as keyTextIn } from "../../import/context.ts";
import { POSITION_KEY } from "../../import/replay/lanes.ts";
import { quoted, readableText } from "../../terminal/reply-format.ts";
import type { RestoreSource } from "./restore-source.ts";
import { counted, countText } from "../../import/import-progress.ts";

/** Longer lists are shortened on the terminal. */
const SHOWN_ITEMS = 10;

/**
 * Returns false if data is known to be lost. The last writes of each shard, which a surviving
 * replica may never have received, do not count as lost.
 */
export function isComplete(restored: RestoreResult | SalvageResult): boolean {
  const { losses, bulkChanges = [] } = restored;
  if (bulkChanges.length > 0) return false;
  if (losses === undefined) return true;
  const { missingShards, emptySlots, outdatedSlots, incompleteTransactions } = losses;
  const corrupt =
    "replicas" in restored ? [...restored.corruptValues, ...restored.truncatedLogs] : [];
  const gaps = [missingShards, emptySlots, outdatedSlots, incompleteTransactions, corrupt];
  return gaps.every(({ length }) => length === 0);
}

/** Returns lines that describe the source and the gaps. There are none for a complete backup. */
export async function noticesOf(
  restored: RestoreResult | SalvageResult,
  source: RestoreSource,
): Promise<string[]> {
  const { losses, bulkChanges = [] } = restored;
  const lines = bulkChanges.map((each) => `warning: this time is within ${bulkChangeText(each)}`);
  if (losses === undefined) return lines;
  lines.push(...("replicas" in restored ? replicaLines(restored) : []), ...lossLines(losses));
  if (!(source instanceof BackupDirectory) || losses.missingShards.length === 0) return lines;
  const complete = await newestCompleteRecoveryPoint(source);
  const other = complete && ` The newest complete one is --at ${timeText(complete.timeMs)}.`;
  return [`This recovery point is partial.${other ?? ""}`, ...lines];
}

/** Describes a bulk operation, and the time that precedes all of its changes. */
export function bulkChangeText(change: BulkChange): string {
  const { action, database, prefix, fromMs, isStartKnown } = change;
  const keys = `${quoted(prefix)}${database === 0 ? "" : ` in database ${database}`}`;
  const noun = action === "delete" ? "deletion" : "expiration";
  const start = isStartKnown ? "" : `, which started before ${timeText(fromMs)}`;
  const advice = isStartKnown ? `with --at ${timeText(fromMs - 1)}` : "an earlier time";
  return `a bulk ${noun} of the prefix ${keys}${start}. For all keys, restore ${advice}`;
}

/** Returns a bulk operation for `--json`. `before` is the time to restore, if it is known. */
export function bulkChangeJson(change: BulkChange): object {
  const { action, database, prefix, fromMs, isStartKnown } = change;
  const before = isStartKnown ? timeText(fromMs - 1) : null;
  return { action, database, prefix: readableText(prefix), before };
}

/** Returns the result for `--json` and the report file, with key names as text. */
export function restoreResultJson(restored: RestoreResult | SalvageResult): object {
  const { clusterId: _clusterId, losses, revokedLocks, bulkChanges, ...rest } = restored;
  const details = {
    ...rest,
    bulkChanges: bulkChanges?.map(bulkChangeJson),
    lockCount: revokedLocks.length,
    locks: revokedLocks.map(lockText),
  };
  if (losses === undefined) return { ...details, isComplete: isComplete(restored) };
  const incompleteTransactions = losses.incompleteTransactions.map(({ timeMs, parts }) => ({
    timeMs,
    parts: parts.map((part) => ({ ...part, keys: part.keys.map(keyText) })),
  }));
  return { ...details, isComplete: isComplete(restored), ...losses, incompleteTransactions };
}

/** Returns lines that list the held locks whose tokens were revoked. */
export function lockLines({ revokedLocks }: RestoreResult): string[] {
  if (revokedLocks.length === 0) return [];
  const count = counted(revokedLocks.length, "lock");
  return [
    `Restored unchanged, but without a valid fencing token: ${count}.`,
    ...shortened(revokedLocks, (lock) => `lock ${lockText(lock)}`).map((text) => `  ${text}`),
    "KV.LOCK treats these keys as free. See docs/guides/locks-and-rate-limits.md.",
  ];
}

function lockText({ database, key }: RevokedLock): string {
  return keyTextIn(database, key);
}

/** Returns one line for each import that had not finished when this shard was saved. */
export function unfinishedImports({ keyspace }: ShardState): string[] {
  const key = Buffer.from(POSITION_KEY);
  const lines: string[] = [];
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const ref = keyspace.find(database, viewOf(key), 0, key.length);
    if (ref === 0 || keyspace.typeOf(ref) !== RecordType.string) continue;
    const position = Buffer.from(keyspace.valueBytesOf(ref));
    const flag = position.includes(`"database":${database},`) ? ` --db ${database}` : "";
    lines.push(
      "An import was still in progress at the recovery point, so keys may be missing and " +
        "expiration times may be postponed. In the cluster that receives this data, run: kvorum " +
        `import --detach${flag}`,
    );
  }
  return lines;
}

function replicaLines(restored: SalvageResult): string[] {
  const { replicas, skippedReplicas, corruptValues, truncatedLogs } = restored;
  const lines = replicas.map(({ shard, directory, node, lastIndex, timeMs }) => {
    const time = timeMs === 0 ? "" : ` at ${timeText(timeMs)}`;
    return `  shard ${shard}: node ${node} (${directory}), up to entry ${lastIndex}${time}`;
  });
  lines.push(
    "Writes that had not reached these replicas are absent, even if they were acknowledged.",
    "The last writes that were never acknowledged may be present.",
    ...skippedReplicas.map(
      ({ shard, directory, reason }) => `Skipped shard ${shard} in ${directory}: ${reason}`,
    ),
    ...truncatedLogs.map(
      (directory) =>
        `TRUNCATED: the end of the write-ahead log in ${directory} is missing. Its writes are ` +
        "lost, unless another of the directories has them.",
    ),
  );
  if (corruptValues.length === 0) return lines;
  return [
    ...lines,
    "CORRUPT values were copied. Restore from another node, or remove their keys from the new " +
      "directory with kvorum check --repair:",
    ...shortened(corruptValues).map((message) => `  ${message}`),
  ];
}

function lossLines(losses: RestoreLosses): string[] {
  const { missingShards, emptySlots, outdatedSlots, incompleteTransactions: named } = losses;
  const lines: string[] = [];
  if (missingShards.length > 0) {
    lines.push(
      `MISSING: ${missingShards.map((shard) => `shard ${shard}`).join(", ")}. Every cross-shard ` +
        "transaction, of any time, that involved a missing shard has lost its part there.",
    );
  }
  if (emptySlots.length > 0) lines.push(`EMPTY: the keys of ${slotsText(emptySlots)} are lost.`);
  if (outdatedSlots.length > 0) {
    lines.push(
      `OUTDATED: the keys of ${slotsText(outdatedSlots)} are from before a slot migration. ` +
        "Later writes to them are lost, including parts of cross-shard transactions.",
    );
  }
  if (named.length > 0) {
    lines.push(
      `HALF APPLIED, certainly or possibly: ${counted(named.length, "cross-shard transaction")}`,
      ...shortened(named, transactionText).map((text) => `  ${text}`),
    );
  }
  for (const { shard, slots, fromMs, toMs } of losses.risks) {
    const start = fromMs === 0 ? "" : `from ${timeText(fromMs)} `;
    const period = toMs === 0 ? "of any time" : `${start}up to ${timeText(toMs)}`;
    lines.push(
      `AT RISK: shard ${shard}, with ${slotsText(slots)}, may be missing its part of ` +
        `cross-shard transactions ${period}. The remaining logs do not show whether there were ` +
        "any.",
    );
  }
  return lines;
}

function transactionText({ timeMs, parts }: IncompleteTransaction): string {
  return `${timeMs === 0 ? "unknown time" : timeText(timeMs)}  ${parts.map(partText).join("; ")}`;
}

function partText({ shard, state, keys, hasAllKeys, slots = [] }: TransactionPart): string {
  const names = shortened(keys, (key) => JSON.stringify(keyText(key))).join(", ");
  const slotList = shortened(slots, String).join(", ");
  const unnamed = slotList === "" ? "unknown keys" : `keys in hash slots ${slotList}`;
  const what = hasAllKeys ? "entire databases" : names || unnamed;
  return `${state} in shard ${shard}: ${what}`;
}

function keyText(key: string): string {
  return readableText(Buffer.from(key, "latin1"));
}

function slotsText(ranges: readonly SlotRange[]): string {
  const count = ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);
  const list = shortened(ranges, ([first, last]) =>
    first === last ? `${first}` : `${first}-${last}`,
  );
  return `${counted(count, "hash slot")} (${list.join(", ")})`;
}

function shortened<T>(items: readonly T[], textOf: (item: T) => string = String): string[] {
  const shown = items.slice(0, SHOWN_ITEMS).map((item) => textOf(item));
  const more = items.length - shown.length;
  return more === 0 ? shown : [...shown, `and ${countText(more)} more`];
}
