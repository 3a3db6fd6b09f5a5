// Restores a backup, or the data of stopped nodes, as a temporary database in this process, without
// a port. Like any restored cluster, it resolves open cross-shard transactions and slot migrations.
import { setImmediate as nextTurn, setTimeout as pause } from "node:timers/promises";
import type { RestoreResult } from "../../backup/restore.ts";
import { DbError } from "../../base/errors.ts";
import { SLOT_COUNT, slotOfKey } from "../../base/slot.ts";
import { readSystemData, systemSetCommand } from "../../commands/internal/system.ts";
import { type OpenedNode, openNode } from "../../embedded/open-node.ts";
import { KeySignals } from "../../storage/key-signals.ts";
import { DATABASE_COUNT, NO_EXPIRY, type Ref } from "../../storage/keyspace.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { keepAlive } from "../../platform/system/process-hold.ts";
import type { Applier, ShardState } from "../../replica/apply/applier.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { NullReplyWriter } from "../../resp/reply-writer.ts";
import { textOf } from "../../resp/reply-reader.ts";
import { SETTINGS_NAME } from "../../server/core/settings-format.ts";
import { IMPORT_LOCK_PREFIX } from "../../server/core/services.ts";
import { LocalClient, OWNER } from "../../server/local-client.ts";
import type { ProgressLine } from "../../terminal/progress-line.ts";
import { isComplete, noticesOf, unfinishedImports } from "./restore-notices.ts";
import { restoreFrom, type RestoreSource } from "./restore-source.ts";
import { restoreHost } from "./open-store.ts";

/** The cache of the disk engine, in addition to the indexes of keys and pages. */
const TEMPORARY_CACHE_BYTES = 32 * 1024 * 1024;
/**
 * Replaces the cluster's shared settings, so that no keys are evicted and no slots are migrated.
 */
const SETTINGS = JSON.stringify([["balance", "off"]]);
/** Upper estimates of the memory that the disk engine keeps for each key and each page. */
const INDEX_BYTES = { key: 16, page: 128 } as const;
const BATCH_KEYS = 256;
/** How often a walk yields to the event loop, so that the node and signal handlers can run. */
const YIELD_MS = 20;
/**
 * How long to wait for an open cross-shard transaction or slot migration to finish. The shards in a
 * transaction query its coordinator after one second.
 */
const SETTLE_MS_MAX = 60_000;
const INCOMPLETE_STANDBY =
  "The standby cluster had incomplete data at the recovery point, so keys may be missing. Try " +
  "another recovery point.";

/** The options for creating a {@link TemporaryDatabase}. */
export interface TemporaryDatabaseOptions {
  /** The data directory to create. It must be empty or not exist. */
  readonly directory: string;
  /** The time to restore. Null selects the newest recovery point. */
  readonly atMs: number | null;
  readonly shiftsExpiries: boolean;
  /** The prefix of the keys that will be used. Bulk operations on other keys do not matter. */
  readonly prefix?: Buffer;
  /** The database of those keys. Default: all. */
  readonly database?: number | undefined;
  /**
   * Called before the database starts, for each key that may have expired since the recovery point.
   *
   * @param key Valid only during the call.
   * @param atMs The expiration time, or `NO_EXPIRY` if only the key's fields expire.
   */
  readonly onExpiring: (database: number, key: Buffer, atMs: number) => void;
}

/** A batch of keys from one shard. It is valid only until the next `await`. */
export interface ShardKeyBatch<Key> {
  readonly state: ShardState;
  readonly keys: readonly Key[];
}

/** Returns what a batch has for a key, or null. It must not read values or change the keyspace. */
export type KeySelector<Key> = (state: ShardState, ref: Ref) => Key | null;

export class TemporaryDatabase {
  /** The time of the data, in Unix ms. */
  readonly timeMs: number;
  /** False if the source is known to lack data. The details were written to standard error. */
  readonly isComplete: boolean;
  readonly #node: OpenedNode;

  private constructor(restored: RestoreResult, node: OpenedNode, isPartial: boolean) {
    this.timeMs = restored.timeMs;
    this.isComplete = isComplete(restored) && !isPartial;
    this.#node = node;
  }

