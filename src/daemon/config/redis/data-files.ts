// Keeps a new node from starting empty next to the data files of Redis, which would look like a
// loss of all data. The files are never opened.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { DbError } from "../../../base/errors.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import { IDENTITY_FILE } from "../../../cluster/data-dir/identity.ts";
import { REMOVED_DIRECTORY } from "../../../cluster/membership/rejoin.ts";
import type { ServerConfig } from "../server-config.ts";

/** Where Redis would look for its data. */
export interface RedisFiles {
  readonly rdb: string;
  readonly aof: string;
  readonly aofDirectory: string;
  /** Whether Redis would load the AOF if both kinds of file exist. */
  readonly prefersAof: boolean;
  /** Redis's default directory, which is not Kvorum's. Null if a directory was specified. */
  readonly workingDirectory: string | null;
}

export const DEFAULT_REDIS_FILES: RedisFiles = {
  rdb: "dump.rdb",
  aof: "appendonly.aof",
  aofDirectory: "appendonlydir",
  prefersAof: true,
  workingDirectory: null,
};

/** @throws DbError `REDIS_DATA`, with the import command, if the node would start a new cluster. */
export function rejectRedisData(config: ServerConfig): void {
  const { data, announce, port, tls } = config;
  const joinsCluster = config.join.length > 0 && config.bootstrapExpect === 0;
  const hasRun = [IDENTITY_FILE, REMOVED_DIRECTORY].some((name) => existsSync(join(data, name)));
  if (joinsCluster || hasRun) return;
  const files = config.redis?.files ?? DEFAULT_REDIS_FILES;
  const logs = [join(files.aofDirectory, `${files.aof}.manifest`), files.aof];
  const names = files.prefersAof ? [...logs, files.rdb] : [files.rdb, ...logs];
  const file = [files.workingDirectory ?? data, data]
    .flatMap((directory) => names.map((name) => join(directory, name)))
    .find((path) => existsSync(path));
  if (file === undefined) return;
  const address = `-h ${shellQuote(announce)} -p ${port || "PORT"}${tls === null ? "" : " --tls"}`;
  throw new DbError(
    "REDIS_DATA",
    `${file} contains Redis's data, which Kvorum does not load at startup. Stop Redis, and from ` +
      `now on start this node with --data ${shellQuote(join(data, "kvorum"))}. Then run:\n` +
      `  kvorum import ${shellQuote(file)} ${address}\n` +
      "If the node has a password, set KVORUM_CLI_AUTH. Redis's files stay unchanged",
    { file },
  );
}
