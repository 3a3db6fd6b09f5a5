// Creates the data directory of a single node from Redis's files.
import { randomUUID } from "node:crypto";
import { setMaxListeners } from "node:events";
import { open, type OpenOptions } from "../../embedded/open.ts";
import { hasWeakSync } from "../../platform/system/runtime.ts";
import { noOmissions } from "../summary.ts";
import { importFiles } from "./import-files.ts";

/**
 * Imports `path`, which may have no keys, into a new database and closes it. Only this process can
 * use the database in the meantime.
 *
 * @returns True if all data was imported.
 */
export async function importNewDatabase(
  path: string,
  directory: string,
  options: Pick<OpenOptions, "engine" | "compression" | "maxMemory">,
): Promise<boolean> {
  const password = randomUUID();
  const listen = { port: 0, peerPort: 0, password, clusterSecret: randomUUID() };
  const fsync = hasWeakSync() ? "everysec" : "always";
  const database = await open(directory, { ...options, fsync, listen });
  const { signal } = new AbortController();
  setMaxListeners(0, signal);
  try {
    return await importFiles(path, {
      target: { host: "127.0.0.1", port: database.port!, user: "", password, tls: null },
      database: null,
      existing: "refuse",
      deletes: false,
      onlyCompares: false,
      allowsEmpty: true,
      omissions: noOmissions(),
      signal,
    });
  } finally {
    await database.close();
  }
}
