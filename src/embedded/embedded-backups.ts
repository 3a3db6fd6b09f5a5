// Implements `db.backup` for an embedded database. Backups run one at a time.
import { resolve } from "node:path";
import { isBucketUrl } from "../backup/backup-store.ts";
import { copyNode } from "../backup/copy-node.ts";
import { DbError } from "../base/errors.ts";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import { embeddedClock } from "../platform/system/node-clock.ts";
import { NodeDisk } from "../platform/system/node-disk.ts";
import { nodeRandom } from "../platform/system/node-random.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { keepAlive } from "../platform/system/process-hold.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import type { BackupOptions } from "./embedded-database.ts";
import { aName, aPositiveNumber } from "../client/input/checks.ts";
import { checkOptions, type OptionChecks } from "../client/input/options.ts";

const BUCKET_CHECKS: OptionChecks<BackupOptions> = {
  keyFile: aName,
  spool: aName,
  keepMs: aPositiveNumber,
};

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
    if (isBucket) checkOptions("db.backup", options, BUCKET_CHECKS);
    else checkOptions("db.backup to a directory", options as object, {});
    const path = resolve(target);
    const writing = this.#last.then(() =>
      isBucket ? this.#upload(target, options) : this.#copy(path),
    );
    this.#last = Promise.allSettled([writing]);
    await keepAlive(writing);
  }

  #copy(path: string): Promise<void> {
    const disk = new NodeDisk();
    const platform = { disk, clock: embeddedClock, scheduler: nodeScheduler, random: nodeRandom };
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
