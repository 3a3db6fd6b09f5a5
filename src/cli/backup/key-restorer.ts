// For `kvorum restore --prefix`: copies the matching keys of one database from a temporary restore
// of a backup into a running cluster. As with `kvorum import`, each key appears atomically.
import { COMPLETE_SCAN } from "../../base/complete-scan.ts";
import { escapeGlob } from "../../base/escape-glob.ts";
import { slotOfKey } from "../../base/slot.ts";
import type { ClientAddress } from "../../client/resp-client.ts";
import type { SlotRange } from "../../cluster/rebalance/shard-plan.ts";
import { viewOf } from "../../base/bytes.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { type LockKind, lockKindOf } from "../../commands/locks/held-locks.ts";
import { DATABASE_COUNT, NO_EXPIRY } from "../../storage/keyspace.ts";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import type { LocalClient } from "../../server/local-client.ts";
import { type ImportContext, withRetries } from "../../import/context.ts";
import { copyKey } from "../../import/copy-key.ts";
import {
  expiryOf,
  ServerLink,
  ServerRejection,
  type CommandArg,
} from "../../import/server-link.ts";
import { isPositionKey, POSITION_KEY } from "../../import/replay/lanes.ts";
import { PAGE_KEYS, scan, visitAll } from "../../import/walk.ts";
import { numberOf } from "../../client/replies.ts";
import { copySequence } from "./copy-sequence.ts";
import type { KeySelector, TemporaryDatabase } from "./temporary-database.ts";

/** The options of one restore, shared by all its databases. */
export interface KeyRestoreOptions {
  readonly prefix: Buffer;
  /** Only keys in these hash slots are selected. Null selects all slots. */
  readonly slots: readonly SlotRange[] | null;
  /** If true, keys that exist in the cluster are not overwritten. */
  readonly keepsExisting: boolean;
  /** If true, locks are restored too. */
  readonly keepsLocks: boolean;
  readonly target: ClientAddress;
  /** Called with the reason while the restore is blocked. */
  readonly onWait: (reason: string) => void;
  readonly signal: AbortSignal;
}

/** A link to the restored backup, which runs in this process. */
class BackupLink extends ServerLink {
  readonly #client: LocalClient;

  constructor(client: LocalClient, hasDeferredExpiries: boolean) {
    super(
      "the backup",
      { host: "", port: 0, password: "", user: "", tls: null },
      0,
      hasDeferredExpiries,
    );
    this.#client = client;
  }

  override async send(args: readonly CommandArg[]): Promise<ReplyValue> {
    // A sample can miss the large elements, and a value that seems small is copied as a whole.
    const reply = await this.#client.send(args[0] === "MEMORY" ? [...args, "SAMPLES", "0"] : args);
    if (reply.kind === "error") throw new ServerRejection(this.name, reply.text);
    return reply;
  }

  override close(): void {
    this.#client.close();
  }
}

export class KeyRestorer {
  readonly database: number;
  /**
   * `past` counts the keys that existed at the recovery point (the time that is restored) and have
   * not expired. `present` counts those of them that the cluster also has, and `newer` the keys
   * that only the cluster has.
   */
  readonly counts = { past: 0, present: 0, newer: 0, expired: 0, restored: 0, kept: 0, deleted: 0 };
  readonly #options: KeyRestoreOptions;
  /** The expiration times of the selected keys at the recovery point, by Latin-1 key name. */
  readonly #expiring = new Map<string, number>();
  /** The Latin-1 names of the keys that only the cluster has. SCAN may return a key twice. */
  readonly #newer = new Set<string>();
  /** The locks at the recovery point, by Latin-1 key name. */
  readonly #locks = new Map<string, LockKind>();
  readonly #filter: KeySelector<Buffer> = ({ keyspace }, ref) =>
    this.#isSelected(keyspace.keyOf(ref)) ? Buffer.from(keyspace.keyOf(ref)) : null;

  constructor(options: KeyRestoreOptions, database: number) {
    this.#options = options;
    this.database = database;
  }

