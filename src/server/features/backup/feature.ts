// KV.BACKUP, the internal commands through which `kvorum backup` reads from nodes. See
// docs/internals/backups.md.
import { bufferPool } from "../../../base/buffer-pool.ts";
import { viewOf } from "../../../base/bytes.ts";
import { codeOf, DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import {
  BACKUP_PREFIX,
  decodeBackupStatus,
  encodeBackupStatus,
} from "../../../cluster/backup/backup-status-record.ts";
import { BackupSource } from "../../../cluster/backup/backup-source.ts";
import type { ClusterNode } from "../../../cluster/cluster-node.ts";
import { SHARDS_MAX } from "../../../cluster/rebalance/shard-plan.ts";
import { integerArgument } from "../../../commands/arguments.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../../../commands/errors.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import {
  container,
  isPlainName,
  type SessionCommandRow,
  argumentText,
} from "../../commands/family.ts";
import type { Feature, FeaturePart } from "../../core/feature.ts";
import { deferReply } from "../../core/deferred-replies.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";
import { backupReports } from "../../report/backup-report.ts";

const NOT_BEGUN = "ERR send KV.BACKUP BEGIN first";
const NAME_BYTES_MAX = 64;

/**
 * Tracks the connections through which backups read. When a connection closes, the snapshots and
 * logs that were retained for it are released.
 */
class BackupSessions implements FeaturePart {
  cluster: ClusterNode | null = null;
  readonly sources = new Map<Session, BackupSource>();
  readonly #server: RespServer;

  constructor(server: RespServer) {
    this.#server = server;
  }

  onReset(session: Session): void {
    this.onClosed(session);
  }

