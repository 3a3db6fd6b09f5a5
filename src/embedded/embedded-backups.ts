// Implements `db.backup` for an embedded database. Backups run one at a time.
import { resolve } from "node:path";
import { isBucketUrl } from "../backup/backup-store.ts";
import { copyNode } from "../backup/copy-node.ts";
import { DbError } from "../base/errors.ts";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { NodeDisk } from "../platform/system/node-disk.ts";
import { nodeRandom } from "../platform/system/node-random.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { keepAlive } from "../platform/system/process-hold.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import type { BackupOptions } from "./embedded-database.ts";

export class EmbeddedBackups {
  readonly #cluster: ClusterNode;
  readonly #server: RespServer;
  readonly #warn: (text: string) => void;
  /** Settles when no backup is running or queued. */
  #last: Promise<unknown> = Promise.resolve();
  #hasEnded = false;

  constructor(cluster: ClusterNode, server: RespServer, warn: (text: string) => void) {
    this.#cluster = cluster;
    this.#server = server;
    this.#warn = warn;
  }

  /** See `EmbeddedDatabase.backup`. */
  async write(target: string, options: BackupOptions = {}): Promise<void> {
    if (this.#hasEnded) throw new DbError("CLOSED", "the database is closed");
    if (typeof target !== "string" || target === "" || target === ":memory:") {
      throw new DbError("BAD_CALL", "backup() requires the path of a directory, or an S3 URL");
    }
    const isBucket = isBucketUrl(target);
    requireBackupOptions(options, isBucket);
    const path = resolve(target);
    const writing = this.#last.then(() =>
      isBucket ? this.#upload(target, options) : this.#copy(path),
    );
    this.#last = Promise.allSettled([writing]);
    await keepAlive(writing);
  }

  #copy(path: string): Promise<void> {
    const disk = new NodeDisk();
    const platform = { disk, clock: nodeClock, scheduler: nodeScheduler, random: nodeRandom };
    return copyNode(this.#cluster, platform, path);
  }

  async #upload(url: string, options: BackupOptions): Promise<void> {
    const { backUpToBucket } = await import("./bucket-backup.ts");
    await backUpToBucket(this.#server, url, options, this.#warn);
  }

  /** Rejects further backups, and resolves when the requested ones have finished. */
  async end(): Promise<void> {
    this.#hasEnded = true;
    await this.#last;
  }
}

/** Rejects unknown options too, because a misspelled `keyFile` would leave a backup unencrypted. */
function requireBackupOptions(options: BackupOptions, isBucket: boolean): void {
  if (typeof options !== "object" || options === null) {
    throw new DbError("BAD_CALL", "the options of backup() must be an object");
  }
  for (const [name, value] of Object.entries(options) as [string, unknown][]) {
    if (value === undefined) continue;
    if (!isBucket) throw new DbError("BAD_CALL", "backup() accepts options only with an S3 URL");
    const isPath = (name === "keyFile" || name === "spool") && typeof value === "string";
    if (isPath || (name === "keepMs" && typeof value === "number" && value > 0)) continue;
    const known = "keyFile and spool, which are paths, and keepMs, which is a positive number";
    throw new DbError("BAD_CALL", `invalid option ${name}: backup() accepts ${known}`);
  }
}
