// `kvorum restore --prefix`: restores matching keys from a backup into a running cluster.
import { timeText } from "../../backup/restore-chain.ts";
import { DbError } from "../../base/errors.ts";
import type { ClientAddress } from "../../client/resp-client.ts";
import type { SlotRange } from "../../cluster/rebalance/shard-plan.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { type ConfirmFlags, confirm, printResult } from "../confirm.ts";
import { addressOf, type ConnectFlags, withClient } from "../connect-flags.ts";
import { EXIT_INCOMPLETE } from "../exit-codes.ts";
import { quoted } from "../../terminal/reply-format.ts";
import { keyText, retryController } from "../../import/context.ts";
import { countText, keysText } from "../../import/import-progress.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { callOrThrow } from "../../client/replies.ts";
import { KeyRestorer } from "./key-restorer.ts";
import { TemporaryDatabase, type TemporaryDatabaseOptions } from "./temporary-database.ts";
import { type BackupStoreFlags, openBackup } from "./open-store.ts";
import { withWorkDirectory } from "./work-directory.ts";

/** The parsed flags of `kvorum restore --prefix`. */
export interface RestoreKeysFlags extends BackupStoreFlags, ConnectFlags, ConfirmFlags {
  readonly at?: number;
  readonly expiries: "kept" | "moved";
  readonly db?: number;
  readonly slots?: readonly SlotRange[];
  readonly keep: boolean;
  readonly keepLocks?: boolean;
  readonly delete: boolean;
  readonly work?: string;
}

const EXPIRIES_HINT = "--expiries moved gives keys the TTL that they had at the recovery point";
const LOCK_REASONS = {
  lock: "its old fencing token would become valid again",
  unmarked:
    "it has the form of a lock, and may predate their marks. If it is no lock, add --keep-locks",
};

/**
 * Shows the effect, prompts for confirmation, and restores the keys that start with `prefix`.
 *
 * @returns The exit code.
 */
export async function restoreKeys(
  directory: string,
  prefix: Buffer,
  flags: RestoreKeysFlags,
): Promise<number> {
  const backupDir = await openBackup(directory, flags);
  // Check the connection and the credentials before the slow part begins.
  await withClient(flags, (client) => callOrThrow(client, "PING"));
  const progress = new ProgressLine();
  const all = Array.from({ length: DATABASE_COUNT }, (_, database) => database);
  const databases = flags.db === undefined ? all : [flags.db];
  const reportedReasons = new Set<string>();
  const onWait = (reason: string): void => {
    progress.end();
    if (!reportedReasons.has(reason)) process.stderr.write(`kvorum: waiting: ${reason}\n`);
    reportedReasons.add(reason);
  };
  const selection = { prefix, slots: flags.slots ?? null, keepsExisting: flags.keep };
  const job = {
    ...selection,
    keepsLocks: flags.keepLocks === true,
    target: addressOf(flags),
    progress,
    // It never aborts, because SIGINT and SIGTERM exit the process during a restore.
    signal: retryController().signal,
    onWait,
  };
  const restorers = new Map(databases.map((each) => [each, new KeyRestorer(job, each)]));
  const optionsIn = (work: string): TemporaryDatabaseOptions => ({
    // At `work` itself, a pending `mkdir` could undo the removal that a signal causes.
    directory: `${work}/data`,
    prefix,
    database: flags.db,
    atMs: flags.at ?? null,
    shiftsExpiries: flags.expiries === "moved",
    onExpiring: (database: number, key: Buffer, atMs: number) =>
      restorers.get(database)?.recordExpiring(key, atMs),
  });
  return withWorkDirectory(flags.work, (work) =>
    TemporaryDatabase.with(backupDir, optionsIn(work), progress, async (tempDb) => {
      if (!(await confirmAndRestore(tempDb, [...restorers.values()], job, flags))) return 1;
      const locks = [...restorers.values()].flatMap(({ omittedLocks }) => omittedLocks);
      return tempDb.isComplete && locks.every(({ kind }) => kind === "lock") ? 0 : EXIT_INCOMPLETE;
    }),
  ).finally(() => progress.end());
}

interface KeyRestoreContext {
  readonly prefix: Buffer;
  readonly target: ClientAddress;
  readonly progress: ProgressLine;
}

type KeyRestoreCounts = KeyRestorer["counts"];

function sumOf(restorers: readonly KeyRestorer[]): KeyRestoreCounts {
  const sum = { past: 0, present: 0, newer: 0, expired: 0, restored: 0, kept: 0, deleted: 0 };
  for (const { counts } of restorers) {
    for (const name of Object.keys(sum) as (keyof KeyRestoreCounts)[]) sum[name] += counts[name];
  }
  return sum;
}