  onClosed(session: Session): void {
    const source = this.sources.get(session);
    this.sources.delete(session);
    source?.close().catch((error: unknown) => this.#server.reportFailure("KV.BACKUP", error));
  }
}

/**
 * The result of a subcommand. Bytes are sent unchanged, undefined as OK, null as a null reply, and
 * any other value as JSON.
 */
type BackupResult = Uint8Array | object | null | void;

/** Defers the reply until `work` has finished. */
function replyWith(session: Session, work: () => Promise<BackupResult> | BackupResult): void {
  const respond = deferReply(session);
  const finish = async (): Promise<void> => {
    try {
      const done = await work();
      respond((reply) => write(done, reply));
    } catch (error) {
      const isRejection = error instanceof DbError && error.code === "REFUSED";
      // An error without a code is a bug, and must crash the process. Disk errors have codes.
      if (codeOf(error) === null) throw error;
      const { message } = error as Error;
      respond((reply) => reply.error(isRejection ? message : `TRYAGAIN ${message}`));
    }
  };
  void finish();
}

function write(done: BackupResult, reply: ReplyWriter): void {
  if (done === undefined) reply.ok();
  else if (done === null) reply.nil();
  else {
    const bytes = done instanceof Uint8Array ? done : Buffer.from(JSON.stringify(done));
    reply.bulk(bytes, viewOf(bytes), 0, bytes.length);
    bufferPool.release(bytes);
  }
}

function clusterOf({ server }: Session): ClusterNode {
  const { cluster } = server.get(BackupSessions);
  if (cluster === null)
    throw new DbError(
      "REFUSED",
      "ERR this command is unavailable because the server is not attached to a node",
    );
  return cluster;
}

function cut(session: Session, args: Args, reply: ReplyWriter): void {
  const { level } = session.server;
  const isPartial = args.count > 2;
  if (isPartial && (!args.is(2, "PARTIAL") || args.count - 3 > SHARDS_MAX)) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const without = Array.from({ length: args.count - 3 }, (_, at) => integerArgument(args, 3 + at));
  if (!without.every((shard) => Number.isSafeInteger(shard) && shard > SYSTEM_SHARD)) {
    reply.error(
      "ERR an excluded shard must have an ID above 1, because every backup requires the system " +
        "shard (shard 1)",
    );
    return;
  }
  replyWith(session, () =>
    clusterOf(session).node.cuts.makeCut(level.current, isPartial ? without : undefined),
  );
}

/** Returns the backup name argument. If it is invalid, writes an error reply and returns null. */
function nameOf(args: Args, reply: ReplyWriter): string | null {
  if (args.length(2) <= NAME_BYTES_MAX && isPlainName(args, 2)) return argumentText(args, 2);
  reply.error(`ERR a backup name must consist of at most ${NAME_BYTES_MAX} visible characters`);
  return null;
}

function note(session: Session, args: Args, reply: ReplyWriter): void {
  const name = nameOf(args, reply);
  const timeMs = integerArgument(args, 3);
  if (name === null) return;
  if (!(timeMs >= 0 && timeMs < 2 ** 48)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const follows = args.count > 5;
  if (follows && (args.count > 6 || !args.is(5, "FOLLOWS"))) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const where = Buffer.from(argumentText(args, 4), "latin1").toString();
  const { systemData, clock } = session.server;
  replyWith(session, async () => {
    // Clamp the time, because a backup whose recovery point is in the future would not be reported
    // as overdue.
    const known = { timeMs: Math.min(timeMs, Math.floor(clock.wallMs())), where, follows };
    await systemData.set(BACKUP_PREFIX + name, encodeBackupStatus(known));
    // Drop the oldest status records, because each backup into a new directory adds another name.
    const notes = systemData.entries(BACKUP_PREFIX);
    notes.sort(
      ([, left], [, right]) => decodeBackupStatus(right).timeMs - decodeBackupStatus(left).timeMs,
    );
    for (const [old] of notes.slice(limits.backupRecordsMax)) await systemData.set(old, null);
  });
}

function begin(session: Session, args: Args, reply: ReplyWriter): void {
  const name = nameOf(args, reply);
  if (name === null) return;
  replyWith(session, () => {
    const [cluster, backups] = [clusterOf(session), session.server.get(BackupSessions)];
    backups.onClosed(session);
    backups.sources.set(
      session,
      new BackupSource(
        {
          environment: cluster.node.environment,
          identity: cluster.node.identity,
          replicas: cluster.node.replicas,
          shards: cluster.node.shards,
          walRetention: cluster.node.walRetention,
          cuts: cluster.node.cuts,
        },
        name,
      ),
    );
    const { clusterId, nodeId } = cluster.node.identity;
    return { clusterId, nodeId };
  });
}

/** Returns the handler of a subcommand that requires BEGIN and takes `count` integer arguments. */
function sourceCommand(
  count: number,
  work: (
    source: BackupSource,
    numbers: number[],
    args: Args,
  ) => Promise<BackupResult> | BackupResult,
): SessionCommandRow["run"] {
  return (session, args, reply) => {
    const source = session.server.get(BackupSessions).sources.get(session);
    const numbers = Array.from({ length: count }, (_, at) => integerArgument(args, 2 + at));
    const hasExtraArguments =
      args.count > 2 + count && (args.count > 3 + count || !args.is(3, "FRESH"));
    if (source === undefined) reply.error(NOT_BEGUN);
    else if (!numbers.every((each) => Number.isSafeInteger(each) && each >= 0)) {
      reply.error(NOT_AN_INTEGER);
    } else if (hasExtraArguments) reply.error(SYNTAX_ERROR);
    else replyWith(session, () => work(source, numbers, args));
  };
}

const COMMON = { flags: ["admin", "noscript", "no_multi"], since: "0.3.0" } as const;

const commands = container(
  {
    name: "kv.backup",
    group: "server",
    summary: "A container for the internal commands that `kvorum backup` uses.",
    since: "0.3.0",
  },
  [
    {
      ...COMMON,
      name: "cut",
      barrier: true,
      summary:
        "Finds a consistent cut across all shards and returns its position in their logs. " +
        "PARTIAL excludes the listed shards and those without a quorum.",
      syntax: "[PARTIAL [shard:integer [shard:integer ...]]]",
      run: cut,
    },
    {
      ...COMMON,
      name: "begin",
      summary: "Associates the connection with a backup, and returns the identity of this node.",
      syntax: "name",
      run: begin,
    },
    {
      ...COMMON,
      name: "hold",
      summary:
        "Pins a shard's latest snapshot, or a new one, together with its values and its log.",
      syntax: "shard:integer [FRESH]",
      run: sourceCommand(1, (source, [shard], args) => source.hold(shard!, args.count > 3)),
    },
    {
      ...COMMON,
      name: "read",
      summary: "Reads part of a pinned file. File 0 is the snapshot.",
      syntax: "shard:integer file:integer offset:integer length:integer",
      run: sourceCommand(4, (source, [shard, file, at, length]) =>
        source.read(shard!, file!, at!, length!),
      ),
    },
    {
      ...COMMON,
      name: "release",
      summary: "Releases the pinned files of a shard.",
      syntax: "shard:integer",
      run: sourceCommand(1, (source, [shard]) => source.release(shard!)),
    },
    {
      ...COMMON,
      name: "entries",
      summary:
        "Returns the first entries of a shard's log between two indexes, or null if they are " +
        "no longer retained.",
      syntax: "shard:integer first:integer last:integer",
      run: sourceCommand(3, (source, [shard, from, last]) => source.entries(shard!, from!, last!)),
    },
    {
      ...COMMON,
      name: "keep",
      summary:
        "Retains a shard's log from the given index for this backup. Index 0 ends the retention.",
      syntax: "shard:integer index:integer",
      run: sourceCommand(2, (source, [shard, index]) => source.retainLog(shard!, index!)),
    },
    {
      ...COMMON,
      name: "split",
      since: "0.4.0",
      summary: "Returns the index of the log entry that split one shard off another.",
      syntax: "source:integer target:integer",
      run: sourceCommand(2, (source, [shard, target]) => ({
        index: source.splitIndex(shard!, target!),
      })),
    },
    {
      ...COMMON,
      name: "note",
      summary: "Reports a backup's latest recovery point and its location to the cluster.",
      syntax: "name time:integer where [FOLLOWS]",
      run: note,
    },
  ],
);

export const backupsFeature: Feature = {
  parts: [BackupSessions],
  commands,
  metricsAfter: {
    kvorum_snapshot_ok: [
      {
        name: "kvorum_backup_age_seconds",
        type: "gauge",
        help:
          "Age of the latest recovery point that a backup has reported to the cluster. Absent " +
          "if there is none. `mode` is `follow` (continuous backup, which reports once a " +
          "minute) or `once`.",
        labels: ["mode"],
        read: (server, samples) => {
          const [newest] = backupReports(server);
          if (newest) samples.add(newest.ageMs / 1000, newest.follows ? "follow" : "once");
        },
      },
    ],
  },
  attach: (server, cluster) => {
    server.get(BackupSessions).cluster = cluster;
  },
};
