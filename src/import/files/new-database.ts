// Creates the data directory of a single node from Redis's files.
import type { OpenOptions } from "../../embedded/open.ts";
import { hasWeakSync } from "../../platform/system/runtime.ts";
import { retryController } from "../context.ts";
import { noOmissions } from "../summary.ts";
import { importFiles } from "./import-files.ts";
import { withPrivateDatabase } from "./scratch.ts";

/**
 * Imports `path`, which may have no keys, into a new database and closes it. Only this process can
 * use the database in the meantime.
 *
 * @returns True if all data was imported.
 */
export function importNewDatabase(
  path: string,
  directory: string,
  options: Pick<OpenOptions, "engine" | "compression" | "maxMemory">,
): Promise<boolean> {
  const fsync = hasWeakSync() ? "everysec" : "always";
  return withPrivateDatabase(directory, { ...options, fsync }, (target) =>
    importFiles(path, {
      target,
      database: null,
      existing: "refuse",
      deletes: false,
      onlyCompares: false,
      allowsEmpty: true,
      omissions: noOmissions(),
      signal: retryController().signal,
    }),
  );
}