  /**
   * Restores `source` and runs `use` on the result. The caller must delete the files.
   *
   * @throws The errors of `restoreFrom`.
   */
  static async with<T>(
    source: RestoreSource,
    { onExpiring, prefix = Buffer.alloc(0), database, ...options }: TemporaryDatabaseOptions,
    progress: ProgressLine,
    use: (tempDb: TemporaryDatabase) => Promise<T>,
  ): Promise<T> {
    const imports: string[] = [];
    const states = new Map<number, Applier>();
    let cacheBytes = TEMPORARY_CACHE_BYTES;
    const host = {
      ...restoreHost(),
      cacheBytes,
      signals: new KeySignals(),
      states,
      onProgress: (done: number) => progress.show("reading the data", done),
      onShard: (state: ShardState, nowMs: number) => {
        imports.push(...unfinishedImports(state));
        prepare(state, nowMs, onExpiring);
        cacheBytes += indexBytesOf(state);
      },
    };
    // The keys of application locks are kept, because this database serves no clients and the
    // caller decides what to do with them.
    const whole = { ...options, nodes: 1, keepsLocks: true };
    const result = await keepAlive(restoreFrom(host, source, whole));
    const bulkChanges = (result.bulkChanges ?? []).filter(
      (each) => each.database === (database ?? each.database) && overlap(each.prefix, prefix),
    );
    const restored = { ...result, bulkChanges };
    const notices = [...(await noticesOf(restored, source)), ...imports];
    progress.end();
    for (const line of notices) process.stderr.write(`${line}\n`);
    progress.show("loading", null);
    const maxMemory = restored.engine === "disk" ? cacheBytes : 0;
    const node = await openNode(options.directory, { fsync: "no", maxMemory }, { states });
    await using _ = node.database;
    const isWhole = await keepAlive(settleStandby(node));
    if (!isWhole) {
      progress.end();
      process.stderr.write(`${INCOMPLETE_STANDBY}\n`);
    }
    const isPartial = imports.length > 0 || !isWhole;
    return await keepAlive(use(new TemporaryDatabase(restored, node, isPartial)));
  }

  /** The approximate number of keys. */
  get keyCount(): number {
    return this.#states.reduce((sum, { keyspace }) => sum + keyspace.stats().keys, 0);
  }

  /** Opens a session with full permissions. It is closed together with the database. */
  connect(): LocalClient {
    return new LocalClient(this.#node.server, { remote: "backup", isEmbedded: true, user: OWNER });
  }

  /**
   * Visits each selected key of a database once, slot by slot, in whichever shard owns the slot.
   *
   * @param visit If it returns a promise, the walk waits for it.
   */
  async walk<Key>(
    database: number,
    select: KeySelector<Key>,
    visit: (step: ShardKeyBatch<Key>) => Promise<void> | void,
  ): Promise<void> {
    // A shard whose slots are locked by a cross-shard transaction may look empty only because the
    // transaction's coordinator has its keys.
    const isEmpty = ({ keyspace }: ShardState): boolean =>
      keyspace.size(database) === 0 && !keyspace.ownership.hasLocks;
    if (this.#states.every(isEmpty)) return;
    let yieldedMs = performance.now();
    for (const from = { slot: 0, hash: 0, endSlot: 0 }; from.slot < SLOT_COUNT;) {
      const { slot } = from;
      const state = this.#ownerOf(slot);
      if (state === undefined) {
        await this.#untilSettled(slot);
        continue;
      }
      const { keyspace } = state;
      const keys: Key[] = [];
      let seen = 0;
      keyspace.nowMs = Date.now();
      from.endSlot = slot + 1;
      keyspace.walk(database, from, (ref) => {
        const key = select(state, ref);
        if (key !== null) keys.push(key);
        return ++seen < BATCH_KEYS;
      });
      if (keys.length > 0) await visit({ state, keys });
      if (performance.now() - yieldedMs < YIELD_MS) continue;
      await nextTurn();
      yieldedMs = performance.now();
    }
  }

  /** Returns the keyspace of the shard that owns a key. */
  async keyspaceOf(key: Uint8Array): Promise<ShardState["keyspace"]> {
    const slot = slotOfKey(key);
    await this.#untilSettled(slot);
    return this.#ownerOf(slot)!.keyspace;
  }

  get #states(): ShardState[] {
    return [...this.#node.cluster.node.shards.values()].map(({ replica }) => replica.state);
  }

  /** Returns undefined if the slot is locked by a cross-shard transaction or is migrating. */
  #ownerOf(slot: number): ShardState | undefined {
    for (const { replica } of this.#node.cluster.node.shards.values()) {
      const { ownership } = replica.keyspace;
      if (ownership.has(slot) && !ownership.isLocked(slot)) return replica.state;
    }
    return undefined;
  }

  async #untilSettled(slot: number): Promise<void> {
    for (let waitedMs = 0; this.#ownerOf(slot) === undefined; waitedMs += YIELD_MS) {
      if (waitedMs > SETTLE_MS_MAX) {
        const text =
          `a cross-shard transaction or migration of slot ${slot} was in progress at the ` +
          "recovery point and could not be completed";
        throw new DbError("BACKUP_FAILED", `${text}: try another recovery point`, { slot });
      }
      await pause(YIELD_MS);
    }
  }
}

