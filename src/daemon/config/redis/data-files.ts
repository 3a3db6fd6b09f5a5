// Finds the data files of Redis. A new node must not start empty next to them, because that would
// look like a loss of all data. Nor may a node run next to them, because they would look current.
import { existsSync, readdirSync } from "node:fs";
import { basename, dirname, join } from "node:path";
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
  /** Redis's `dir`, which defaults to the working directory. Null without settings of Redis. */
  readonly directory: string | null;
  /** Whether the operator chose Kvorum's data directory, which may then differ from `directory`. */
  readonly isOverridden: boolean;
}

export const DEFAULT_REDIS_FILES: RedisFiles = {
  rdb: "dump.rdb",
  aof: "appendonly.aof",
  aofDirectory: "appendonlydir",
  prefersAof: false,
  directory: null,
  isOverridden: false,
};

/** A file that Redis would load. */
export interface RedisFile {
  readonly path: string;
  /** The `dir` of the Redis that would load it. */
  readonly directory: string;
  /** The files or the directory with its data, in the order in which to move them. */
  readonly parts: readonly string[];
}

/**
 * Returns the files of Redis that a new node lacks, starting with the one that Redis would load.
 * Returns none if the node has run before.
 */
export function findRedisData(config: ServerConfig): string[] {
  const names = [IDENTITY_FILE, REMOVED_DIRECTORY];
  const hasRun = names.some((name) => existsSync(join(config.data, name)));
  return hasRun ? [] : findRedisFiles(config).map(({ path }) => path);
}

/** Returns the files of Redis in the node's directories, in Redis's order of preference. */
export function findRedisFiles(config: ServerConfig): RedisFile[] {
  const { data, importsRedisData } = config;
  const files = config.redis?.files ?? DEFAULT_REDIS_FILES;
  const manifest = join(files.aofDirectory, `${files.aof}.manifest`);
  const logs = [manifest, files.aof];
  const names = files.prefersAof ? [...logs, files.rdb] : [files.rdb, ...logs];
  // A separate data directory is how an operator starts empty, to run `kvorum import` afterward.
  const other = files.isOverridden && !importsRedisData ? null : files.directory;
  return [...new Set([data, other ?? data])]
    .flatMap((directory) => names.map((name) => ({ name, directory, path: join(directory, name) })))
    .filter(({ path }) => existsSync(path))
    .map(({ name, directory, path }) => ({
      path,
      directory,
      parts: name === manifest ? aofParts(path, files) : [path],
    }));
}

/** Several servers can share the directory of an AOF, and the files of the others must stay. */
function aofParts(manifest: string, { aof, aofDirectory }: RedisFiles): string[] {
  const directory = dirname(manifest);
  const others = readdirSync(directory).filter((name) => name !== basename(manifest));
  const isShared =
    /^[./]*$/.test(aofDirectory) || others.some((name) => name.endsWith(".manifest"));
  if (!isShared) return [directory];
  const own = others.filter(
    (name) => name.replace(/\.\d+\.(base|incr)\.(aof|rdb)$/, "/") === `${aof}/`,
  );
  return [...own.map((name) => join(directory, name)), manifest];
}

/** @throws DbError `REDIS_DATA`, with the ways to import, if a new node has such files. */
export function rejectRedisData(config: ServerConfig): void {
  const { data, announce, port, tls, bootstrapExpect } = config;
  const [file] = findRedisData(config);
  if (file === undefined) return;
  if (config.join.length > 0 && bootstrapExpect === 0) {
    throw new DbError(
      "REDIS_DATA",
      `${file} contains Redis's data, but a node that joins a cluster gets the cluster's data. ` +
        `Move Redis's files away, or use --data ${shellQuote(join(data, "kvorum"))}`,
      { file },
    );
  }
  const address = `-h ${shellQuote(announce)} -p ${port || "PORT"}${tls === null ? "" : " --tls"}`;
  const atStart =
    bootstrapExpect > 1
      ? "--import-redis-data cannot be combined with --bootstrap-expect, so"
      : "To import it now, add --import-redis-data yes (or KVORUM_IMPORT_REDIS_DATA=yes). Or";
  throw new DbError(
    "REDIS_DATA",
    `${file} contains Redis's data. Stop Redis first. ${atStart} start this node from now on ` +
      `with --data ${shellQuote(join(data, "kvorum"))}. Then run:\n` +
      `  kvorum import ${shellQuote(file)} ${address}\n` +
      "If the node has a password, set KVORUM_CLI_AUTH. Afterward, move Redis's files away, " +
      "because Kvorum does not update them",
    { file },
  );
}
