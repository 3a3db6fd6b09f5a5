// Reads all files of a backup, and says which are not as they were written.
import { DbError } from "../base/errors.ts";
import type { BackupFolder } from "./folder.ts";
import { bytesOf, filesOf, type StoredFile } from "./moment.ts";
import { readStored } from "./stored-file.ts";
import { momentOrDamage } from "./timeline.ts";

/** What was found. */
export interface BackupCheck {
  readonly moments: number;
  readonly files: number;
  readonly bytes: number;
  /** Each names a file. */
  readonly damage: readonly DbError[];
}

/** @param onProgress Told how much is read, from 0 to 1. */
export async function checkBackup(
  folder: BackupFolder,
  onProgress: (done: number) => void = () => {},
): Promise<BackupCheck> {
  /** With the last moment that needs what is damaged. */
  const found: [DbError, number][] = [];
  const files = new Map<string, [StoredFile, number]>();
  const { numbers } = folder;
  for (let number = numbers[0] ?? 1; number <= (numbers.at(-1) ?? 0); number++) {
    const moment = await momentOrDamage(folder, number);
    if (moment instanceof DbError) found.push([moment, number]);
    else for (const file of filesOf(moment)) files.set(file.name, [file, number]);
  }
  const bytes = bytesOf([...files.values()].map(([file]) => file));
  let readBytes = 0;
  for (const [file, number] of files.values()) {
    try {
      for await (const { length } of readStored(folder, file)) {
        onProgress((readBytes += length) / bytes);
      }
    } catch (error) {
      if (!(error instanceof DbError) || error.code !== "BACKUP_DAMAGED") throw error;
      found.push([error, number]);
    }
  }
  // `--keep` may have removed the oldest ones meanwhile.
  await folder.list();
  const damage = found.flatMap(([error, number]) =>
    number < (folder.numbers[0] ?? 0) ? [] : [error],
  );
  return { moments: numbers.length, files: files.size, bytes, damage };
}