  /** The locks that are not restored, because their fencing tokens would become valid again. */
  get omittedLocks(): { readonly key: Buffer; readonly kind: LockKind }[] {
    if (this.#options.keepsLocks) return [];
    return [...this.#locks].map(([name, kind]) => ({ key: Buffer.from(name, "latin1"), kind }));
  }

  /**
   * Records the expiration time of a key if it is selected. See
   * `TemporaryDatabaseOptions.onExpiring`.
   */
  recordExpiring(key: Buffer, atMs: number): void {
    if (this.#isSelected(key)) this.#expiring.set(key.toString("latin1"), atMs);
  }

  /** Compares the backup with the cluster and fills in the counts, without changing any data. */
  async survey(tempDb: TemporaryDatabase): Promise<void> {
    const { counts } = this;
    const missing = new Map(this.#expiring);
    await tempDb.walk(this.database, this.#filter, ({ state, keys }) => {
      for (const key of keys) {
        const name = key.toString("latin1");
        const kind = missing.delete(name) ? this.#lockKindOf(state.keyspace, key) : null;
        if (kind !== null) this.#locks.set(name, kind);
        if (!this.#isOmitted(name)) counts.past++;
      }
    });
    // `missing` has the keys with a TTL that the restored backup no longer contains. Those that
    // have not expired were deleted by a transaction that was open at the recovery point.
    for (const atMs of missing.values()) {
      if (atMs === NO_EXPIRY || atMs <= Date.now()) counts.expired++;
    }
    await this.#withLinks(tempDb, async (context) => {
      const literal = escapeGlob(this.#options.prefix.toString("latin1"));
      const pattern = Buffer.from(`${literal}*`, "latin1");
      for await (const keys of scan(context.target, context, ...COMPLETE_SCAN, "MATCH", pattern)) {
        const found = await Promise.all(keys.map((key) => context.source.call("EXISTS", key)));
        for (const [at, key] of keys.entries()) {
          const name = key.toString("latin1");
          if (this.#isOmitted(name) || !this.#isSelected(key)) continue;
          if (numberOf(found[at]) === 1) counts.present++;
          // A key that has expired in the backup but exists in the cluster had its TTL extended, so
          // it is not a newer key.
          else if (!this.#expiring.has(name)) this.#newer.add(name);
        }
      }
    });
    counts.newer = this.#newer.size;
  }

  #lockKindOf(keyspace: ShardKeyspace, key: Buffer): LockKind | null {
    const ref = keyspace.peekKey(this.database, viewOf(key), 0, key.length);
    return ref === 0 ? null : lockKindOf(keyspace, this.database, ref);
  }

  #isOmitted(name: string): boolean {
    return !this.#options.keepsLocks && this.#locks.has(name);
  }

  /** Copies the keys. @param onRejected Called for each key that the cluster rejects. */
  async restore(
    tempDb: TemporaryDatabase,
    onBatch: () => void,
    onRejected: (key: Buffer, reason: string) => void,
  ): Promise<void> {
    if (this.counts.past === 0) return;
    let seen = 0;
    await this.#withLinks(tempDb, async (context) => {
      const copyOne = async (key: Buffer, bytes: number): Promise<void> => {
        const outcome = (await isOverdue(context.source, key))
          ? ({ kind: "gone" } as const)
          : await copyKey(context, key, bytes, this.#options.keepsExisting);
        if (outcome.kind === "failed") onRejected(key, outcome.reason);
        else if (outcome.kind === "kept") this.counts.kept++;
        else this.counts[outcome.kind === "gone" ? "expired" : "restored"]++;
      };
      const waiting: Buffer[] = [];
      const copyWaiting = async (): Promise<void> => {
        seen += waiting.length;
        await visitAll(context, context.source, [waiting.splice(0)], copyOne);
        onBatch();
      };
      await tempDb.walk(this.database, this.#filter, async ({ keys }) => {
        const data = keys.filter((key) => !this.#isOmitted(key.toString("latin1")));
        if (waiting.push(...data) >= PAGE_KEYS) await copyWaiting();
      });
      await copyWaiting();
    });
    // Keys that were counted earlier but not seen now have expired during the confirmation prompt.
    this.counts.expired += this.counts.past - seen;
  }

  /** Deletes the newer keys that {@link survey} found, but none that were created since. */
  async deleteNewer(): Promise<void> {
    using target = new ServerLink("Kvorum", this.#options.target, this.database);
    for (const names = [...this.#newer]; names.length > 0;) {
      const keys = names.splice(-PAGE_KEYS).map((name) => Buffer.from(name, "latin1"));
      await withRetries(this.#options, () =>
        Promise.all(keys.map((key) => target.call("UNLINK", key))),
      );
      this.counts.deleted += keys.length;
    }
  }

  #isSelected(key: Buffer): boolean {
    const { prefix, slots } = this.#options;
    if (key.length < prefix.length || prefix.compare(key, 0, prefix.length) !== 0) return false;
    const slot = slots === null ? 0 : slotOfKey(key);
    if (slots?.every(([first, last]) => slot < first || slot > last)) return false;
    // An unfinished import stores its progress in a position key. Restoring that key would put the
    // cluster back into the import.
    return !isPositionKey(key);
  }

  async #withLinks(
    tempDb: TemporaryDatabase,
    use: (context: ImportContext) => Promise<void>,
  ): Promise<void> {
    using source = new BackupLink(tempDb.connect(), await hasUnfinishedImport(tempDb));
    using target = new ServerLink("Kvorum", this.#options.target, this.database);
    await source.call("SELECT", String(this.database));
    await use({
      ...this.#options,
      source,
      target,
      onPage: () => {},
      isLock: (key) => this.#locks.has(key.toString("latin1")),
      copyLocal: async (copy) =>
        copySequence(await tempDb.keyspaceOf(copy.key), this.database, copy),
    });
  }
}

/** Whether the backup was taken during `import --follow`, which postpones all expiries. */
async function hasUnfinishedImport(tempDb: TemporaryDatabase): Promise<boolean> {
  using link = new BackupLink(tempDb.connect(), false);
  for (let database = 0; database < DATABASE_COUNT; database++) {
    await link.call("SELECT", String(database));
    if (numberOf(await link.call("EXISTS", POSITION_KEY)) === 1) return true;
  }
  return false;
}

/** Whether a key is past its expiration time and exists only because an import postponed it. */
async function isOverdue(source: ServerLink, key: Buffer): Promise<boolean> {
  const expireAtMs = source.hasDeferredExpiries ? await expiryOf(source, key) : 0;
  return expireAtMs !== null && expireAtMs !== 0 && expireAtMs <= Date.now();
}
