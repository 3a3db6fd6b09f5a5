// Implements `db.backup("s3://...")`. It takes a recovery point as `kvorum backup` does, but
// through sessions inside the process, so the database needs no port and no local copy.
import { Backup, type BackupHost } from "../backup/backup.ts";
import { removeExpired } from "../backup/retention.ts";
import type { ConnectToNode } from "../backup/source-nodes.ts";
import { DbError } from "../base/errors.ts";
import { readCipher } from "../bootstrap/backup-encryption.ts";
import { openBucket } from "../bootstrap/open-bucket.ts";
import { embeddedClock } from "../platform/system/node-clock.ts";
import { nodeRandom } from "../platform/system/node-random.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { BucketStore } from "../s3/bucket-store.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { LocalClient, OWNER } from "../server/local-client.ts";
import type { BackupOptions } from "./embedded-database.ts";

/** How long requests to the node are retried. It is long enough for an election. */
const RETRY_MS_MAX = 30_000;

/** Adds a recovery point to the backup at `url`. */
export async function backUpToBucket(
  server: RespServer,
  url: string,
  { keyFile, spool, keepMs }: BackupOptions,
  warn: (text: string) => void,
): Promise<void> {
  const cipher = keyFile === undefined ? null : readCipher(keyFile);
  const bucket = openBucket(url, process.env, warn, embeddedClock);
  const store = new BucketStore(bucket, { cipher, spool, hasRetention: keepMs !== undefined });
  const host: BackupHost = {
    clock: embeddedClock,
    scheduler: nodeScheduler,
    random: nodeRandom,
    connect: connectorOf(server),
    isContinuous: false,
    retryTimeoutMs: RETRY_MS_MAX,
    ...(keepMs !== undefined && { baseMsMax: keepMs / 2 }),
    warn,
    onCorruption: ({ message }) => warn(`${message}: fetching a new base snapshot`),
  };
  const backup = await Backup.open(host, store);
  try {
    const recoveryPoint = await backup.take();
    try {
      await backup.report(recoveryPoint, store.location);
      if (keepMs !== undefined)
        await removeExpired(backup.directory, keepMs, embeddedClock.wallMs());
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      warn(`the backup was saved, but reporting it or deleting old ones failed: ${error.message}`);
    }
  } finally {
    await backup.close();
  }
}

function connectorOf(server: RespServer): ConnectToNode {
  return async (address) => {
    if (address !== null) {
      throw new DbError(
        "DISCONNECTED",
        "db.backup reads only from its own node: use kvorum backup",
      );
    }
    const client = new LocalClient(server, { remote: "embedded", isEmbedded: true, user: OWNER });
    return {
      call: async (...args) => (await client.callAll([args]))[0]!,
      close: () => client.close(),
    };
  };
}