/**
 * Waits until a restored standby has promoted itself, which discards or completes a full resync.
 * Returns false if it has only a part of a snapshot or of a transaction.
 */
async function settleStandby({ server }: OpenedNode): Promise<boolean> {
  for (let waitedMs = 0; server.standby !== null; waitedMs += YIELD_MS) {
    const { state, problem } = server.standby.report();
    if (state === "stopped") {
      const isWhole = server.standby.readRejection === null;
      if (server.services.databaseGuard?.hasHiddenDatabases !== true) return isWhole;
      const client = new LocalClient(server, { remote: "backup", user: OWNER });
      const [reply] = await client.callAll([["KV.FOLLOW", "PROMOTE", "FORCE"]]);
      client.close();
      if (reply!.kind === "error") throw unpromotedError(textOf(reply));
      return isWhole;
    }
    // The end of a resync takes time in proportion to the data.
    if (state === "copying" && problem === null) waitedMs = 0;
    if (waitedMs > SETTLE_MS_MAX) throw unpromotedError(problem ?? "it timed out");
    await pause(YIELD_MS);
  }
  return true;
}

function unpromotedError(why: string): DbError {
  const text = `the restored standby cluster could not be promoted (${why})`;
  return new DbError("BACKUP_FAILED", `${text}: try another recovery point`);
}

/** Whether a key can start with both prefixes. */
function overlap(left: Buffer, right: Buffer): boolean {
  return left.subarray(0, right.length).equals(right.subarray(0, left.length));
}

function indexBytesOf({ keyspace }: ShardState): number {
  return keyspace.stats().keys * INDEX_BYTES.key + keyspace.pageCount * INDEX_BYTES.page;
}

function prepare(
  { keyspace, context }: ShardState,
  nowMs: number,
  onExpiring: TemporaryDatabaseOptions["onExpiring"],
): void {
  if (keyspace.ownership.shard === SYSTEM_SHARD) {
    const set = (name: string, value: string): void =>
      systemSetCommand.apply(context, argsOf(["", name, value]), new NullReplyWriter());
    set(SETTINGS_NAME, SETTINGS);
    for (const [name] of readSystemData(keyspace))
      if (name.startsWith(IMPORT_LOCK_PREFIX)) set(name, "");
    keyspace.writing.freePending();
  }
  const before = keyspace.nowMs;
  keyspace.nowMs = nowMs;
  for (let database = 0; keyspace.hasExpiries && database < DATABASE_COUNT; database++) {
    keyspace.walk(database, { slot: 0, hash: 0 }, (ref) => {
      const atMs = keyspace.expireAtOf(ref);
      const expires = atMs !== NO_EXPIRY || keyspace.hasExpiringElements(ref);
      if (expires) onExpiring(database, keyspace.keyOf(ref), atMs);
      return true;
    });
  }
  keyspace.nowMs = before;
}
