// Limits for backups, exports and external Redis replicas.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link backupLimits}. */
export type BackupLimit =
  | "backupChunkBytes"
  | "backupLagMsMax"
  | "backupOfflineMsMax"
  | "backupLogBytesMin"
  | "backupBaseMsMax"
  | "backupRotationMsMax"
  | "backupVerifyBytesMax"
  | "backupRecordsMax"
  | "s3FollowMs"
  | "s3PartBytes"
  | "s3PartsInFlightMax"
  | "s3ReplyBytesMax"
  | "s3PageKeys"
  | "s3PrefixBytesMax"
  | "s3IdleMsMax"
  | "s3DrainBytesMin"
  | "s3RetryMsMax"
  | "s3FirstRetryMsMax"
  | "s3DeniedRetryMsMax"
  | "s3DeniedMsMax"
  | "s3LeaseMs"
  | "historyChangesMax"
  | "exportListedKeysMax"
  | "restoredTokenMs"
  | "redisReplicaUnresponsiveMsMax"
  | "redisReplicaPauseMsMax"
  | "redisReplicasOfflineMax"
  | "redisReplicaOffsetsMax";

const HOUR_MS = 3_600_000;

/** The value and documentation of each backup limit. */
export const backupLimits: Record<BackupLimit, Limit> = {
  backupChunkBytes: {
    value: MIB,
    unit: "bytes",
    description:
      "Data that a node sends to a backup in one reply, so that its clients are not delayed.",
    whenExceeded: "The backup sends another request. A single Raft log entry may be larger.",
    simulatedRange: [KIB, 16 * KIB],
    isInternal: true,
  },
  backupLagMsMax: {
    value: 5_000,
    unit: "ms",
    description: "Time that a backup waits for a lagging replica.",
    whenExceeded: "The backup reads from another replica.",
    simulatedRange: [200, 1_000],
    isInternal: true,
  },
  backupOfflineMsMax: {
    value: HOUR_MS,
    unit: "ms",
    description:
      "Time for which Raft log is kept on disk for a `kvorum backup --follow` that has stopped.",
    whenExceeded:
      "The log is deleted, which leaves a gap in the backup. Exceeding `catchUpLogBytesMin` does " +
      "the same.",
    simulatedRange: [1_000, 10_000],
  },
  backupLogBytesMin: {
    value: 256 * MIB,
    unit: "bytes",
    description:
      "Raft log after a base snapshot, or the snapshot's size if that is more. Bounds restore " +
      "time.",
    whenExceeded: "The backup takes a new base snapshot.",
    simulatedRange: [KIB, 64 * KIB],
    isInternal: true,
  },
  backupBaseMsMax: {
    value: 24 * HOUR_MS,
    unit: "ms",
    description:
      "Age of a base snapshot. `--keep` can delete old recovery points only together with their " +
      "base.",
    whenExceeded: "The backup takes a new base snapshot.",
    simulatedRange: [2_000, 20_000],
    isInternal: true,
  },
  backupRotationMsMax: {
    value: 60_000,
    unit: "ms",
    description:
      "Time for which `--follow` appends to the same files. `--after` has to wait until they are " +
      "complete.",
    whenExceeded: "The files are completed, and new files are started.",
    simulatedRange: [500, 5_000],
    isInternal: true,
  },
  backupVerifyBytesMax: {
    value: 1024 * MIB,
    unit: "bytes",
    description:
      "Data in earlier files that an incremental backup verifies before it builds on them.",
    whenExceeded: "Only the length of the remaining files is checked. `--check` reads all of them.",
    simulatedRange: [KIB, 64 * KIB],
  },
  backupRecordsMax: {
    value: 8,
    unit: "number",
    description: "Backup directories that the cluster keeps a record of in its system data.",
    whenExceeded: "The record of the directory with the oldest latest recovery point is dropped.",
    isInternal: true,
  },
  s3FollowMs: {
    value: 10_000,
    unit: "ms",
    description: "Interval at which `--follow` uploads new writes to a bucket.",
    whenExceeded: "Writes since the last upload are not in the backup yet.",
  },
  s3PartBytes: {
    value: 8 * MIB,
    unit: "bytes",
    description:
      "Data in one upload request. Parts are larger for a file that would need over " +
      "9,900 of them.",
    whenExceeded: "The file is sent as a multipart upload.",
    isInternal: true,
  },
  s3PartsInFlightMax: {
    value: 4,
    unit: "number",
    description: "Parts of a file that are uploaded at the same time.",
    whenExceeded: "The backup waits before it fetches more data.",
    isInternal: true,
  },
  s3ReplyBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    description: "Size of a reply from S3 or STS.",
    whenExceeded: "The command fails with `S3_REFUSED`.",
  },
  s3PageKeys: {
    value: 1_000,
    unit: "number",
    description: "Objects in one page of a bucket listing.",
    whenExceeded: "The next page is requested.",
    isInternal: true,
  },
  s3PrefixBytesMax: {
    value: 512,
    unit: "bytes",
    description: "Length of the prefix in an `s3://` URL.",
    whenExceeded: "The command fails with `BAD_CONFIG`.",
  },
  s3IdleMsMax: {
    value: 30_000,
    unit: "ms",
    description: "Time for which a request to S3 or STS may transfer no data.",
    whenExceeded: "The connection is closed, and the request is retried.",
  },
  s3DrainBytesMin: {
    value: 32 * 1024,
    unit: "bytes",
    description: "Data that is assumed to leave a request's network buffers each second.",
    whenExceeded: "On a slower connection, the remaining time counts towards `s3IdleMsMax`.",
    isInternal: true,
  },
  s3RetryMsMax: {
    value: 60_000,
    unit: "ms",
    description: "Time for which a failed request to S3 is retried.",
    whenExceeded: "The command fails with `S3_UNAVAILABLE`. A running `--follow` continues to try.",
  },
  s3FirstRetryMsMax: {
    value: 3_000,
    unit: "ms",
    description:
      "The same time before S3 has first replied, and after a request has run out of retries.",
    whenExceeded: "As for `s3RetryMsMax`.",
  },
  s3DeniedRetryMsMax: {
    value: 15_000,
    unit: "ms",
    description: "Time for which a denied request is retried, if S3 allowed its operation before.",
    whenExceeded: "The command fails with `S3_DENIED`. A running `--follow` continues to try.",
  },
  s3DeniedMsMax: {
    value: 300_000,
    unit: "ms",
    description: "Time for which a running `--follow` continues while S3 or STS denies access.",
    whenExceeded: "It fails with `S3_DENIED`, so that a restart can supply new keys.",
  },
  s3LeaseMs: {
    value: 20_000,
    unit: "ms",
    description:
      "Time for which a backup that no longer renews its lease remains the only writer " +
      "of a bucket prefix.",
    whenExceeded: "Another backup may take over, and the first one then fails with `BACKUP_BUSY`.",
  },
  historyChangesMax: {
    value: 100_000,
    unit: "number",
    description: "Changes per shard that `kvorum backup --history` keeps in memory.",
    whenExceeded: "It shows the first changes, and the `--since` value with which to continue.",
  },
  exportListedKeysMax: {
    value: 5,
    unit: "number",
    description: "Keys that `kvorum export` lists for each warning in its report.",
    whenExceeded: "Further keys are only counted.",
  },
  restoredTokenMs: {
    value: HOUR_MS,
    unit: "ms",
    description:
      "Time for which the idempotency tokens (`KV.ONCE`) in a backup stay valid after a restore.",
    whenExceeded: "A write with such a token runs again.",
  },
  redisReplicaUnresponsiveMsMax: {
    value: 60_000,
    unit: "ms",
    description:
      "Time that a node waits for a Redis replica or `redis-cli --rdb` that does not read or " +
      "respond.",
    whenExceeded: "The connection is closed, and the next waiting replica is served.",
  },
  redisReplicaPauseMsMax: {
    value: 30_000,
    unit: "ms",
    description: "Delay before each full resync of a Redis replica that needs them repeatedly.",
    whenExceeded: "The delay starts at 1 second and doubles each time, up to this limit.",
    isInternal: true,
  },
  redisReplicasOfflineMax: {
    value: 16,
    unit: "number",
    description: "Disconnected Redis replicas whose positions a node keeps in memory.",
    whenExceeded: "The replica that disconnected first needs a full resync.",
  },
  redisReplicaOffsetsMax: {
    value: 1_024,
    unit: "number",
    description:
      "Offsets from which a Redis replica can resume. At most one is recorded per second.",
    whenExceeded: "A replica that reconnects with an older offset needs a full resync.",
    isInternal: true,
  },
};
