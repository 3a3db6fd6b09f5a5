// Prepares the data directory before a node opens it, and imports Redis's files if that is asked
// for. The import fills a separate directory, so that an interrupted one is never served.
import { existsSync, readdirSync, statSync } from "node:fs";
import { mkdir, readdir, readlink, realpath, rename, rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { codeOf, DbError } from "../base/errors.ts";
import { shellQuote } from "../base/shell-quote.ts";
import { LAST_START_FILE } from "../bootstrap/last-start.ts";
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import { IDENTITY_FILE } from "../cluster/data-dir/identity.ts";
import { lockDirectory } from "../cluster/data-dir/lock-directory.ts";
import { NodeDisk } from "../platform/system/node-disk.ts";
import { NodeNetwork } from "../platform/system/node-network.ts";
import { findRedisData, findRedisFiles, rejectRedisData } from "./config/redis/data-files.ts";
import type { ServerConfig } from "./config/server-config.ts";
import { badConfig } from "./config/setting.ts";

/** Holds the imported database, first as `partial` and then as `complete`. */
const IMPORT_DIRECTORY = "redis-import";
/** Receives Redis's files once they are outdated, so that no backup job keeps copying them. */
const FORMER_DIRECTORY = "former-redis-files";
const SEGMENT_NAME = /^(wal|old)-\d+\.log$/;
/** Debian's server is a link to `redis-check-rdb`. */
const SERVER_PROGRAM = /^(redis|valkey|keydb)-(server|check-rdb)/;

/** @throws DbError `REDIS_DATA`, `BAD_CONFIG`, or the error of a failed import. */
export async function prepareDataDirectory(
  config: ServerConfig,
  report: NodeLogReporter,
): Promise<void> {
  const { data, importsRedisData, bootstrapExpect } = config;
  if (existsSync(join(data, IDENTITY_FILE))) {
    rejectNewerFiles(config);
    return moveRedisFilesAside(config, report);
  }
  const joinsCluster = config.join.length > 0 && bootstrapExpect === 0;
  const work = join(data, IMPORT_DIRECTORY);
  const [partial, complete] = [join(work, "partial"), join(work, "complete")];
  // A crash after the last move leaves the directory behind, but empty.
  const isComplete = (): boolean => existsSync(join(complete, IDENTITY_FILE));
  if (!isComplete()) {
    await rejectForeignLog(data);
    if (!importsRedisData || bootstrapExpect > 1 || joinsCluster) rejectRedisData(config);
    const [file] = findRedisData({ ...config, importsRedisData: true });
    if (file === undefined) {
      if (!importsRedisData || config.join.length > 0) return;
      const detail = `the node starts empty: it found no file of Redis to import in ${data}`;
      return report("warn", "check the configuration", { detail });
    }
    if (!importsRedisData) {
      if (joinsCluster) return;
      const detail = `the node starts empty, without Redis's data in ${file} (see kvorum import)`;
      return report("warn", "check the configuration", { detail });
    }
  }
  const disk = new NodeDisk();
  const lock = await lockDirectory(disk, work);
  try {
    // Another process may have finished the import before this one got the lock.
    const [file, ...others] = findRedisData(config);
    if (file !== undefined && !isComplete()) {
      await requireFreePort(config);
      await requireNoServerIn(findRedisFiles(config)[0]!.directory);
      for (const path of [partial, complete]) await rm(path, { recursive: true, force: true });
      if (others.length > 0) {
        const detail = `${file} is imported, and ${others.join(", ")} is not (see --appendonly)`;
        report("warn", "check the configuration", { detail });
      }
      await importInto(partial, file, config);
      await rename(partial, complete);
      await disk.syncDirectory(work);
      report("info", "Redis's data imported", { file });
    }
    if (isComplete()) {
      await moveDatabase(disk, complete, data);
      await moveRedisFilesAside(config, report);
    }
  } finally {
    await lock.release();
  }
  await rm(work, { recursive: true, force: true });
}

/**
 * Files that are older than the node were left by an import of release 0.6.0, or by one that was
 * interrupted at its very end. A node that has recorded a start had no such files.
 */
function rejectNewerFiles(config: ServerConfig): void {
  const { data } = config;
  // A conversion rewrites the identity file, and a copy gets a new directory for its log.
  const logMs = statSync(join(data, "log"), { throwIfNoEntry: false })?.birthtimeMs || Infinity;
  const createdMs = Math.min(statSync(join(data, IDENTITY_FILE)).mtimeMs, logMs);
  const isOlder = (path: string): boolean => {
    const stats = statSync(path);
    if (!stats.isDirectory()) return stats.mtimeMs <= createdMs;
    return readdirSync(path).every((name) => isOlder(join(path, name)));
  };
  for (const { path: file, parts } of findRedisFiles(config)) {
    if (parts.every(isOlder) && !existsSync(join(data, LAST_START_FILE))) continue;
    throw new DbError(
      "REDIS_DATA",
      `${file} has appeared or changed since the node in ${data} was created, so it may have ` +
        "newer data. To keep the node's data, move Redis's files away. To use theirs, import " +
        "them into a node with another --data directory",
      { file },
    );
  }
}

async function moveRedisFilesAside(config: ServerConfig, report: NodeLogReporter): Promise<void> {
  for (const file of findRedisFiles(config).flatMap(({ parts }) => parts)) {
    const [parent, name] = [dirname(file), basename(file)];
    let aside = join(parent, FORMER_DIRECTORY);
    for (let copy = 2; existsSync(join(aside, name)); copy++)
      aside = join(parent, `${FORMER_DIRECTORY}-${copy}`);
    try {
      await mkdir(aside, { recursive: true, mode: 0o700 });
      await rename(file, join(aside, name));
      for (const directory of [aside, parent]) await new NodeDisk().syncDirectory(directory);
    } catch (error) {
      throw new DbError(
        "REDIS_DATA",
        `the node has its own data, so ${file} is outdated, but it cannot be moved aside ` +
          `(${String(error)}). Move or unmount it, and start the node again`,
        { file },
      );
    }
    report("warn", "Redis's files moved aside", { file, to: aside });
  }
}

/** A running Redis would lose its files, and the import would lack its last writes. */
async function requireFreePort({ bind, port, ipv6Only }: ServerConfig): Promise<void> {
  const network = new NodeNetwork({ ipv6Only });
  try {
    for (const host of bind) await (await network.listen(host, port, () => null)).close();
  } catch (error) {
    if (codeOf(error) !== "EADDRINUSE") throw error;
    throw new DbError(
      "REDIS_DATA",
      `port ${port} is in use. Stop Redis before its files are imported`,
    );
  }
}

/** Finds a server on any port by its working directory, which is its `dir`. Needs Linux. */
async function requireNoServerIn(directory: string): Promise<void> {
  const real = await realpath(directory);
  const pids = (await readdir("/proc").catch(() => [])).filter((name) => /^\d+$/.test(name));
  for (const pid of pids) {
    // A process may have exited, or belong to another user.
    const read = (link: string): Promise<string> =>
      readlink(`/proc/${pid}/${link}`).catch(() => "");
    if ((await read("cwd")) !== real || !SERVER_PROGRAM.test(basename(await read("exe")))) continue;
    throw new DbError(
      "REDIS_DATA",
      `process ${pid} is a Redis server in ${directory}. Stop Redis before its files are ` +
        "imported. If that server uses other files, move these into a directory of their own",
    );
  }
}

async function importInto(directory: string, file: string, config: ServerConfig): Promise<void> {
  const { importNewDatabase } = await import("../import/files/new-database.ts");
  const { engine, compression, maxMemoryBytes } = config;
  const options = engine === "disk" ? { engine, compression, maxMemory: maxMemoryBytes } : {};
  // The first process of a container ignores the signals for which it has no handler.
  const stop = (): never => process.exit(0);
  process.on("SIGTERM", stop).on("SIGINT", stop);
  try {
    if (await importNewDatabase(file, directory, options)) return;
  } finally {
    process.off("SIGTERM", stop).off("SIGINT", stop);
  }
  throw new DbError(
    "REDIS_DATA",
    `some data of ${file} cannot be imported, so the node does not start. See the messages ` +
      "above. To accept the loss, start the node with another --data directory and without " +
      `--import-redis-data, and run \`kvorum import ${shellQuote(file)}\``,
    { file },
  );
}

/** Moves the identity file last. Until it has arrived, the next start continues the move. */
async function moveDatabase(disk: NodeDisk, from: string, to: string): Promise<void> {
  // The recorded configuration is that of the import, not of this node.
  const names = (await readdir(from)).filter(
    (name) => name !== IDENTITY_FILE && name !== LAST_START_FILE,
  );
  for (const group of [names, [IDENTITY_FILE]]) {
    for (const name of group) await rename(join(from, name), join(to, name));
    await disk.syncDirectory(to);
    await disk.syncDirectory(from);
  }
}

/** A folder `log` without any WAL segment belongs to another program, not to a damaged node. */
async function rejectForeignLog(data: string): Promise<void> {
  // The node itself explains why a directory cannot be read.
  const names = await readdir(join(data, "log")).catch(() => []);
  if (names.length === 0 || names.some((name) => SEGMENT_NAME.test(name))) return;
  throw badConfig(
    `${data} has a folder "log" of another program, and Kvorum needs that name. Give the node ` +
      `its own directory, for example with --data ${shellQuote(join(data, "kvorum"))}`,
  );
}