/** Returns false if the cluster rejected any key. */
async function confirmAndRestore(
  tempDb: TemporaryDatabase,
  restorers: readonly KeyRestorer[],
  { prefix, target, progress }: KeyRestoreContext,
  flags: RestoreKeysFlags,
): Promise<boolean> {
  progress.show("comparing", null);
  for (const each of restorers) await each.survey(tempDb);
  progress.end();
  const [found, time] = [sumOf(restorers), timeText(tempDb.timeMs)];
  const which = selectionText(prefix, flags);
  const omitted = restorers.flatMap(({ database, omittedLocks }) =>
    omittedLocks.map(({ key, kind }) => ({ name: keyText(database, key), kind })),
  );
  const locks = omitted.map(({ name }) => name);
  if (found.past === 0 && locks.length === 0 && !(flags.delete && found.newer > 0)) {
    if (found.expired === 0)
      throw new DbError("NO_KEYS", `the backup has no keys${which} at ${time}`);
    const were = `the backup has ${keysText(found.expired)}${which} at ${time}`;
    throw new DbError("NO_KEYS", `${were}, but all have expired since then: ${EXPIRIES_HINT}`);
  }
  const address = `${target.host}:${target.port}`;
  const back = `restore ${keysText(found.past)}${which} as of ${time} into ${address}`;
  const outcome = flags.keep ? "already exist and will be kept" : "overwritten";
  const over = `${countText(found.present)} of them ${outcome}`;
  const newer = flags.delete ? found.newer : 0;
  const rest = unrestoredLines({ ...found, deleted: newer }, flags);
  if (locks.length > 0) rest.push(`${keysText(locks.length)} with a held lock: not restored`);
  const effect = [`${back}, ${over}`, ...rest].join("; ");
  if (!(await confirm(effect, flags))) return true;
  const failed = await applyRestore(tempDb, restorers, progress, flags);
  const done = sumOf(restorers);
  const { restored, kept, deleted, expired } = done;
  const lines = [
    `restored ${keysText(restored)}${which} as of ${time}`,
    ...(flags.keep ? [`${keysText(kept)} already in the cluster: not overwritten`] : []),
    ...unrestoredLines(done, flags),
    ...omitted.map(({ name, kind }) => `lock not restored: ${name}: ${LOCK_REASONS[kind]}`),
    ...failed.map((each) => `not restored: ${each}`),
  ];
  const result = { restored, kept, deleted, stayed: done.newer - deleted, expired, failed, locks };
  printResult(
    flags,
    { done: true, time, timeMs: tempDb.timeMs, isComplete: tempDb.isComplete, ...result },
    lines.join("\n"),
  );
  return failed.length === 0;
}

function selectionText(prefix: Buffer, { slots, db }: RestoreKeysFlags): string {
  const ranges = slots?.map(([first, last]) => (first === last ? first : `${first}-${last}`));
  return [
    prefix.length === 0 ? "" : ` with the prefix ${quoted(prefix)}`,
    ranges === undefined ? "" : ` in hash slots ${ranges.join(",")}`,
    db === undefined ? "" : ` in database ${db}`,
  ].join("");
}

/** Restores the keys and applies `--delete`. @returns Each rejected key with the reason. */
async function applyRestore(
  tempDb: TemporaryDatabase,
  restorers: readonly KeyRestorer[],
  progress: ProgressLine,
  flags: RestoreKeysFlags,
): Promise<string[]> {
  const failed: string[] = [];
  const { past } = sumOf(restorers);
  const reportInterruption = (): void => {
    progress.end();
    const done = `${countText(sumOf(restorers).restored)} of ${keysText(past)}`;
    process.stderr.write(
      `kvorum: stopped after ${done}: run the command again to restore all keys\n`,
    );
  };
  const onBatch = (): void => {
    const { restored } = sumOf(restorers);
    progress.show(`${countText(restored)} of ${keysText(past)}`, restored / past);
  };
  process.on("exit", reportInterruption);
  for (const each of restorers) {
    await each.restore(tempDb, onBatch, (key, reason) => {
      failed.push(`${keyText(each.database, key)}: ${reason}`);
    });
  }
  // Delete nothing after a failure: a key created since the recovery point may hold the only copy
  // of data that was not restored.
  if (flags.delete && failed.length === 0) for (const each of restorers) await each.deleteNewer();
  process.off("exit", reportInterruption);
  progress.end();
  return failed;
}

/** Describes what happens to the keys that are not restored: newer keys and expired keys. */
function unrestoredLines(
  { newer, deleted, expired }: KeyRestoreCounts,
  flags: RestoreKeysFlags,
): string[] {
  const hint = flags.keep ? "" : " (--delete deletes them)";
  const advice = flags.delete ? ", because some keys were not restored" : hint;
  const outcome = deleted ? "deleted" : `left unchanged${advice}`;
  return [
    newer === 0 ? "" : `${keysText(newer)} that did not exist at the recovery point: ${outcome}`,
    expired === 0
      ? ""
      : `${keysText(expired)} expired since the recovery point: not restored (${EXPIRIES_HINT})`,
  ].filter((part) => part !== "");
}
